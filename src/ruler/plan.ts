/** A stored group with the process's options and the tenant's limits applied. */

import type { Labels } from "../model/labels.ts";
import { DEFAULT_RULE_OFFSET_MS } from "../model/limits/constants.ts";
import type { Limits } from "../model/limits.ts";
import { hashText } from "../ring/hash-text.ts";
import { labelsOfRecord, merged } from "./eval/label-sets.ts";
import type { Rule } from "./rules/types.ts";
import { nameIdOf, type StoredGroup } from "./store/source.ts";

/** The default of `querier.lookback_delta`. */
export const LOOKBACK_MS: number = 5 * 60_000;
/** Allowed for an evaluation, before its result can be read. */
const EVALUATION_MS = 1_000;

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
  /** How long queries see a sample. */
  readonly lookbackMs: number;
  /** Series or alerts per rule; 0: unlimited. */
  readonly limit: number;
  readonly externalLabels: Labels;
}

export function planGroup(
  stored: StoredGroup,
  limits: Limits,
  defaultIntervalMs: number,
  lookbackMs: number = LOOKBACK_MS,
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
    offsetMs: Math.round(ownOffsetMs ?? tenantOffsetMs(limits, intervalMs, lookbackMs)),
    lookbackMs,
    limit: limit === Infinity ? 0 : limit,
    externalLabels: labelsOfRecord(limits.rulerExternalLabels),
  };
}

/** The default offset shrinks so that a series is not missing from queries between two evaluations. */
function tenantOffsetMs(
  { rulerEvaluationDelayDurationMs: offsetMs }: Limits,
  intervalMs: number,
  lookbackMs: number,
): number {
  if (offsetMs !== DEFAULT_RULE_OFFSET_MS || intervalMs > lookbackMs) return offsetMs;
  return Math.min(offsetMs, lookbackMs - intervalMs - EVALUATION_MS);
}

function phaseOf({ group, id }: StoredGroup, intervalMs: number): number {
  return group.alignEvaluationTimeOnInterval ? 0 : hashText(nameIdOf(id)) % intervalMs;
}

export function tenantsReadBy({ stored: { tenant, group } }: GroupPlan): readonly string[] {
  return group.sourceTenants.length > 0 ? group.sourceTenants : [tenant];
}

/** The group's last evaluation time that is not after `timeMs`. It is the same on every ruler. */
export function evaluationTimeMs({ intervalMs, phaseMs }: GroupPlan, timeMs: number): number {
  return Math.floor((timeMs - phaseMs) / intervalMs) * intervalMs + phaseMs;
}

/** The group's first evaluation time after `timeMs`. */
export function nextTimeMs(plan: GroupPlan, timeMs: number): number {
  return evaluationTimeMs(plan, timeMs) + plan.intervalMs;
}
