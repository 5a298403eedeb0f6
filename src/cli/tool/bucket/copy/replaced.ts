/** Finds the blocks of a copy whose samples are all in current blocks, apart from deleted ones. */
import { CorruptionError } from "../../../../base/errors.ts";
import { cutsOf } from "../../../../blocks/cuts.ts";
import { META_FILE } from "../../../../blocks/layout.ts";
import { membersOf } from "../../../../blocks/merged-copies.ts";
import { EXPIRY_PREFIX } from "../../../../compactor/plan/hints.ts";
import { resolutionOf, shardOf } from "../../../../compactor/plan/stream.ts";
import type { Bucket } from "../../../../objstore/bucket.ts";
import { haveCommonSeries, type SeriesShard } from "../../../../storage/series-shard.ts";
import type { BlockMeta } from "../../../../tsdb/block/block-meta.ts";
import { META_MAX_BYTES, parseBlockMeta } from "../../../../tsdb/block/block-meta-json.ts";
import { isLossless } from "../../../../tsdb/block/lossless.ts";
import { type Contents, isComplete } from "./contents.ts";

const ALL_SERIES: SeriesShard = { index: 0, count: 1 };

/** A block, or a day of a merged copy, that the source no longer has. */
interface Orphan {
  readonly directory: string;
  readonly meta: BlockMeta;
  /** The shards of its successors. */
  readonly shards: SeriesShard[];
}

/** Returns their directories. */
export async function replacedIn(
  to: Bucket,
  source: Contents,
  copy: Contents,
): Promise<Set<string>> {
  const complete = [...copy.blocks.keys()].filter((name) => isComplete(copy.blocks.get(name)));
  const isCurrent = (name: string): boolean => isComplete(source.blocks.get(name));
  const orphans: Orphan[] = [];
  for (const directory of complete.filter((name) => !isCurrent(name)))
    for (const meta of await membersAt(to, directory))
      orphans.push({ directory, meta, shards: [] });
  const byName = Map.groupBy(orphans, ({ directory, meta }) => beside(directory, meta.ulid));
  for (const directory of complete.filter(isCurrent)) {
    for (const successor of await membersAt(to, directory)) {
      const line = [successor.ulid, ...(successor.origin?.ancestors ?? [])];
      for (const { meta, shards } of line.flatMap(
        (ulid) => byName.get(beside(directory, ulid)) ?? [],
      ))
        if (keepsSamples(successor, meta)) shards.push(shardOf(successor) ?? ALL_SERIES);
    }
  }
  const needed = orphans.filter((orphan) => !hasAllShards(orphan));
  return directoriesOf(orphans).difference(directoriesOf(needed));
}

function beside(directory: string, ulid: string): string {
  return directory.slice(0, -ulid.length) + ulid;
}

function directoriesOf(orphans: readonly Orphan[]): Set<string> {
  return new Set(orphans.map(({ directory }) => directory));
}

/** None if its meta.json is damaged. */
async function membersAt(to: Bucket, directory: string): Promise<BlockMeta[]> {
  const key = `${directory}/${META_FILE}`;
  const bytes = await to.get(key, META_MAX_BYTES);
  try {
    return bytes === undefined ? [] : membersOf(parseBlockMeta(bytes, key));
  } catch (error) {
    if (error instanceof CorruptionError) return [];
    throw error;
  }
}

/** Hourly data and series retention lose samples, and a wrong retention is one of the things that a backup is for. */
function keepsSamples(successor: BlockMeta, block: BlockMeta): boolean {
  const known = new Set(cutsOf(block));
  return (
    resolutionOf(successor) === resolutionOf(block) &&
    isLossless(successor) === isLossless(block) &&
    successor.minTimeMs <= block.minTimeMs &&
    successor.maxTimeMs >= block.maxTimeMs &&
    cutsOf(successor).every((cut) => !cut.startsWith(EXPIRY_PREFIX) || known.has(cut))
  );
}

/** The source may have lost one of the blocks that it was split into. */
function hasAllShards({ meta, shards }: Orphan): boolean {
  const own = shardOf(meta) ?? ALL_SERIES;
  return Map.groupBy(shards, ({ count }) => count)
    .entries()
    .some(([count, found]) =>
      Array.from({ length: count }, (_, index) => ({ index, count })).every(
        (shard) =>
          !haveCommonSeries(own, shard) || found.some(({ index }) => index === shard.index),
      ),
    );
}
