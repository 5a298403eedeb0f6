/** The alerts of one rule: Prometheus' state machine, without I/O. */
import { OpError } from "../../base/errors.ts";
import { type Labels, METRIC_NAME } from "../../model/labels.ts";
import type { Sample } from "../../promql/engine/result-vector.ts";
import type { Rule } from "../rules/types.ts";
import type { StoredAlert } from "../store/state-format.ts";
import { labelsKey, overlaid } from "./label-sets.ts";

/** One series of the query's result, with its templates expanded. */
export type Match = Pick<StoredAlert, "labels" | "annotations" | "value">;

/** A rule's alerts by `labelsKey`. They are immutable, so that an evaluation whose write fails changes nothing. */
export interface Alerts {
  /** Pending and firing alerts. */
  readonly active: ReadonlyMap<string, StoredAlert>;
  /** Resolved alerts, which are sent again for a while unless they fire again. */
  readonly resolved: ReadonlyMap<string, StoredAlert>;
  /** Changes when the alerts must be stored. New values and annotations do not count. */
  readonly version: number;
}

export const NO_ALERTS: Alerts = { active: new Map(), resolved: new Map(), version: 0 };

export function alertsOf(stored: readonly StoredAlert[], version = 0): Alerts {
  const [active, resolved] = [new Map<string, StoredAlert>(), new Map<string, StoredAlert>()];
  for (const alert of stored)
    (alert.resolvedAtMs === undefined ? active : resolved).set(labelsKey(alert.labels), alert);
  for (const [key, { firedAtMs }] of active) if (firedAtMs !== undefined) resolved.delete(key);
  return { active, resolved, version };
}

export function listOf({ active, resolved }: Alerts): StoredAlert[] {
  return [...resolved.values(), ...active.values()];
}

/**
 * Returns the alerts after the evaluation at `timeMs`. An alert in `earlier` keeps its start. A deleted one is not kept firing,
 * which would store its labels again. Throws on duplicate label sets.
 */
export function advance(
  before: Alerts,
  { forMs, keepFiringForMs }: Rule,
  matches: readonly Match[],
  timeMs: number,
  earlier?: Alerts["active"],
  isDeleted?: (labels: Labels) => boolean,
): Alerts {
  if (matches.length + before.active.size === 0) return before;
  const active = new Map<string, StoredAlert>();
  const resolved = new Map(before.resolved);
  let hasChanged = false;
  // Times in the future are from a clock that was ahead.
  const past = (ms: number | undefined): number => Math.min(ms ?? timeMs, timeMs);
  for (const match of matches) {
    const key = labelsKey(match.labels);
    const known = before.active.get(key) ?? earlier?.get(key);
    const activeAtMs = past(known?.activeAtMs);
    // A firing alert is pending again if `for` was raised.
    const isFiring = timeMs - activeAtMs >= forMs || (known?.firedAtMs ?? timeMs) > timeMs;
    const firedAtMs = isFiring ? past(known?.firedAtMs) : undefined;
    const start = isFiring ? Math.min(activeAtMs, timeMs - forMs) : activeAtMs;
    active.set(key, { ...match, activeAtMs: start, firedAtMs });
    if (isFiring) resolved.delete(key);
    hasChanged ||=
      !before.active.has(key) ||
      known?.activeAtMs !== start ||
      known.firedAtMs !== firedAtMs ||
      known.keepFiringSinceMs !== undefined;
  }
  if (active.size < matches.length) {
    const text = "vector contains metrics with the same labelset after applying alert labels";
    throw new OpError("execution", text);
  }
  for (const [key, alert] of before.active) {
    if (active.has(key)) continue;
    const keepFiringSinceMs = past(alert.keepFiringSinceMs);
    const isKept =
      alert.firedAtMs !== undefined &&
      timeMs - keepFiringSinceMs < keepFiringForMs &&
      isDeleted?.(alert.labels) !== true;
    if (isKept) active.set(key, { ...alert, keepFiringSinceMs });
    else if (alert.firedAtMs !== undefined) resolved.set(key, { ...alert, resolvedAtMs: timeMs });
    hasChanged ||= !isKept || alert.keepFiringSinceMs !== keepFiringSinceMs;
  }
  return { active, resolved, version: before.version + Number(hasChanged) };
}

/** Changes each alert, or drops it if `change` returns undefined. */
export function mapAlerts(
  alerts: Alerts,
  change: (alert: StoredAlert) => StoredAlert | undefined,
): Alerts {
  const before = listOf(alerts);
  const after = before.flatMap((alert) => change(alert) ?? []);
  return before.every((one, at) => one === after[at])
    ? alerts
    : alertsOf(after, alerts.version + 1);
}

/** The samples of ALERTS and ALERTS_FOR_STATE, by `labelsKey`. */
export function samplesOf({ active }: Alerts): Map<string, Sample> {
  const samples = new Map<string, Sample>();
  const add = (labels: Labels, value: number): void =>
    void samples.set(labelsKey(labels), { labels, value });
  for (const { labels, firedAtMs, activeAtMs } of active.values()) {
    const state = { name: "alertstate", value: firedAtMs === undefined ? "pending" : "firing" };
    const named = (value: string): Labels => overlaid(labels, [{ name: METRIC_NAME, value }]);
    add(overlaid(named("ALERTS"), [state]), 1);
    add(named("ALERTS_FOR_STATE"), Math.floor(activeAtMs / 1000));
  }
  return samples;
}
