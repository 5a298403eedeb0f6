/** Adds the stored alerts to those of a run that began without them. No time is evaluated again. */
import type { StoredAlert } from "../store/state-format.ts";
import { labelsKey } from "./label-sets.ts";
import { type ProvisionalRun, type RuleState, seriesOf } from "./rule-state.ts";

const byKey = (alerts: readonly StoredAlert[]): Map<string, StoredAlert> =>
  new Map(alerts.map((alert) => [labelsKey(alert.labels), alert]));

interface Circumstances {
  /** The time between the last owner and the run that nobody evaluated. It does not count towards `for`. */
  readonly downtimeMs: number;
  /** The state has an outage that may have lasted throughout the run. */
  readonly mayLackSamples: boolean;
  /** Until then, a write outage in the state may have hidden alerts from the run. */
  readonly hiddenUntilMs: number;
}

/** `stored`: the same rule as the last owner has left it. */
export function mergeStored(
  state: RuleState,
  { firstMs = Infinity, firstComplete, ended, unreturned }: ProvisionalRun,
  stored: RuleState,
  { downtimeMs, mayLackSamples, hiddenUntilMs }: Circumstances,
): void {
  const { alerts, rule } = state;
  const storedMs = Math.max(stored.alertsAtMs, stored.provisional?.alertsAtMs ?? -Infinity);
  stored.replayTo(Infinity);
  // Series that only the last owner wrote need stale markers.
  state.series = new Map([...seriesOf(stored), ...state.series]);
  for (const [key, one] of stored.unended) state.unended.set(key, one);
  if (storedMs > state.alertsAtMs) {
    alerts.replace(stored.alerts.stored, storedMs);
    state.alertsAtMs = storedMs;
    return;
  }
  const [current, early] = [byKey(alerts.all), byKey(firstComplete?.alerts ?? [])];
  for (const [key, old] of byKey(stored.alerts.all)) {
    const own = current.get(key);
    if (old.resolvedAtMs !== undefined) {
      alerts.addEarlier(old);
      continue;
    }
    // An owner that could not store it has ended the alert, and may not have sent that either.
    const end = ended?.get(key);
    if (end !== undefined && end.activeSecond >= Math.floor(old.activeAtMs / 1000)) {
      if (old.firedAtMs !== undefined)
        alerts.addEarlier({ ...old, resolvedAtMs: Math.max(end.endMs, old.firedAtMs + 1) });
      continue;
    }
    // Until its first complete evaluation, the run would have held the alert.
    const completeMs = firstComplete?.timeMs ?? Infinity;
    const absentMs = completeMs > storedMs ? completeMs : state.completeAtMs;
    const keptMs = old.firedAtMs === undefined ? 0 : rule.keepFiringForMs;
    const keptSinceMs = old.keepFiringSinceMs ?? absentMs;
    const endMs = Math.max(absentMs, keptSinceMs + keptMs);
    if (own !== undefined && own.activeAtMs <= Math.max(endMs, storedMs, hiddenUntilMs)) {
      // A start before the run is from ALERTS_FOR_STATE, which may be newer than the state.
      const isAdopted = own.activeAtMs < firstMs;
      if (own.resolvedAtMs !== undefined || (isAdopted && own.activeAtMs > storedMs)) continue;
      if (unreturned.has(key) && old.keepFiringSinceMs !== undefined)
        own.keepFiringSinceMs = old.keepFiringSinceMs;
      if (old.firedAtMs !== undefined) alerts.backdate(own, old.activeAtMs, old.firedAtMs);
      else if (!isAdopted && own.firedAtMs === undefined)
        alerts.backdate(own, Math.min(own.activeAtMs, old.activeAtMs + downtimeMs), undefined);
    } else if (firstComplete === undefined) {
      const shiftMs = old.firedAtMs === undefined ? downtimeMs : 0;
      alerts.addEarlier({ ...old, activeAtMs: old.activeAtMs + shiftMs, isHeld: true });
    } else if (old.firedAtMs !== undefined && early.get(key)?.resolvedAtMs === undefined) {
      // No result has confirmed it, so it must not count towards `limit`.
      const held: StoredAlert = { ...old, isHeld: true };
      const kept = keptMs > 0 ? { ...held, keepFiringSinceMs: keptSinceMs } : held;
      if (endMs > state.completeAtMs) alerts.addEarlier(kept);
      // Neither resolved nor sent again until an evaluation decides.
      else if (mayLackSamples) alerts.addEarlier({ ...kept, expiresAtMs: 0 });
      else alerts.addEarlier({ ...old, resolvedAtMs: endMs });
    }
  }
}
