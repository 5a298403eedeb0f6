/** When a group that is behind gives up evaluations, so that its alerts are not delayed further. */
import type { GroupPlan } from "../plan.ts";

export const CATCH_UP_BUDGET_MS = 60_000;
/** Gossip's verdict, and the progress that the last owner had not stored. */
const TAKEOVER_MS = 30_000;

interface Group {
  readonly plan: GroupPlan;
  readonly rules: readonly {
    readonly backlog: { readonly costMs: number | undefined; readonly isDelayed: boolean };
  }[];
}

/**
 * After `spentMs` of catching up, with the next evaluation `lateMs` before the latest. A group that fits its interval always
 * makes up a takeover, which costs it the evaluation in flight and a repeat of the one before.
 */
export function mustSkip({ plan, rules }: Group, spentMs: number, lateMs: number): boolean {
  if (spentMs <= CATCH_UP_BUDGET_MS) return false;
  // Readers follow only a rule that is delayed.
  if (!rules.some(({ backlog }) => backlog.isDelayed)) return true;
  return lateMs > 2 * plan.intervalMs + TAKEOVER_MS || !fitsInterval({ plan, rules });
}

export function fitsInterval({ plan, rules }: Group): boolean {
  return rules.reduce((sum, { backlog }) => sum + (backlog.costMs ?? 0), 0) < plan.intervalMs;
}
