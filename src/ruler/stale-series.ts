/** Marks the series of removed rules and groups stale, unless another rule has continued them. */
import { maxOf, minOf } from "../base/arrays.ts";
import type { Clock, Timer } from "../base/clock.ts";
import type { ProcessMemory } from "../base/process-memory.ts";
import { type Labels, METRIC_NAME } from "../model/labels.ts";
import { stepUpTo } from "./corrections/steps.ts";
import { samplesOf } from "./eval/alerts.ts";
import { labelsKey } from "./eval/label-sets.ts";
import { matcherText, mayWrite, namesWrittenBy } from "./eval/rule-inputs.ts";
import { isTransient, type Point, queryOwn, type RuleIo } from "./eval/rule-io.ts";
import type { RuleState } from "./eval/rule-state.ts";
import type { Assignment, Inputs, PlannedRule } from "./inputs.ts";
import { recordedBytes, textLength } from "./memory.ts";
import type { GroupPlan } from "./plan.ts";
import type { Rule } from "./rules/types.ts";
import type { StoredGroup } from "./store/source.ts";

export interface StaleSeriesDependencies {
  readonly io: Pick<RuleIo, "query" | "write">;
  readonly clock: Clock;
  readonly memory?: ProcessMemory | undefined;
  readonly inputs: Pick<Inputs, "progressOf">;
  readonly assignmentOf: (tenant: string) => Assignment | undefined;
  /** Called after a tenant's markers were written or given up. */
  readonly onDone: (tenant: string) => void;
}

interface Leftover {
  readonly plan: GroupPlan;
  readonly rule: Rule;
  readonly series: readonly Labels[];
  /** The timestamp of the stale markers, at least an interval after the last samples. */
  readonly markerMs: number;
  /** Until this time the markers wait for a rule that continues the series. */
  readonly keptUntilMs: number;
  /** For each group with such a rule, its next evaluation time when that version of the group was first seen. */
  readonly seenMs: Map<StoredGroup, number>;
}

/** A deleted group has this many intervals to appear under another name, as in Prometheus. */
export const WAIT_INTERVALS = 2;
const SERIES_MAX = 1_000_000;
const RETRY_MS = 1_000;
const POLL_MS_MAX = 30_000;
/** Markers are given up at this age, because ingesters would refuse them. */
const AGE_MS_MAX = 60 * 60_000;

export class StaleSeries {
  readonly #deps: StaleSeriesDependencies;
  readonly #timers = new Set<Timer>();
  readonly #stopped = new AbortController();
  #series = 0;

  constructor(deps: StaleSeriesDependencies) {
    this.#deps = deps;
  }

  /** Handles a rule that was removed from a running group, or edited into `successor`. `plan` is the group before the edit. */
  onEdit(plan: GroupPlan, state: RuleState, rule: Rule, successor?: Rule): void {
    const left = this.#leftoverOf(plan, rule, state, 0);
    const heirs = this.#heirsOf(left).filter(
      (one) => one.plan.stored.id !== plan.stored.id || !isSameRule(one.rule, successor),
    );
    // An edited rule ends its series itself, unless its marker could replace another rule's sample.
    if (successor !== undefined && heirs.length === 0) return;
    state.series = new Map();
    state.writtenAlerts = new Map();
    // An edited rule makes up its missed evaluations, so its old series must end before them.
    const markerMs = successor === undefined ? left.markerMs : state.writtenMs + plan.intervalMs;
    this.#endAfter(0, { ...left, markerMs });
  }

  onGroupRemoved(plan: GroupPlan, states: readonly RuleState[]): void {
    for (const state of states)
      this.#endAfter(
        0,
        this.#leftoverOf(plan, state.rule, state, WAIT_INTERVALS * plan.intervalMs),
      );
  }

  /** Drops the pending markers. The query lookback ends those series instead. */
  stop(): void {
    this.#stopped.abort();
    for (const timer of this.#timers) timer.cancel();
  }

  #leftoverOf(plan: GroupPlan, rule: Rule, state: RuleState, keptMs: number): Leftover {
    const nowMs = this.#deps.clock.nowMs();
    // Do not date the marker in the past of a late group: a rule that has moved does not make up those times.
    const markerMs = Math.max(state.writtenMs + plan.intervalMs, nowMs - plan.offsetMs);
    const series = [
      ...state.series.values(),
      ...samplesOf(state.writtenAlerts).map((one) => one.labels),
    ];
    return { plan, rule, series, markerMs, keptUntilMs: nowMs + keptMs, seenMs: new Map() };
  }

  #endAfter(delayMs: number, left: Leftover): void {
    const { clock, onDone } = this.#deps;
    const { plan, series, markerMs } = left;
    const isUseless = clock.nowMs() - markerMs > AGE_MS_MAX;
    if (series.length === 0 || isUseless || this.#series > SERIES_MAX) return;
    if (this.#stopped.signal.aborted) return;
    this.#series += series.length;
    // Only the labels are left of what the rule has held.
    const held = this.#deps.memory?.hold("alerts", plan.stored.tenant);
    held?.set(series.reduce((sum, labels) => sum + recordedBytes(textLength(labels)), 0) / 4);
    const end = async (): Promise<void> => {
      this.#timers.delete(timer);
      try {
        await this.#end(left);
      } catch (error) {
        if (isTransient(error)) this.#endAfter(RETRY_MS, left);
      }
      this.#series -= series.length;
      held?.set(0);
      onDone(plan.stored.tenant);
    };
    const timer = clock.after(Math.min(delayMs, POLL_MS_MAX), () => void end());
    this.#timers.add(timer);
  }

  async #end(left: Leftover): Promise<void> {
    const { plan, markerMs, keptUntilMs } = left;
    const heirs = this.#heirsOf(left);
    const groups = [...new Set(heirs.map((one) => one.plan))];
    const waits = await Promise.all(groups.map((one) => this.#waitMs(one, left)));
    const dueMs = Math.max(markerMs + plan.offsetMs, keptUntilMs);
    const waitMs = Math.max(dueMs - this.#deps.clock.nowMs(), maxOf(waits));
    if (waitMs > 0) return this.#endAfter(waitMs, left);
    const continued = heirs.length > 0 ? await this.#continued(left) : undefined;
    const ended = left.series.filter((labels) => continued?.has(labelsKey(labels)) !== true);
    const points = ended.values().map((labels): Point => ({ labels, value: "stale" }));
    await this.#deps.io.write(plan.stored.tenant, points, markerTimeMs(left, heirs));
  }

  /** Returns how long to wait until `heir` has run its current rules past the marker, which then displaces none of its samples. */
  async #waitMs(heir: GroupPlan, { rule, markerMs, seenMs }: Leftover): Promise<number> {
    const { clock, inputs } = this.#deps;
    const { stored } = heir;
    const { ruleNames, owedMs } = (await inputs.progressOf(heir)) ?? {};
    // Its owner may have yet to read or apply the edit.
    const isCurrent = heir.rules.every(({ name }, at) => ruleNames?.[at] === name);
    if (!isCurrent || owedMs === undefined) return RETRY_MS;
    if (!seenMs.has(stored)) seenMs.set(stored, owedMs);
    // The alerting rules of a new group skip the sample times before its creation.
    const firstMs = Math.max(markerMs, rule.kind === "alert" ? (seenMs.get(stored) ?? 0) : 0);
    const isPast = owedMs - heir.intervalMs - heir.offsetMs >= firstMs;
    return isPast && owedMs !== seenMs.get(stored)
      ? 0
      : Math.max(0, owedMs - clock.nowMs()) + RETRY_MS;
  }

  /** Returns the series with the rule's name that another rule has continued, judged by their recent samples. */
  async #continued({ plan, rule, markerMs }: Leftover): Promise<Set<string>> {
    const { io, clock } = this.#deps;
    const timeMs = clock.nowMs() + 1_000;
    const rangeMs = timeMs - markerMs + plan.intervalMs;
    const keys = new Set<string>();
    for (const name of namesWrittenBy(rule)) {
      const alertName = rule.kind === "alert" ? `,${matcherText("alertname", rule.name)}` : "";
      const query = `last_over_time({${matcherText(METRIC_NAME, name)}${alertName}}[${rangeMs}ms])`;
      const { samples } = await queryOwn(io, plan.stored, { query, timeMs }, this.#stopped.signal);
      for (const { labels } of samples) keys.add(labelsKey(labels));
    }
    return keys;
  }

  /** Returns the tenant's current rules that may write one of these series. */
  #heirsOf({ plan, rule, series }: Leftover): PlannedRule[] {
    if (series.length === 0) return [];
    const writers = this.#deps.assignmentOf(plan.stored.tenant)?.writersOf(namesWrittenBy(rule)[0]);
    return (writers ?? []).filter(
      (one) => one.rule.name === rule.name && series.some((labels) => mayWrite(one.rule, labels)),
    );
  }
}

/** A correction can replace a marker only at a step, so the series of a recording rule that has moved end at a step of its new group. */
function markerTimeMs({ rule, markerMs }: Leftover, heirs: readonly PlannedRule[]): number {
  const hasMoved = heirs.length > 0 && heirs.every((one) => isSameRule(one.rule, rule));
  if (rule.kind !== "record" || !hasMoved) return markerMs;
  return minOf(heirs.map(({ plan }) => stepUpTo(plan, markerMs - 1) + plan.intervalMs));
}

function isSameRule(rule: Rule, other: Rule | undefined): boolean {
  return rule.expr === other?.expr && labelsKey(rule.labels) === labelsKey(other.labels);
}
