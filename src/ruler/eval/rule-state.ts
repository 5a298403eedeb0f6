/** One rule of a running group: what it makes of a query's result, and how it last fared. */
import { minOf } from "../../base/arrays.ts";
import { OpError } from "../../base/errors.ts";
import { type Labels, METRIC_NAME } from "../../model/labels.ts";
import type { Sample } from "../../promql/engine/result-vector.ts";
import { quoteGo } from "../../promql/syntax/go-text.ts";
import { hashText } from "../../ring/hash-text.ts";
import { evaluationTimeMs, type FormerSchedule, type GroupPlan } from "../plan.ts";
import type { Rule } from "../rules/types.ts";
import type { Reached, StoredAlert } from "../store/state-format.ts";
import { Alerts, type Match } from "./alerts.ts";
import { Backlog } from "./backlog.ts";
import { Gaps, LOOKBACK_MS } from "./gaps.ts";
import { labelsKey, merged, overlaid } from "./label-sets.ts";
import type { Pace } from "./pace.ts";
import type { InputRules } from "./rule-inputs.ts";

export interface Outcome {
  readonly timeMs: number;
  readonly durationMs: number;
  readonly samples: number;
  /** Undefined if the query failed. */
  readonly fetchedSeries: number | undefined;
  readonly warnings: readonly string[];
  readonly error: string | undefined;
}

/** Lasts from the start of a rule without stored state to its first result: in a provisional run, its first complete one. */
interface Adoption {
  /** The first evaluation time that it has attempted. */
  firstMs: number;
  /** When storage first failed the query for ALERTS_FOR_STATE, on the monotonic clock. */
  failedAtMs?: number;
  /** There may be stored state, which could not be read. */
  readonly isProvisional?: true;
}

export interface Ended {
  /** The last value of its ALERTS_FOR_STATE, which tells it from a later alert with its labels. */
  readonly activeSecond: number;
  readonly endMs: number;
  /** False: `endMs` is only the time of the search. */
  readonly isDated: boolean;
}

/** What a rule has done since a takeover without the whole state. */
export interface ProvisionalRun {
  /** The first time that it has evaluated. */
  firstMs?: number;
  /** With the alerts that it had then, which show their end even after the rule has forgotten them. */
  firstComplete?: { readonly timeMs: number; readonly alerts: readonly StoredAlert[] };
  /** The alerts that earlier owners have ended, by `labelsKey`. */
  ended?: ReadonlyMap<string, Ended>;
  /** Those that the last owner did not get from its query either, until a result has them. By `labelsKey`. */
  readonly unreturned: Set<string>;
  /** It began with the stored alerts, and so keeps them up to date. */
  readonly hasStored: boolean;
}

interface Inherited {
  readonly timeMs: number;
  readonly limit: number;
  readonly sampleTimes?: SampleTimes | undefined;
}

/** Of the last owner, whose schedule may have been another. */
export interface SampleTimes {
  /** That of its stored progress. */
  readonly storedMs: number;
  /** The latest that it can have reached. */
  readonly latestMs: number;
}

interface Unended {
  readonly labels: Labels;
  /** Another owner may have written it up to this time. */
  readonly untilMs: number;
  /** It ended at a time that the last owner may have passed, so later samples may be that owner's. */
  readonly isRepeated?: boolean;
}

interface AlertsAt {
  readonly alerts: Alerts;
  readonly alertsAtMs: number;
  readonly series: ReadonlyMap<string, Labels>;
}

const QUICK_MS = 1_000;
/** A first evaluation after a takeover also repeats the last owner's query. */
export const FIRST_QUICK_MS: number = 2 * QUICK_MS;
const HASHES = new WeakMap<RuleState["series"], readonly number[]>();

export class RuleState {
  /** Its labels include the group's. */
  rule: Rule;
  /** Empty for a recording rule. */
  alerts: Alerts = new Alerts();
  /** Until the whole state has been read. A rule that is added meanwhile has none. */
  run: ProvisionalRun | undefined;
  /** What an earlier owner had but could not store. It is sent until the replay has come as far. */
  provisional: AlertsAt | undefined;
  readonly backlog = new Backlog();
  gaps: Gaps = new Gaps();
  /** Whether it reads the series of any rule. */
  hasInputs = false;
  /** Those rules, as of its last attempt on any ruler. */
  inputRules: readonly InputRules[] | undefined;
  /** A next owner need not repeat the evaluations up to this time (rule-progress.ts). */
  progressMs = -Infinity;
  /** The last evaluation of the last owner, until `series` has what it wrote. */
  inherited: Inherited | undefined;
  /** The last sample time of the series that an edit before the takeover has replaced. */
  replacedUntilMs = -Infinity;
  /** The last owner may have recorded the times up to this one. */
  repeatsUntilMs = -Infinity;
  /** Written by the last successful evaluation, by `labelsKey`. */
  series: ReadonlyMap<string, Labels> = new Map();
  /** Those that its last write marked stale. */
  ended: Set<string> | undefined;
  /** Series of alerts that have ended, but may lack a stale marker. */
  readonly unended = new Map<string, Unended>();
  /** The sample time of its last acknowledged write. */
  writtenMs: number | undefined;
  /** The sample time of the last write that storage failed, and may have stored in part. */
  failedWriteMs = -Infinity;
  /** Its definition at its last acknowledged write, or else at its start. An edit does not change what was written. */
  writtenBy: Rule;
  /** The sample time of its last evaluation with its present expression and sources. 0: none. */
  lastSampleMs = 0;
  /** The latest sample time that it has evaluated. A longer offset takes it back before this. */
  furthestMs = -Infinity;
  /** Undefined before the first evaluation. */
  last: Outcome | undefined;
  /** Of its last evaluation, or that of the earlier rule that it waits for. `last` also shows waits as errors. */
  hasFailed = false;
  #evaluations = 0;
  /** The alerts reflect all evaluations up to this time. */
  alertsAtMs = -Infinity;
  /** While its alerts may still continue from ALERTS_FOR_STATE. */
  adoption: Adoption | undefined;
  /** An earlier owner may have had alerts after this time that are not stored. Until they have been looked for. */
  recallSinceMs: number | undefined;
  /** A late write has replaced the alerts that the last owner stored. */
  isStateReplaced = false;
  /** As in `AlertState`. */
  skippedUntilMs = 0;
  /** By which the alerts in ALERTS_FOR_STATE may have begun. */
  formerSchedule: FormerSchedule | undefined;
  /** Since when no evaluation of an alerting rule has been complete, on the wall clock. */
  heldSinceMs: number | undefined;
  /** The last complete evaluation time, if its alerts reflect a later one. */
  heldAfterMs: number | undefined;
  /** False after a failure that is the rule's own: its alerts then expire, as in Prometheus. */
  isNotifying = true;
  /** The last warning of each kind that outlasts its evaluation. `timeMs`: the evaluation that it is about. */
  #doubts: Map<"unread" | "guess", { readonly text: string; timeMs?: number }> | undefined;

  /** For `isNewInput`: the series that it was asked about at one sample time, and at the one before, each with the first `lastMs`. */
  #inputs:
    | { timeMs: number; now: Map<string, number>; before: Map<string, number> | undefined }
    | undefined;

  constructor(rule: Rule) {
    this.rule = this.writtenBy = rule;
  }

  /** The time of the last complete evaluation that its alerts reflect. */
  get completeAtMs(): number {
    return this.heldAfterMs ?? this.alertsAtMs;
  }

  /** By its last evaluation. A failure says nothing of how long a success takes. */
  get isQuick(): boolean | undefined {
    const { last } = this;
    return (
      last &&
      last.error === undefined &&
      last.durationMs < (this.#evaluations > 1 ? QUICK_MS : FIRST_QUICK_MS)
    );
  }

  /** Of `series`. Other rulers may ask for them every second. */
  get hashes(): readonly number[] {
    const hashes =
      HASHES.get(this.series) ?? Array.from(this.series.keys(), (key) => hashText(key));
    HASHES.set(this.series, hashes);
    return hashes;
  }

  /**
   * Whether the query of an evaluation had all its samples, as far as the ruler can know. Senders
   * cannot write if the rule cannot, and a write that fails does not say since when. They may
   * have been a whole query offset behind by then, so the sample time does not count.
   */
  isComplete(timeMs: number, hasWriteFailed: boolean): boolean {
    const isDelivered = timeMs < (this.backlog.unwritableSinceMs ?? Infinity);
    return isDelivered && !hasWriteFailed && !this.gaps.affect(timeMs);
  }

  /** The alerts to send. */
  get outgoing(): readonly AlertsAt[] {
    return this.provisional === undefined ? [this] : [this, this.provisional];
  }

  /** The series has a sample at `lastMs`. False once the evaluations that have asked in a row have passed such a sample. */
  isNewInput(key: string, lastMs: number, sampleMs: number, { intervalMs }: GroupPlan): boolean {
    if (this.#inputs?.timeMs !== sampleMs) {
      const before = this.#inputs?.timeMs === sampleMs - intervalMs ? this.#inputs.now : undefined;
      this.#inputs = { timeMs: sampleMs, now: new Map(), before };
    }
    const seenMs = this.#inputs.before?.get(key) ?? lastMs;
    this.#inputs.now.set(key, seenMs);
    return seenMs >= sampleMs;
  }

  /** Shows why the evaluation at `timeMs` has not begun. */
  failUnevaluated(timeMs: number, error: string): void {
    this.last = {
      timeMs,
      durationMs: 0,
      samples: 0,
      fetchedSeries: undefined,
      warnings: [],
      error,
    };
  }

  noteUnread(cause: string): undefined {
    const effect = "so old series may overlap new ones or end late, and samples may differ";
    const text = `the recorded series could not be read back, ${effect}: ${cause}`;
    (this.#doubts ??= new Map()).set("unread", { text });
  }

  /** `name`: of this rule or a later one, whose series it reads. */
  noteGuess(name: string): void {
    const text = `a sample may be from the rule ${quoteGo(name)}, which does not come before this one, or from another writer with that name, so a result may be an evaluation early or late`;
    (this.#doubts ??= new Map()).set("guess", { text });
  }

  /** A doubt is shown while the lookback finds what it may have left. */
  report(outcome: Outcome): void {
    this.#evaluations++;
    this.last = outcome;
    this.hasFailed = outcome.error !== undefined;
    for (const doubt of this.#doubts?.values() ?? []) {
      doubt.timeMs ??= Math.max(outcome.timeMs, this.repeatsUntilMs);
      if (outcome.timeMs > doubt.timeMs + LOOKBACK_MS) continue;
      this.last = { ...outcome, warnings: [...this.last.warnings, doubt.text] };
    }
  }

  /** Before the `series` of an alerting rule become those of `next`, if the rest may get no final marker. */
  noteUnended(next: ReadonlyMap<string, unknown>, untilMs: number, isRepeated = false): void {
    for (const [key, labels] of this.series)
      if (!next.has(key)) this.unended.set(key, { labels, untilMs, isRepeated });
  }

  dropAlerts(limit: number, count: number): never {
    this.alerts.clear();
    this.adoption = undefined;
    throw overLimit(limit, count, "alerts");
  }

  /** After each evaluation that will not be repeated. */
  noteEvaluated(timeMs: number, offsetMs: number): void {
    this.furthestMs = Math.max(this.furthestMs, timeMs - offsetMs);
    // A wrong clock may have put it into the future.
    this.skippedUntilMs = 0;
    if (this.run === undefined) return;
    this.run.firstMs ??= timeMs;
    for (const { labels, isHeld } of this.run.unreturned.size > 0 ? this.alerts.active : [])
      if (isHeld === undefined) this.run.unreturned.delete(labelsKey(labels));
    if (this.completeAtMs === timeMs)
      this.run.firstComplete ??= { timeMs, alerts: this.alerts.all };
  }

  /** A recording rule still owes the same sample times after its offset has become `shorterMs` shorter. */
  keepOwedSamples(plan: GroupPlan, shorterMs: number): void {
    const { backlog } = this;
    if (this.rule.kind !== "record" || backlog.owedMs === undefined || shorterMs <= 0) return;
    backlog.owedMs = evaluationTimeMs(plan, backlog.owedMs - shorterMs - 1) + plan.intervalMs;
  }

  /** Before a rule that has evaluated nothing continues from stored state. The outages that it knows of remain. */
  rewind(): void {
    this.backlog.owedMs = undefined;
    // Its evaluations will find out.
    this.gaps.assumedMs = -Infinity;
    if (this.rule.kind !== "alert") return;
    this.alerts = new Alerts();
    this.alertsAtMs = -Infinity;
    this.skippedUntilMs = 0;
    this.gaps = new Gaps();
    this.adoption = { firstMs: Infinity };
    this.heldSinceMs = this.heldAfterMs = this.recallSinceMs = undefined;
  }

  /** A new owner leaves out `durationMs` up to `lastMs`, which does not count towards `for`. */
  skip(durationMs: number, lastMs: number): void {
    for (const { alerts, alertsAtMs } of this.outgoing) {
      alerts.skip(
        Math.max(0, Math.min(durationMs, lastMs - Math.max(alertsAtMs, this.skippedUntilMs))),
      );
    }
    this.skippedUntilMs = Math.max(this.skippedUntilMs, lastMs);
    // An owner that could not store its alerts may have evaluated these times.
    this.adoption ??= { firstMs: Infinity };
  }

  /** Alerts that an earlier owner had at `timeMs`, which the replay has yet to reach. */
  addProvisional(stored: readonly StoredAlert[], timeMs: number): void {
    const alerts = new Alerts();
    alerts.restore(stored);
    const before = this.provisional;
    if (before !== undefined) alerts.reconcile(before.alerts);
    this.provisional = {
      alerts,
      alertsAtMs: Math.max(timeMs, before?.alertsAtMs ?? timeMs),
      series: new Map([...seriesOf({ alerts }), ...(before?.series ?? [])]),
    };
  }

  /** Without those that an earlier owner started after `timeMs`, and may have sent with that start. */
  startable(matches: readonly Match[], timeMs: number): readonly Match[] {
    const later = this.provisional?.alerts.active.filter(({ activeAtMs }) => activeAtMs > timeMs);
    if (later === undefined || later.length === 0) return matches;
    const keys = new Set(later.map(({ labels }) => labelsKey(labels)));
    const continued = new Set(this.alerts.continued(matches));
    return matches.filter((one) => continued.has(one) || !keys.has(labelsKey(one.labels)));
  }

  /** The clock was set back, so the times that it has evaluated come again. */
  forgetTimes(): void {
    this.replayTo(Infinity);
    this.alertsAtMs = this.furthestMs = this.failedWriteMs = this.replacedUntilMs = -Infinity;
    if (this.rule.kind === "alert") this.repeatsUntilMs = -Infinity;
    this.gaps = new Gaps();
  }

  /** The replay has come to `timeMs`. It may have had to leave out the times at which provisional alerts began. */
  replayTo(timeMs: number): void {
    if (this.provisional === undefined) return;
    if (timeMs < this.provisional.alertsAtMs)
      return this.alerts.keepStartsOf(this.provisional.alerts);
    this.alerts.reconcile(this.provisional.alerts);
    this.series = new Map([...this.provisional.series, ...this.series]);
    this.provisional = undefined;
  }

  /** From the result of the `inherited` evaluation. One that the rule failed on was not written. */
  async recall(samples: readonly Sample[], pace: Pace): Promise<void> {
    const limit = this.inherited?.limit ?? 0;
    const recorded = await this.record(samples, pace, this.writtenBy).catch(
      () => new Map<string, Sample>(),
    );
    if (limit > 0 && recorded.size > limit) recorded.clear();
    this.series = new Map([...recorded].map(([key, { labels }]) => [key, labels]));
    this.inherited = undefined;
  }

  /** The samples that a recording rule writes, by `labelsKey`. */
  async record(
    samples: readonly Sample[],
    pace: Pace,
    rule: Rule = this.rule,
  ): Promise<Map<string, Sample>> {
    const over = merged(rule.labels, [{ name: METRIC_NAME, value: rule.name }]);
    const recorded = new Map<string, Sample>();
    for (const [at, sample] of samples.entries()) {
      if (at % 256 === 255) await pace();
      const labels = overlaid(sample.labels, over);
      const key = labelsKey(labels);
      // The same array as last time is not hashed again, and the new one dies young.
      recorded.set(key, { labels: this.series.get(key) ?? labels, value: sample.value });
    }
    if (recorded.size === samples.length) return recorded;
    const text = "vector contains metrics with the same labelset after applying rule labels";
    throw new OpError("execution", text);
  }
}

export function seriesOf({ alerts }: Pick<RuleState, "alerts">): RuleState["series"] {
  return new Map(alerts.samples().map(({ labels }) => [labelsKey(labels), labels]));
}

export function overLimit(limit: number, count: number, what: "series" | "alerts"): OpError {
  return new OpError("execution", `exceeded limit of ${limit} with ${count} ${what}`);
}

/** Readers know their inputs by name alone. An outage leaves the same gap in all rules, which is listed once. */
export function gapsByName(states: readonly RuleState[]): Reached["gaps"] {
  const sharedMs =
    states.length === 0 ? 0 : Math.max(0, minOf(states.map(({ gaps }) => gaps.outputMs)));
  const latest = new Map<string, number>();
  for (const { rule, gaps } of states) {
    if (gaps.outputMs > (latest.get(rule.name) ?? sharedMs)) latest.set(rule.name, gaps.outputMs);
  }
  const named = Array.from(latest, ([name, missedMs]) => ({ name, missedMs }));
  return sharedMs > 0 ? [{ missedMs: sharedMs }, ...named] : named;
}

/** State carries over between rules with the same key. */
export function ruleKey({ kind, name, labels }: Pick<Rule, "kind" | "name" | "labels">): string {
  return `${kind}:${name.length}:${name}:${labelsKey(labels)}`;
}

/** State that was stored without its expression has none. */
type Identity = Pick<Rule, "kind" | "name" | "labels"> & { readonly expr?: string | undefined };

export function exactKey(rule: Identity): string {
  return JSON.stringify([ruleKey(rule), rule.expr]);
}

/**
 * What each rule continues. Of rules with the same key, an unchanged one keeps its own, and the
 * others take the rest in order.
 */
export function predecessors<Item>(
  rules: readonly Rule[],
  before: readonly Item[],
  ruleOf: (item: Item) => Identity,
): (Item | undefined)[] {
  const exact = Map.groupBy(before, (item) => exactKey(ruleOf(item)));
  const kept = rules.map((rule) => exact.get(exactKey(rule))?.shift());
  const taken = new Set(kept);
  const rest = Map.groupBy(
    before.filter((item) => !taken.has(item)),
    (item) => ruleKey(ruleOf(item)),
  );
  return rules.map((rule, at) => kept[at] ?? rest.get(ruleKey(rule))?.shift());
}

export function carryOver(
  before: readonly RuleState[],
  rules: readonly Rule[],
  hasOtherSources: boolean,
): { states: RuleState[]; removed: RuleState[]; edited: Map<RuleState, Rule> } {
  const continued = predecessors(rules, before, ({ rule }) => rule);
  // With new labels, a recording rule keeps what it owes, and ends its old series as the new ones begin.
  const relabelled = Map.groupBy(
    [...new Set(before).difference(new Set(continued))].filter(
      ({ rule }) => rule.kind === "record",
    ),
    ({ rule }) => rule.name,
  );
  /** With what they were before. */
  const edited = new Map<RuleState, Rule>();
  const states = rules.map((rule, at) => {
    const state =
      continued[at] ?? (rule.kind === "record" ? relabelled.get(rule.name)?.shift() : undefined);
    if (state === undefined) return new RuleState(rule);
    if (hasOtherSources || exactKey(state.rule) !== exactKey(rule)) edited.set(state, state.rule);
    state.rule = rule;
    return state;
  });
  return { states, removed: [...new Set(before).difference(new Set(states))], edited };
}
