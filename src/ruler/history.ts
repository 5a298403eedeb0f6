/** Follows what a group has evaluated, and with which rules. The corrector does that for a runner. */
import type { GroupPlan } from "./plan.ts";
import type { Cursor } from "./store/state-format.ts";

export interface History {
  /** These two return the last time that a crashed owner has recorded with a text that is no longer the group's, or else its cursor. */
  writtenBeforeTakeover(plan: GroupPlan, cursor: Cursor, signal: AbortSignal): Promise<number>;
  writtenBeforeEdit(
    before: GroupPlan,
    plan: GroupPlan,
    takenAtMs: number,
    signal: AbortSignal,
  ): Promise<number>;
  /** The runner has its cursor. `storedMs` is the one from the bucket, and is undefined for a new group. */
  onResume(plan: GroupPlan, cursorMs: number, storedMs: number | undefined, cursor?: Cursor): void;
  /** The times from `fromMs` to `toMs` lack results. It is called before a later cursor is stored. */
  onMissed(plan: GroupPlan, fromMs: number, toMs: number): void;
  /** `plan` replaces `before`, which was in force up to `cursorMs`. */
  onEdit(before: GroupPlan, plan: GroupPlan, cursorMs: number): void;
}
