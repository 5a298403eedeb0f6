/** Reads the blocks that a plan rests on: nothing is deleted in favour of a block that cannot be read whole now. */
import type { Clock } from "../../base/clock.ts";
import { CorruptionError, errorMessage } from "../../base/errors.ts";
import { sizesId } from "../../blocks/block-version.ts";
import { openRemoteBlock } from "../../blocks/remote-block.ts";
import { verifyOpenBlock } from "../jobs/verify-block.ts";
import type { CompactorMetrics } from "../metrics.ts";
import type { TenantReview } from "../review.ts";
import type { DeleteAction, Doubt, PendingDeletion } from "./actions.ts";
import { Executor, type ExecutorDependencies } from "./executor.ts";
import { type DeletionPlan, sizeOf } from "./planner.ts";

/** Bucket indexes wait for these reads. Once a cleanup of all tenants has spent this, the rest are left to the next. */
export class VerifyBudget {
  leftMs: number = 5 * 60_000;
}

/** What only reading the blocks shows, so a plan alone lacks it. */
export interface Holds {
  readonly pending: readonly PendingDeletion[];
  readonly doubts: readonly Doubt[];
}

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
  const marks = [];
  for (const mark of plan.marks) {
    if (mark.unverified === undefined || (await reader.faultOf(mark.unverified)) === undefined)
      marks.push(mark);
  }
  const deletes: DeleteAction[] = [];
  const held = new Map<string, PendingDeletion>();
  for (const action of plan.deletes) {
    const { ulid, evidence, mark, listed, after, restsOn } = action;
    const heldBy =
      after.map((one) => held.get(one)?.heldBy).find(Boolean) ??
      (await reader.faultOfData(restsOn));
    const about = { ulid, evidence, reason: mark.cause.reason, sizeBytes: sizeOf(listed) };
    if (heldBy === undefined) deletes.push(action);
    else held.set(ulid, { ...about, dueAtMs: times.nowMs, heldBy });
  }
  // An operator may have marked a successor because it is corrupt. Its sources should not stay hidden until they are due.
  for (const { ulid } of plan.pending) {
    for (const one of reader.successorsOf(ulid) ?? []) {
      if (inventory.marks.get(one)?.cause.reason === "request") await reader.faultOf(one);
    }
  }
  const holds = { pending: [...held.values()], doubts: reader.doubts };
  const pending = [...plan.pending, ...holds.pending];
  const doubts = [...plan.doubts, ...holds.doubts];
  return { plan: { ...plan, marks, deletes, pending, doubts }, holds };
}

/** Reads each block at most once. */
class SuccessorReader {
  readonly doubts: Doubt[] = [];
  readonly #tenant: string;
  readonly #inventory: TenantReview["inventory"];
  readonly #restored: ReadonlySet<string>;
  readonly #deps: Dependencies;
  readonly #budget: VerifyBudget;
  readonly #signal: AbortSignal;
  readonly #faults = new Map<string, string | undefined>();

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

  /** Undefined: the block is not replaced. */
  successorsOf(ulid: string): readonly string[] | undefined {
    const cause = this.#inventory.marks.get(ulid)?.cause;
    return cause?.reason === "replaced" && !this.#restored.has(ulid) ? cause.successors : undefined;
  }

  /** Why the samples of these blocks can be read neither from them nor from the blocks that have replaced them. */
  async faultOfData(
    ulids: readonly string[],
    path: readonly string[] = [],
  ): Promise<string | undefined> {
    for (const ulid of ulids) {
      const own = await this.faultOf(ulid);
      if (own === undefined) continue;
      const next = path.includes(ulid) ? undefined : this.successorsOf(ulid);
      const fault = next === undefined ? own : await this.faultOfData(next, [...path, ulid]);
      if (fault !== undefined) return fault;
    }
    return undefined;
  }

  async faultOf(ulid: string): Promise<string | undefined> {
    if (!this.#faults.has(ulid)) this.#faults.set(ulid, await this.#read(ulid));
    return this.#faults.get(ulid);
  }

  async #read(ulid: string): Promise<string | undefined> {
    const { bucket, clock, logger, metrics } = this.#deps;
    const unsound = this.#inventory.unsound.get(ulid);
    if (unsound !== undefined) return `block ${ulid} ${unsound}`;
    if (this.#budget.leftMs <= 0) return `block ${ulid} has yet to be verified`;
    const startMs = clock.monotonicMs();
    try {
      await verifyOpenBlock(await openRemoteBlock(bucket, this.#tenant, ulid), ulid, this.#signal);
      return undefined;
    } catch (error) {
      this.#signal.throwIfAborted();
      metrics.cleanupFailures.inc();
      logger.warn(
        { user: this.#tenant, block: ulid, err: error },
        "failed to verify a block; the blocks that it would replace are kept",
      );
      const fault = `block ${ulid} cannot be read`;
      if (error instanceof CorruptionError) await this.#markCorrupt(ulid, error.message);
      else {
        const message = `${fault}, so the blocks that it replaces are kept: ${errorMessage(error)}`;
        this.doubts.push({ reason: "block", message });
      }
      return fault;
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
