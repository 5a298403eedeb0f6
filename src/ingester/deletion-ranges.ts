/** Which of an ingester's samples a finished series deletion reaches. */
import type { PastDeletion } from "../blocks/deletions/deletions-store.ts";
import { parseSeriesSelector } from "../promql/syntax/series-selector.ts";
import type { DeletedRange } from "./local-blocks.ts";
import type { Tenant } from "./tenants.ts";

/** A request without an end in the past does not reach samples from after it finished. */
export function rangesOf({
  id,
  selectors,
  minTimeMs,
  maxTimeMs,
  inForceUntilMs,
}: PastDeletion): DeletedRange[] {
  const range = { id, minTimeMs, maxTimeMs: Math.min(maxTimeMs, inForceUntilMs) };
  if (range.minTimeMs > range.maxTimeMs) return [];
  return selectors.map((text) => ({ ...range, matchers: parseSeriesSelector(text) }));
}

/** False for a pending one. */
export function mayReach(
  { maxTimeMs, inForceUntilMs }: PastDeletion,
  { head, blocks }: Tenant,
): boolean {
  const endMs = Math.min(maxTimeMs, inForceUntilMs);
  return (
    inForceUntilMs !== Infinity &&
    [head.stats, ...blocks.metas].some(({ minTimeMs = Infinity }) => minTimeMs <= endMs)
  );
}
