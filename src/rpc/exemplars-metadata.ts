/**
 * Exemplar and metadata calls. Payloads are batches
 * (wire/exemplar-metadata-batch.ts).
 */
import { OpError } from "../base/errors.ts";
import type { MatchRequest } from "../storage/queryable.ts";

export const METADATA_LIMITS = [
  "max-metadata-per-user",
  "max-metadata-per-metric",
  "ingester-max-metadata-size",
] as const;

export type MetadataLimit = (typeof METADATA_LIMITS)[number];

export interface RejectedMetadata {
  /** Position in the batch. */
  readonly index: number;
  readonly reason: MetadataLimit;
}

export interface ExemplarMetadataWrites {
  /** `message`: a BATCH_TYPE, then the batch. Once it resolves, all but the listed items are in the WAL. */
  push(tenant: string, message: Uint8Array): Promise<readonly RejectedMetadata[]>;
}

export interface ExemplarsRequest
  extends Pick<MatchRequest, "matcherSets" | "minTimeMs" | "maxTimeMs" | "signal"> {
  /** 0: unlimited. */
  readonly exemplarsMax: number;
}

export interface MetadataRequest {
  /** "": all. */
  readonly metric: string;
  readonly signal?: AbortSignal | undefined;
}

export interface ExemplarMetadataReads {
  exemplars(tenant: string, request: ExemplarsRequest): Promise<Uint8Array>;
  metadata(tenant: string, request: MetadataRequest): Promise<Uint8Array>;
}

export interface ExemplarMetadataClient extends ExemplarMetadataWrites, ExemplarMetadataReads {}

export function checkExemplarCount(count: number, exemplarsMax: number): void {
  if (exemplarsMax === 0 || count <= exemplarsMax) return;
  throw new OpError(
    "max-exemplars-per-query",
    `the query selects more than ${exemplarsMax} exemplars: use narrower selectors or a shorter time range, or raise -querier.max-fetched-exemplars-per-query (err-mimir-max-exemplars-per-query)`,
  );
}
