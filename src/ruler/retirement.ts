/**
 * Ends the series of rules that were removed, alone or with their group.
 *
 * The invariant: a series gets a stale marker only once every rule that may write it has passed the
 * marker's time without writing it. So a marker never replaces or precedes a moved rule's sample.
 * In doubt there is none, and the lookback ends the series.
 */
import { maxOf } from "../base/arrays.ts";
import { must } from "../base/assert.ts";
import type { Clock } from "../base/clock.ts";
import { type Labels, labelValue, METRIC_NAME } from "../model/labels.ts";
import { doubtOf, pollDelayMs } from "./eval/backlog.ts";
import { LOOKBACK_MS } from "./eval/gaps.ts";
import type { Removed } from "./eval/group-evaluator.ts";
import { labelsKey } from "./eval/label-sets.ts";
import { matcherText } from "./eval/rule-inputs.ts";
import { isTransient, type Point, type RuleIo } from "./eval/rule-io.ts";
import type { InputWatch } from "./input-watch.ts";
import type { Rule } from "./rules/types.ts";

export interface RetirementDependencies {
  readonly io: RuleIo;
  readonly clock: Clock;
  readonly inputs: Pick<InputWatch, "writersOf">;
  readonly signal: AbortSignal;
  /** Work that goes on in the background. */
  readonly track: (tenant: string, work: Promise<void>) => void;
}

/** The series of one metric that the removed rules of one name left. */
interface Batch {
  readonly removed: Removed;
  readonly rule: Rule;
  readonly metric: string;
  readonly series: readonly Labels[];
  readonly mayContinue: (rule: Rule) => boolean;
}

/** The markers of a group that has ended wait this long for a renamed one, as in Prometheus. */
const WAIT_INTERVALS = 2;
/** With a longer interval, the lookback ends a series long before its stale marker would. */
const INTERVAL_MS_MAX = 30 * 60_000;
/** A rule or storage that stays behind must not keep series in memory. */
const WAIT_MS_MAX = 60 * 60_000;
const SERIES_MAX = 1_000_000;

export class Retirement {
  readonly #deps: RetirementDependencies;
  readonly #sleepers = new Set<() => void>();
  #series = 0;

  constructor(deps: RetirementDependencies) {
    this.#deps = deps;
    deps.signal.addEventListener("abort", () => {
      for (const wake of this.#sleepers) wake();
    });
  }

  /** Resolves after the first attempt, so that the group's next evaluation sees the markers. */
  async retireNow(removed: Removed): Promise<void> {
    const attempts = batchesOf(removed).map(async (batch) => {
      if (!(await this.#attempt(batch))) this.#keep(batch, pollDelayMs(0));
    });
    await Promise.all(attempts);
  }

  /** For a group that this ruler no longer runs. */
  retireLater(removed: Removed): void {
    const { intervalMs } = removed.plan;
    if (intervalMs > INTERVAL_MS_MAX) return;
    for (const batch of batchesOf(removed)) this.#keep(batch, WAIT_INTERVALS * intervalMs);
  }

  #keep(batch: Batch, delayMs: number): void {
    if (this.#series > SERIES_MAX) return;
    this.#series += batch.series.length;
    const work = this.#retry(batch, delayMs).finally(() => (this.#series -= batch.series.length));
    this.#deps.track(batch.removed.plan.stored.tenant, work);
  }

  async #retry(batch: Batch, delayMs: number): Promise<void> {
    const { clock } = this.#deps;
    await this.#sleep(delayMs);
    const startMs = clock.monotonicMs();
    while (!(await this.#attempt(batch))) {
      const waitedMs = clock.monotonicMs() - startMs;
      if (waitedMs > WAIT_MS_MAX) return;
      await this.#sleep(pollDelayMs(waitedMs));
    }
  }

  /** False: try again later. Never rejects. */
  async #attempt(batch: Batch): Promise<boolean> {
    const { clock, inputs, signal } = this.#deps;
    if (signal.aborted) return true;
    const { plan, lastSampleMs, markerMs } = batch.removed;
    const writers = inputs.writersOf(plan.stored.tenant, batch.metric, batch.mayContinue);
    // A first sample after this follows a gap, with or without a marker.
    const tooLateMs = Math.max(markerMs, lastSampleMs + LOOKBACK_MS);
    if (writers.some(({ lastMs, nextMs }) => lastMs < markerMs && nextMs <= tooLateMs))
      return false;
    // The clocks of their rulers may be ahead.
    const untilMs = maxOf([clock.nowMs(), markerMs, ...writers.map(({ lastMs }) => lastMs)]);
    return await this.#mark(batch, untilMs).catch((error: unknown) => !isTransient(error));
  }

  /** Marks the series that have no later sample. False: storage cannot tell which they are yet. */
  #mark({ removed, rule, metric, series }: Batch, untilMs: number): Promise<boolean> {
    const { io, signal } = this.#deps;
    const { stored } = removed.plan;
    const own = { ...stored, group: { ...stored.group, sourceTenants: [] } };
    const ofAlert = rule.kind === "alert" ? `,${matcherText("alertname", rule.name)}` : "";
    // A range also finds a series that was continued and has ended since.
    const range = `[${Math.floor(untilMs - removed.lastSampleMs)}ms]`;
    const query = `last_over_time({${matcherText(METRIC_NAME, metric)}${ofAlert}}${range})`;
    return io.inTurn(stored.tenant, signal, async () => {
      const result = await io.query(own, { query, timeMs: untilMs }, signal);
      if (doubtOf(result) !== undefined) return false;
      const continued = new Set(result.samples.map(({ labels }) => labelsKey(labels)));
      const points = series
        .filter((labels) => !continued.has(labelsKey(labels)))
        .map((labels): Point => ({ labels, value: "stale" }));
      await io.write(stored.tenant, points, removed.markerMs);
      return true;
    });
  }

  /** Ends early when the ruler stops. One listener for all, as a signal is slow with thousands. */
  #sleep(delayMs: number): Promise<void> {
    if (this.#deps.signal.aborted) return Promise.resolve();
    return new Promise((resolve) => {
      const wake = (): void => {
        timer.cancel();
        this.#sleepers.delete(wake);
        resolve();
      };
      const timer = this.#deps.clock.after(delayMs, wake);
      this.#sleepers.add(wake);
    });
  }
}

function batchesOf(removed: Removed): Batch[] {
  if (removed.lastSampleMs === -Infinity) return [];
  const namesakes = Map.groupBy(removed.rules, ({ rule }) => `${rule.kind}:${rule.name}`);
  return [...namesakes.values()].flatMap((rules) => {
    const { rule } = must(rules[0], "a group is not empty");
    const all = rules.flatMap(({ series }) => series);
    const byMetric = Map.groupBy(all, (labels) => labelValue(labels, METRIC_NAME));
    return Array.from(byMetric, ([metric, series]) => {
      return { removed, rule, metric, series, mayContinue: continuerOf(rule, series) };
    });
  });
}

/** Whether a rule that writes their metric may write one of the series. It may have to try them all. */
function continuerOf(removed: Rule, series: readonly Labels[]): (rule: Rule) => boolean {
  const known = new WeakMap<Rule, boolean>();
  const hasLabelsOf = ({ labels: own }: Rule): boolean =>
    series.some((labels) => own.every(({ name, value }) => labelValue(labels, name) === value));
  return (rule) => {
    if (rule.kind !== removed.kind || rule.name !== removed.name) return false;
    // The labels of an alerting rule are templates.
    const mayWrite = known.get(rule) ?? (rule.kind === "alert" || hasLabelsOf(rule));
    known.set(rule, mayWrite);
    return mayWrite;
  };
}
