export interface RepairOptions {
  /** False: this ingester copies nothing. It still serves its peers. */
  readonly enabled: boolean;
  /** Holds the state file and the block that is being written. On the same file system as the tenants' folders. */
  readonly directory: string;
  /** Of what is received from peers; 0 is no limit. */
  readonly bytesPerSecondMax: number;
  /** Between comparisons that find what was missed without an outage; 0: none. */
  readonly intervalMs: number;
  /** From becoming ACTIVE to the first comparison: pushes that were sent without this ingester have to arrive first. */
  readonly settleMs: number;
  /** Copied samples are written as a block when they take this much memory. */
  readonly blockBytes: number;
  /** As `chunkRangeMs` and `retentionPeriodMs` of the ingester. */
  readonly rangeMs: number;
  readonly retentionPeriodMs: number;
}

export const REPAIR_BLOCK_BYTES = 32 * 1024 * 1024;
