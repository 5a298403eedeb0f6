/** When a rule last wrote, on any ruler, by the series in storage. */
import { maxOf } from "../../base/arrays.ts";
import type { Clock } from "../../base/clock.ts";
import { type Labels, METRIC_NAME } from "../../model/labels.ts";
import type { Sample } from "../../promql/engine/result-vector.ts";
import type { VectorRequest } from "../../query/vector-service.ts";
import { evaluationTimeMs, type GroupPlan } from "../plan.ts";
import type { Rule } from "../rules/types.ts";
import { keyWithoutMetadata, labelsKey } from "./label-sets.ts";
import { selectorOf } from "./recorded-series.ts";
import { queryOwn, type RuleIo } from "./rule-io.ts";

/** Each costs a query. Series with one name seldom end at more different times. */
export const TIMES_TRIED_MAX = 8;

export interface Lookup {
  readonly io: RuleIo;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  /** Collects the warnings by which the series may lack samples. */
  readonly doubts?: string[];
  /** Later samples are ignored. */
  readonly lastSampleMs?: number;
}

/** The last evaluation time that a lookup covers. */
export function lookupEndMs({ clock, lastSampleMs = Infinity }: Lookup, plan: GroupPlan): number {
  return Math.min(clock.nowMs(), lastSampleMs + plan.offsetMs);
}

export interface LastWritten {
  readonly timeMs: number;
  /** False: only its schedule fits, or it is an alerting rule. The rule fails or was edited, or it had held all its alerts. */
  readonly isProven: boolean;
}

/** The series or alerts of an evaluation, which changes nothing. */
type ResultAt = (timeMs: number) => Promise<readonly { readonly labels: Labels }[]>;

export function keyWithoutName(labels: Labels): string {
  return labelsKey(labels.filter(({ name }) => name !== METRIC_NAME));
}

export async function readWritten(
  { io, signal, doubts }: Lookup,
  { stored }: GroupPlan,
  request: VectorRequest,
): Promise<readonly Sample[]> {
  const { samples, doubt } = await queryOwn(io, stored, request, signal);
  if (doubt !== undefined) doubts?.push(doubt);
  return samples;
}

/** The last evaluation time after `sinceMs` that has left a sample in a series that is not stale. */
export async function lastWritten(
  lookup: Lookup,
  plan: GroupPlan,
  rule: Rule,
  sinceMs: number,
  resultAt: ResultAt,
): Promise<LastWritten | undefined> {
  const nowMs = lookupEndMs(lookup, plan);
  if (nowMs <= sinceMs) return undefined;
  const query = `timestamp(${selectorOf(rule)})`;
  const request = { query, timeMs: nowMs - plan.offsetMs, lookbackMs: nowMs - sinceMs };
  const lastMs = new Map<string, number>();
  let scheduledMs: number | undefined;
  // An alerting rule proves each alert by its query, so it also takes times of another schedule.
  const isAlert = rule.kind === "alert";
  for (const { labels, value } of await readWritten(lookup, plan, request)) {
    if (typeof value !== "number") continue;
    const writtenMs = Math.round(value * 1000) + plan.offsetMs;
    const timeMs = evaluationTimeMs(plan, writtenMs);
    lastMs.set(labelsKey(labels), isAlert ? writtenMs : timeMs);
    if (timeMs === writtenMs) scheduledMs = Math.max(scheduledMs ?? timeMs, timeMs);
  }
  const times = [...new Set(lastMs.values().map((one) => evaluationTimeMs(plan, one)))].sort(
    (a, b) => b - a,
  );
  // Only its result tells the rule's series from those of other rules and of senders.
  for (const timeMs of times.slice(0, TIMES_TRIED_MAX)) {
    const own = await resultAt(timeMs).catch(() => undefined);
    if (own === undefined) break;
    const written = own.flatMap(({ labels }) => lastMs.get(keyWithoutMetadata(labels)) ?? []);
    if (written.length > 0) return { timeMs: maxOf(written), isProven: true };
  }
  const timeMs =
    scheduledMs ?? (isAlert && lastMs.size > 0 ? maxOf([...lastMs.values()]) : undefined);
  return timeMs === undefined ? undefined : { timeMs, isProven: false };
}
