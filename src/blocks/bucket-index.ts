/**
 * What blocks a tenant has, in one small object: written by the compactor every few minutes, read by queriers and store-gateways, so
 * that nobody lists the bucket to answer a query. Mimir's format (version 2), with keys of ours for the resolution.
 */
export interface BucketIndex {
  readonly blocks: readonly IndexedBlock[];
  readonly deletionMarks: readonly IndexedDeletionMark[];
  /** Blocks whose meta.json is corrupt or has gone since they were indexed, or that have a broken link. Absent: none. */
  readonly damagedBlocks?: readonly DamagedBlock[];
  /** Folders that never had a meta.json, as the compactor has watched them. Absent: none. */
  readonly partialBlocks?: readonly PartialBlock[];
  /** Deleted blocks of which a pending series deletion left nothing. Absent: none. */
  readonly emptiedBlocks?: readonly EmptiedBlock[];
  /** Where a sidecar's blocks that were ever marked for deletion end (upload-ends.ts). Absent: there were none. */
  readonly markedUploads?: readonly UploadEnd[];
  /** Why `markedUploads` may be incomplete. */
  readonly uploadEndsFault?: string;
  readonly updatedAtMs: number;
  /** Written by Mimir, which does not know resolutions: those of its blocks have to be read from their meta.json. */
  readonly lacksResolutions?: true;
  /** Written by a version of Muninn that does not see `downsampled/`, tombstones or Thanos' marks. */
  readonly isOldFormat?: true;
  /** Some downsampled blocks are in the tenant's own folder: Thanos', or ours until they are migrated. */
  readonly hasDownsampledInRoot?: true;
  /** In memory only: the time of the stored index, if this one was listed in its place. */
  readonly writtenAtMs?: number;
  /** In memory only: blocks taken out of `blocks` because they were marked for deletion too long ago to be queried. */
  readonly hiddenBlocks?: readonly IndexedBlock[];
}

export interface IndexedBlock {
  readonly ulid: string;
  /** Half-open: the range in meta.json, widened to cover `chunkTimes`. */
  readonly minTimeMs: number;
  readonly maxTimeMs: number;
  /** chunks/000001 … */
  readonly segmentCount: number;
  readonly uploadedAtMs: number;
  readonly compactionLevel: number;
  /** "1_of_4"; empty: not split. */
  readonly compactorShardId: string;
  readonly source: string;
  /** Proved to hold only samples that this cluster's ingesters received (ingested.ts). */
  readonly isIngested?: true;
  readonly isOutOfOrder: boolean;
  /** Of a merged block: where a sidecar's in-order uploads in it end. Absent: with the block. */
  readonly shippedUntilMs?: number;
  /** 0: raw. */
  readonly resolutionMs: number;
  /** Stored with a resolution of 5 m, but has every sample. A query's plan presents it with a resolution of 0. */
  readonly isLossless?: true;
  /** Of a merged copy: the day copies in it, oldest first. They have the lineage (merged-copies.ts). */
  readonly members?: readonly IndexedMember[];
  /** Of a lossless copy: it has a no-compact mark, so it may be corrupt. */
  readonly isSuspect?: true;
  /** External labels (of a Prometheus pair, a Thanos sidecar), without the block's own. */
  readonly labels: Readonly<Record<string, string>>;
  /** Of a downsampled block: the ULID of the raw block it was made from, if it says so. */
  readonly copyOf?: string;
  /** Of a downsampled block: finer blocks of its time that are no substitute for it, nor it for them. Absent: none was compared. */
  readonly unrelated?: readonly string[];
  /** Of a downsampled block: related finer blocks with sources that it does not have, or from which it may have been cut. */
  readonly lacks?: readonly string[];
  /** Of a downsampled block: blocks that are no coarser, and from which tombstones deleted samples after this one was made. */
  readonly keepsDeleted?: readonly string[];
  /** Blocks that have an ancestor in common with it, and other external labels. */
  readonly otherLabels?: readonly string[];
  /** Absent: it has none. */
  readonly tombstones?: TombstonesVersion;
  /** The modification time of a tombstones file that was read and deletes nothing. */
  readonly emptyTombstonesMs?: number;
  /** Absent: its index was not read. */
  readonly chunkTimes?: ChunkTimes;
  /** Of its files (block-version.ts). Absent in the indexes of other writers. */
  readonly version?: string;
}

export type IndexedMember = Pick<
  IndexedBlock,
  "minTimeMs" | "maxTimeMs" | "compactionLevel" | "copyOf" | "unrelated" | "lacks" | "keepsDeleted"
>;

export interface ChunkTimes {
  /** Modification time and size of the index file that was read. */
  readonly indexId: string;
  /** Absent: the index has no chunks, or is corrupt. */
  readonly range?: Pick<IndexedBlock, "minTimeMs" | "maxTimeMs">;
}

export interface TombstonesVersion {
  readonly sizeBytes: number;
  readonly modifiedMs: number;
}

export interface IndexedDeletionMark {
  readonly ulid: string;
  readonly deletionTimeMs: number;
  /** The blocks that together have its samples, if the mark says so. */
  readonly successors?: readonly string[];
}

export interface DamagedBlock {
  readonly ulid: string;
  /** What is wrong with it, for people. */
  readonly message: string;
  /** As it was last indexed. Absent: unknown. */
  readonly range?: Pick<IndexedBlock, "minTimeMs" | "maxTimeMs">;
}

export interface PartialBlock {
  readonly ulid: string;
  /** Changes when any of its files does. */
  readonly files: string;
  /** Since when it has been like this, by the bucket's clock. */
  readonly sinceMs: number;
}

export interface UploadEnd extends Pick<IndexedBlock, "labels"> {
  readonly untilMs: number;
  /** It was seen far in the future, and never counts as progress. The start of its block. */
  readonly earlySinceMs?: number;
}

export interface EmptiedBlock extends Pick<IndexedBlock, "ulid" | "minTimeMs" | "maxTimeMs"> {
  /** IDs of series deletions. */
  readonly deletions: readonly string[];
}
