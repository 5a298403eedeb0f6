/** Reads the successors that planned marks rest on and that no job has verified. */
import { CorruptionError } from "../../base/errors.ts";
import { sizesId } from "../../blocks/block-version.ts";
import { openRemoteBlock } from "../../blocks/remote-block.ts";
import { verifyOpenBlock } from "../jobs/verify-block.ts";
import type { CompactorMetrics } from "../metrics.ts";
import type { TenantReview } from "../review.ts";
import type { MarkAction } from "./actions.ts";
import { Executor, type ExecutorDependencies } from "./executor.ts";

/** The plan's marks, less those whose successor cannot be read. A corrupt one is marked no-compact, so no later plan rests on it. */
export async function verifiedMarks(
  tenant: string,
  { plan, inventory }: TenantReview,
  deps: ExecutorDependencies & { readonly metrics: CompactorMetrics },
  signal: AbortSignal,
): Promise<MarkAction[]> {
  const { bucket, logger, metrics } = deps;
  const unreadable = new Set<string | undefined>();
  for (const ulid of new Set(plan.marks.flatMap(({ unverified }) => unverified ?? []))) {
    try {
      await verifyOpenBlock(await openRemoteBlock(bucket, tenant, ulid), ulid, signal);
    } catch (error) {
      signal.throwIfAborted();
      unreadable.add(ulid);
      logger.warn(
        { user: tenant, block: ulid, err: error },
        "failed to verify a block; the copies that it would replace are kept",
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
  return plan.marks.filter(({ unverified }) => !unreadable.has(unverified));
}
