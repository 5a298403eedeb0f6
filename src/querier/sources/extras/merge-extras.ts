/** Merges the batches of replicas, sidecars and tenants, in time slices. */
import { compareText } from "../../../base/text-order.ts";
import type { TimeSlices } from "../../../base/time-slices.ts";
import type { TimeSpan } from "../../../blocks/deletions/time-spans.ts";
import {
  compareExemplars,
  type Exemplar,
  type MetricMetadata,
  type PackedLabels,
  packLabels,
  unpackLabels,
} from "../../../model/extras.ts";
import { compareLabels, type Labels } from "../../../model/labels.ts";
import type { SeriesExemplars } from "../../../query/extras-service.ts";
import { checkExemplarCount } from "../../../rpc/exemplars-metadata.ts";
import { BatchReader } from "../../../wire/extras-batch.ts";
import type { DeletedSpans } from "./deleted-exemplars.ts";

interface MergedSeries {
  readonly labels: Labels;
  readonly exemplars: Map<string, Exemplar>;
}

export interface TenantView {
  readonly deleted: DeletedSpans;
  /** The labels of a series in the response. */
  readonly shown: (stored: Labels) => Labels;
}

export class ExemplarMerge {
  readonly #exemplarsMax: number;
  readonly #slices: TimeSlices;
  readonly #series = new Map<PackedLabels, MergedSeries>();
  #count = 0;

  constructor(exemplarsMax: number, slices: TimeSlices) {
    this.#exemplarsMax = exemplarsMax;
    this.#slices = slices;
  }

  /** The batches of one tenant. */
  async add(batches: readonly Uint8Array[], view: TenantView): Promise<void> {
    const seen = new Map<PackedLabels, { into: MergedSeries; cuts: readonly TimeSpan[] }>();
    for (const batch of distinct(batches)) {
      for (const exemplar of new BatchReader(batch).exemplars()) {
        if (this.#slices.isOver) await this.#slices.next();
        const { series, timestampMs, value, labels } = exemplar;
        let known = seen.get(series);
        if (known === undefined) {
          const stored = unpackLabels(series);
          known = { into: this.#seriesOf(view.shown(stored)), cuts: view.deleted(stored) };
          seen.set(series, known);
        }
        const { into, cuts } = known;
        if (cuts.some((cut) => cut.minTimeMs <= timestampMs && timestampMs <= cut.maxTimeMs))
          continue;
        const key = `${timestampMs} ${value} ${labels}`;
        if (into.exemplars.has(key)) continue;
        into.exemplars.set(key, exemplar);
        checkExemplarCount(++this.#count, this.#exemplarsMax);
      }
    }
  }

  async finish(): Promise<SeriesExemplars[]> {
    const found: SeriesExemplars[] = [];
    for (const { labels, exemplars } of this.#series.values()) {
      if (exemplars.size === 0) continue;
      const inOrder = await sorted([...exemplars.values()], compareExemplars, this.#slices);
      found.push({ labels, exemplars: inOrder });
    }
    return await sorted(found, (a, b) => compareLabels(a.labels, b.labels), this.#slices);
  }

  #seriesOf(labels: Labels): MergedSeries {
    const key = packLabels(labels);
    const series = this.#series.get(key) ?? { labels, exemplars: new Map<string, Exemplar>() };
    this.#series.set(key, series);
    return series;
  }
}

export class MetadataMerge {
  readonly #slices: TimeSlices;
  readonly #metrics = new Map<string, Map<string, MetricMetadata>>();

  constructor(slices: TimeSlices) {
    this.#slices = slices;
  }

  async add(batches: readonly Uint8Array[]): Promise<void> {
    for (const batch of distinct(batches)) {
      for (const entry of new BatchReader(batch).metadata()) {
        if (this.#slices.isOver) await this.#slices.next();
        const { metricFamily, type, unit, help } = entry;
        const entries = this.#metrics.get(metricFamily) ?? new Map<string, MetricMetadata>();
        entries.set(`${type.length} ${unit.length} ${type}${unit}${help}`, entry);
        this.#metrics.set(metricFamily, entries);
      }
    }
  }

  /** The order does not depend on which replica responded first. */
  async finish(): Promise<MetricMetadata[][]> {
    const found: MetricMetadata[][] = [];
    for (const name of await sorted([...this.#metrics.keys()], compareText, this.#slices)) {
      const entries = [...(this.#metrics.get(name)?.values() ?? [])];
      found.push(await sorted(entries, compareMetadata, this.#slices));
    }
    return found;
  }
}

/** Replicas often send the same bytes. */
function distinct(batches: readonly Uint8Array[]): Uint8Array[] {
  const isSame = (a: Uint8Array, b: Uint8Array): boolean =>
    a.length === b.length && Buffer.compare(a, b) === 0;
  return batches.filter((batch, at) => batches.findIndex((one) => isSame(one, batch)) === at);
}

function compareMetadata(a: MetricMetadata, b: MetricMetadata): number {
  return compareText(a.type, b.type) || compareText(a.help, b.help) || compareText(a.unit, b.unit);
}

const SORTED_AT_ONCE = 2048;

/** A merge sort that can pause. */
async function sorted<Item>(
  items: Item[],
  compare: (a: Item, b: Item) => number,
  slices: TimeSlices,
): Promise<Item[]> {
  if (slices.isOver) await slices.next();
  if (items.length <= SORTED_AT_ONCE) return items.sort(compare);
  const half = items.length >>> 1;
  const left = await sorted(items.slice(0, half), compare, slices);
  const right = await sorted(items.slice(half), compare, slices);
  for (let [l, r] = [0, 0]; l + r < items.length; ) {
    if ((l + r) % SORTED_AT_ONCE === 0 && slices.isOver) await slices.next();
    const isLeft =
      r === right.length || (l < left.length && compare(left[l] as Item, right[r] as Item) <= 0);
    items[l + r] = (isLeft ? left[l++] : right[r++]) as Item;
  }
  return items;
}
