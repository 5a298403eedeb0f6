import type { Share } from "../base/work.ts";
import type { Limits } from "../model/limits.ts";
import type { RejectedSamples, SeriesBatch } from "../rpc/ingester.ts";

/** Where the rows of a push go: straight to the ingester of this process, or to replicas in the ring. */
export interface RowStore {
  /**
   * Resolves when all rows are stored, as safely as this store promises, but for those listed, by their row numbers.
   * Rejects with an OpError if nothing may be taken as stored: the sender has to repeat the push.
   */
  store(push: DecodedPush): Promise<readonly RejectedSamples[]>;
}

/** Error codes with which an ingester refuses a push for good: neither the distributor nor the sender retries. */
export const FINAL_REFUSALS: ReadonlySet<string> = new Set(["tenant-deleted", "push-too-large"]);

export interface PlacedRows extends SeriesBatch {
  /** Ring token of each row. */
  readonly tokens: Uint32Array;
}

/**
 * A push that was decoded. Rows are views of kernel memory, gone with the next await; what is asked for later is decoded
 * again from the body.
 */
export interface DecodedPush {
  readonly tenant: string;
  readonly limits: Limits;
  readonly rows: PlacedRows;
  /** The row numbers to store, ascending; undefined: all. */
  readonly kept: Uint32Array | undefined;
  /** See SeriesBatch. */
  readonly isFailover?: boolean | undefined;
  /** Set if `rows` have all their labels and stay valid; long work on them runs through it. */
  readonly share?: Share | undefined;
  /** A push frame of these rows (undefined: all) of those decoded last: a copy. */
  frame(rows: Uint32Array | undefined): Uint8Array;
  /** The same rows once more. */
  again(): PlacedRows;
  /** These rows alone (numbers ascending), with their labels. */
  withLabels(rows: Uint32Array): PlacedRows;
}
