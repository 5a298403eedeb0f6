import type { ExemplarMetadataReads } from "../../../rpc/exemplars-metadata.ts";
import type { MatchRequest } from "../../../storage/queryable.ts";

/** Makes `read` of each member that may have data of the tenant, and returns their batches, duplicates included. */
export type ExtrasSource = (
  tenant: string,
  request: MatchRequest,
  read: (member: ExemplarMetadataReads, signal: AbortSignal | undefined) => Promise<Uint8Array>,
) => Promise<Uint8Array[]>;
