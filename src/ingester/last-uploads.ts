/** A data directory of release 0.1.0 or 0.2.0 does not name its bucket. Only the blocks that it has uploaded tell. */
import type { FileSystem } from "../base/file-system.ts";
import type { Logger } from "../base/logger.ts";
import { unlessMissing } from "../base/own-files.ts";
import { compareText } from "../base/text-order.ts";
import { blockFile, isUlid, META_FILE } from "../blocks/layout.ts";
import { readShipped } from "../blocks/shipper.ts";
import type { Bucket } from "../objstore/bucket.ts";
import { parseSegmentName } from "../tsdb/wal/format.ts";

/** Several, since the newest may be those of a deleted tenant. */
const BLOCKS_MAX = 32;

export interface LastUploads {
  /** It has neither a WAL nor a tenant. */
  readonly isEmpty: boolean;
  /** Those of the newest uploaded blocks' `meta.json`. Compaction removes older ones first. */
  readonly keys: readonly string[];
}

export async function readLastUploads(
  tsdbDirectory: string,
  walDirectory: string,
  deps: { readonly files: FileSystem; readonly logger: Logger },
): Promise<LastUploads> {
  const walFiles = (await unlessMissing(deps.files.list(walDirectory))) ?? [];
  let isEmpty = !walFiles.some((name) => parseSegmentName(name) !== undefined);
  const uploads: { readonly tenant: string; readonly ulid: string }[] = [];
  for (const tenant of (await unlessMissing(deps.files.list(tsdbDirectory))) ?? []) {
    const directory = `${tsdbDirectory}/${tenant}`;
    // Only root may read the lost+found of a volume.
    if (tenant.startsWith("~") || tenant === "lost+found") continue;
    if (!(await unlessMissing(deps.files.stat(directory)))?.isDirectory) continue;
    isEmpty = false;
    for (const ulid of await readShipped(directory, deps))
      if (isUlid(ulid)) uploads.push({ tenant, ulid });
  }
  const keys = uploads
    .sort((left, right) => compareText(right.ulid, left.ulid))
    .slice(0, BLOCKS_MAX)
    .map(({ tenant, ulid }) => blockFile(tenant, ulid, META_FILE));
  return { isEmpty, keys };
}

/** All uploads wait for this, so one unreadable block must not decide it. */
export async function isOwnBucket(
  bucket: Bucket,
  { isEmpty, keys }: LastUploads,
  signal: AbortSignal,
): Promise<boolean> {
  const results = await Promise.allSettled(keys.map((key) => bucket.attributes(key, signal)));
  if (results.some((one) => one.status === "fulfilled" && one.value !== undefined)) return true;
  for (const one of results) if (one.status === "rejected") throw one.reason;
  return isEmpty;
}
