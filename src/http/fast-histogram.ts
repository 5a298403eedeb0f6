/**
 * A histogram for hot paths. prom-client hashes the labels of every observation into a string; here a
 * series is resolved once and an observation is a few comparisons and two additions on an array.
 *
 *     counts[0 .. bounds.length)   observations in (bounds[i-1], bounds[i]], not cumulative
 *     counts[bounds.length]        observations above the last bound
 *     counts[bounds.length + 1]    sum of the values
 */
import type { Registry } from "prom-client";
import { type MetricSample, registerDerived } from "./derived-metric.ts";

export interface HistogramSeries {
  observe(value: number): void;
  /** Takes the series out of the registry. */
  remove(): void;
}

export interface FastHistogramOptions<Name extends string> {
  readonly name: string;
  readonly help: string;
  readonly labelNames: readonly Name[];
  /** Upper bounds, ascending. */
  readonly bounds: readonly number[];
}

/** Each tenant has some. Closures and a Float64Array would double their memory. */
class Entry<Name extends string> implements HistogramSeries {
  readonly labels: Readonly<Record<Name, string>>;
  readonly counts: number[];
  readonly #bounds: readonly number[];
  readonly #all: Set<Entry<Name>>;

  constructor(labels: Entry<Name>["labels"], bounds: readonly number[], all: Set<Entry<Name>>) {
    this.labels = labels;
    this.counts = Array.from({ length: bounds.length + 2 }, () => 0);
    this.#bounds = bounds;
    this.#all = all;
  }

  observe(value: number): void {
    const { counts } = this;
    const bounds = this.#bounds;
    let index = 0;
    while (index < bounds.length && value > (bounds[index] as number)) index++;
    counts[index] = (counts[index] as number) + 1;
    counts[bounds.length + 1] = (counts[bounds.length + 1] as number) + value;
  }

  remove(): void {
    this.#all.delete(this);
  }
}

export class FastHistogram<Name extends string> {
  readonly #options: FastHistogramOptions<Name>;
  readonly #entries = new Set<Entry<Name>>();

  constructor(options: FastHistogramOptions<Name>, registry: Registry) {
    this.#options = options;
    const { name, help, labelNames } = options;
    registerDerived(registry, {
      name,
      help,
      type: "histogram",
      labelNames,
      samples: () => this.#samples(),
      reset: () => {
        for (const entry of this.#entries) entry.counts.fill(0);
      },
    });
  }

  /** A new series: the caller keeps it, and asks once for each set of labels. */
  series(labels: Readonly<Record<Name, string>>): HistogramSeries {
    const entry = new Entry(labels, this.#options.bounds, this.#entries);
    this.#entries.add(entry);
    return entry;
  }

  *#samples(): Generator<MetricSample> {
    // A copy: a series that is removed and made again during a scrape must not come twice.
    for (const entry of Array.from(this.#entries)) yield* this.#samplesOf(entry);
  }

  #samplesOf({ labels, counts }: Entry<Name>): MetricSample[] {
    const { name, bounds, labelNames } = this.#options;
    const samples: MetricSample[] = [];
    let cumulative = 0;
    for (let index = 0; index <= bounds.length; index++) {
      cumulative += counts[index] ?? 0;
      const le = bounds[index] ?? "+Inf";
      samples.push({ metricName: `${name}_bucket`, labels: { le, ...labels }, value: cumulative });
    }
    // As in prom-client, a series with labels shows only once it has been observed.
    if (cumulative === 0 && labelNames.length > 0) return [];
    const sum = counts[bounds.length + 1] ?? 0;
    samples.push({ metricName: `${name}_sum`, labels, value: sum });
    samples.push({ metricName: `${name}_count`, labels, value: cumulative });
    return samples;
  }
}
