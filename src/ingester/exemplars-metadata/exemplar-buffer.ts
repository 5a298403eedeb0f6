import type { Work } from "../../base/work.ts";
import type { CompiledMatcher } from "../../model/compiled-matcher.ts";
import { type Exemplar, type PackedLabels, unpackLabels } from "../../model/exemplars-metadata.ts";
import { labelValue, METRIC_NAME } from "../../model/labels.ts";
import { checkExemplarCount, type ExemplarsRequest } from "../../rpc/exemplars-metadata.ts";
import { BatchWriter } from "../../wire/exemplar-metadata-batch.ts";
import { SortedExemplars } from "./sorted-exemplars.ts";

export interface StoredExemplar extends Exemplar {
  readonly storedAtMs: number;
}

interface Series {
  readonly labels: PackedLabels;
  readonly metric: string;
  readonly exemplars: SortedExemplars;
}

/** Heap used by an exemplar apart from its labels. */
const OVERHEAD_BYTES = 200;

/** The series' labels count for each exemplar, so that the size bounds a checkpoint too. */
function sizeOf({ series, labels }: Exemplar): number {
  return OVERHEAD_BYTES + series.length + labels.length;
}

/** The exemplars of one tenant. They may arrive in any order, and are evicted in the order of arrival. */
export class ExemplarBuffer {
  readonly #series = new Map<PackedLabels, Series>();
  readonly #byMetric = new Map<string, Set<Series>>();
  /** In order of arrival, from `#first` on. */
  #queue: StoredExemplar[] = [];
  #first = 0;
  sizeBytes = 0;

  get count(): number {
    return this.#queue.length - this.#first;
  }

  get oldest(): StoredExemplar | undefined {
    return this.#queue[this.#first];
  }

  /** A copy, in order of arrival. */
  all(): StoredExemplar[] {
    return this.#queue.slice(this.#first);
  }

  /** Duplicates are ignored. */
  add(exemplar: Exemplar, storedAtMs: number): void {
    const series = this.#series.get(exemplar.series) ?? this.#addSeries(exemplar.series);
    const { timestampMs, value, labels } = exemplar;
    // Shares the string of the series.
    const stored = { series: series.labels, timestampMs, value, labels, storedAtMs };
    if (!series.exemplars.add(stored)) return;
    this.#queue.push(stored);
    this.sizeBytes += sizeOf(stored);
  }

  evictOldest(): void {
    const { oldest } = this;
    if (oldest === undefined) return;
    if (++this.#first * 8 > this.#queue.length) {
      this.#queue = this.all();
      this.#first = 0;
    }
    this.sizeBytes -= sizeOf(oldest);
    const series = this.#series.get(oldest.series) as Series;
    series.exemplars.remove(oldest);
    if (!series.exemplars.isEmpty) return;
    this.#series.delete(series.labels);
    const siblings = this.#byMetric.get(series.metric) as Set<Series>;
    siblings.delete(series);
    if (siblings.size === 0) this.#byMetric.delete(series.metric);
  }

  /** After a replay, in which a checkpoint's old exemplars come between newer ones. */
  sortByArrival(): void {
    this.#queue = this.all().sort((a, b) => a.storedAtMs - b.storedAtMs);
    this.#first = 0;
  }

  *select(
    matcherSets: readonly (readonly CompiledMatcher[])[],
    { minTimeMs, maxTimeMs, exemplarsMax }: ExemplarsRequest,
  ): Work<Uint8Array> {
    const batch = new BatchWriter();
    let count = 0;
    for (const { labels: packed, exemplars } of this.#candidates(matcherSets)) {
      yield;
      const labels = unpackLabels(packed);
      const matches = (one: CompiledMatcher): boolean => one.matches(labelValue(labels, one.name));
      if (!matcherSets.some((matchers) => matchers.every(matches))) continue;
      const found = exemplars.between(minTimeMs, maxTimeMs);
      count += found.length;
      checkExemplarCount(count, exemplarsMax);
      for (const exemplar of found) {
        yield;
        batch.exemplar(exemplar);
      }
    }
    return batch.written;
  }

  /** A copy, because pushes go on between the slices of a select. */
  #candidates(matcherSets: readonly (readonly CompiledMatcher[])[]): Series[] {
    const metrics = new Set<string>();
    for (const matchers of matcherSets) {
      const names = matchers.find(({ name, literals }) => name === METRIC_NAME && literals);
      if (names?.literals === undefined) return [...this.#series.values()];
      for (const name of names.literals) metrics.add(name);
    }
    return [...metrics].flatMap((metric) => [...(this.#byMetric.get(metric) ?? [])]);
  }

  #addSeries(labels: PackedLabels): Series {
    const metric = labelValue(unpackLabels(labels), METRIC_NAME);
    const series: Series = { labels, metric, exemplars: new SortedExemplars() };
    this.#series.set(labels, series);
    const siblings = this.#byMetric.get(metric) ?? new Set();
    this.#byMetric.set(metric, siblings.add(series));
    return series;
  }
}
