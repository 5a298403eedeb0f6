/** The series that a rule writes at one time, and those that it ends. */
import { OpError } from "../../base/errors.ts";
import type { Work } from "../../base/work.ts";
import { type Labels, METRIC_NAME } from "../../model/labels.ts";
import type { Sample } from "../../promql/engine/result-vector.ts";
import { recordedBytes, textLength } from "../memory.ts";
import type { Rule } from "../rules/types.ts";
import { type Alerts, samplesOf, samplesOfAlert } from "./alerts.ts";
import { labelsKey, merged, overlaid } from "./label-sets.ts";
import { ITEMS_PER_STEP } from "./pace.ts";
import type { RuleMemory } from "./rule-memory.ts";
import type { RuleState } from "./rule-state.ts";

export interface Output {
  /** Can be iterated once. */
  readonly samples: Iterable<Sample>;
  readonly count: number;
  /** What become the rule's `series` and `writtenAlerts`. */
  readonly series: Map<string, Labels>;
  readonly alerts: Alerts["active"];
  /** The series of the rule that this output lacks, by `labelsKey`. */
  readonly ended: ReadonlyMap<string, Labels>;
}

export const SAME_LABELS =
  "vector contains metrics with the same labelset after applying rule labels";

export function overLimitText(limit: number, count: number, what: "series" | "alerts"): string {
  return `exceeded limit of ${limit} with ${count} ${what}`;
}

/** Returns the function that gives a result's series the rule's name and labels. */
export function recordedLabels(rule: Rule): (labels: Labels) => Labels {
  const over = merged(rule.labels, [{ name: METRIC_NAME, value: rule.name }]);
  return (labels) => overlaid(labels, over);
}

/** The series of a recording rule's result, by `labelsKey` and in the order of the samples. */
export function* recordedSeries(
  { rule, series: known }: RuleState,
  samples: readonly Sample[],
  memory: RuleMemory,
): Work<Map<string, Labels>> {
  const labelsOf = recordedLabels(rule);
  const series = new Map<string, Labels>();
  let bytes = 0;
  for (const [at, sample] of samples.entries()) {
    if (at % ITEMS_PER_STEP === ITEMS_PER_STEP - 1) yield;
    const labels = labelsOf(sample.labels);
    memory.need((bytes += recordedBytes(textLength(labels))), samples.length, "series");
    const key = labelsKey(labels);
    // Reuse the previous label array, whose hash is cached, so that the new one is collected young.
    series.set(key, known.get(key) ?? labels);
  }
  if (series.size === samples.length) return series;
  throw new OpError("execution", SAME_LABELS);
}

export function* recordedOutput(
  state: RuleState,
  result: readonly Sample[],
  series: Map<string, Labels>,
): Work<Output> {
  const ended = new Map<string, Labels>();
  let count = 0;
  for (const [key, labels] of state.series) {
    if (++count % ITEMS_PER_STEP === 0) yield;
    if (!series.has(key)) ended.set(key, labels);
  }
  const samples = series
    .values()
    .take(result.length)
    .map((labels, at) => ({ labels, value: (result[at] as Sample).value }));
  return { samples, count: result.length, series, alerts: state.writtenAlerts, ended };
}

/** The series of alerts are made as they are written, and not kept: they would take more memory than the alerts. */
export function* alertOutput(state: RuleState, alerts: Alerts["active"]): Work<Output> {
  const ended = new Map(state.series);
  let count = 0;
  for (const [key, was] of state.writtenAlerts) {
    if (++count % ITEMS_PER_STEP === 0) yield;
    const now = alerts.get(key);
    if (now && (now.firedAtMs === undefined) === (was.firedAtMs === undefined)) continue;
    const ending = samplesOfAlert(was).slice(0, now === undefined ? 2 : 1);
    for (const { labels } of ending) ended.set(labelsKey(labels), labels);
  }
  for (const { labels } of samplesOf(alerts)) {
    if (ended.size === 0) break;
    if (++count % ITEMS_PER_STEP === 0) yield;
    ended.delete(labelsKey(labels));
  }
  return { samples: samplesOf(alerts), count: 2 * alerts.size, series: new Map(), alerts, ended };
}
