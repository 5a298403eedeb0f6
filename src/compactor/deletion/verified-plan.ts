/** Reads the blocks that a plan rests on: nothing is deleted in favour of a block that cannot be read whole now. */
import type { Clock } from "../../base/clock.ts";
import { CorruptionError, errorMessage } from "../../base/errors.ts";
import { sizesId } from "../../blocks/block-version.ts";
import { openRemoteBlock } from "../../blocks/remote-block.ts";
import { verifyOpenBlock } from "../jobs/verify-block.ts";
import type { CompactorMetrics } from "../metrics.ts";
import type { TenantReview } from "../review.ts";
import type { DeleteAction, MarkAction, PauseReason, PendingDeletion } from "./actions.ts";
import { Executor, type ExecutorDependencies } from "./executor.ts";
import { losslessSuccessors } from "./mark-review.ts";
import { type DeletionPlan, sizeOf } from "./planner.ts";

/** Bucket indexes wait for these reads. Once a cleanup of all tenants has spent this, the rest are left to the next. */
export class VerifyBudget {
  leftMs: number = 5 * 60_000;
}

/** What only reading the blocks shows, so a plan alone lacks it. */
export interface Holds {
  readonly pending: readonly PendingDeletion[];
  readonly pauseReasons: readonly PauseReason[];
}

interface Fault {
  readonly message: string;
  /** False: the next plan restores what rests on the block. */
  readonly pausesDeletion: boolean;
}

const NO_TIME: Fault = { message: "the reads are left to a later cleanup", pausesDeletion: true };

type Dependencies = ExecutorDependencies & {
  readonly clock: Clock;
  readonly metrics: CompactorMetrics;
};

/** The plan, less the marks and deletes whose successor cannot be read. A corrupt one is marked no-compact, so no later plan rests on it. */
export async function verifiedPlan(
  tenant: string,
  review: TenantReview,
  deps: Dependencies,
  budget: VerifyBudget,
  signal: AbortSignal,
): Promise<{ plan: DeletionPlan; holds: Holds }> {
  const { plan, inventory, times } = review;
  const reader = new SuccessorReader(tenant, review, deps, budget, signal);
  const marks: MarkAction[] = [];
  for (const mark of plan.marks) {
    const restsOn = mark.unverified === undefined ? [] : [mark.unverified];
    if ((await reader.check(restsOn)) === undefined) marks.push(mark);
  }
  const deletes: DeleteAction[] = [];
  const held = new Map<string, PendingDeletion>();
  for (const action of plan.deletes) {
    const { ulid, evidence, mark, listed, after, restsOn } = action;
    const heldBy =
      after.map((one) => held.get(one)?.heldBy).find(Boolean) ?? (await reader.check(restsOn));
    const about = { ulid, evidence, reason: mark.cause.reason, sizeBytes: sizeOf(listed) };
    if (heldBy === undefined) deletes.push(action);
    else held.set(ulid, { ...about, dueAtMs: times.nowMs, heldBy });
  }
  // An operator may have marked a successor because it is corrupt. Its sources should not stay hidden until they are due.
  for (const { ulid } of plan.pending) {
    const cause = inventory.marks.get(ulid)?.cause;
    for (const one of cause?.reason === "replaced" ? cause.successors : []) {
      if (inventory.marks.get(one)?.cause.reason === "request") await reader.check([one]);
    }
  }
  const holds: Holds = {
    pending: [...held.values()],
    pauseReasons: Array.from(reader.pauseReasons, (why) => ({
      reason: "successor",
      message: `blocks are kept until what replaces them is verified; ${why}`,
    })),
  };
  const pending = [...plan.pending, ...holds.pending];
  const pauseReasons = [...plan.pauseReasons, ...holds.pauseReasons];
  return { plan: { ...plan, marks, deletes, pending, pauseReasons }, holds };
}

/** Reads each block at most once. */
class SuccessorReader {
  readonly pauseReasons = new Set<string>();
  readonly #tenant: string;
  readonly #inventory: TenantReview["inventory"];
  readonly #restored: ReadonlySet<string>;
  readonly #deps: Dependencies;
  readonly #budget: VerifyBudget;
  readonly #signal: AbortSignal;
  readonly #faults = new Map<string, Fault | undefined>();

  constructor(
    tenant: string,
    { inventory, plan }: TenantReview,
    deps: Dependencies,
    budget: VerifyBudget,
    signal: AbortSignal,
  ) {
    this.#tenant = tenant;
    this.#inventory = inventory;
    this.#restored = new Set(plan.unmarks.map(({ ulid }) => ulid));
    this.#deps = deps;
    this.#budget = budget;
    this.#signal = signal;
  }

  /** Why the samples of these blocks are not known to be readable. Once begun, all are read, or a large split would never pass. */
  async check(ulids: readonly string[]): Promise<string | undefined> {
    const isLate = this.#budget.leftMs <= 0 && ulids.some((ulid) => !this.#faults.has(ulid));
    const fault = isLate ? NO_TIME : await this.#faultOf(ulids, []);
    if (fault?.pausesDeletion) this.pauseReasons.add(fault.message);
    return fault?.message;
  }

  /** An unreadable block does no harm if the blocks that have replaced it have all of its samples. */
  async #faultOf(ulids: readonly string[], path: readonly string[]): Promise<Fault | undefined> {
    for (const ulid of ulids) {
      if (!this.#faults.has(ulid)) this.#faults.set(ulid, await this.#read(ulid));
      const own = this.#faults.get(ulid);
      if (own === undefined) continue;
      const isFinal = path.includes(ulid) || this.#restored.has(ulid);
      const next = isFinal ? undefined : losslessSuccessors(this.#inventory.marks.get(ulid)?.cause);
      const fault = next === undefined ? own : await this.#faultOf(next, [...path, ulid]);
      if (fault !== undefined) return fault;
    }
    return undefined;
  }

  async #read(ulid: string): Promise<Fault | undefined> {
    const { bucket, clock, logger, metrics } = this.#deps;
    const unsound = this.#inventory.unsound.get(ulid);
    if (unsound !== undefined)
      return { message: `block ${ulid} ${unsound}`, pausesDeletion: false };
    const startMs = clock.monotonicMs();
    try {
      await verifyOpenBlock(await openRemoteBlock(bucket, this.#tenant, ulid), ulid, this.#signal);
      return undefined;
    } catch (error) {
      this.#signal.throwIfAborted();
      metrics.cleanupFailures.inc();
      logger.warn(
        { user: this.#tenant, block: ulid, err: error },
        "failed to verify a block that replaces others",
      );
      const isCorrupt = error instanceof CorruptionError;
      if (isCorrupt) await this.#markCorrupt(ulid, error.message);
      return {
        message: `block ${ulid} cannot be read: ${errorMessage(error)}`,
        pausesDeletion: !isCorrupt,
      };
    } finally {
      this.#budget.leftMs -= clock.monotonicMs() - startMs;
    }
  }

  async #markCorrupt(ulid: string, evidence: string): Promise<void> {
    const files = this.#inventory.listed.get(ulid)?.files;
    const mark = { kind: "no-compact", ulid, reason: "critical", evidence } as const;
    const sizes = files && { sizes: sizesId(files) };
    await new Executor(this.#deps).apply(this.#tenant, { ...mark, ...sizes });
    this.#deps.metrics.markedNotToCompact.inc({ reason: mark.reason });
  }
}
