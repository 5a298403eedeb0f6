/** Decides what a group's runner does next (docs/internals/ruler.md#the-runner). It reads no clock and changes nothing. */
import { afterGaps, isBehind, type Skip } from "./catch-up.ts";
import type { Failure } from "./eval/group-evaluator.ts";
import { INPUT_POLL_MS, type Input } from "./inputs.ts";
import { evaluationTimeMs, type GroupPlan, nextTimeMs } from "./plan.ts";
import { effortOf, type RunnerState, type Running } from "./runner-state.ts";
import { CLOCK_AHEAD_MS_MAX } from "./store/state-format.ts";

export interface Facts {
  readonly options: { readonly maxCatchUpMs: number; readonly forGracePeriodMs: number };
  /** The plan that is in force. */
  readonly plan: GroupPlan;
  readonly isEdited: boolean;
  /** True if other rulers may have applied edits that this one has not read yet. */
  readonly areRulesOutdated: boolean;
  readonly cursorMs: number;
  readonly nowMs: number;
  readonly monotonicMs: number;
  /** How much longer senders may need for their backlog. A negative value tells how long ago that time ended. */
  readonly backlogMs: number;
  /** If the tenant's writes fail now, this is when they last did, on the monotonic clock. */
  readonly failedAtMs: number | undefined;
  /** Tells whether a group that is in a circle with this one owes a step that comes before this time's. */
  readonly isCircleBehind: (timeMs: number) => boolean;
  /** These two cost a call, so they are absent until an action has asked for them. */
  readonly isStorageUp?: boolean;
  readonly inputs?: readonly Input[];
}

const WAIT_TEXTS = {
  rules: "the group waits until this ruler has read the latest rules",
  storage: "the group waits for storage to answer in full, and then makes up its evaluations",
  backlog: "the group waits until an outage is over and senders have delivered their backlog",
  inputs: "the group waits for the rule groups that it reads to catch up",
} as const;

export interface Wait {
  readonly reason: keyof typeof WAIT_TEXTS;
  /** The reason as the API shows it. */
  readonly text: string;
  readonly forMs: number;
  /** A failure that has lasted long enough to be shown. */
  readonly show?: Failure;
  /** If set, the runner checks the stored state afterwards, because this ruler may be the one that is cut off. */
  readonly suspects?: true;
}

export type Action =
  | { readonly do: "rewind" | "apply-edit" | "reload" | "ask-inputs" }
  | { readonly do: "idle"; readonly timeMs: number }
  /** Asks whether pushes fail, and with `queries` also whether storage works for this ruler. */
  | { readonly do: "probe"; readonly lateMs: number; readonly queries: boolean }
  | { readonly do: "evaluate"; readonly timeMs: number; readonly mayMiss: boolean }
  | ({ readonly do: "skip" } & Skip)
  | ({ readonly do: "wait" } & Wait)
  /** The group waits, and only its provisional alerts go on. */
  | ({ readonly do: "evaluate-alerts"; readonly failedAtMs: number } & Wait);

/** How long a rule is retried while storage works for other queries. Then the rule misses that evaluation. */
const RETRY_BUDGET_MS = 15_000;
export const RETRY_MS = 1_000;
/** How often storage and the stored state are checked during an outage. */
export const POLL_MS = 5_000;
/** A group that starts an evaluation this late may have inputs that are late too. */
export const LATE_MS = 15_000;
/** For this long after an outage a group checks its inputs, which may still be catching up. */
const RECOVERY_MS = 2 * 60_000;
/** A group that is still late after this much work skips to the present. */
const WORK_MS_MAX = 60_000;

export function next(state: RunnerState, facts: Facts): Action {
  const { plan, cursorMs, nowMs } = facts;
  if (state.kind === "outdated" && facts.areRulesOutdated) return waitFor("rules", INPUT_POLL_MS);
  if (cursorMs > nowMs + CLOCK_AHEAD_MS_MAX) return { do: "rewind" };
  if (facts.isEdited) return { do: "apply-edit" };
  if (state.kind === "outdated") return { do: "reload" };
  const timeMs = nextTimeMs(plan, cursorMs);
  if (timeMs > nowMs) return { do: "idle", timeMs };
  const hindrance =
    forOutage(state, facts, timeMs) ??
    forAge(state, facts, timeMs) ??
    forInputs(state, facts, timeMs);
  const upMs = state.kind === "retrying" ? facts.monotonicMs - state.upSinceMs : 0;
  return hindrance ?? { do: "evaluate", timeMs, mayMiss: upMs >= RETRY_BUDGET_MS };
}

function waitFor(reason: Wait["reason"], forMs: number): { do: "wait" } & Wait {
  return { do: "wait", reason, text: WAIT_TEXTS[reason], forMs };
}

function forOutage(state: Running, facts: Facts, timeMs: number): Action | undefined {
  const { isStorageUp, backlogMs, failedAtMs } = facts;
  const isRetrying = state.kind === "retrying";
  const lateMs = facts.nowMs - timeMs;
  if (isStorageUp === undefined && (isRetrying || lateMs > LATE_MS))
    return { do: "probe", lateMs, queries: isRetrying };
  if (isStorageUp !== false && backlogMs <= 0) return undefined;
  const pollMs = lateMs < RETRY_BUDGET_MS ? RETRY_MS : POLL_MS;
  const wait = {
    ...(isStorageUp === false
      ? waitFor("storage", pollMs)
      : waitFor("backlog", Math.min(Math.ceil(backlogMs), pollMs))),
    // A failure that a retry repairs at once is not shown.
    ...(isRetrying && !state.isShown && lateMs > RETRY_BUDGET_MS && { show: state.failure }),
    ...(lateMs > 4 * RETRY_MS && { suspects: true as const }),
  };
  return failedAtMs === undefined ? wait : { ...wait, do: "evaluate-alerts", failedAtMs };
}

function forAge(state: Running, facts: Facts, timeMs: number): Action | undefined {
  const { plan, options, nowMs } = facts;
  const isTooSlow = effortOf(state).workMs > WORK_MS_MAX;
  const steps = isTooSlow ? 0 : Math.floor(options.maxCatchUpMs / plan.intervalMs);
  const toMs = evaluationTimeMs(plan, nowMs) - steps * plan.intervalMs;
  return timeMs < toMs ? { do: "skip", fromMs: timeMs, toMs, depth: 0, isTooSlow } : undefined;
}

function forInputs(state: Running, facts: Facts, timeMs: number): Action | undefined {
  const { plan, options, nowMs, inputs } = facts;
  const isLate = nowMs - timeMs > Math.min(LATE_MS, plan.intervalMs);
  // A step that missed its input would spoil all later steps of the circle.
  if (!isLate && facts.isCircleBehind(timeMs)) return waitFor("inputs", INPUT_POLL_MS);
  if (!isLate && state.kind === "on-time" && facts.backlogMs < -RECOVERY_MS) return undefined;
  if (inputs === undefined) return { do: "ask-inputs" };
  const { workMs, waitedMs } = effortOf(state);
  // The limit allows for an input that first waits for senders and then uses its whole catch-up budget.
  const mayWait = waitedMs < options.forGracePeriodMs + WORK_MS_MAX;
  if (mayWait && inputs.some((input) => isBehind(input, plan, timeMs, isLate)))
    return waitFor("inputs", INPUT_POLL_MS);
  const { toMs, depth } = afterGaps(inputs, plan, timeMs, nowMs);
  if (toMs <= timeMs) return undefined;
  return { do: "skip", fromMs: timeMs, toMs, depth, isTooSlow: workMs > WORK_MS_MAX };
}

export interface Evaluation {
  /** True if a later time was due when it began. */
  readonly isLate: boolean;
  readonly durationMs: number;
  /** How long after its time it ended. */
  readonly lateMs: number;
  /** How long this process had been down or paused at its time. */
  readonly absentMs: number;
}

/** Reports whether an evaluation's alerts are sent. Those of a catch-up are not, or it would page for alerts that are over. */
export function isAnnounced(plan: GroupPlan, evaluation: Evaluation): boolean {
  const { isLate, durationMs, lateMs, absentMs } = evaluation;
  // Senders may have been down together with this process.
  if (absentMs > RECOVERY_MS && plan.intervalMs <= plan.lookbackMs) return false;
  // A slow group is always late, and counts as present.
  return !isLate || (2 * durationMs > plan.intervalMs && lateMs - durationMs < RECOVERY_MS);
}
