/**
 * meta.json of a Prometheus TSDB block, with the section that Thanos and Mimir add.
 * https://github.com/prometheus/prometheus/blob/main/tsdb/docs/format/README.md
 * Here with our names; `block-meta-json.ts` reads the file, `format-block-meta.ts` writes it.
 */
export interface BlockMeta {
  readonly ulid: string;
  /** Half-open: samples have minTimeMs ≤ t < maxTimeMs. */
  readonly minTimeMs: number;
  readonly maxTimeMs: number;
  readonly stats: BlockStats;
  readonly compaction: CompactionHistory;
  /** Absent in blocks that Prometheus made. */
  readonly thanos?: ThanosSection;
  /** Only in blocks that a Muninn compactor made. */
  readonly origin?: BlockOrigin;
  /** Not in meta.json: the compactor's digest of the external labels and file sizes (blocks/content.ts). */
  readonly content?: string;
}

/** The `content` that blocks had, by ULID. */
export type Contents = Readonly<Record<string, string>>;

/** What a block was made from, recorded by the job that made and verified it (docs/internals/formats/replacements.md). */
export interface BlockOrigin {
  /** The blocks that the job read: "ULID", followed by " " and the id of its tombstones if it had any. */
  readonly inputs: readonly string[];
  /** ULIDs of the inputs, of their inputs, and so on. The most distant ones may be missing. */
  readonly ancestors: readonly string[];
  /** ULIDs of the blocks of the same resolution that this one makes redundant. */
  readonly replaces: readonly string[];
  readonly edits: AppliedEdits;
  /** The edits and tombstones that this job and those before it applied (blocks/cuts.ts). Absent: unknown. */
  readonly cuts?: readonly string[];
  /** Of the blocks named above, as far as it is known. */
  readonly contents?: Contents;
  /** Of a merged copy: the day copies in it, oldest first (blocks/merged-copies.ts). */
  readonly members?: readonly CopyMember[];
}

export interface CopyMember
  extends Pick<BlockMeta, "ulid" | "minTimeMs" | "maxTimeMs" | "compaction" | "origin">,
    Pick<ThanosSection, "source"> {}

/** What was left out on purpose. */
export interface AppliedEdits {
  /** IDs of series deletions. */
  readonly deletions: readonly string[];
  readonly expiry?: SeriesExpiry;
}

/** The series of a block whose retention period is over. */
export interface SeriesExpiry {
  /** In order: the first that selects a series decides. */
  readonly rules: readonly { readonly selector: string; readonly hasExpired: boolean }[];
  /** Of series that no rule selects. */
  readonly othersExpired: boolean;
}

export interface BlockStats {
  readonly numSamples: number;
  readonly numSeries: number;
  readonly numChunks: number;
  readonly numTombstones?: number;
  /** These count the revisions and OTLP starts among the above, and are absent without any. */
  readonly numUncountedSeries?: number;
  readonly numUncountedSamples?: number;
}

export interface CompactionHistory {
  /** 1: cut from a head. */
  readonly level: number;
  /** The level-1 blocks that it is made of. */
  readonly sources: readonly string[];
  readonly parents?: readonly BlockParent[];
  readonly hints?: readonly string[];
}

export interface BlockParent {
  readonly ulid: string;
  readonly minTimeMs: number;
  readonly maxTimeMs: number;
}

export interface ThanosSection {
  /** External labels: of all series of the block, not in its index. Labels that begin and end with "__" are the block's own (shard, out of order). */
  readonly labels: Readonly<Record<string, string>>;
  /** 0: raw samples; 300,000 and 3,600,000: aggregates over windows of so many ms. */
  readonly resolutionMs: number;
  readonly source: string;
  readonly files: readonly BlockFile[];
  readonly indexStats?: { readonly seriesMaxBytes: number; readonly chunkMaxBytes: number };
  /** When meta.json was uploaded. */
  readonly uploadedAtMs?: number;
}

export interface BlockFile {
  /** "index", "chunks/000001". */
  readonly path: string;
  /** Absent for meta.json. */
  readonly sizeBytes?: number;
}

/** Neither a compactor nor an ingester of Muninn has signed it. */
export function isForeign({ origin, compaction }: BlockMeta): boolean {
  return origin === undefined && !compaction.hints?.some((hint) => hint.startsWith("muninn:"));
}

export const RESOLUTIONS_MS = { raw: 0, fiveMinutes: 300_000, hour: 3_600_000 } as const;
