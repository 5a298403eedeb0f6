/** What a rule learns from storage about the work of earlier owners. */
import type { Clock } from "../../base/clock.ts";
import { errorMessage } from "../../base/errors.ts";
import { type Label, type Labels, labelValue, METRIC_NAME } from "../../model/labels.ts";
import type { Sample } from "../../promql/engine/result-vector.ts";
import type { VectorRequest } from "../../query/vector-service.ts";
import type { GroupPlan } from "../plan.ts";
import type { Rule } from "../rules/types.ts";
import type { StoredGroup } from "../store/source.ts";
import { BRIDGED_MS, LOOKBACK_MS } from "./gaps.ts";
import type { MayEnd } from "./group-writer.ts";
import { keyWithoutMetadata, labelsKey } from "./label-sets.ts";
import type { Removed } from "./removed.ts";
import { matcherText } from "./rule-inputs.ts";
import { type OwnSamples, queryOwn, type RuleIo } from "./rule-io.ts";
import type { RuleState, SampleTimes } from "./rule-state.ts";

interface Dependencies {
  readonly io: RuleIo;
  readonly clock: Clock;
  readonly namesakesOf?: (rule: Rule, plan: GroupPlan) => readonly Rule[];
  readonly onRemoved?: (removed: Removed) => void;
}

interface Evaluation {
  readonly timeMs: number;
  readonly latestMs: number;
  readonly signal: AbortSignal;
}

/** Selects what the rule writes. Its labels tell it from other rules with its name. */
export function selectorOf({ kind, name, labels }: Rule): string {
  const [metric, key] = kind === "record" ? ["", METRIC_NAME] : ["ALERTS_FOR_STATE", "alertname"];
  const fixed = labels.filter(
    (label) => label.name !== key && (kind === "record" || !label.value.includes("{{")),
  );
  const matchers = [{ name: key, value: name }, ...fixed];
  return `${metric}{${matchers.map((one) => matcherText(one.name, one.value)).join()}}`;
}

/** By the labels of a series with the rule's name. */
export function mayWrite({ kind, labels: own }: Rule, labels: Labels): boolean {
  const isOpen = ({ name, value }: Label): boolean =>
    kind === "alert" && (value.includes("{{") || name === "alertname" || name === "alertstate");
  return own.every((label) => labelValue(labels, label.name) === label.value || isOpen(label));
}

/** A query that fails may lack any sample. In doubt the rule warns. */
async function readBack(
  io: RuleIo,
  stored: StoredGroup,
  state: RuleState,
  request: VectorRequest,
  signal: AbortSignal,
): Promise<OwnSamples> {
  const found = await queryOwn(io, stored, request, signal).catch((error: unknown) => ({
    samples: [],
    doubt: errorMessage(error),
  }));
  if (found.doubt !== undefined) state.noteUnread(found.doubt);
  return found;
}

/** The samples of exactly this time that `rule` may have written. */
export function recordedAt(
  io: RuleIo,
  stored: StoredGroup,
  state: RuleState,
  { sampleMs, rule = state.rule }: { readonly sampleMs: number; readonly rule?: Rule },
  signal: AbortSignal,
): Promise<OwnSamples> {
  const request = { query: selectorOf(rule), timeMs: sampleMs, lookbackMs: 1 };
  return readBack(io, stored, state, request, signal);
}

/**
 * After `state.recall`. If the last owner wrote none of those series, an edit has replaced all that it
 * did write. The rule takes these over, whatever its schedule is now, and ends them after their last sample.
 */
export async function findReplaced(
  { io, clock, namesakesOf }: Dependencies,
  plan: GroupPlan,
  state: RuleState,
  { storedMs, latestMs }: SampleTimes,
  signal: AbortSignal,
): Promise<void> {
  // The group's hashed millisecond tells its samples from a sender's. A whole second does not.
  if (storedMs % 1000 === 0 || state.series.size === 0) return;
  const read = (rule: Rule): Promise<OwnSamples> =>
    recordedAt(io, plan.stored, state, { sampleMs: storedMs, rule }, signal);
  const selected = await read(state.writtenBy);
  const isOwn = ({ labels }: Sample): boolean => state.series.has(labelsKey(labels));
  if (selected.doubt !== undefined || selected.samples.some(isOwn)) return;
  const byName = { ...state.rule, labels: [] };
  const named = state.writtenBy.labels.length === 0 ? selected : await read(byName);
  const others = namesakesOf?.(state.rule, plan) ?? [];
  const isUnclaimed = ({ labels }: Sample): boolean => !others.some((one) => mayWrite(one, labels));
  const former = new Set(named.samples.filter(isUnclaimed).map(({ labels }) => labelsKey(labels)));
  const timeMs = clock.nowMs();
  if (named.doubt !== undefined || former.size === 0 || timeMs < storedMs) return;
  const readAt = (atMs: number, query = selectorOf(byName)): Promise<OwnSamples> => {
    const request = { query, timeMs: atMs, lookbackMs: atMs - storedMs + 1 };
    return readBack(io, plan.stored, state, request, signal);
  };
  const hasFormer = (some: readonly Sample[]): boolean =>
    some.some(({ labels }) => former.has(labelsKey(labels)));
  const live = await readAt(timeMs);
  if (live.doubt !== undefined) return;
  if (!hasFormer(live.samples)) {
    // An earlier owner has applied the edit and ended them.
    const isLive = async (atMs: number): Promise<boolean | undefined> => {
      const found = await readAt(atMs);
      return found.doubt === undefined ? hasFormer(found.samples) : undefined;
    };
    state.replacedUntilMs = await lastTimeWhen(isLive, storedMs, timeMs);
    return;
  }
  const { samples, doubt } = await readAt(timeMs, `timestamp(${selectorOf(byName)})`);
  const times = new Map(samples.map(({ labels, value }) => [labelsKey(labels), Number(value)]));
  const byLastMs = Map.groupBy(live.samples.filter(isUnclaimed), ({ labels }) =>
    Math.round((times.get(keyWithoutMetadata(labels)) ?? Infinity) * 1000),
  );
  // A rule writes all its series at once. Any other time shows a sender.
  const [last, second] = [...byLastMs].filter(([, some]) => hasFormer(some));
  if (doubt !== undefined || last === undefined || second !== undefined) return;
  const [lastMs, replaced] = last;
  if (lastMs > latestMs || replaced.some(isOwn)) return;
  state.series = new Map(replaced.map(({ labels }) => [labelsKey(labels), labels]));
  state.replacedUntilMs = lastMs;
  state.repeatsUntilMs = Math.max(state.repeatsUntilMs, lastMs + plan.offsetMs);
}

/** By bisection, because no stable function returns the time of a stale marker. It holds at `fromMs`, and not at `toMs`. Stops in doubt. */
async function lastTimeWhen(
  holds: (timeMs: number) => Promise<boolean | undefined>,
  fromMs: number,
  toMs: number,
): Promise<number> {
  if (toMs - fromMs <= 1) return fromMs;
  const middleMs = Math.floor((fromMs + toMs) / 2);
  const isHeld = await holds(middleMs);
  if (isHeld === undefined) return fromMs;
  return isHeld
    ? await lastTimeWhen(holds, middleMs, toMs)
    : await lastTimeWhen(holds, fromMs, middleMs);
}

/**
 * Gives `output` the values that the last owner has recorded for this time. The rule may have been
 * edited or read its own series, and ingesters may overwrite samples in the out-of-order window.
 * They are written again, because that owner's write may have reached only some replicas.
 * Returns which series may get a stale marker: none that a query may have left out.
 *
 * Undefined: that owner has recorded the time as other series, so `output` would count it twice. The rule
 * takes those over instead, and ends them at its first time of its own.
 */
export async function keepRecorded(
  deps: Dependencies,
  plan: GroupPlan,
  state: RuleState,
  output: Map<string, Sample>,
  { timeMs, signal }: Evaluation,
): Promise<MayEnd | undefined> {
  const leaveOut = (): undefined => {
    // Readers that were edited with it find no sample of the new series, however far they look back.
    state.gaps.leaveOut(timeMs - BRIDGED_MS, timeMs, plan.intervalMs);
  };
  if (timeMs - plan.offsetMs <= state.replacedUntilMs) return leaveOut();
  if (timeMs > state.repeatsUntilMs || output.size + state.series.size === 0) return () => true;
  const read = (atMs: number): Promise<OwnSamples> =>
    recordedAt(deps.io, plan.stored, state, { sampleMs: atMs - plan.offsetMs }, signal);
  const isOwn = ({ labels }: Sample): boolean => output.has(labelsKey(labels));
  const { samples, doubt } = await read(timeMs);
  const keep = (recorded: readonly Sample[]): void => {
    for (const sample of recorded) {
      const key = labelsKey(sample.labels);
      if (output.has(key) || state.series.has(key)) output.set(key, sample);
    }
  };
  if (doubt !== undefined) {
    keep(samples);
    return () => false;
  }
  const former = samples.some(isOwn)
    ? []
    : await formerAt(deps, plan, state, samples, { timeMs, signal });
  if (output.size > 0 && former !== undefined && former.length > 0) {
    // A rule that continues its series was not edited. The others are then a removed rule's.
    const before = await read(timeMs - plan.intervalMs);
    if (before.doubt === undefined && !before.samples.some(isOwn)) {
      state.series = new Map(former.map(({ labels }) => [labelsKey(labels), labels]));
      return leaveOut();
    }
  }
  if (samples.length === 0 && former?.length === 0) state.repeatsUntilMs = -Infinity;
  keep(samples.concat(former ?? []));
  return (labels) => former !== undefined || mayWrite(state.rule, labels);
}

/**
 * The samples of this time that the rule may have written before an edit: those with its name that
 * fit no other rule. `selected`: those that have its present labels. Undefined: not known.
 */
async function formerAt(
  { io, clock, namesakesOf }: Dependencies,
  plan: GroupPlan,
  state: RuleState,
  selected: readonly Sample[],
  { timeMs, signal }: Pick<Evaluation, "timeMs" | "signal">,
): Promise<readonly Sample[] | undefined> {
  const { stored, offsetMs } = plan;
  const { rule, repeatsUntilMs } = state;
  const byName = { ...rule, labels: [] };
  const { samples: named, doubt } =
    rule.labels.length === 0
      ? { samples: selected, doubt: undefined }
      : await recordedAt(io, stored, state, { sampleMs: timeMs - offsetMs, rule: byName }, signal);
  if (doubt !== undefined) return undefined;
  const others = named.length === 0 ? [] : (namesakesOf?.(rule, plan) ?? []);
  const isUnclaimed = ({ labels }: Sample): boolean => !others.some((one) => mayWrite(one, labels));
  const former = named.filter(isUnclaimed);
  const nowMs = clock.nowMs();
  const lookbackMs = nowMs - (repeatsUntilMs - offsetMs);
  if (former.length === 0 || lookbackMs <= 0) return former;
  // A sample after the last owner's shows that a sender writes this name.
  const request = { query: selectorOf(byName), timeMs: nowMs, lookbackMs };
  const later = await readBack(io, stored, state, request, signal);
  if (later.samples.some(isUnclaimed)) return [];
  return later.doubt === undefined ? former : undefined;
}

/** Once no other owner can have come further, an alerting rule ends those of its former series that are still open. Returns the keys that it has checked. */
export async function findUnended(
  { io, namesakesOf, onRemoved }: Dependencies,
  plan: GroupPlan,
  state: RuleState,
  { timeMs, signal }: Evaluation,
): Promise<string[]> {
  const { unended, rule } = state;
  const due = [...unended].filter(([, { untilMs }]) => timeMs > untilMs);
  if (due.length === 0 || timeMs <= state.repeatsUntilMs) return [];
  const query = `{__name__=~"ALERTS|ALERTS_FOR_STATE",${matcherText("alertname", rule.name)}}`;
  const request = { query, timeMs: timeMs - plan.offsetMs, lookbackMs: LOOKBACK_MS };
  const found = await queryOwn(io, plan.stored, request, signal).catch(() => undefined);
  const live = new Set(found?.samples.map(({ labels }) => labelsKey(labels)));
  const others = namesakesOf?.(rule, plan) ?? [];
  // In doubt, a second marker does no harm to a series that no other rule has.
  const isKnown = found !== undefined && found.doubt === undefined;
  const series = new Map(state.series);
  const shared: Labels[] = [];
  for (const [key, { labels, isRepeated }] of due) {
    unended.delete(key);
    if (isKnown && !live.has(key)) continue;
    if (!others.some((one) => mayWrite(one, labels))) series.set(key, labels);
    else if (isRepeated && labelValue(labels, "alertstate") !== "pending") shared.push(labels);
  }
  state.series = series;
  // These end like those of a removed rule, and before this time, at which another rule may begin them.
  const markerMs = request.timeMs - 1;
  onRemoved?.({ plan, rules: [{ rule, series: shared }], lastSampleMs: markerMs - 1, markerMs });
  return due.map(([key]) => key);
}

/**
 * After ingesters have refused samples of `timeMs` because an earlier owner has written that time or
 * a later one. That owner may have left the time out, and stopped before it could store the gap.
 */
export async function noteRefusedGap(
  io: RuleIo,
  plan: GroupPlan,
  { rule, series, gaps }: RuleState,
  { timeMs, latestMs, signal }: Evaluation,
): Promise<void> {
  if (timeMs >= latestMs) return;
  const query = selectorOf(rule);
  const request = { query, timeMs: timeMs - plan.offsetMs, lookbackMs: BRIDGED_MS };
  const { samples } = await queryOwn(io, plan.stored, request, signal).catch(() => ({
    samples: [],
  }));
  const stored = new Set(samples.map(({ labels }) => labelsKey(labels)));
  if (series.keys().every((key) => stored.has(key))) return;
  gaps.leaveOut(timeMs - BRIDGED_MS, timeMs, plan.intervalMs);
}
