import { Counter, Histogram, type Registry } from "prom-client";

export type BlocksReadMetrics = ReturnType<typeof blocksReadMetrics>;

export function blocksReadMetrics(registry: Registry) {
  const registers = [registry];
  const counter = (name: string, help: string): Counter => new Counter({ name, help, registers });
  return {
    found: counter(
      "cortex_querier_blocks_found_total",
      "Blocks that reads of the bucket were planned with.",
    ),
    queried: counter("cortex_querier_blocks_queried_total", "Blocks that were read."),
    checks: counter(
      "cortex_querier_blocks_consistency_checks_total",
      "Reads of the bucket, each of which is checked for blocks that are missing in the answer.",
    ),
    checksFailed: counter(
      "cortex_querier_blocks_consistency_checks_failed_total",
      "Reads of the bucket that lacked a block after all replicas had been asked.",
    ),
    gateways: new Histogram({
      name: "cortex_querier_storegateway_instances_hit_per_query",
      help: "Store-gateways asked by one read of the bucket.",
      buckets: [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10],
      registers,
    }),
    refetches: new Histogram({
      name: "cortex_querier_storegateway_refetches_per_query",
      help: "Blocks that one read of the bucket asked another store-gateway for, because the first one did not have them.",
      buckets: [0, 1, 2],
      registers,
    }),
  };
}
