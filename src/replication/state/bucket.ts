/** What a member has uploaded to the bucket, and has read from it. */
import { type Dropped, droppedText, parseDropped } from "../dropped.ts";
import { codec, number, numberAndText, text } from "./codec.ts";

export const BUCKET_FIELDS = {
  /** Of the bucket that it uploads to (bucket-gate.ts). */
  bucketId: text("bucket_id"),
  /** Present while its gate is closed because it has found another one. */
  otherBucket: text("other_bucket"),
  /** Changes when the bucket has got blocks that no ingester holds. */
  bucketRevision: text("ended_writers"),
  /** Blocks in its data directory that the shared bucket may lack. */
  localBlocks: codec<{ readonly untilMs: number; readonly tenantFilter: string }>({
    key: "local_blocks",
    parse: numberAndText((untilMs, tenantFilter) => ({ untilMs, tenantFilter })),
    format: ({ untilMs, tenantFilter }) => `${untilMs} ${tenantFilter}`,
  }),
  dropped: codec<Dropped>({ key: "dropped_until", parse: parseDropped, format: droppedText }),
  /** Queries find in the bucket what it took before this time (look-back.ts). */
  uploadedUntilMs: number("uploaded_until_ms"),
  /** The times and tenants of blocks that the bucket had, and lacks (coverage.ts). */
  missingBlocks: codec<{
    readonly fromMs: number;
    readonly untilMs: number;
    readonly tenantFilter: string;
  }>({
    key: "missing_blocks",
    parse: (value) => {
      const [from, until, tenantFilter = ""] = value.split(" ");
      return { fromMs: Number(from), untilMs: Number(until), tenantFilter };
    },
    format: ({ fromMs, untilMs, tenantFilter }) => `${fromMs} ${untilMs} ${tenantFilter}`,
  }),
  /** Disks outside the ring that may have all replicas of samples up to that time. `ids` is comma-separated. */
  absentDisks: codec<{ readonly untilMs: number; readonly ids: string; readonly names: string }>({
    key: "absent_disks",
    parse: numberAndText((untilMs, rest) => {
      const [ids = "", ...names] = rest.split(" ");
      return { untilMs, ids, names: names.join(" ") };
    }),
    format: ({ untilMs, ids, names }) => `${untilMs} ${ids} ${names.toWellFormed()}`,
  }),
  /** When a disk outside the ring last flushed or was given up. */
  outsideFlushMs: number("writer_flushed_ms"),
  /** Its start, until it has read the disk records. */
  recordsUnreadSinceMs: number("writers_unread_since_ms"),
  /** Names the record that its cluster kept under release 0.3.0, until that has ended. */
  clusterEpochMs: number("cluster_epoch_ms"),
  /** It cannot read the bucket, and so may hold samples of a tenant whose deletion has ended. */
  missesDeletions: codec<true>({ key: "misses_deletions", parse: () => true, format: String }),
  /** The tenant deletions that it knows, for processes that cannot read the bucket. */
  deletedTenants: codec<{ readonly latestMs: number; readonly tenantFilter: string }>({
    key: "deleted_tenants",
    parse: numberAndText((latestMs, tenantFilter) => ({ latestMs, tenantFilter })),
    format: ({ latestMs, tenantFilter }) => `${latestMs} ${tenantFilter}`,
  }),
};
