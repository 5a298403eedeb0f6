/**
 * Decides what is marked, restored and deleted in the bucket (docs/internals/compactor.md). Pure: the bucket's state, the settings and the time
 * go in, and actions with their reason and evidence come out. `executor.ts` carries them out.
 */

import { maxOf, minOf, pushAll } from "../../base/arrays.ts";
import { timeText } from "../../base/time-text.ts";
import { filesId, type ListedBlock } from "../../blocks/block-listing.ts";
import type { EmptiedBlock, PartialBlock } from "../../blocks/bucket-index.ts";
import { contentsOf } from "../../blocks/content.ts";
import { type Expiration, NO_EDITS_APPLIED } from "../../blocks/deletion-mark.ts";
import type { SeriesDeletion } from "../../blocks/deletions/series-deletions.ts";
import { DELETION_MARK_FILE, META_FILE } from "../../blocks/layout.ts";
import type { BlockMeta } from "../../tsdb/block/block-meta.ts";
import type { Inventory, StoredMark } from "../inventory.ts";
import type { CompactorOptions } from "../options.ts";
import { type DeletionPolicy, editsOf, lossesOf, NO_EDITS } from "../plan/edits.ts";
import { expiryTimesMs } from "../plan/expiry.ts";
import type { Job } from "../plan/job.ts";
import type { ExpiredBlock } from "../plan/retention.ts";
import { resolutionOf } from "../plan/stream.ts";
import { type PlanOptions, planTenant, type TenantPlan } from "../plan/tenant-plan.ts";
import type {
  DeleteAction,
  MarkAction,
  PauseReason,
  PendingDeletion,
  RepairAction,
  UnmarkAction,
} from "./actions.ts";
import { CLOCK_TOLERANCE_MS, type Times } from "./clock-check.ts";
import { afterGaps } from "./clock-gaps.ts";
import { isEmptied, MarkReview } from "./mark-review.ts";
import { newlyMisdated } from "./misdated.ts";
import { blockedBy, blocksWithoutUndo, erasedDeletions } from "./series-requests.ts";

const DAY_MS = 86_400_000;

export interface DeletionSettings {
  readonly options: CompactorOptions;
  readonly plan: PlanOptions;
  /** 0: unfinished uploads are kept. */
  readonly partialDelayMs: number;
  /** Why the tenant's limits may not be the intended ones. */
  readonly limitsPauseReason?: string | undefined;
  /** Why the tenant's series deletions are unknown, or may be wrong. */
  readonly deletionsPauseReason?: string | undefined;
  /** Why expired series are kept for longer than usual. */
  readonly rulesPauseReason?: string | undefined;
  /** The list is readable in spite of that reason, so marks can be reviewed. */
  readonly areDeletionsKnown?: boolean;
}

export interface DeletionPlan {
  /** In this order: unmarks, marks, repairs, the bucket index, deletes. */
  readonly unmarks: readonly UnmarkAction[];
  readonly marks: readonly MarkAction[];
  readonly repairs: readonly RepairAction[];
  readonly deletes: readonly DeleteAction[];
  /** Series deletions that finish once the ingesters have confirmed them. */
  readonly erased: readonly SeriesDeletion[];
  readonly misdated: readonly SeriesDeletion[];
  /** For the bucket index. */
  readonly partial: readonly PartialBlock[];
  readonly emptied: readonly EmptiedBlock[];
  readonly pending: readonly PendingDeletion[];
  readonly pauseReasons: readonly PauseReason[];
  readonly compaction: TenantPlan;
  /** What jobs may leave out. */
  readonly policy: DeletionPolicy;
}

export function planDeletions(
  inventory: Inventory,
  settings: DeletionSettings,
  times: Times,
): DeletionPlan {
  const { limitsPauseReason, deletionsPauseReason, partialDelayMs } = settings;
  const mayExpire = (times.pauseReason ?? limitsPauseReason ?? deletionsPauseReason) === undefined;
  // The tenant may have turned it off, and then no period would expire the copies.
  const isDownsampled = settings.plan.retention.isDownsampled && limitsPauseReason === undefined;
  const retention = { ...settings.plan.retention, isDownsampled };
  const policy = { ...settings.plan, retention, isExpiryPaused: !mayExpire };
  const blocks = inventory.metas.filter(({ ulid }) => !inventory.markedForDeletion.has(ulid));
  const partial = watchPartial(inventory, times);
  const review = new MarkReview(inventory, {
    ...settings.plan,
    partialDelayMs,
    nowMs: times.nowMs,
    // A jump that the bucket's clock confirms may be the correction, so it does not hold up restores.
    pauseReason:
      limitsPauseReason ?? (times.bucketNowMs === undefined ? times.pauseReason : undefined),
  });
  const { unmeasured, labelConflicts } = inventory;
  const mayMark = (ulid: string): boolean => !unmeasured.has(ulid) && review.isExpired(ulid);
  const compaction = planTenant({ ...inventory, blocks, mayMark }, policy, times.nowMs);
  // A rewrite under the wrong labels would count as having applied a deletion by the right ones.
  const jobs = compaction.jobs.filter(
    (job) => !job.blocks.some(({ ulid }) => unmeasured.has(ulid) || labelConflicts.has(ulid)),
  );
  const unmarks: UnmarkAction[] = [];
  const marks: MarkAction[] = [];
  const held = new Map<string, string>();
  const unrestored = new Set<string>();
  const pause = times.pauseReason ?? deletionsPauseReason;
  for (const [ulid, mark] of inventory.marks) {
    const finding =
      deletionsPauseReason === undefined || settings.areDeletionsKnown === true
        ? review.of(ulid)
        : ({ verdict: "unknown", why: deletionsPauseReason } as const);
    if (finding.verdict === "fails") {
      unmarks.push({ kind: "unmark", ulid, reason: mark.cause.reason, evidence: finding.why });
    } else if (finding.verdict === "unknown") {
      held.set(ulid, finding.why);
      if (finding.edited === undefined) continue;
      // Once they are deleted, nothing would hold the restore back.
      for (const edited of finding.edited) held.set(edited, finding.why);
      unrestored.add(finding.why);
    } else if (pause !== undefined) held.set(ulid, pause);
    else if (unmeasured.has(ulid) && mark.cause.reason !== "request")
      held.set(ulid, "its time range is not checked yet");
    else if (isOfTheFuture(mark, times)) {
      marks.push({ kind: "mark", ulid, cause: mark.cause, evidence: mark.details });
    }
  }
  if (pause === undefined) pushAll(marks, redundantMarks(compaction, blocks));
  const restored = new Set(unmarks.map(({ ulid }) => ulid));
  const expired = compaction.expired.filter(
    ({ block }) => !block.origin?.ancestors.some((ulid) => restored.has(ulid)),
  );
  pushAll(marks, retentionMarks(expired, times.nowMs));
  if (mayExpire && partialDelayMs > 0)
    pushAll(marks, abandonedMarks(inventory, partial, partialDelayMs, times));
  const withoutUndo = blocksWithoutUndo(inventory, settings.plan.deletions);
  const changes = { unmarks, marks, held, partial, review, withoutUndo };
  const scheduled = schedule(inventory, changes, settings.options, times);
  const isClockSure = (times.pauseReason ?? startupHold(settings.options, times)) === undefined;
  return {
    unmarks,
    marks,
    ...scheduled,
    emptied: emptiedBlocks(inventory, scheduled.deletes, settings),
    erased:
      pause === undefined && isClockSure
        ? erasedDeletions(inventory, settings.plan.deletions, settings.options, times)
        : [],
    misdated: newlyMisdated(settings.plan.deletions, times, isClockSure),
    partial,
    pauseReasons: [
      ...pauseReasonsOf(inventory, settings, times),
      ...Array.from(unrestored, (message): PauseReason => ({ reason: "restore", message })),
    ],
    compaction: { ...compaction, jobs: deletionsPauseReason === undefined ? jobs : [] },
    policy,
  };
}

/** The marks for the blocks that a job has replaced by `made`, which it has verified and uploaded. */
export function planReplacement(
  job: Job,
  made: readonly BlockMeta[],
  policy: DeletionPolicy,
  nowMs: number,
): MarkAction[] {
  const successors = made.map(({ ulid }) => ulid);
  const into = successors.join(", ");
  const isCopy = job.kind === "downsample";
  const replaced = new Set(made.flatMap(({ origin }) => origin?.replaces ?? []));
  const older = [...(job.outdated ?? []), ...(job.compared ?? [])];
  const applied = job.pieces ? NO_EDITS : editsOf(job, policy, nowMs);
  const atMs = maxOf(expiryTimesMs(job, policy.retention, nowMs));
  return (isCopy ? older.filter(({ ulid }) => replaced.has(ulid)) : job.blocks).map((block) => {
    // An outdated copy can be made again from its raw block. A compared one may have the only copy of what the edits cut.
    const edits = job.outdated?.includes(block) ? NO_EDITS_APPLIED : lossesOf(block, applied);
    const isBulk = nowMs - atMs >= DAY_MS || block.maxTimeMs - block.minTimeMs > DAY_MS;
    const lost = [
      ...edits.deletions.map((id) => `series deletion ${id}`),
      ...(edits.expiry ? ["expired series"] : []),
    ];
    const how = isCopy ? "downsampled again" : job.kind;
    const outcome = into === "" ? `${how}: no sample is left` : `${how} into ${into}`;
    return {
      kind: "mark",
      ulid: block.ulid,
      cause: {
        reason: "replaced",
        successors,
        edits,
        contents: contentsOf([block, ...made]),
        ...(edits.expiry && { expiration: { atMs, isBulk } }),
      },
      evidence: lost.length === 0 ? outcome : `${outcome}, without ${lost.join(" and ")}`,
      countsAs: isCopy ? "superseded" : "compaction",
    };
  });
}

function pauseReasonsOf(
  inventory: Inventory,
  settings: DeletionSettings,
  times: Times,
): PauseReason[] {
  const { unmeasured } = inventory;
  const [first] = unmeasured;
  const all: (readonly [PauseReason["reason"], string | undefined])[] = [
    ["clock", times.pauseReason],
    ["settings", settings.limitsPauseReason],
    ["series-deletions", settings.deletionsPauseReason],
    ["rules", settings.rulesPauseReason],
    [
      "block",
      first &&
        `blocks are kept until their time range is checked (${unmeasured.size} left); ${first.join(": ")}`,
    ],
    ...Array.from(inventory.labelConflicts.values(), (message) => ["labels", message] as const),
    ...settings.plan.deletions.map((one) => ["no-compact", blockedBy(one, inventory)] as const),
    ...inventory.damaged
      .filter(
        ({ ulid }) =>
          inventory.marks.get(ulid)?.cause.reason !== "request" ||
          inventory.listed.get(ulid)?.brokenLinks !== undefined,
      )
      .map(({ ulid, message }) => ["block", `block ${ulid} is kept: ${message}`] as const),
    ...[...inventory.unreadableMarks].map(
      (ulid) => ["block", `block ${ulid} is kept: its deletion mark is corrupt`] as const,
    ),
  ];
  return all.flatMap(([reason, message]) => (message === undefined ? [] : [{ reason, message }]));
}

function redundantMarks({ redundant }: TenantPlan, blocks: readonly BlockMeta[]): MarkAction[] {
  const metas = new Map(blocks.map((block) => [block.ulid, block]));
  return redundant.map(({ ulid, successor, edits, evidence }) => ({
    kind: "mark",
    ulid,
    // When its series expired is not known here, so it gets the long delay.
    cause: {
      reason: "replaced",
      successors: [successor],
      edits,
      contents: contentsOf([metas.get(ulid), metas.get(successor)]),
      ...(edits.expiry && { expiration: { atMs: 0, isBulk: true } }),
    },
    evidence,
    countsAs: "superseded",
    unverified: successor,
  }));
}

/** Newest first: what an interrupted round leaves then still counts as a bulk. */
function retentionMarks(expired: readonly ExpiredBlock[], nowMs: number): MarkAction[] {
  const byResolution = [...Map.groupBy(expired, ({ block }) => resolutionOf(block)).values()];
  const spansMs = byResolution.map(
    (all) =>
      maxOf(all.map(({ block }) => block.maxTimeMs)) -
      minOf(all.map(({ block }) => block.minTimeMs)),
  );
  const isBulk =
    spansMs.some((spanMs) => spanMs > DAY_MS) || expired.some(({ atMs }) => nowMs - atMs >= DAY_MS);
  return expired
    .toSorted((left, right) => right.atMs - left.atMs)
    .map(({ ulid, atMs, evidence, copy }) => ({
      kind: "mark",
      ulid,
      cause: { reason: "retention", expiration: { atMs, isBulk } },
      evidence,
      countsAs: "retention",
      ...(copy !== undefined && { unverified: copy }),
    }));
}

/** Modification times prove nothing, since copying preserves them: a folder's age counts from when it was first seen as it is. */
function watchPartial(
  { partial, watched, listed }: Inventory,
  { bucketNowMs }: Times,
): PartialBlock[] {
  const earlier = new Map(watched.map((block) => [block.ulid, block]));
  return partial.flatMap((ulid) => {
    const files = filesId((listed.get(ulid) as ListedBlock).files);
    const known = earlier.get(ulid);
    if (known?.files === files && known.sinceMs <= (bucketNowMs ?? Infinity)) return [known];
    return bucketNowMs === undefined ? [] : [{ ulid, files, sinceMs: bucketNowMs }];
  });
}

function abandonedMarks(
  { marks, unreadableMarks }: Inventory,
  partial: readonly PartialBlock[],
  delayMs: number,
  { bucketNowMs = 0, gaps }: Times,
): MarkAction[] {
  return partial
    .filter(
      ({ ulid, sinceMs }) =>
        afterGaps(sinceMs, gaps) + delayMs <= bucketNowMs &&
        !marks.has(ulid) &&
        !unreadableMarks.has(ulid),
    )
    .map(({ ulid, files, sinceMs }) => ({
      kind: "mark",
      ulid,
      cause: { reason: "abandoned-upload", files },
      evidence: `it never had a meta.json, and has not changed since ${timeText(sinceMs)}`,
      countsAs: "partial",
    }));
}

/** Written with a wrong clock. It is written again, or its delay would never end. */
export function isOfTheFuture(
  { timeMs, modifiedMs }: Pick<StoredMark, "timeMs" | "modifiedMs">,
  { nowMs }: Times,
): boolean {
  return Math.max(timeMs, modifiedMs) > nowMs + 2 * CLOCK_TOLERANCE_MS;
}

interface Changes extends Pick<DeletionPlan, "marks" | "unmarks" | "partial"> {
  /** Why each of these marked blocks must stay. */
  readonly held: ReadonlyMap<string, string>;
  readonly review: MarkReview;
  /** Blocks that only wait for queriers to find their successors. */
  readonly withoutUndo: ReadonlySet<string>;
}

/** When each marked block goes. */
function schedule(
  { marks: stored, listed, strayMarks, repaired, metas }: Inventory,
  { marks: added, unmarks, held, partial, review, withoutUndo }: Changes,
  options: CompactorOptions,
  times: Times,
): Pick<DeletionPlan, "repairs" | "deletes" | "pending"> {
  const { nowMs, bucketNowMs = nowMs, gaps } = times;
  const marks = new Map(stored);
  for (const { ulid } of unmarks) marks.delete(ulid);
  for (const { ulid, cause, evidence } of added) {
    marks.set(ulid, { cause, details: evidence, timeMs: nowMs, modifiedMs: bucketNowMs });
  }
  const isNew = new Set(added.map(({ ulid }) => ulid));
  const bulkMarks = [...marks.values()].filter((mark) => expirationOf(mark)?.isBulk);
  const lastBulkMs = maxOf(bulkMarks.map(({ timeMs }) => timeMs + 1000));
  const restingOn = new Map<string, string[]>();
  for (const [ulid, { cause }] of marks) {
    for (const successor of "successors" in cause ? cause.successors : []) {
      restingOn.set(successor, [...(restingOn.get(successor) ?? []), ulid]);
    }
  }
  // An emptied copy is still the proof of the blocks that expired in its favour.
  for (const { ulid, origin } of metas) {
    const cause = marks.get(ulid)?.cause;
    if (cause === undefined || !isEmptied(cause)) continue;
    const expired = origin?.ancestors.filter((one) => marks.get(one)?.cause.reason === "retention");
    restingOn.set(ulid, [...(restingOn.get(ulid) ?? []), ...(expired ?? [])]);
  }
  const changedMs = new Map(partial.map(({ ulid, sinceMs }) => [ulid, afterGaps(sinceMs, gaps)]));
  const deletes: DeleteAction[] = [];
  // Such a mark would hide and then delete a copy of the block from a backup.
  const repairs = strayMarks.map(
    (ulid): RepairAction => ({ kind: "remove-stray-mark", ulid, evidence: "its block is gone" }),
  );
  for (const ulid of repaired) {
    const evidence = "its files have changed since they could not be read";
    repairs.push({ kind: "allow-compaction", ulid, evidence });
  }
  const pending = new Map<string, PendingDeletion | undefined>();
  const visit = (ulid: string): PendingDeletion | undefined => {
    if (pending.has(ulid)) return pending.get(ulid);
    const mark = marks.get(ulid) as StoredMark;
    const block = listed.get(ulid) as ListedBlock;
    const { cause, details: evidence } = mark;
    // What had expired when a bulk was marked belongs to it, though a later job marked it.
    const expiration = expirationOf(mark);
    const isBulk = expiration !== undefined && (expiration.isBulk || expiration.atMs <= lastBulkMs);
    const usualMs = Math.min(
      options.deletionDelayMs,
      withoutUndo.has(ulid) ? options.finalDeletionDelayMs : Infinity,
    );
    const delayMs = Math.max(usualMs, isBulk ? options.retentionChangeDelayMs : 0);
    // The delay must be over by both clocks, and starts again when a block is copied in with its mark.
    const isWhole = block.files.has(META_FILE);
    const copiedMs = block.files.get(META_FILE)?.modifiedMs ?? 0;
    const isAhead = isOfTheFuture({ timeMs: 0, modifiedMs: copiedMs }, times);
    const storedMs = Math.max(mark.modifiedMs, isAhead ? 0 : afterGaps(copiedMs, gaps));
    // Without meta.json it is half deleted, or half copied in with old modification times.
    const settledMs = (changedMs.get(ulid) ?? -Infinity) + options.deletionDelayMs;
    const own = {
      ulid,
      reason: cause.reason,
      evidence,
      sizeBytes: sizeOf(block),
      dueAtMs: Math.max(
        mark.timeMs + delayMs,
        Math.max(storedMs + delayMs, settledMs) + nowMs - bucketNowMs,
      ),
    };
    pending.set(ulid, own);
    const after = restingOn.get(ulid) ?? [];
    const before = after.map(visit).filter((other) => other !== undefined);
    const dueAtMs = maxOf([own, ...before].map((one) => one.dueAtMs));
    const heldBy =
      held.get(ulid) ??
      before.find((other) => other.heldBy)?.heldBy ??
      (dueAtMs <= nowMs ? startupHold(options, times) : undefined);
    const isDue =
      dueAtMs <= nowMs && heldBy === undefined && before.length === 0 && !isNew.has(ulid);
    // A mark in `markers/` alone may be that of an earlier copy of the block.
    const isUnproved = isDue && isWhole && !block.files.has(DELETION_MARK_FILE);
    if (isUnproved || (mark.isBackdated === true && times.pauseReason === undefined)) {
      repairs.push({ kind: "copy-mark", ulid, evidence, listed: block, mark });
      pending.set(ulid, { ...own, dueAtMs: nowMs + delayMs, ...(heldBy && { heldBy }) });
      return pending.get(ulid);
    }
    if (isDue) {
      const restsOn = review.proofOf(ulid);
      deletes.push({ kind: "delete", ulid, evidence, listed: block, mark, after, restsOn });
    }
    pending.set(ulid, isDue ? undefined : { ...own, dueAtMs, ...(heldBy && { heldBy }) });
    return pending.get(ulid);
  };
  const waiting = [...marks.keys()].map(visit).filter((one) => one !== undefined);
  return { pending: waiting, repairs, deletes };
}

/** No successor shows what a request took from these, so they are remembered for as long as it can be abandoned. */
function emptiedBlocks(
  { emptied, index }: Inventory,
  deletes: readonly DeleteAction[],
  { plan, deletionsPauseReason }: DeletionSettings,
): EmptiedBlock[] {
  const all = new Map(emptied.map((block) => [block.ulid, block]));
  const indexed = new Map(index.blocks.map((block) => [block.ulid, block]));
  for (const {
    ulid,
    mark: { cause },
  } of deletes) {
    const block = indexed.get(ulid);
    if (block === undefined || cause.reason !== "replaced" || cause.successors.length > 0) continue;
    const { minTimeMs, maxTimeMs } = block;
    all.set(ulid, { ulid, minTimeMs, maxTimeMs, deletions: cause.edits.deletions });
  }
  const pending = new Set(plan.deletions.map(({ id }) => id));
  return [...all.values()].filter(
    ({ deletions }) =>
      deletionsPauseReason !== undefined || deletions.some((id) => pending.has(id)),
  );
}

/** A machine can start with a wrong clock that a bucket on its own disk confirms. */
export function startupHold(
  { deleteUptimeMinMs }: CompactorOptions,
  { uptimeMs }: Times,
): string | undefined {
  return uptimeMs < deleteUptimeMinMs ? "the compactor has only just started" : undefined;
}

function expirationOf({ cause }: StoredMark): Expiration | undefined {
  return "expiration" in cause ? cause.expiration : undefined;
}

export function sizeOf({ files }: ListedBlock): number {
  return files.values().reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
}
