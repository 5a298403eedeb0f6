/** A stored group with the process's options and the tenant's limits applied. */
import type { Labels } from "../model/labels.ts";
import type { Limits } from "../model/limits.ts";
import { hashText } from "../ring/hash-text.ts";
import { labelsOfRecord, merged } from "./eval/label-sets.ts";
import type { Rule } from "./rules/types.ts";
import { nameIdOf, type StoredGroup } from "./store/source.ts";

export interface GroupPlan {
  readonly stored: StoredGroup;
  readonly limits: Limits;
  /** Those of the kinds that the tenant evaluates, with the group's labels. */
  readonly rules: readonly Rule[];
  readonly intervalMs: number;
  /** Evaluation times are the multiples of the interval plus this. */
  readonly phaseMs: number;
  /** Queries and samples are this far before the evaluation time. */
  readonly offsetMs: number;
  /** Series or alerts per rule; 0: unlimited. */
  readonly limit: number;
  readonly externalLabels: Labels;
}

export function planGroup(
  stored: StoredGroup,
  limits: Limits,
  defaultIntervalMs: number,
): GroupPlan {
  const { group } = stored;
  const intervalMs = Math.max(
    Math.ceil(group.intervalMs || defaultIntervalMs),
    Math.ceil(limits.rulerMinRuleEvaluationIntervalMs),
  );
  const ownOffsetMs = group.queryOffsetMs || (group.evaluationDelayMs ?? group.queryOffsetMs);
  const limit = Math.min(group.limit || Infinity, limits.rulerMaxRuleEvaluationResults || Infinity);
  const isEnabled = ({ kind }: Rule): boolean =>
    kind === "alert"
      ? limits.rulerAlertingRulesEvaluationEnabled
      : limits.rulerRecordingRulesEvaluationEnabled;
  return {
    stored,
    limits,
    rules: group.rules
      .filter(isEnabled)
      .map((rule) => ({ ...rule, labels: merged(group.labels, rule.labels) })),
    intervalMs,
    phaseMs: phaseOf(stored, intervalMs),
    offsetMs: Math.round(ownOffsetMs ?? limits.rulerEvaluationDelayDurationMs),
    limit: limit === Infinity ? 0 : limit,
    externalLabels: labelsOfRecord(limits.rulerExternalLabels),
  };
}

export function phaseOf({ group, id }: StoredGroup, intervalMs: number): number {
  return group.alignEvaluationTimeOnInterval ? 0 : hashText(nameIdOf(id)) % intervalMs;
}

/** The schedule of an earlier owner, where an edit has changed it since. */
export interface FormerSchedule extends Pick<GroupPlan, "intervalMs" | "phaseMs" | "offsetMs"> {
  /** The last time that it may have evaluated. */
  readonly untilMs: number;
}

/** The plan by which `timeMs` was evaluated. */
export function planAt(
  plan: GroupPlan,
  former: FormerSchedule | undefined,
  timeMs: number,
): GroupPlan {
  return former !== undefined && timeMs <= former.untilMs ? { ...plan, ...former } : plan;
}

/** The tenants that its rules read. "" stands for its own, without federation. */
export function sourcesOf({ stored: { group } }: GroupPlan): Set<string> {
  return new Set(group.sourceTenants.length > 0 ? group.sourceTenants : [""]);
}

export function tenantsReadBy({ stored: { tenant, group } }: GroupPlan): readonly string[] {
  return group.sourceTenants.length > 0 ? group.sourceTenants : [tenant];
}

/** The group's last evaluation time that is not after `timeMs`. It is the same on every ruler. */
export function evaluationTimeMs({ intervalMs, phaseMs }: GroupPlan, timeMs: number): number {
  return Math.floor((timeMs - phaseMs) / intervalMs) * intervalMs + phaseMs;
}

export function hasSameSchedule(left: GroupPlan, right: GroupPlan): boolean {
  return (
    left.intervalMs === right.intervalMs &&
    left.phaseMs === right.phaseMs &&
    left.offsetMs === right.offsetMs
  );
}
