/** `muninn tool bucket restore`: takes back deletions that are still within their delay. */

import { listTenant } from "../../../blocks/block-listing.ts";
import type { EmptiedBlock } from "../../../blocks/bucket-index.ts";
import { wasErased } from "../../../blocks/deleted-tenants.ts";
import { losesSamples } from "../../../blocks/deletion-mark.ts";
import {
  changeDeletions,
  readDeletionHistory,
  readDeletions,
} from "../../../blocks/deletions/deletions-store.ts";
import { META_FILE } from "../../../blocks/layout.ts";
import { Executor } from "../../../compactor/deletion/executor.ts";
import { ManualEdits, undoText } from "../../../compactor/deletion/manual-edits.ts";
import { missingFile } from "../../../compactor/inventory.ts";
import { dayCopiesOf, pendingLosses } from "../../../compactor/plan/day-copies.ts";
import { hasBeenThrough } from "../../../compactor/plan/hints.ts";
import type { Review, TenantReview } from "../../../compactor/review.ts";
import { formatNumberOf } from "../../../ui/format.ts";
import { CommandError, type CommandMachine, EXIT, type ExitCode } from "../../command.ts";
import { harmless } from "../table.ts";
import type { BucketArguments } from "./bucket-arguments.ts";
import { review } from "./review.ts";
import type { Storage } from "./storage.ts";

const EVIDENCE = "muninn tool bucket restore";

export async function restore(
  storage: Storage,
  { tenant, blocks, seriesDeletion }: BucketArguments,
  { clock, out, err }: CommandMachine,
): Promise<ExitCode> {
  if (tenant === undefined) throw new CommandError("name a tenant");
  const executor = new Executor({ ...storage, clock });
  const look = (): Promise<Review> =>
    review(storage, tenant, clock, { enabledTenants: [], disabledTenants: [] });
  const refuse = (message: string): ExitCode => {
    err(message);
    return EXIT.refused;
  };
  let found = await look();
  if (found.kind === "deleted") {
    const { mark } = found;
    if (blocks.length > 0 || seriesDeletion !== undefined) {
      return refuse(
        `${tenant} is marked for deletion as a whole: restore it first, by naming only the tenant`,
      );
    }
    if (mark !== "unreadable" && mark.finishedAtMs !== undefined) {
      return refuse(`${tenant}: the delay is over, and its blocks have been or are being deleted`);
    }
    const requestedAtMs = mark === "unreadable" ? 0 : mark.requestedAtMs;
    const action = { kind: "unmark-tenant", requestedAtMs, evidence: EVIDENCE } as const;
    const isUnmarked = await executor.apply(tenant, action);
    // Compactors of earlier releases purge without a conditional write.
    const { blocks: left, brokenKeys } = await listTenant(storage.bucket, tenant);
    const gone = found.blocks.filter(
      ({ ulid, files }) => files.has(META_FILE) && !left.get(ulid)?.files.has(META_FILE),
    );
    for (const { ulid } of gone) err(`${ulid}: a compactor deleted it meanwhile`);
    if (!isUnmarked) {
      return refuse(
        `${tenant}: not restored: its deletion mark changed meanwhile; if a compactor has begun to delete its blocks, the rest will go too`,
      );
    }
    if (gone.length > 0)
      return refuse(
        `${tenant}: unmarked, but it has lost ${formatNumberOf(gone.length, "block", "blocks")}`,
      );
    const isErased = await wasErased(storage.bucket, tenant, requestedAtMs || undefined);
    if (isErased) {
      err(
        `${tenant}: its rule groups, exemplars, metadata and the samples that only ingesters had are gone: the delay was over once, or a member of 0.4.0 took part in the deletion`,
      );
    }
    if (brokenKeys.length > 0) {
      for (const key of brokenKeys) err(brokenLinkText(key));
      return refuse(
        `${tenant}: unmarked, but queries cannot read the blocks behind these links until their targets are back`,
      );
    }
    if (isErased)
      return refuse(
        `${tenant}: unmarked, but nothing is back except its ${formatNumberOf(left.size, "block", "blocks")}`,
      );
    out(`${tenant}: restored with ${formatNumberOf(found.blocks.length, "block", "blocks")}`);
    return EXIT.ok;
  }
  // A cleanup forgets these as soon as the request is abandoned.
  const emptied = found.kind === "tenant" ? found.inventory.emptied : [];
  if (seriesDeletion !== undefined) {
    if (!(await abandon(storage, tenant, seriesDeletion))) {
      return refuse(
        `${tenant} has no pending series deletion ${harmless(seriesDeletion)}, or it is final and cannot be abandoned`,
      );
    }
    out(`${seriesDeletion}: the series deletion is abandoned`);
    found = await look();
  }
  const brokenKeys = ("inventory" in found ? [...found.inventory.listed.values()] : [])
    .filter(({ ulid }) => blocks.length === 0 || blocks.includes(ulid))
    .flatMap(({ brokenLinks = [] }) => brokenLinks);
  for (const key of brokenKeys) err(brokenLinkText(key));
  if (found.kind !== "tenant") {
    return refuse(`${tenant} has no ${brokenKeys.length > 0 ? "readable " : ""}blocks`);
  }
  const { marks, listed, unreadableMarks } = found.inventory;
  const wanted = blocks.length > 0 ? blocks : unnamed(found, seriesDeletion !== undefined);
  const skipped = behindTombstones(found, blocks.length > 0 ? [] : wanted);
  const chosen = wanted.filter((ulid) => !skipped.has(ulid));
  const restored: string[] = [];
  for (const ulid of chosen) {
    const reason = marks.get(ulid)?.cause.reason ?? "request";
    if (!listed.get(ulid)?.files.has(META_FILE))
      err(`${ulid}: ${tenant} has no such block; it may have been deleted already`);
    else if (!marks.has(ulid) && !unreadableMarks.has(ulid))
      out(`${ulid}: not marked for deletion`);
    else if (await executor.apply(tenant, { kind: "unmark", ulid, reason, evidence: EVIDENCE }))
      restored.push(ulid);
  }
  const after = restored.length > 0 ? await look() : found;
  let isComplete =
    brokenKeys.length === 0 && chosen.every((ulid) => listed.get(ulid)?.files.has(META_FILE));
  for (const ulid of restored) {
    if (after.kind !== "tenant" || !after.inventory.listed.get(ulid)?.files.has(META_FILE)) {
      err(`${ulid}: a compactor deleted it meanwhile`);
      isComplete = false;
      continue;
    }
    const fault = faultOf(after, ulid);
    if (fault !== undefined) {
      err(harmless(`${ulid}: unmarked, but it ${fault}`));
      isComplete = false;
      continue;
    }
    out(`${ulid}: restored`);
    const again = whyAgain(after, ulid);
    if (again !== undefined)
      err(harmless(`${ulid}: with these settings a compactor will ${again}`));
  }
  if (seriesDeletion !== undefined && after.kind === "tenant") {
    for (const loss of finalLosses(after, seriesDeletion, emptied)) {
      err(loss);
      isComplete = false;
    }
  }
  const held = blocks.length === 0 && after.kind === "tenant" ? heldRestores(after) : [];
  for (const [ulid, why] of skipped)
    held.push(`${ulid} stays marked and will be deleted unless you restore it by name: ${why}`);
  for (const message of held) err(harmless(`${tenant}: ${message}`));
  if (held.length > 0) isComplete = false;
  if (chosen.length + held.length === 0) {
    out(`${tenant}: no marked block has samples to bring back`);
    // Then a series deletion is what the operator wants to undo.
    const pending = seriesDeletion === undefined ? await readDeletions(storage.bucket, tenant) : [];
    for (const { id, selectors } of pending.filter(({ isFinal }) => !isFinal)) {
      err(
        harmless(`${selectors.join(", ")} stays deleted; undo that with --series-deletion=${id}`),
      );
      isComplete = false;
    }
  } else if (restored.length > 0) {
    out(
      "Queries find restored blocks after the compactor's next cleanup and their next index refresh.",
    );
  }
  return isComplete ? EXIT.ok : EXIT.refused;
}

function faultOf(
  { inventory: { metas, index, listed } }: TenantReview,
  ulid: string,
): string | undefined {
  const meta = metas.find((one) => one.ulid === ulid);
  if (meta === undefined) return `has a corrupt ${META_FILE}`;
  const hasChunks = index.blocks.some((one) => one.ulid === ulid && one.chunkTimes?.range);
  return missingFile(meta, listed, hasChunks || meta.stats.numChunks > 0)[0]?.[1];
}

function brokenLinkText(key: string): string {
  return harmless(`${key}: a symbolic link whose target is missing`);
}

/** Marks set by hand are what a restore takes back, so only tombstones count. */
function behindTombstones(
  { inventory }: TenantReview,
  ulids: readonly string[],
): Map<string, string> {
  const [edits, wanted] = [new ManualEdits(inventory), new Set(ulids)];
  const found = new Map<string, string>();
  for (const meta of inventory.metas.filter(({ ulid }) => wanted.has(ulid))) {
    const undone = edits.undoneBy(meta).filter(({ kind }) => kind === "tombstones");
    if (undone.length > 0) found.set(meta.ulid, undoText(undone));
  }
  return found;
}

function heldRestores({ plan }: TenantReview): string[] {
  return plan.pauseReasons
    .filter(({ reason }) => reason === "restore")
    .map(({ message }) => message);
}

/** The blocks to restore when none is named: not those whose samples are all in their successors, or that wait for an operator. */
function unnamed(review: TenantReview, onlyUnfounded: boolean): string[] {
  const { inventory, plan } = review;
  const reasons = new Set<string | undefined>(heldRestores(review));
  const held = new Set(
    plan.pending.filter(({ heldBy }) => reasons.has(heldBy)).map(({ ulid }) => ulid),
  );
  // The mark that holds the others is itself one to take back.
  for (const [ulid, { cause }] of inventory.marks)
    if (cause.reason === "request" && !inventory.unsound.has(ulid)) held.delete(ulid);
  const unfounded = plan.unmarks.map(({ ulid }) => ulid);
  const losing = [...inventory.marks].filter(
    ([, { cause }]) => !onlyUnfounded && losesSamples(cause),
  );
  const ulids = [
    ...unfounded,
    ...losing.map(([ulid]) => ulid),
    ...(onlyUnfounded ? [] : inventory.unreadableMarks),
  ];
  return [...new Set(ulids)]
    .filter((ulid) => !held.has(ulid) && inventory.listed.get(ulid)?.files.has(META_FILE))
    .sort();
}

/** A request stays pending for longer than the blocks that were rewritten for it are kept. */
function finalLosses(
  { inventory }: TenantReview,
  id: string,
  emptied: readonly EmptiedBlock[],
): string[] {
  const { metas } = inventory;
  const present = new Set(metas.map(({ ulid }) => ulid));
  const ofEmptied = [...emptied, ...inventory.emptied]
    .filter(({ ulid, deletions }) => deletions.includes(id) && !present.has(ulid))
    .map((block) => lossText(block, "the block is gone"));
  const ofRewritten = metas.flatMap(dayCopiesOf).flatMap((meta) => {
    const inputs = meta.origin?.inputs ?? meta.compaction.parents?.map(({ ulid }) => ulid) ?? [];
    const gone = inputs
      .map((input) => input.split(" ")[0] as string)
      .find((ulid) => !present.has(ulid));
    // A block whose labels have changed is read without its hints.
    const isCut = hasBeenThrough(meta, id) || meta.origin?.edits.deletions.includes(id);
    if (gone === undefined || !isCut) return [];
    return lossText(meta, `its input ${gone} is gone`);
  });
  return [...new Set(ofEmptied), ...ofRewritten];
}

function lossText(
  { ulid, minTimeMs, maxTimeMs }: Omit<EmptiedBlock, "deletions">,
  why: string,
): string {
  const [from, to] = [minTimeMs, maxTimeMs].map((ms) => new Date(ms).toJSON());
  return `${ulid}: deleted samples from ${from} to ${to} cannot be brought back, as ${why}`;
}

async function abandon({ bucket }: Storage, tenant: string, id: string): Promise<boolean> {
  const seen: boolean[] = [];
  await changeDeletions(bucket, tenant, (all) => {
    const isPending = all.some((deletion) => deletion.id === id && !deletion.isFinal);
    seen.push(isPending);
    return isPending ? all.filter((deletion) => deletion.id !== id) : all;
  });
  if (seen.at(-1)) return true;
  if (!seen.includes(true)) return false;
  // It went between two attempts: by our write, whose response was lost, unless a compactor finished it.
  return !(await readDeletionHistory(bucket, tenant)).some((deletion) => deletion.id === id);
}

function whyAgain({ inventory, plan, times }: TenantReview, ulid: string): string | undefined {
  const mark = plan.marks.find((action) => action.ulid === ulid);
  if (mark !== undefined) return `mark it again: ${mark.evidence}`;
  const block = inventory.metas.find((meta) => meta.ulid === ulid);
  if (block === undefined) return undefined;
  const lost = pendingLosses(block, plan.policy, times.nowMs);
  const [id] = lost.deletions;
  if (id !== undefined)
    return `apply a series deletion to it again; abandon that with --series-deletion=${id}`;
  return lost.expiry && "remove expired series from it again";
}
