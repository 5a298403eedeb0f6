/** After a takeover, stored alerts wait for the check that the last owner has not ended them. Its marks tell how long they can. */
import { maxOf } from "../base/arrays.ts";
import type { Timer } from "../base/clock.ts";
import { validityMs } from "./due-alerts.ts";
import type { Lookup } from "./eval/last-written.ts";
import type { RuleState } from "./eval/rule-state.ts";
import {
  type Marks,
  markOf,
  marksLookbackMs,
  readMarks,
  type SentMark,
} from "./eval/sent-marks.ts";
import type { GroupPlan } from "./plan.ts";
import type { RunnerOptions } from "./runner-types.ts";
import type { Progress } from "./store/state-format.ts";

export interface CheckContext extends Lookup {
  readonly options: RunnerOptions;
  /** The stored alerts can wait no longer. */
  readonly onOverdue: () => void;
}

interface Check {
  /** Undefined: they were not read in time. */
  readonly marks: ReadonlyMap<RuleState, SentMark | undefined> | undefined;
  /** To be cancelled when the check ends. */
  readonly deadline: Timer;
}

const CHECK_WAIT_MS = 5_000;
/** For the queue of a takeover with many tenants. */
const LONG_WAIT_MS = 30_000;
const MARK_READS = new WeakMap<Progress, Map<string, Promise<Marks | undefined>>>();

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
  const waitAfter = (timeMs: number): number =>
    checkWaitMs(Math.max(0, clock.nowMs() - timeMs), Math.max(intervalMs, options.resendDelayMs));
  const overdue = Promise.withResolvers<undefined>();
  const deadline = clock.after(Math.min(LONG_WAIT_MS, waitAfter(storedMs)), () => {
    onOverdue();
    overdue.resolve(undefined);
  });
  const read = () => sharedMarks(context, plan, states, progress);
  // The first read ends with the group that began it.
  const readTwice = async () => (await read()) ?? (await read());
  const all = await Promise.race([readTwice(), overdue.promise]);
  if (all === undefined) return { marks: undefined, deadline };
  const marks = new Map(states.map((one) => [one, markOf(all, plan, one)]));
  const sentMs = maxOf(marks.values().map((one) => one?.sampleMs ?? -Infinity)) + plan.offsetMs;
  if (sentMs === -Infinity) return { marks, deadline };
  deadline.cancel();
  return { marks, deadline: clock.after(waitAfter(sentMs), onOverdue) };
}

/** How long alerts may wait whose last known evaluation is `ageMs` old. An expiry is worse than the repeat of an ended alert. */
function checkWaitMs(ageMs: number, periodMs: number): number {
  const leftMs = validityMs(periodMs) - ageMs;
  // They have expired, or were sent later.
  if (leftMs < 0) return LONG_WAIT_MS;
  // Their last repeat may be a period older.
  return Math.max(CHECK_WAIT_MS, leftMs - periodMs - 2 * CHECK_WAIT_MS);
}

/** The groups of a takeover share this read, as they do that of `progress`. Undefined if it fails or may lack some. */
async function sharedMarks(
  context: Lookup,
  plan: GroupPlan,
  states: readonly RuleState[],
  progress: Progress,
): Promise<Marks | undefined> {
  const { io, clock, signal } = context;
  if (signal.aborted) return undefined;
  const { tenant } = plan.stored;
  const lookbackMs = marksLookbackMs(plan, states, clock.nowMs());
  const startMs = clock.monotonicMs();
  const read = async (): Promise<Marks | undefined> => {
    const doubts: string[] = [];
    const waitedMs = Math.ceil(clock.monotonicMs() - startMs);
    const marks = await readMarks({ ...context, doubts }, plan, lookbackMs + waitedMs);
    return doubts.length === 0 ? marks : undefined;
  };
  const reads = MARK_READS.get(progress) ?? new Map<string, Promise<Marks | undefined>>();
  const key = `${lookbackMs} ${tenant}`;
  const marks = reads.get(key) ?? io.inTurn(tenant, signal, read, true).catch(() => undefined);
  MARK_READS.set(progress, reads.set(key, marks));
  const found = await marks;
  if (found === undefined && reads.get(key) === marks) reads.delete(key);
  return found;
}
