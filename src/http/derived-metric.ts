import type { Counter, Registry } from "prom-client";

export interface MetricSample {
  readonly labels: Readonly<Record<string, string | number>>;
  readonly value: number;
  /** If it is not the metric's name, as for a histogram's buckets. */
  readonly metricName?: string;
}

export interface DerivedMetric {
  readonly name: string;
  readonly help: string;
  readonly type: "counter" | "gauge" | "histogram";
  readonly labelNames: readonly string[];
  /** A scrape takes these in slices, so what they are read from may change meanwhile. */
  readonly samples: () => Iterable<MetricSample>;
  readonly reset?: () => void;
}

/** A metric whose samples are computed when it is read. prom-client's `collect` would hash and keep each of them. */
export function registerDerived(registry: Registry, metric: DerivedMetric): void {
  const { samples, reset = (): void => undefined, ...family } = metric;
  const get = async (): Promise<object> => ({
    ...family,
    aggregator: "sum",
    values: [...samples()],
  });
  registry.registerMetric({ ...family, samples, reset, get } as unknown as Counter);
}
