/** The alerts of one rule: Prometheus' state machine, without I/O. */
import { OpError } from "../../base/errors.ts";
import type { Work } from "../../base/work.ts";
import { type Labels, METRIC_NAME } from "../../model/labels.ts";
import type { Sample } from "../../promql/engine/result-vector.ts";
import { alertBytes, textLength } from "../memory.ts";
import type { Rule } from "../rules/types.ts";
import type { StoredAlert } from "../store/state-format.ts";
import { labelsKey, overlaid } from "./label-sets.ts";
import { ITEMS_PER_STEP } from "./pace.ts";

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
export function* advance(
  before: Alerts,
  { forMs, keepFiringForMs }: Rule,
  matches: readonly Match[],
  timeMs: number,
  earlier?: Alerts["active"],
  isDeleted?: (labels: Labels) => boolean,
): Work<Alerts> {
  if (matches.length + before.active.size === 0) return before;
  const active = new Map<string, StoredAlert>();
  const resolved = new Map(before.resolved);
  let hasChanged = false;
  let count = 0;
  // Times in the future are from a clock that was ahead.
  const past = (ms: number | undefined): number => Math.min(ms ?? timeMs, timeMs);
  for (const { labels, annotations, value } of matches) {
    if (++count % ITEMS_PER_STEP === 0) yield;
    const key = labelsKey(labels);
    const known = before.active.get(key) ?? earlier?.get(key);
    const activeAtMs = past(known?.activeAtMs);
    // A firing alert is pending again if `for` was raised.
    const isFiring = timeMs - activeAtMs >= forMs || (known?.firedAtMs ?? timeMs) > timeMs;
    const firedAtMs = isFiring ? past(known?.firedAtMs) : undefined;
    const start = isFiring ? Math.min(activeAtMs, timeMs - forMs) : activeAtMs;
    active.set(key, { labels, annotations, value, activeAtMs: start, firedAtMs });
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
    if (++count % ITEMS_PER_STEP === 0) yield;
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

/** Changes the times of each alert, or drops it if `change` returns undefined. */
export function mapAlerts(
  alerts: Alerts,
  change: (alert: StoredAlert) => StoredAlert | undefined,
): Alerts {
  const [active, resolved] = [alerts.active, alerts.resolved].map((before) => {
    let after: Map<string, StoredAlert> | undefined;
    for (const [key, alert] of before) {
      const changed = change(alert);
      if (changed === alert) continue;
      after ??= new Map(before);
      if (changed === undefined) after.delete(key);
      else after.set(key, changed);
    }
    return after ?? before;
  }) as [Alerts["active"], Alerts["resolved"]];
  if (active === alerts.active && resolved === alerts.resolved) return alerts;
  return { active, resolved, version: alerts.version + 1 };
}

export function* bytesOfAlerts({ active, resolved }: Alerts): Work<number> {
  let [bytes, count] = [0, 0];
  for (const alerts of [active, resolved]) {
    for (const { labels, annotations } of alerts.values()) {
      if (++count % ITEMS_PER_STEP === 0) yield;
      // A resolved alert is not evaluated again.
      bytes +=
        alertBytes(textLength(labels) + textLength(annotations)) / (alerts === active ? 1 : 2);
    }
  }
  return bytes;
}

const ALERTS = { name: METRIC_NAME, value: "ALERTS" };
const PENDING: Labels = [ALERTS, { name: "alertstate", value: "pending" }];
const FIRING: Labels = [ALERTS, { name: "alertstate", value: "firing" }];
const FOR_STATE: Labels = [{ name: METRIC_NAME, value: "ALERTS_FOR_STATE" }];

/** The samples of ALERTS and ALERTS_FOR_STATE, in this order. */
export function samplesOfAlert({ labels, firedAtMs, activeAtMs }: StoredAlert): Sample[] {
  return [
    { labels: overlaid(labels, firedAtMs === undefined ? PENDING : FIRING), value: 1 },
    { labels: overlaid(labels, FOR_STATE), value: Math.floor(activeAtMs / 1000) },
  ];
}

export function samplesOf(active: Alerts["active"]): IteratorObject<Sample> {
  return active.values().flatMap(samplesOfAlert);
}
