/** Removes from a copy what its source no longer has. A block's absence may be a loss or a mistake, so that alone is no reason. */
import { META_FILE, tenantDeletionMark } from "../../../../blocks/layout.ts";
import type { Bucket } from "../../../../objstore/bucket.ts";
import { TOMBSTONES_FILE } from "../../../../tsdb/block/block-files.ts";
import { blockOf, type Contents, isComplete, listContents } from "./contents.ts";
import { replacedIn } from "./replaced.ts";
import type { Buckets } from "./transfer.ts";

export interface Pruned {
  removed: number;
  /** Blocks and other objects that only the copy has. */
  kept: number;
}

/** `source`: a listing of `folder`, all of whose blocks are copied. With `deletesAll`, nothing is kept. */
export async function prune(
  { from, to }: Buckets,
  folder: string,
  source: Contents,
  deletesAll: boolean,
  counts: Pruned,
): Promise<void> {
  const copy = await listContents(to, folder);
  // Another bucket or copy has been put into this folder.
  if (
    copy.others.keys().some((key) => key.includes("/__mimir_cluster/") && !source.others.has(key))
  )
    return;
  const lacks = async (key: string): Promise<boolean> => (await from.attributes(key)) === undefined;
  const orphans = [...copy.blocks].filter(([name]) => !isComplete(source.blocks.get(name)));
  const replaced =
    orphans.length > 0 && !deletesAll ? await replacedIn(to, source, copy) : undefined;
  const kept = new Set<string>();
  for (const [directory, files] of orphans) {
    const metaKey = `${directory}/${META_FILE}`;
    const isSpent = deletesAll || !files.has(META_FILE) || replaced?.has(directory) === true;
    if (!isSpent || !(await lacks(metaKey))) {
      kept.add(directory);
      continue;
    }
    await to.delete(metaKey);
    for (const { key } of files.values()) await to.delete(key);
    counts.removed++;
  }
  counts.kept += kept.size;
  const ofCurrentBlocks = [...copy.blocks]
    .filter(([directory]) => isComplete(source.blocks.get(directory)))
    .flatMap(([directory, files]) =>
      [...files].filter(
        ([path]) => path === TOMBSTONES_FILE && !source.blocks.get(directory)?.has(path),
      ),
    );
  for (const [, { key }] of ofCurrentBlocks) if (await lacks(key)) await to.delete(key);
  for (const key of copy.others.keys()) {
    const block = blockOf(key);
    if (source.others.has(key) || kept.has(block ?? "")) continue;
    // A mark that was taken back would delete data after a restore.
    const isMark = block !== undefined || key === tenantDeletionMark(folder.slice(0, -1));
    if (!isMark && !deletesAll) counts.kept++;
    else if (await lacks(key)) {
      await to.delete(key);
      if (block === undefined) counts.removed++;
    }
  }
}

/** Removes what matches `state` and is not in `source`. Such objects describe the running cluster, and hold no user's data. */
export async function pruneState(
  to: Bucket,
  folder: string,
  source: Contents,
  state: RegExp,
): Promise<void> {
  for (const key of (await listContents(to, folder)).others.keys())
    if (state.test(key) && !source.others.has(key)) await to.delete(key);
}
