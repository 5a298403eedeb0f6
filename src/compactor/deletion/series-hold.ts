/** Keeps expired series while recording rules may have to read them again (docs/internals/ruler.md#retention). */
import { timeText } from "../../base/time-text.ts";
import type { Inventory } from "../inventory.ts";
import { pendingLosses } from "../plan/day-copies.ts";
import type { DeletionPolicy } from "../plan/edits.ts";

interface RuleHold {
  /** Only what had expired by this time may go. */
  readonly timeMs: number;
  readonly cause: string;
}

export type RuleHoldOf = (tenant: string, signal: AbortSignal) => Promise<RuleHold | undefined>;

/** Healthy rules are behind by up to the age of the bucket index, which is worth no warning. */
const USUAL_MS = 2 * 3_600_000;

/** It calls `read` only if a block has series to lose, so other reviews cost no request. */
export async function seriesHold(
  { metas, markedForDeletion }: Inventory,
  policy: DeletionPolicy,
  nowMs: number,
  read: () => Promise<RuleHold | undefined>,
): Promise<{ readonly timeMs: number; readonly pauseReason: string | undefined } | undefined> {
  if (policy.retention.rules.length === 0) return undefined;
  const due = metas.filter(
    (block) => !markedForDeletion.has(block.ulid) && pendingLosses(block, policy, nowMs).expiry,
  );
  const hold = due.length > 0 ? await read() : undefined;
  if (hold === undefined) return undefined;
  const held = { ...policy, seriesHeldMs: hold.timeMs };
  const isOverdue = due.some(
    (block) =>
      pendingLosses(block, policy, nowMs - USUAL_MS).expiry &&
      !pendingLosses(block, held, nowMs - USUAL_MS).expiry,
  );
  const text = `series that expired after ${timeText(hold.timeMs)} are kept for up to a day, because ${hold.cause}`;
  return { timeMs: hold.timeMs, pauseReason: isOverdue ? text : undefined };
}
