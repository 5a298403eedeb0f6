/** `muninn tool bucket verify`: whether every block is there as its meta.json says, and with --deep whether all of it can be read. */

import { CorruptionError, errorMessage, OpError } from "../../../base/errors.ts";
import { mapConcurrently } from "../../../base/map-concurrently.ts";
import type { ListedBlock, ListedFiles } from "../../../blocks/block-listing.ts";
import { readTombstones } from "../../../blocks/bucket-tombstones.ts";
import { readDeletionMark } from "../../../blocks/deletion-mark.ts";
import { readDeletionHistory } from "../../../blocks/deletions/deletions-store.ts";
import {
  blockFile,
  CHUNKS_DIRECTORY,
  INDEX_FILE,
  META_FILE,
  tenantDeletionMark,
} from "../../../blocks/layout.ts";
import { openRemoteBlock } from "../../../blocks/remote-block.ts";
import { listTenants } from "../../../blocks/tenants.ts";
import { readTenantDeletion } from "../../../compactor/deletion/tenant-mark.ts";
import { verifyOpenBlock } from "../../../compactor/jobs/verify-block.ts";
import type { Bucket } from "../../../objstore/bucket.ts";
import { readAdoption } from "../../../replication/adoption.ts";
import { readCopyRecord } from "../../../replication/copy-record.ts";
import { TOMBSTONES_FILE } from "../../../tsdb/block/block-files.ts";
import { META_MAX_BYTES, parseBlockMeta } from "../../../tsdb/block/block-meta-json.ts";
import { formatNumberOf } from "../../../ui/format.ts";
import { type CommandMachine, EXIT, type ExitCode } from "../../command.ts";
import { age, harmless } from "../table.ts";
import type { BucketArguments } from "./bucket-arguments.ts";
import type { Storage } from "./storage.ts";
import { readTenantBlocks, type TenantBlocks } from "./tenant-blocks.ts";

const REQUESTS_MAX = 16;
/** Compactors write it every few minutes; after this long, readers do without it. */
const INDEX_LATE_MS = 3_600_000;

interface Finding {
  /** Stable, for scripts. */
  readonly kind: "missing" | "damaged" | "missing-file" | "incomplete" | "bucket-index";
  readonly text: string;
}

interface Found {
  readonly problems: Finding[];
  /** Fine while uploads or deletions are under way, and worth a look otherwise. */
  readonly notes: Finding[];
  blockCount: number;
}

export async function verify(
  { bucket }: Storage,
  { tenant, blocks, deep, json }: BucketArguments,
  { clock, out, err }: CommandMachine,
): Promise<ExitCode> {
  const tenants = tenant === undefined ? await listTenants(bucket) : [tenant];
  const found: Found = { problems: [], notes: [], blockCount: 0 };
  const { backup } = (await readCopyRecord(bucket)) ?? {};
  if (backup?.complete_until_ms === 0 && (await readAdoption(bucket)) === undefined) {
    const text = `${bucket.name} is a backup or a restore that was never finished; run the copy again`;
    found.problems.push({ kind: "incomplete", text });
  }
  for (const name of tenants) {
    const all = await readTenantBlocks(bucket, name, clock.nowMs());
    checkWhole(all, blocks, found, clock.nowMs());
    for (const text of await corruptRecords(bucket, all, blocks))
      found.problems.push({ kind: "damaged", text });
    const wanted = all.index.blocks.filter(
      ({ ulid }) => blocks.length === 0 || blocks.includes(ulid),
    );
    found.blockCount += wanted.length;
    // One after the other where all is read: what is under way is in memory.
    await mapConcurrently(wanted, deep ? 1 : REQUESTS_MAX, async ({ ulid, chunkTimes }) => {
      if (deep) err(`reading ${name}/${ulid}`);
      const block = all.listed.get(ulid);
      const fault =
        block &&
        (await faultOf(
          bucket,
          name,
          { ...block, hasChunks: chunkTimes?.range !== undefined },
          deep,
        ));
      if (fault !== undefined) found.problems.push(fault);
    });
  }
  const { problems, notes, blockCount } = found;
  if (json) {
    out(
      JSON.stringify({ ok: problems.length === 0, blocks: blockCount, problems, notes }, null, 2),
    );
  } else {
    for (const { kind, text } of problems) out(`problem (${kind}): ${harmless(text)}`);
    for (const { kind, text } of notes) out(`note (${kind}): ${harmless(text)}`);
    if (problems.length === 0)
      out(
        `ok: ${formatNumberOf(blockCount, "block", "blocks")} of ${formatNumberOf(tenants.length, "tenant", "tenants")}`,
      );
  }
  return problems.length === 0 ? EXIT.ok : EXIT.refused;
}

/** What one sees without looking into blocks. */
function checkWhole(
  { tenant, index, partial, damaged, written, writtenFault }: TenantBlocks,
  wanted: readonly string[],
  { problems, notes }: Found,
  nowMs: number,
): void {
  const isWanted = (ulid: string): boolean => wanted.length === 0 || wanted.includes(ulid);
  const seen = new Set([...index.blocks, ...damaged].map(({ ulid }) => ulid));
  for (const ulid of wanted) {
    if (!seen.has(ulid) && !partial.includes(ulid)) {
      problems.push({ kind: "missing", text: `${tenant} has no block ${ulid}` });
    }
  }
  for (const { ulid, message } of damaged.filter((block) => isWanted(block.ulid))) {
    problems.push({ kind: "damaged", text: `${tenant}/${ulid}: ${message}` });
  }
  for (const ulid of partial.filter(isWanted)) {
    const text = `${tenant}/${ulid} has no ${META_FILE}: it is being uploaded or deleted, or was abandoned; the compactor eventually removes it`;
    (wanted.length > 0 ? problems : notes).push({ kind: "incomplete", text });
  }
  if (writtenFault !== undefined) problems.push({ kind: "bucket-index", text: writtenFault });
  else if (written === undefined) {
    const text = `${tenant} has no bucket index: no compactor has seen its blocks yet`;
    notes.push({ kind: "bucket-index", text });
  } else if (nowMs - written.updatedAtMs > INDEX_LATE_MS) {
    const text = `the bucket index of ${tenant} is ${age(nowMs - written.updatedAtMs)} old: is a compactor running?`;
    notes.push({ kind: "bucket-index", text });
  }
}

/** The servers warn or pause deletion over these. */
async function corruptRecords(
  bucket: Bucket,
  { tenant, listed }: TenantBlocks,
  wanted: readonly string[],
): Promise<string[]> {
  const blocks = [...listed.values()].filter(
    ({ ulid }) => wanted.length === 0 || wanted.includes(ulid),
  );
  const texts = await mapConcurrently(blocks, REQUESTS_MAX, async (block) =>
    (await readDeletionMark(bucket, block)) === "unreadable"
      ? [`${block.folder}/${block.ulid}: its deletion mark is corrupt`]
      : [],
  );
  if (wanted.length > 0) return texts.flat();
  if ((await readTenantDeletion(bucket, tenant)) === "unreadable")
    texts.push([`${tenantDeletionMark(tenant)} is corrupt`]);
  await readDeletionHistory(bucket, tenant).catch((error: unknown) => {
    if (!(error instanceof CorruptionError)) throw error;
    texts.push([errorMessage(error)]);
  });
  return texts.flat();
}

async function faultOf(
  bucket: Bucket,
  tenant: string,
  { ulid, folder, files, hasChunks }: ListedBlock & { readonly hasChunks: boolean },
  deep: boolean,
): Promise<Finding | undefined> {
  const name = `${folder}/${ulid}`;
  try {
    const missing = await missingFile(bucket, blockFile(folder, ulid, META_FILE), files, hasChunks);
    if (missing !== undefined) return { kind: "missing-file", text: `${name}: ${missing}` };
    if (files.has(TOMBSTONES_FILE)) await readTombstones(bucket, folder, ulid);
    if (deep) await verifyOpenBlock(await openRemoteBlock(bucket, tenant, ulid), name);
    return undefined;
  } catch (error) {
    const isDamage =
      error instanceof CorruptionError ||
      (error instanceof OpError && error.code === "object-missing");
    if (!isDamage) throw error;
    return { kind: "damaged", text: `${name}: ${errorMessage(error)}` };
  }
}

/** Blocks that Prometheus made do not say what files they have: an index and the first chunks must be there. */
export async function missingFile(
  bucket: Bucket,
  metaKey: string,
  files: ListedFiles,
  hasChunks: boolean,
): Promise<string | undefined> {
  const bytes = await bucket.get(metaKey, META_MAX_BYTES);
  // Deleted since it was listed.
  if (bytes === undefined) return undefined;
  const { thanos, stats } = parseBlockMeta(bytes, metaKey);
  const known = (thanos?.files ?? []).filter(
    ({ path }) => path !== META_FILE && path !== TOMBSTONES_FILE,
  );
  const first = hasChunks || stats.numChunks > 0 ? [{ path: `${CHUNKS_DIRECTORY}/000001` }] : [];
  for (const file of known.length > 0 ? known : [{ path: INDEX_FILE }, ...first]) {
    const sizeBytes = files.get(file.path)?.sizeBytes;
    if (sizeBytes === undefined) return `${file.path} is missing`;
    const expected = "sizeBytes" in file ? file.sizeBytes : undefined;
    if (expected !== undefined && expected !== sizeBytes) {
      return `${file.path} has ${sizeBytes} bytes, and ${expected} were written`;
    }
  }
  return undefined;
}
