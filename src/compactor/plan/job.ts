import { maxOf, minOf } from "../../base/arrays.ts";
import { type BlockMeta, RESOLUTIONS_MS } from "../../tsdb/block/block-meta.ts";
import { isLossless } from "../../tsdb/block/lossless.ts";

/**
 * What a compactor can do with blocks of one group. All compactors plan the same jobs from the same blocks; the ring says whose
 * each is, by its key.
 */
export interface Job {
  /**
   * merge: one block out of many. split: one for each shard, or each piece of a merged copy. rewrite: one block without what was deleted or has expired.
   * downsample: a lossless copy of a raw block, or a 1 h copy of that.
   */
  readonly kind: "merge" | "split" | "rewrite" | "downsample";
  /** The same whoever plans it, and as long as it is about the same group and time. */
  readonly key: string;
  /** Half-open, as of blocks. */
  readonly minTimeMs: number;
  readonly maxTimeMs: number;
  readonly blocks: readonly BlockMeta[];
  /** For "split". */
  readonly shardCount?: number;
  /** For "merge" and "split" of lossless copies: the members of each result. */
  readonly pieces?: readonly (readonly BlockMeta[])[];
  /** For "downsample": of the result. */
  readonly resolutionMs?: number;
  /** For "downsample": copies of earlier versions of the block, which the result replaces. */
  readonly outdated?: readonly BlockMeta[];
  /** For "downsample" and "rewrite": copies without such a record, which the result replaces if it is found to have all of their samples. */
  readonly compared?: readonly BlockMeta[];
  /** For "merge" and "rewrite": there are coarser blocks of its time and series. */
  readonly hasCopies?: boolean;
}

export function jobOf(
  { kind, blocks, ...more }: Omit<Job, "key" | "minTimeMs" | "maxTimeMs">,
  group: string,
): Job {
  const minTimeMs = minOf(blocks.map((block) => block.minTimeMs));
  const maxTimeMs = maxOf(blocks.map((block) => block.maxTimeMs));
  const key = `${kind} ${group} ${minTimeMs}-${maxTimeMs}`;
  return { kind, key, minTimeMs, maxTimeMs, blocks, ...more };
}

export function writesLossless({ kind, resolutionMs, blocks }: Job): boolean {
  return kind === "downsample"
    ? resolutionMs === RESOLUTIONS_MS.fiveMinutes
    : blocks.some(isLossless);
}

/** Two of its blocks were made from the same inputs. Compactors that both merge them leave two such blocks again. */
export function mergesTwins({ blocks }: Job): boolean {
  const inputs = blocks.flatMap(({ origin }) => origin?.inputs.join() ?? []);
  return new Set(inputs).size < inputs.length;
}
