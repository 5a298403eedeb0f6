import type { ExemplarMetadataReads } from "../../../rpc/exemplars-metadata.ts";
import type { MatchRequest } from "../../../storage/queryable.ts";

export interface ExemplarMetadataRequest extends MatchRequest {
  /** The data may have been pushed at any time since; earlier losses do not matter. */
  readonly pushedSinceMs: number;
}

/** Makes `read` of each member that may have data of the tenant, and returns their batches, duplicates included. */
export type ExemplarMetadataSource = (
  tenant: string,
  request: ExemplarMetadataRequest,
  read: (member: ExemplarMetadataReads, signal: AbortSignal | undefined) => Promise<Uint8Array>,
) => Promise<Uint8Array[]>;
