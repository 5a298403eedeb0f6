/**
 * The alerts that the last owner had, by the ALERTS_FOR_STATE that it wrote. Where the stored ones are
 * unread or may be outdated, a rule starts with these, whatever its query returns now. From there on
 * they are held, ended and marked stale like any others.
 */
import { maxOf } from "../../base/arrays.ts";
import { errorMessage } from "../../base/errors.ts";
import type { Sample } from "../../promql/engine/result-vector.ts";
import { evaluationTimeMs, type GroupPlan, planAt } from "../plan.ts";
import type { Rule } from "../rules/types.ts";
import type { StoredAlert } from "../store/state-format.ts";
import { activeAtOf, alertsOf, isWorthRetrying, recentMsOf } from "./adopted-alerts.ts";
import { matchAlerts } from "./alert-templates.ts";
import { type Match, UNCONFIRMED } from "./alerts.ts";
import { liveDoubtOf } from "./backlog.ts";
import { keyWithoutMetadata, labelsKey } from "./label-sets.ts";
import {
  keyWithoutName,
  type Lookup,
  lastWritten,
  lookupEndMs,
  readWritten,
  TIMES_TRIED_MAX,
} from "./last-written.ts";
import { mayWrite, selectorOf } from "./recorded-series.ts";
import { matcherText } from "./rule-inputs.ts";
import { isTransient, queryOwn } from "./rule-io.ts";
import { hiddenFromEarlier } from "./rule-order.ts";
import type { Ended, RuleState } from "./rule-state.ts";
import { needsMark, readMark, type SentMark } from "./sent-marks.ts";

interface Context extends Lookup {
  readonly options: { readonly externalUrl: string };
  readonly mark?: SentMark | undefined;
  readonly namesakesOf?: (rule: Rule, plan: GroupPlan) => readonly Rule[];
}

/** After this, a slow rule looks for no further held or ended alerts, so that its evaluations can begin. */
const SEARCH_MS = 15_000;

/**
 * Does nothing unless the rule has `recallSinceMs`. That stays if storage fails or may lack samples,
 * so that the rule looks again before its first result.
 */
export async function recallAlerts(
  from: Context,
  plan: GroupPlan,
  state: RuleState,
  known?: SentMark,
): Promise<void> {
  const { rule, run, recallSinceMs: sinceMs, formerSchedule: former } = state;
  if (sinceMs === undefined) return;
  const doubts: string[] = [];
  const isBounded = needsMark(state);
  const mark = known ?? (isBounded ? await readMark({ ...from, doubts }, plan, state) : undefined);
  const lastSampleMs = isBounded ? (mark?.sampleMs ?? -Infinity) : Infinity;
  const context = { ...from, doubts, lastSampleMs, mark };
  const lastBy = async (by: GroupPlan) => {
    const resultAt = (timeMs: number) => matchesAt(context, by, rule, timeMs);
    const found = await lastWritten(context, by, rule, sinceMs, resultAt);
    return found && { by, timeMs: found.timeMs };
  };
  // Which evaluation a sample is of depends on the schedule that wrote it.
  const early = former && (await lastBy({ ...plan, ...former }));
  const last = former && early && early.timeMs <= former.untilMs ? early : await lastBy(plan);
  const written = last && (await alertsAt(context, last.by, state, last.timeMs));
  if (last && written) addUnstored(plan, state, written, last.timeMs);
  if (doubts.length === 0) state.recallSinceMs = undefined;
  if (run?.hasStored === false) {
    run.ended = await endedSince(context, plan, state, sinceMs).catch(() => new Map());
    return;
  }
  if (lastSampleMs === -Infinity) return;
  // The catch-up in which they were stored has ended.
  if (mark !== undefined && doubts.length === 0) state.alerts.releaseEnds();
  // The last owner may or may not have had an edit of the schedule.
  for (const by of former ? [{ ...plan, ...former }, plan] : [plan])
    await addEnded(context, by, state, written ?? [], sinceMs).catch(() => undefined);
}

/** Times at which the rule's query must lack an alert, and one at which it must have it. */
interface EndProof {
  readonly endMs: number;
  readonly absentMs: number;
  readonly presentMs: number;
}

/**
 * The stored alerts that an owner has ended since, without storing that. Others may write their series
 * too, so those only give the times of a change, which the rule's own query must show. In doubt they fire.
 */
async function addEnded(
  context: Context,
  plan: GroupPlan,
  state: RuleState,
  written: readonly StoredAlert[],
  sinceMs: number,
): Promise<void> {
  const { rule } = state;
  const others = context.namesakesOf?.(rule, plan) ?? [];
  const firing = state.alerts.active.filter(
    (alert) =>
      alert.firedAtMs !== undefined &&
      state.provisional?.alerts.hasEnded(alert) !== true &&
      !others.some((one) => mayWrite(one, alert.labels)),
  );
  if (firing.length === 0) return;
  const ended = await endedSince(context, plan, state, sinceMs - plan.intervalMs);
  const latest = new Map(written.map((one) => [labelsKey(one.labels), one]));
  const results = new Map<number, ReadonlySet<string> | undefined>();
  const doubts: string[] = [];
  const endMs = context.clock.monotonicMs() + SEARCH_MS;
  let hasFailed = false;
  const isReturned = async (key: string, timeMs: number): Promise<boolean | undefined> => {
    const isCostly = hasFailed || results.size >= 3 * TIMES_TRIED_MAX;
    const isStuck = isCostly && context.clock.monotonicMs() > endMs;
    if (!isStuck && !results.has(timeMs)) {
      const matches = await matchesAt(context, plan, rule, timeMs, doubts).catch(() => undefined);
      hasFailed ||= matches === undefined;
      results.set(timeMs, matches && new Set(matches.map(({ labels }) => labelsKey(labels))));
    }
    return results.get(timeMs)?.has(key);
  };
  const found: StoredAlert[] = [];
  for (const alert of firing) {
    const key = labelsKey(alert.labels);
    const again = latest.get(key);
    const exact = proofOfEnd(plan, rule, alert, ended.get(key), again);
    const byMark = again ? undefined : proofByMark(plan, state, alert, context.mark);
    // All alerts share the two queries of the mark, and the replay finds the exact end.
    for (const proof of results.size < 2 * TIMES_TRIED_MAX ? [exact, byMark] : [byMark ?? exact]) {
      // Failed writes may have left the series' last sample long before the end.
      if (proof === undefined || proof.endMs <= state.alertsAtMs) continue;
      const isOver =
        (await isReturned(key, proof.endMs)) === false &&
        (await isReturned(key, proof.absentMs)) === false &&
        (await isReturned(key, proof.presentMs)) === true;
      if (!isOver) continue;
      found.push({ ...alert, resolvedAtMs: proof.endMs });
      if (again !== undefined) found.push(again);
      break;
    }
  }
  const timesMs = found.map((one) => one.resolvedAtMs ?? one.firedAtMs ?? one.activeAtMs);
  if (found.length > 0 && doubts.length === 0) state.addProvisional(found, maxOf(timesMs));
}

/** Needs no series, which a limit may have refused. */
function proofByMark(
  plan: GroupPlan,
  { rule, formerSchedule, completeAtMs }: RuleState,
  { firedAtMs = 0 }: StoredAlert,
  mark: SentMark | undefined,
): EndProof | undefined {
  if (mark?.isComplete !== true || rule.keepFiringForMs > 0 || formerSchedule) return undefined;
  const endMs = mark.sampleMs + plan.offsetMs;
  return { endMs, absentMs: endMs, presentMs: Math.max(firedAtMs, completeAtMs) };
}

/** `end`, `again`: what its series shows, if that is stale or goes on. */
function proofOfEnd(
  plan: GroupPlan,
  { keepFiringForMs }: Rule,
  { activeAtMs }: StoredAlert,
  end: Ended | undefined,
  again: StoredAlert | undefined,
): EndProof | undefined {
  const { intervalMs } = plan;
  const keptMs = Math.ceil(keepFiringForMs / intervalMs) * intervalMs;
  const second = end?.activeSecond ?? Math.floor((again?.activeAtMs ?? 0) / 1000);
  const ownSecond = Math.floor(activeAtMs / 1000);
  if (second > ownSecond) {
    // Two results cannot tell an end from dips that `keep_firing_for` has bridged.
    if (keptMs > 0) return undefined;
    // It has become active again, so it was over by then.
    const endMs = evaluationTimeMs(plan, second * 1000 - 1);
    return { endMs, absentMs: endMs, presentMs: endMs + intervalMs };
  }
  if (second < ownSecond || end?.isDated !== true) return undefined;
  const absentMs = end.endMs - keptMs;
  return { endMs: end.endMs, absentMs, presentMs: absentMs - intervalMs };
}

/** The last chance: later, the series are the rule's own. Rejects if it is worth trying again. */
export async function recallBeforeResult(
  context: Context,
  plan: GroupPlan,
  state: RuleState,
  warnings: string[],
): Promise<void> {
  try {
    await recallAlerts(context, plan, state);
  } catch (error) {
    if (isTransient(error) && isWorthRetrying(state, context.clock)) throw error;
    const cause = `ALERTS_FOR_STATE cannot be read: ${errorMessage(error)}`;
    warnings.push(`alerts that are not stored may start anew, because ${cause}`);
  }
}

function addUnstored(
  plan: GroupPlan,
  state: RuleState,
  written: readonly StoredAlert[],
  timeMs: number,
): void {
  const { run, alerts, backlog } = state;
  const firing = alerts.active.filter(
    (one) => one.firedAtMs !== undefined && one.expiresAtMs !== UNCONFIRMED,
  );
  const known = new Set(firing.map(({ labels }) => labelsKey(labels)));
  // A rule that starts without the stored alerts does not make up a downtime.
  const skippedMs = state.alertsAtMs - timeMs;
  const shiftMs = skippedMs >= recentMsOf(plan) ? skippedMs : 0;
  const unstored = written
    .filter(({ labels }) => !known.has(labelsKey(labels)))
    .map((one) =>
      one.firedAtMs === undefined ? { ...one, activeAtMs: one.activeAtMs + shiftMs } : one,
    );
  if (unstored.length === 0) return;
  state.addProvisional(unstored, timeMs);
  if (run === undefined) return;
  for (const { labels, isHeld } of unstored) if (isHeld) run.unreturned.add(labelsKey(labels));
  if (skippedMs > 0) backlog.suspectOutage(timeMs + plan.intervalMs);
}

/** Repeats the evaluation at `timeMs`, since only that gives the annotations. */
async function alertsAt(
  context: Context,
  plan: GroupPlan,
  state: RuleState,
  timeMs: number,
): Promise<StoredAlert[]> {
  const { rule } = state;
  const matches = await matchesAt(context, plan, rule, timeMs);
  const samples = await readAt(context, plan, selectorOf(rule), timeMs);
  const returned = new Set(matches.map(({ labels }) => labelsKey(labels)));
  const others = samples.filter(({ labels }) => !returned.has(keyWithoutName(labels)));
  // Old samples may be out of reach, which must not cost the alerts that were found.
  const held = await heldAt(context, plan, state, others, timeMs).catch(() => []);
  return alertsOf(samples, matches, plan, state, timeMs).concat(held);
}

/**
 * `samples`: of alerts that the result at `timeMs` lacks. They were held or kept firing, or are not
 * this rule's. Its own were in the result when they became active.
 */
async function heldAt(
  context: Context,
  plan: GroupPlan,
  state: RuleState,
  samples: readonly Sample[],
  timeMs: number,
): Promise<StoredAlert[]> {
  const { rule, formerSchedule } = state;
  const endMs = context.clock.monotonicMs() + SEARCH_MS;
  const held = new Map<string, StoredAlert>();
  let open = samples.filter((one) => activeAtOf(one, plan, timeMs) < timeMs);
  for (let tries = 0; open.length > 0 && tries < TIMES_TRIED_MAX; tries++) {
    // Latest first: the older ones are often in that result too.
    const atMs = maxOf(open.map((one) => activeAtOf(one, plan, timeMs)));
    const matches = await matchesAt(context, planAt(plan, formerSchedule, atMs), rule, atMs);
    for (const one of alertsOf(open, matches, plan, state, timeMs))
      held.set(labelsKey(one.labels), one);
    open = open.filter(
      (one) => activeAtOf(one, plan, timeMs) < atMs && !held.has(keyWithoutName(one.labels)),
    );
    if (context.clock.monotonicMs() > endMs) break;
  }
  if (held.size === 0) return [];
  // A pending alert that is held does not fire, however long ago it began.
  const name = matcherText("alertname", rule.name);
  const query = `ALERTS_FOR_STATE{${name}} and ignoring (alertstate) ALERTS{${name}, alertstate="firing"}`;
  const firing = await readAt(context, plan, query, timeMs);
  const fired = new Set(firing.map(({ labels }) => keyWithoutName(labels)));
  return Array.from(held, ([key, one]) => ({
    ...one,
    firedAtMs: fired.has(key) ? one.firedAtMs : undefined,
    isHeld: true,
  }));
}

function readAt(
  context: Context,
  plan: GroupPlan,
  query: string,
  timeMs: number,
): Promise<readonly Sample[]> {
  const request = { query, timeMs: timeMs - plan.offsetMs, lookbackMs: plan.intervalMs };
  return readWritten(context, plan, request);
}

/** The alerts whose series have been marked stale. None if in doubt. */
async function endedSince(
  context: Context,
  plan: GroupPlan,
  { rule, formerSchedule }: RuleState,
  sinceMs: number,
): Promise<Map<string, Ended>> {
  const { io, signal, namesakesOf } = context;
  const nowMs = lookupEndMs(context, plan);
  const [selector, lookbackMs] = [selectorOf(rule), Math.max(1, Math.ceil(nowMs - sinceMs))];
  const read = async (query: string): Promise<readonly Sample[]> => {
    const request = { query, timeMs: nowMs - plan.offsetMs, lookbackMs };
    const { samples, doubt } = await queryOwn(io, plan.stored, request, signal);
    return doubt === undefined ? samples : [];
  };
  const stale = await read(`last_over_time(${selector}[${lookbackMs}ms]) unless ${selector}`);
  // The marker of a series that two rules share may be the other one's.
  const others = namesakesOf?.(rule, plan) ?? [];
  const ended = stale.filter(({ labels }) => !others.some((one) => mayWrite(one, labels)));
  if (ended.length === 0) return new Map();
  // Only the time of the end rests on this. It drops labels, and its steps may miss an alert of another schedule.
  const times = `timestamp(${selector})[${lookbackMs}ms:${plan.intervalMs}ms]`;
  const last = await read(
    `max_over_time(${times}) unless ignoring (__type__, __unit__) ${selector}`,
  ).catch(() => []);
  const endOf = ({ value }: Sample): number => {
    const sampleMs = Math.round(Number(value) * 1000);
    const { offsetMs, intervalMs } = planAt(plan, formerSchedule, sampleMs);
    return sampleMs + offsetMs + intervalMs;
  };
  const endsMs = new Map(last.map((one) => [labelsKey(one.labels), endOf(one)]));
  return new Map(
    ended.map(({ labels, value }) => {
      const foundMs = endsMs.get(keyWithoutMetadata(labels)) ?? Infinity;
      const end = { endMs: Math.min(nowMs, foundMs), isDated: foundMs <= nowMs };
      return [keyWithoutName(labels), { activeSecond: Number(value), ...end }];
    }),
  );
}

async function matchesAt(
  context: Context,
  plan: GroupPlan,
  rule: Rule,
  timeMs: number,
  doubts: string[] = [],
): Promise<readonly Match[]> {
  const { io, clock, signal } = context;
  const { externalUrl } = context.options;
  const { stored, offsetMs, externalLabels } = plan;
  const hidden = hiddenFromEarlier(context, plan, rule, timeMs);
  const read = async (query: string, atMs: number): Promise<readonly Sample[]> => {
    const result = await io.query(stored, { query, timeMs: atMs, hidden }, signal);
    const doubt = liveDoubtOf(result);
    if (doubt !== undefined) doubts.push(doubt);
    return result.samples;
  };
  return await matchAlerts(
    rule,
    await read(rule.expr, timeMs - offsetMs),
    { externalLabels, externalUrl, timeMs, query: (expr) => read(expr, timeMs) },
    { clock, tenant: stored.tenant, signal, warnings: [] },
  );
}
