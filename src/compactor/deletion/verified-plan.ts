/** Reads the successors that a plan rests on and that no job has verified, or that an operator has marked. */
import type { Clock } from "../../base/clock.ts";
import { CorruptionError } from "../../base/errors.ts";
import { sizesId } from "../../blocks/block-version.ts";
import { openRemoteBlock } from "../../blocks/remote-block.ts";
import { verifyOpenBlock } from "../jobs/verify-block.ts";
import type { CompactorMetrics } from "../metrics.ts";
import type { TenantReview } from "../review.ts";
import { Executor, type ExecutorDependencies } from "./executor.ts";
import type { DeletionPlan } from "./planner.ts";

/** Bucket indexes wait for the marks. Once a cleanup of all tenants has spent this, the rest are left to the next. */
export class VerifyBudget {
  leftMs: number = 5 * 60_000;
}

/** The plan, less the marks and deletes whose successor cannot be read. A corrupt one is marked no-compact, so no later plan rests on it. */
export async function verifiedPlan(
  tenant: string,
  { plan, inventory }: TenantReview,
  deps: ExecutorDependencies & { readonly clock: Clock; readonly metrics: CompactorMetrics },
  budget: VerifyBudget,
  signal: AbortSignal,
): Promise<DeletionPlan> {
  const { bucket, clock, logger, metrics } = deps;
  const endMs = clock.monotonicMs() + budget.leftMs;
  const verified = new Set<string>();
  // An operator may have marked it because it is corrupt, and then its sources are the only copy.
  const markedSuccessors = ({ ulid }: { readonly ulid: string }): readonly string[] => {
    const cause = inventory.marks.get(ulid)?.cause;
    if (cause?.reason !== "replaced") return [];
    return cause.successors.filter(
      (one) => inventory.marks.get(one)?.cause.reason === "request" && !inventory.unsound.has(one),
    );
  };
  const wanted = new Set([
    ...plan.marks.flatMap(({ unverified }) => unverified ?? []),
    ...[...plan.deletes, ...plan.pending].flatMap(markedSuccessors),
  ]);
  for (const ulid of wanted) {
    if (clock.monotonicMs() >= endMs) break;
    try {
      await verifyOpenBlock(await openRemoteBlock(bucket, tenant, ulid), ulid, signal);
      verified.add(ulid);
    } catch (error) {
      signal.throwIfAborted();
      metrics.cleanupFailures.inc();
      logger.warn(
        { user: tenant, block: ulid, err: error },
        "failed to verify a block; the blocks that it would replace are kept",
      );
      if (!(error instanceof CorruptionError)) continue;
      const files = inventory.listed.get(ulid)?.files;
      const mark = {
        kind: "no-compact",
        ulid,
        reason: "critical",
        evidence: error.message,
      } as const;
      await new Executor(deps).apply(tenant, { ...mark, ...(files && { sizes: sizesId(files) }) });
      metrics.markedNotToCompact.inc({ reason: mark.reason });
    }
  }
  budget.leftMs = endMs - clock.monotonicMs();
  return {
    ...plan,
    marks: plan.marks.filter(
      ({ unverified }) => unverified === undefined || verified.has(unverified),
    ),
    deletes: plan.deletes.filter((one) =>
      markedSuccessors(one).every((ulid) => verified.has(ulid)),
    ),
  };
}
