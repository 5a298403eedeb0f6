import { Counter, Histogram, type Registry } from "prom-client";

export type BlocksReadMetrics = ReturnType<typeof blocksReadMetrics>;

export function blocksReadMetrics(registry: Registry) {
  const registers = [registry];
  const counter = (name: string, help: string): Counter => new Counter({ name, help, registers });
  return {
    found: counter(
      "cortex_querier_blocks_found_total",
      "Blocks selected from the bucket index for queries.",
    ),
    queried: counter("cortex_querier_blocks_queried_total", "Blocks read through store-gateways."),
    checks: counter(
      "cortex_querier_blocks_consistency_checks_total",
      "Consistency checks that a bucket read covered all expected blocks.",
    ),
    checksFailed: counter(
      "cortex_querier_blocks_consistency_checks_failed_total",
      "Consistency checks that failed because no store-gateway replica could read a block.",
    ),
    gateways: new Histogram({
      name: "cortex_querier_storegateway_instances_hit_per_query",
      help: "Store-gateways queried per bucket read.",
      buckets: [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10],
      registers,
    }),
    refetches: new Histogram({
      name: "cortex_querier_storegateway_refetches_per_query",
      help: "Blocks retried on another store-gateway per bucket read.",
      buckets: [0, 1, 2],
      registers,
    }),
  };
}
