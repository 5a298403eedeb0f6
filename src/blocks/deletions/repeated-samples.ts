/**
 * Prometheus keeps the series that are deleted from the bucket, and can compact them into a block that has to be uploaded because it
 * also has new samples. Tombstones keep them from coming back.
 */
import type { FileSystem } from "../../base/file-system.ts";
import { parseSeriesSelector } from "../../promql/syntax/series-selector.ts";
import { matchersLeft } from "../../storage/external-labels.ts";
import { TOMBSTONES_FILE } from "../../tsdb/block/block-files.ts";
import type { BlockMeta } from "../../tsdb/block/block-meta.ts";
import { openLocalBlock, readTombstones } from "../../tsdb/block/local-block.ts";
import { formatTombstones, joinedRanges } from "../../tsdb/block/tombstones.ts";
import type { SeriesDeletion } from "./series-deletions.ts";
import type { TimeSpan } from "./time-spans.ts";

/**
 * The times of a block at which it repeats samples of `shipped` blocks. A parent that was never compacted or shipped may be a
 * backfill of a deleted range, so its times are left out.
 */
export function repeatedSpans(meta: BlockMeta, shipped: ReadonlySet<string>): TimeSpan[] {
  const { sources, parents = [] } = meta.compaction;
  const ancestors = [...sources, ...parents.map(({ ulid }) => ulid)];
  if (!ancestors.some((ulid) => ulid !== meta.ulid && shipped.has(ulid))) return [];
  const fresh = parents.filter(({ ulid }) => sources.includes(ulid) && !shipped.has(ulid));
  const spans: TimeSpan[] = [];
  let fromMs = meta.minTimeMs;
  for (const parent of fresh.toSorted((left, right) => left.minTimeMs - right.minTimeMs)) {
    spans.push({ minTimeMs: fromMs, maxTimeMs: parent.minTimeMs - 1 });
    fromMs = Math.max(fromMs, parent.maxTimeMs);
  }
  spans.push({ minTimeMs: fromMs, maxTimeMs: meta.maxTimeMs - 1 });
  return spans.filter(({ minTimeMs, maxTimeMs }) => minTimeMs <= maxTimeMs);
}

interface RepeatingBlock {
  readonly directory: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly spans: readonly TimeSpan[];
}

/** The block's own tombstones with those of `deletions`, and the IDs of the deletions that matched. Undefined: none did. */
export async function tombstonesFor(
  files: FileSystem,
  { directory, labels, spans }: RepeatingBlock,
  deletions: readonly SeriesDeletion[],
): Promise<{ readonly bytes: Uint8Array; readonly ids: readonly string[] } | undefined> {
  const cuts = deletions.flatMap((deletion) => {
    const ranges = spans
      .map((span) => ({
        minTimeMs: Math.max(span.minTimeMs, deletion.minTimeMs),
        maxTimeMs: Math.min(span.maxTimeMs, deletion.maxTimeMs),
      }))
      .filter(({ minTimeMs, maxTimeMs }) => minTimeMs <= maxTimeMs);
    return (ranges.length === 0 ? [] : deletion.selectors).flatMap((text) => {
      const matchers = matchersLeft(parseSeriesSelector(text), labels);
      return matchers === undefined ? [] : { id: deletion.id, matchers, ranges };
    });
  });
  if (cuts.length === 0) return undefined;
  const tombstones = new Map(await readTombstones(files, `${directory}/${TOMBSTONES_FILE}`));
  const ids = new Set<string>();
  const local = await openLocalBlock(files, directory);
  try {
    for (const { id, matchers, ranges } of cuts) {
      for (const ref of await local.block.refs(matchers)) {
        ids.add(id);
        tombstones.set(ref, joinedRanges([...(tombstones.get(ref) ?? []), ...ranges]));
      }
    }
  } finally {
    await local.close();
  }
  return ids.size === 0 ? undefined : { bytes: formatTombstones(tombstones), ids: [...ids] };
}
