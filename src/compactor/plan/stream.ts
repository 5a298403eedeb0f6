/**
 * Which blocks belong together. A stream is what one writer, or one set of replicas, has written at one resolution: only its blocks are
 * merged with each other. A big tenant's blocks are split by the hash of their series besides, and each shard is compacted by itself.
 */
import { externalLabels, SHARD_LABEL, shardNamed } from "../../blocks/own-labels.ts";
import type { SeriesShard } from "../../storage/series-shard.ts";
import type { BlockMeta } from "../../tsdb/block/block-meta.ts";

export { externalLabels };

export function resolutionOf({ thanos }: BlockMeta): number {
  return thanos?.resolutionMs ?? 0;
}

export function shardOf({ thanos }: BlockMeta): SeriesShard | undefined {
  return shardNamed(thanos?.labels[SHARD_LABEL] ?? "");
}

export function shardText({ index, count }: SeriesShard): string {
  return `${index + 1}_of_${count}`;
}

/** Every plan asks for these many times, and a tenant's metas live as long as its blocks. */
const seriesKeys = new WeakMap<BlockMeta, string>();

/** Unique for the external labels and the shard, which tell the series that a block can have. */
export function seriesKey(meta: BlockMeta): string {
  const key = seriesKeys.get(meta) ?? JSON.stringify([externalLabels(meta), shardOf(meta)]);
  seriesKeys.set(meta, key);
  return key;
}

/** Without the shard. Unique for the resolution and the external labels. */
export function streamKey(meta: BlockMeta): string {
  return JSON.stringify([resolutionOf(meta), externalLabels(meta)]);
}

/** The key of blocks that may be merged into one. */
export function groupKey(meta: BlockMeta): string {
  const shard = shardOf(meta);
  return shard === undefined ? streamKey(meta) : `${streamKey(meta)} ${shardText(shard)}`;
}
