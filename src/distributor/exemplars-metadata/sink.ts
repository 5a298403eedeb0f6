import type { Labels } from "../../model/labels.ts";
import type { Limits } from "../../model/limits.ts";

/** Validates and stores the exemplars and metric metadata of a push, after its samples. */
export interface ExemplarMetadataSink {
  /** `exemplarsAndMetadata` must not be views of kernel memory. Rejects with an OpError if the sender has to retry. */
  store(
    tenant: string,
    limits: Limits,
    exemplarsAndMetadata: PushedExemplarsAndMetadata,
  ): Promise<ExemplarMetadataOutcome>;
}

export interface PushedExemplarsAndMetadata {
  readonly exemplars: readonly PushedExemplar[];
  readonly metadata: readonly PushedMetadata[];
}

export interface PushedExemplar {
  /** Ring token of the series. */
  readonly token: number;
  /** Canonical label bytes of the series. */
  readonly seriesLabels: Uint8Array;
  /** In any order. */
  readonly labels: Labels;
  readonly value: number;
  readonly timestampMs: number;
}

export interface PushedMetadata {
  /** The family, not the series: `x`, not `x_bucket`. */
  readonly metricFamily: string;
  /** As `/api/v1/metadata` shows it: "counter", "gauge", …, "unknown". */
  readonly type: string;
  readonly help: string;
  readonly unit: string;
}

export interface ExemplarMetadataOutcome {
  /** Stored now or before. */
  readonly exemplarsWritten: number;
  readonly metadataWritten: number;
  /** If there are any, the push gets a 400. */
  readonly refusals: readonly ExemplarMetadataRefusal[];
  /** For `cortex_discarded_{exemplars,metadata}_total`: the refusals, and what the configuration drops. */
  readonly discarded: readonly DiscardedItems[];
}

export interface ExemplarMetadataRefusal {
  /** Mimir's id, without "err-mimir-". */
  readonly id: string;
  readonly samples: 0;
  /** A complete message, with the id and the number of rejected items. */
  readonly text: string;
  /** One of the series or metrics. */
  readonly example: string;
}

export interface DiscardedItems {
  readonly kind: "exemplars" | "metadata";
  readonly reason: string;
  readonly count: number;
}
