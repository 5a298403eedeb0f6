/** After a takeover, stored alerts wait for the check that the last owner has not ended them. Its marks tell how long they can. */
import { maxOf } from "../base/arrays.ts";
import type { Timer } from "../base/clock.ts";
import { validityMs } from "./due-alerts.ts";
import type { Lookup } from "./eval/last-written.ts";
import { isTransient } from "./eval/rule-io.ts";
import type { RuleState } from "./eval/rule-state.ts";
import {
  type Marks,
  markOf,
  marksLookbackMs,
  readMarks,
  type SentMark,
} from "./eval/sent-marks.ts";
import type { GroupPlan } from "./plan.ts";
import type { RunnerDependencies, RunnerOptions } from "./runner-types.ts";
import type { Progress } from "./store/state-format.ts";

export interface CheckContext extends Lookup, Pick<RunnerDependencies, "state"> {
  readonly options: RunnerOptions;
  /** The stored alerts can wait no longer. */
  readonly onOverdue: () => void;
}

interface Check {
  /** Undefined: they were not read in time. */
  readonly marks: ReadonlyMap<RuleState, SentMark | undefined> | undefined;
  /** To be cancelled when the check ends. */
  readonly deadline: Timer;
  /** Storage has failed the read, if only at first. */
  readonly isOutage?: boolean;
}

/** "unavailable": storage has failed it, or may lack some. */
type Read = Marks | "unavailable" | "failed";

const CHECK_WAIT_MS = 5_000;
/** For the queue of a takeover with many tenants. */
const LONG_WAIT_MS = 30_000;
const RETRY_MS = 1_000;
const MARK_READS = new WeakMap<Progress, Map<string, Promise<Read>>>();

/** Reads the marks of `states`. `storedMs`: the group's stored progress. */
export async function beginCheck(
  context: CheckContext,
  plan: GroupPlan,
  states: readonly RuleState[],
  { progress, storedMs }: { readonly progress: Progress; readonly storedMs: number },
): Promise<Check> {
  const { clock, options, onOverdue } = context;
  if (states.length === 0)
    return { marks: undefined, deadline: clock.after(CHECK_WAIT_MS, onOverdue) };
  const intervalMs = Math.min(plan.intervalMs, states[0]?.formerSchedule?.intervalMs ?? Infinity);
  const periodMs = Math.max(intervalMs, options.resendDelayMs);
  const waitAfter = (timeMs: number): number =>
    checkWaitMs(Math.max(0, clock.nowMs() - timeMs), periodMs);
  const overdue = Promise.withResolvers<undefined>();
  const waitMs = Math.min(LONG_WAIT_MS, waitAfter(storedMs));
  // An outage holds the progress back, and a ruler that keeps crashing in it must still come to send.
  const isOld = clock.nowMs() - storedMs > validityMs(periodMs);
  const endMs = clock.monotonicMs() + (isOld ? CHECK_WAIT_MS : waitMs);
  const overdueMs = clock.monotonicMs() + waitMs;
  let isOutage = false;
  const deadline = clock.after(waitMs, () => {
    onOverdue();
    overdue.resolve(undefined);
  });
  const read = async (): Promise<Marks | undefined> => {
    for (let tries = 0; !context.signal.aborted; tries++) {
      const found = await sharedMarks(context, plan, states, progress);
      if (typeof found !== "string") return found;
      // After the deadline the group runs, and may have progress of its own.
      if (found === "unavailable" && !isOutage && clock.monotonicMs() < overdueMs)
        noteOutage(context, plan, progress);
      isOutage ||= found === "unavailable";
      // The first read ends with the group that began it.
      if (tries === 0) continue;
      if (found === "failed" || clock.monotonicMs() + RETRY_MS > endMs) break;
      await new Promise<void>((resolve) => void clock.after(RETRY_MS, resolve));
    }
    return undefined;
  };
  const onAbort = (): void => overdue.resolve(undefined);
  context.signal.addEventListener("abort", onAbort);
  const all = await Promise.race([read(), overdue.promise]);
  context.signal.removeEventListener("abort", onAbort);
  if (all === undefined) return { marks: undefined, deadline, isOutage };
  const marks = new Map(states.map((one) => [one, markOf(all, plan, one)]));
  const sentMs = maxOf(marks.values().map((one) => one?.sampleMs ?? -Infinity)) + plan.offsetMs;
  if (sentMs === -Infinity) return { marks, deadline, isOutage };
  deadline.cancel();
  return { marks, deadline: clock.after(waitAfter(sentMs), onOverdue), isOutage };
}

/** The group may move on before any of its rules has met the outage. */
function noteOutage(
  { state, clock, signal }: CheckContext,
  { stored }: GroupPlan,
  progress: Progress,
): void {
  const reached = progress.hasFailed === true ? undefined : progress.get(stored.id);
  if (reached === undefined || reached.timeMs > clock.nowMs() || signal.aborted) return;
  const ahead = reached.ahead?.map((one) => ({ ...one, isInOutage: true as const }));
  state.setProgress(stored.id, { ...reached, isInOutage: true, ...(ahead && { ahead }) });
}

/** How long alerts may wait whose last known evaluation is `ageMs` old. An expiry is worse than the repeat of an ended alert. */
function checkWaitMs(ageMs: number, periodMs: number): number {
  const leftMs = validityMs(periodMs) - ageMs;
  // They have expired, or were sent later.
  if (leftMs < 0) return LONG_WAIT_MS;
  // Their last repeat may be a period older.
  return Math.max(CHECK_WAIT_MS, leftMs - periodMs - 2 * CHECK_WAIT_MS);
}

/** The groups of a takeover share this read, as they do that of `progress`. */
async function sharedMarks(
  context: Lookup,
  plan: GroupPlan,
  states: readonly RuleState[],
  progress: Progress,
): Promise<Read> {
  const { io, clock, signal } = context;
  const { tenant } = plan.stored;
  const lookbackMs = marksLookbackMs(plan, states, clock.nowMs());
  const startMs = clock.monotonicMs();
  const read = async (): Promise<Read> => {
    const doubts: string[] = [];
    const waitedMs = Math.ceil(clock.monotonicMs() - startMs);
    const marks = await readMarks({ ...context, doubts }, plan, lookbackMs + waitedMs);
    return doubts.length === 0 ? marks : "unavailable";
  };
  const reads = MARK_READS.get(progress) ?? new Map<string, Promise<Read>>();
  const key = `${lookbackMs} ${tenant}`;
  const marks =
    reads.get(key) ??
    io
      .inTurn(tenant, signal, read, true)
      .catch(
        (error: unknown): Read =>
          isTransient(error) && !signal.aborted ? "unavailable" : "failed",
      );
  MARK_READS.set(progress, reads.set(key, marks));
  const found = await marks;
  if (typeof found === "string" && reads.get(key) === marks) reads.delete(key);
  return found;
}
