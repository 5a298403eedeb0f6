import { Counter, Gauge, Registry } from "prom-client";
import { type WalMetrics, walMetrics } from "../../tsdb/wal/metrics.ts";

export interface StoreTotals {
  exemplars: number;
  exemplarBytes: number;
  metadata: number;
  metadataBytes: number;
}

export interface StoreMetrics {
  readonly ingestedExemplars: Counter;
  readonly ingestedMetadata: Counter;
  readonly evictedExemplars: Counter<"reason">;
  readonly wal: WalMetrics;
}

export function storeMetrics(registry: Registry, totals: Readonly<StoreTotals>): StoreMetrics {
  const registers = [registry];
  const gauge = (total: keyof StoreTotals, texts: { name: string; help: string }): Gauge =>
    new Gauge({
      ...texts,
      registers,
      collect() {
        this.set(totals[total]);
      },
    });
  gauge("exemplars", {
    name: "cortex_ingester_tsdb_exemplar_exemplars_in_storage",
    help: "Exemplars in memory.",
  });
  gauge("exemplarBytes", {
    name: "muninn_ingester_exemplars_size_bytes",
    help: "Estimated size of the exemplars in memory.",
  });
  gauge("metadata", {
    name: "cortex_ingester_memory_metadata",
    help: "Metadata entries in memory.",
  });
  gauge("metadataBytes", {
    name: "muninn_ingester_metadata_size_bytes",
    help: "Estimated size of the metadata in memory.",
  });
  return {
    ingestedExemplars: new Counter({
      name: "cortex_ingester_ingested_exemplars_total",
      help: "Exemplars accepted, duplicates included.",
      registers,
    }),
    ingestedMetadata: new Counter({
      name: "cortex_ingester_ingested_metadata_total",
      help: "Metadata entries accepted, known ones included.",
      registers,
    }),
    evictedExemplars: new Counter({
      name: "muninn_ingester_exemplars_evicted_total",
      help: "Exemplars removed, by reason: tenant_limit, instance_limit or retention.",
      labelNames: ["reason"],
      registers,
    }),
    // The registered WAL metrics describe the WAL of samples.
    wal: {
      ...walMetrics(new Registry()),
      corruptions: new Counter({
        name: "muninn_exemplars_wal_corruptions_total",
        help: "Corruptions found in the write-ahead log of exemplars and metadata.",
        registers,
      }),
      blocked: new Gauge({
        name: "muninn_exemplars_wal_blocked",
        help: "1 while writes to the write-ahead log of exemplars and metadata fail.",
        registers,
      }),
    },
  };
}
