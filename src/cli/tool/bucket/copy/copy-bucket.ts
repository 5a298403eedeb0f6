/** A whole copy, a backup or a restore: what each takes along, and into which destinations it may write. */
import { createHash } from "node:crypto";
import * as z from "zod";
import { ID_KEY, readBucketId } from "../../../../blocks/ingested.ts";
import { bucketIndexFile } from "../../../../blocks/layout.ts";
import type { Bucket } from "../../../../objstore/bucket.ts";
import { readAdoption } from "../../../../replication/adoption.ts";
import {
  COPY_RECORD,
  type CopyRecord,
  readCopyRecord,
  writeCopyRecord,
} from "../../../../replication/copy-record.ts";
import { RECORDS_PREFIX, readJson, readRecords } from "../../../../replication/disk-record.ts";
import type { Flush } from "../flush.ts";
import { listContents } from "./contents.ts";
import type { Copier } from "./copier.ts";
import { type Pruned, Pruner, SET_ASIDE } from "./prune.ts";
import type { Buckets } from "./transfer.ts";

export interface CopyOptions {
  readonly isBackup: boolean;
  readonly deletesAll: boolean;
  readonly nowMs: number;
  /** Called once the destination is accepted. */
  readonly flush?: Flush | undefined;
}

/** Thrown before anything is written. */
export class Refusal extends Error {}

const CLUSTER = "__mimir_cluster/";
/** Ingesters upload a sample within about three hours. */
const NOT_UPLOADED_MS = 4 * 3_600_000;
const RECORD_BYTES_MAX = 1 << 20;
/** Servers rebuild these. The time of an adoption matters, and a copy would have a new one. */
const NEVER_COPIED =
  /^(?:[^/]+\/bucket-index\.json\.gz$|__mimir_cluster\/muninn-(?:clock|copy\.json$|writers\/adopted\.json$))/;
/** These describe the running cluster, which a restore replaces. */
const NOT_IN_BACKUPS = /^__mimir_cluster\/muninn-(?:bucket-id$|ruler\/|usage\/|writers\/)/;

const CLAIM = z.object({ expires_at_ms: z.number() });

export async function copyBucket(
  buckets: Buckets,
  copier: Copier,
  options: CopyOptions,
): Promise<Pruned & { readonly record: CopyRecord }> {
  const { from, to } = buckets;
  if ((await topLevel(from)).length === 0) throw new Refusal(`${from.name} is empty`);
  const earlier = await readCopyRecord(to);
  const record = {
    ...(await recordOf(from, options)),
    has_added_blocks: earlier?.has_added_blocks,
  };
  await mustBeOwnCopy(buckets, record, earlier);
  if (options.deletesAll && record.has_added_blocks)
    throw new Refusal(`--delete would remove what --add-blocks has added to ${to.name}`);
  if (earlier === undefined) {
    const backup = record.backup && { ...record.backup, complete_until_ms: 0 };
    await writeCopyRecord(to, { ...record, backup });
  }
  const unflushed = await options.flush?.(from);
  if (unflushed !== undefined) copier.problems.push(`the backup lacks ${unflushed}`);
  const isWanted = (key: string): boolean =>
    key.startsWith(`${SET_ASIDE}/`)
      ? options.isBackup && !options.deletesAll
      : !NEVER_COPIED.test(key) && !(options.isBackup && NOT_IN_BACKUPS.test(key));
  // An ingester takes a current disk record as proof that the bucket has its uploads. So these are read first and written last.
  const last = new Map<string, Uint8Array | undefined>();
  for (const key of [...(await listContents(from, RECORDS_PREFIX)).others.keys(), ID_KEY])
    if (isWanted(key)) last.set(key, await from.get(key, RECORD_BYTES_MAX));
  const isWantedNow = (key: string): boolean =>
    isWanted(key) && key !== ID_KEY && !key.startsWith(RECORDS_PREFIX);

  // The flush, or an upload that the records above count, may have made a tenant's folder.
  const names = await topLevel(from);
  const pruner = new Pruner(buckets, copier.problems, {
    deletesAll: options.deletesAll,
    keepsBlocks: record.has_added_blocks === true,
  });
  for (const name of new Set([...names, ...(await topLevel(to))])) {
    if (!name.endsWith("/")) {
      await (names.includes(name) ? copier.object(name) : pruner.object(name));
      continue;
    }
    const problems = copier.problems.length;
    const [listing, latest] = await copier.blocks(name, false);
    await copier.others(listing, isWantedNow);
    if (copier.problems.length > problems) continue;
    if (name === CLUSTER) await pruner.cluster(name, latest, NOT_IN_BACKUPS);
    else await pruner.folder(name, latest);
  }
  for (const [key, bytes] of last) if (bytes !== undefined) await copier.put(key, bytes);
  await writeCopyRecord(to, record);
  return { ...pruner.counts, record };
}

async function topLevel(bucket: Bucket): Promise<string[]> {
  const entries = await Array.fromAsync(bucket.list("", { delimiter: "/" }), ({ key }) => key);
  return entries.filter((key) => key !== "lost+found/");
}

/** The record of the finished copy. */
async function recordOf(from: Bucket, { isBackup, nowMs }: CopyOptions): Promise<CopyRecord> {
  const [id, own] = [await readBucketId(from, undefined), await readCopyRecord(from)];
  // Only its place tells one bucket of Mimir or Thanos from another.
  const source =
    id ?? own?.source ?? createHash("sha256").update(from.name).digest("hex").slice(0, 16);
  const inherited = (await readAdoption(from)) === undefined ? own?.backup : undefined;
  if (!isBackup) return { version: 1, kind: "copy", source, backup: inherited };
  const fresh = { of: source, complete_until_ms: Math.max(0, Math.floor(nowMs) - NOT_UPLOADED_MS) };
  const backup = id === undefined ? (inherited ?? fresh) : fresh;
  return { version: 1, kind: "backup", source, backup };
}

/** A copy overwrites and removes objects, so its destination must hold nothing but an earlier copy of the same source. */
async function mustBeOwnCopy(
  buckets: Buckets,
  record: CopyRecord,
  earlier: CopyRecord | undefined,
): Promise<void> {
  const { from, to } = buckets;
  const names = await topLevel(to);
  if (names.length === 0) return;
  const cure = "use an empty destination, or --add-blocks to add only the blocks that it lacks";
  if (earlier === undefined)
    throw new Refusal(`${to.name} is not empty, and has no valid ${COPY_RECORD}; ${cure}`);
  if (earlier.source !== record.source)
    throw new Refusal(`${to.name} is a copy of another bucket than ${from.name}; ${cure}`);
  if (await wasUsed(buckets, names, earlier))
    throw new Refusal(`a server has used ${to.name} since it was copied; ${cure}`);
  if (earlier.kind === "backup" && record.kind !== "backup")
    throw new Refusal(`${to.name} is a backup; add --backup to update it`);
  if (earlier.kind !== "backup" && record.kind === "backup")
    throw new Refusal(`${to.name} was copied without --backup; use an empty destination`);
}

async function wasUsed(
  { from, to }: Buckets,
  names: readonly string[],
  { kind }: CopyRecord,
): Promise<boolean> {
  const id = await readBucketId(to, undefined);
  if (id !== undefined && (kind === "backup" || id !== (await readBucketId(from, undefined))))
    return true;
  for await (const _ of to.list(`${CLUSTER}muninn-clock`)) return true;
  const { signal } = new AbortController();
  for (const name of names.filter((one) => one.endsWith("/"))) {
    if (await to.attributes(bucketIndexFile(name.slice(0, -1)))) return true;
    if (kind !== "backup" && (await hasNewerClaim({ from, to }, name, signal))) return true;
  }
  const original = await readRecords(from, new Map(), () => true, signal);
  const copied = await readRecords(to, new Map(), () => true, signal);
  return copied.values().some(({ diskId, content }) => {
    const other = original.get(diskId);
    if (content === undefined) return false;
    return other === undefined || content.sequence > (other.content?.sequence ?? Infinity);
  });
}

/** A sidecar leaves no other trace than its claim, and does not upload a block again. */
async function hasNewerClaim(
  { from, to }: Buckets,
  folder: string,
  signal: AbortSignal,
): Promise<boolean> {
  for await (const { key, attributes } of to.list(`${folder}sidecar-`)) {
    const copied = await readJson(to, key, CLAIM, signal);
    if (copied === undefined) continue;
    const original = await readJson(from, key, CLAIM, signal);
    // The source may have deleted the tenant since.
    const isNewer = original
      ? copied.expires_at_ms > original.expires_at_ms
      : (attributes?.modifiedMs ?? 0) >= ((await to.attributes(COPY_RECORD))?.modifiedMs ?? 0);
    if (isNewer) return true;
  }
  return false;
}
