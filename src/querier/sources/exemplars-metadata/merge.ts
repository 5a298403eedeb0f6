/** Merges the batches of replicas, sidecars and tenants. */

import { sortInSteps } from "../../../base/sort-in-steps.ts";
import { compareText } from "../../../base/text-order.ts";
import type { TimeRange } from "../../../base/time-range.ts";
import type { Work } from "../../../base/work.ts";
import {
  compareExemplars,
  type Exemplar,
  type MetricMetadata,
  type PackedLabels,
  packLabels,
  unpackLabels,
} from "../../../model/exemplars-metadata.ts";
import { compareLabels, type Labels } from "../../../model/labels.ts";
import type { SeriesExemplars } from "../../../query/exemplar-metadata-service.ts";
import { checkExemplarCount } from "../../../rpc/exemplars-metadata.ts";
import { BatchReader } from "../../../wire/exemplar-metadata-batch.ts";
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
  readonly #series = new Map<PackedLabels, MergedSeries>();
  #count = 0;

  constructor(exemplarsMax: number) {
    this.#exemplarsMax = exemplarsMax;
  }

  /** The batches of one tenant. */
  *add(batches: readonly Uint8Array[], view: TenantView): Work<void> {
    const seen = new Map<PackedLabels, { into: MergedSeries; cuts: readonly TimeRange[] }>();
    for (const batch of distinct(batches)) {
      for (const exemplar of new BatchReader(batch).exemplars()) {
        yield;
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

  *finish(): Work<SeriesExemplars[]> {
    const found: SeriesExemplars[] = [];
    for (const { labels, exemplars } of this.#series.values()) {
      yield;
      if (exemplars.size === 0) continue;
      const inOrder = yield* sortInSteps([...exemplars.values()], compareExemplars);
      found.push({ labels, exemplars: inOrder });
    }
    return yield* sortInSteps(found, (a, b) => compareLabels(a.labels, b.labels));
  }

  #seriesOf(labels: Labels): MergedSeries {
    const key = packLabels(labels);
    const series = this.#series.get(key) ?? { labels, exemplars: new Map<string, Exemplar>() };
    this.#series.set(key, series);
    return series;
  }
}

export class MetadataMerge {
  readonly #metrics = new Map<string, Map<string, MetricMetadata>>();

  *add(batches: readonly Uint8Array[], isHidden?: (entry: MetricMetadata) => boolean): Work<void> {
    for (const batch of distinct(batches)) {
      for (const entry of new BatchReader(batch).metadata()) {
        yield;
        const { metricFamily, type, unit, help } = entry;
        if (isHidden?.(entry)) continue;
        const entries = this.#metrics.get(metricFamily) ?? new Map<string, MetricMetadata>();
        entries.set(`${type.length} ${unit.length} ${type}${unit}${help}`, entry);
        this.#metrics.set(metricFamily, entries);
      }
    }
  }

  /** The order does not depend on which replica responded first. */
  *finish(): Work<MetricMetadata[][]> {
    const found: MetricMetadata[][] = [];
    for (const name of yield* sortInSteps([...this.#metrics.keys()], compareText)) {
      yield;
      const entries = [...(this.#metrics.get(name)?.values() ?? [])];
      found.push(yield* sortInSteps(entries, compareMetadata));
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
