import type { Registry } from "prom-client";
import { registerDerived } from "../../http/derived-metric.ts";

export function newOriginMetrics(registry: Registry, uncheckedRows: () => number): void {
  registerDerived(registry, {
    name: "muninn_distributor_merge_unchecked_series_total",
    help: "Pushed series that were stored without the check for merges by relabelling, because its table was full.",
    type: "counter",
    labelNames: [],
    samples: () => [{ labels: {}, value: uncheckedRows() }],
  });
}
