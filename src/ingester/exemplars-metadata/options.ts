import type { WalOptions } from "../../tsdb/wal/options.ts";

/** 0 is unlimited for the retentions and sizes. */
export interface StoreOptions {
  readonly wal: WalOptions;
  /** Counted from arrival. */
  readonly exemplarRetentionMs: number;
  /** Counted from the last push of an entry. */
  readonly metadataRetentionMs: number;
  /** Over all tenants. */
  readonly exemplarsMaxBytes: number;
  readonly metadataMaxBytes: number;
  /** A checkpoint is written when the WAL is larger than this and than twice the data in memory. */
  readonly checkpointBytes: number;
}
