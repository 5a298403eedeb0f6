/** A data directory of release 0.1.0 or 0.2.0 does not name its bucket. Only the blocks that it has uploaded tell. */
import type { FileSystem } from "../base/file-system.ts";
import type { Logger } from "../base/logger.ts";
import { unlessMissing } from "../base/own-files.ts";
import { compareText } from "../base/text-order.ts";
import { blockFile, isUlid, META_FILE } from "../blocks/layout.ts";
import { readShipped } from "../blocks/shipper.ts";
import type { Bucket } from "../objstore/bucket.ts";

/** Several, since the newest may be those of a deleted tenant. */
const BLOCKS_MAX = 32;

/** The keys of the newest uploaded blocks' `meta.json`. Compaction removes older ones first. */
export async function readLastUploads(
  tsdbDirectory: string,
  deps: { readonly files: FileSystem; readonly logger: Logger },
): Promise<string[]> {
  const uploads: { readonly tenant: string; readonly ulid: string }[] = [];
  for (const tenant of (await unlessMissing(deps.files.list(tsdbDirectory))) ?? []) {
    const directory = `${tsdbDirectory}/${tenant}`;
    // Only root may read the lost+found of a volume.
    if (tenant.startsWith("~") || tenant === "lost+found") continue;
    if (!(await unlessMissing(deps.files.stat(directory)))?.isDirectory) continue;
    for (const ulid of await readShipped(directory, deps))
      if (isUlid(ulid)) uploads.push({ tenant, ulid });
  }
  return uploads
    .sort((left, right) => compareText(right.ulid, left.ulid))
    .slice(0, BLOCKS_MAX)
    .map(({ tenant, ulid }) => blockFile(tenant, ulid, META_FILE));
}

/** False if there were no uploads. All uploads wait for this, so one unreadable block must not decide it. */
export async function lacksUploads(
  bucket: Bucket,
  keys: readonly string[],
  signal: AbortSignal,
): Promise<boolean> {
  const results = await Promise.allSettled(keys.map((key) => bucket.attributes(key, signal)));
  if (results.some((one) => one.status === "fulfilled" && one.value !== undefined)) return false;
  for (const one of results) if (one.status === "rejected") throw one.reason;
  return keys.length > 0;
}
