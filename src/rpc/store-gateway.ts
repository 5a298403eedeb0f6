import type { EncodedSeriesSet } from "../storage/encoded-series.ts";
import type { LabelsRequest, SelectRequest, SeriesRequest } from "../storage/queryable.ts";

/**
 * A store-gateway as a querier uses it: in-process with -target=all, otherwise over HTTP. The
 * response lists the blocks that were read; the querier retries the others elsewhere.
 */
export interface StoreGatewayClient {
  select(
    tenant: string,
    request: SelectRequest & RequestedBlocks,
  ): Promise<BlocksResponse<EncodedSeriesSet>>;
  labelNames(
    tenant: string,
    request: LabelsRequest & RequestedBlocks,
  ): Promise<BlocksResponse<string[]>>;
  labelValues(
    tenant: string,
    name: string,
    request: LabelsRequest & RequestedBlocks,
  ): Promise<BlocksResponse<string[]>>;
  series(
    tenant: string,
    request: SeriesRequest & RequestedBlocks,
  ): Promise<BlocksResponse<EncodedSeriesSet>>;
}

export interface RequestedBlocks {
  /** ULIDs. */
  readonly blocks: readonly string[];
  /** By ULID, as the querier's bucket index has them. Earlier releases neither send nor read them. */
  readonly versions?: Readonly<Record<string, string>> | undefined;
}

export interface BlocksResponse<Result> {
  /** Named after its key on the wire. */
  readonly answer: Result;
  /** ULIDs of the requested blocks that were read. */
  readonly blocks: readonly string[];
  /** Corrupt blocks, which would fail on another gateway too. */
  readonly failures: readonly BlockFailure[];
  readonly cost: BucketCost;
  /** The `tombstonesId` applied to each block that had tombstones. Absent from label calls and earlier releases. */
  readonly tombstones?: Readonly<Record<string, string>> | undefined;
}

export interface BlockFailure {
  readonly block: string;
  readonly message: string;
}

/** Bucket reads, excluding cache hits. */
export interface BucketCost {
  readonly requests: number;
  readonly bytes: number;
}
