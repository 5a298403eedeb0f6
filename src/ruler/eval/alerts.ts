/** The alerts of one rule: Prometheus' state machine, without I/O. */
import { OpError } from "../../base/errors.ts";
import { type Labels, labelValue, METRIC_NAME } from "../../model/labels.ts";
import type { Sample } from "../../promql/engine/result-vector.ts";
import type { Rule } from "../rules/types.ts";
import type { StoredAlert } from "../store/state-format.ts";
import { labelsKey, overlaid } from "./label-sets.ts";

/** One series of the query's result, with its templates expanded. */
export type Match = Pick<StoredAlert, "labels" | "annotations" | "value">;

/** "firing": no resolved alerts. "repeats": only alerts that have been sent as they are. */
export type Sending = "all" | "firing" | "repeats";

export interface Delivery {
  /** The last evaluation time that has come. */
  readonly timeMs: number;
  readonly nowMs: number;
  /** The `endsAt` of firing alerts. */
  readonly validUntilMs: number;
}

interface ResultTime {
  readonly timeMs: number;
  /** The last evaluation time that has come. */
  readonly latestMs: number;
}

const LONG_AGO: Delivery = { timeMs: 0, nowMs: 0, validUntilMs: 0 };
/** How long a resolved alert is sent again. */
const RESOLVED_KEPT_MS = 15 * 60_000;

/** The `expiresAtMs` of a firing alert that is not sent until a result of the present has it. */
export const UNCONFIRMED = 0;
/** The resolution of such an alert would start Alertmanager's `group_interval` before other rules have caught up. */
const QUIET_MS = 60_000;

/** As Alertmanager is told. */
export function endOf({ resolvedAtMs, isEndWithheld }: StoredAlert): number | undefined {
  return isEndWithheld ? undefined : resolvedAtMs;
}

function isKeptFiring(alert: StoredAlert, keepFiringForMs: number, timeMs: number): boolean {
  const sinceMs = alert.keepFiringSinceMs ?? timeMs;
  return alert.firedAtMs !== undefined && keepFiringForMs > 0 && timeMs - sinceMs < keepFiringForMs;
}

export class Alerts {
  /** Grows with each change that a next owner must know of. Values and annotations are not such. */
  version = 0;
  readonly #alerts = new Map<string, StoredAlert>();
  readonly #sent = new WeakMap<StoredAlert, Delivery>();
  /** Resolved ones that were never sent as firing, and from when they are sent, once that is known. */
  readonly #quiet = new WeakMap<StoredAlert, number | undefined>();
  /** The first result here of those that became active in the future. */
  readonly #seenAtMs = new WeakMap<StoredAlert, number>();
  /** The time of the last result, if that was of a long catch-up. */
  #pastMs: number | undefined;
  /** Resolved ones that became active again. Until they fire again, the resolution is the last news. */
  readonly #replaced = new Map<string, StoredAlert>();
  /** Those that the last result lacked, until `end` or `hold` says what that means. */
  #absent = new Set<StoredAlert>();
  /** The first of the latest evaluations that were all incomplete. */
  #holdingSinceMs: number | undefined;

  get all(): readonly StoredAlert[] {
    return [...this.#alerts.values()];
  }

  /** Pending and firing ones. */
  get active(): readonly StoredAlert[] {
    return this.all.filter(({ resolvedAtMs }) => resolvedAtMs === undefined);
  }

  /** For a next owner, which sends resolutions again: they may have been queued only. */
  get stored(): readonly StoredAlert[] {
    return [...this.#replaced.values(), ...this.#alerts.values()];
  }

  restore(alerts: readonly StoredAlert[]): void {
    for (const alert of alerts) this.#add(labelsKey(alert.labels), { ...alert });
  }

  /**
   * Another ruler has stored and sent these. They are due, in case this one has sent older ones since.
   * They say nothing of what became active or fired here after `timeMs`, so that stays.
   */
  replace(alerts: readonly StoredAlert[], timeMs: number): void {
    const later = this.active.filter((one) => (one.firedAtMs ?? one.activeAtMs) > timeMs);
    this.clear();
    this.#replaced.clear();
    if (later.length === 0) this.#holdingSinceMs = undefined;
    this.restore(alerts);
    for (const own of later) {
      const key = labelsKey(own.labels);
      const other = this.#alerts.get(key);
      if (other !== undefined && other.resolvedAtMs === undefined)
        other.firedAtMs ??= own.firedAtMs;
      else if (own.activeAtMs > timeMs) this.#add(key, own);
    }
    for (const alert of this.all) this.#sent.set(alert, LONG_AGO);
    this.version++;
  }

  /** After a replay: no alert begins later than the earlier owner has found, and none that it ended is revived. */
  reconcile(before: Alerts): void {
    for (const [key, other] of [...before.#replaced, ...before.#alerts]) {
      const own = this.#alerts.get(key);
      if (other.resolvedAtMs !== undefined) this.releaseEnds([own, this.#replaced.get(key)]);
      if (own === undefined || other.activeAtMs > (own.resolvedAtMs ?? Infinity)) {
        this.#add(key, other);
      } else if (own.activeAtMs <= (other.resolvedAtMs ?? Infinity)) {
        own.activeAtMs = Math.min(own.activeAtMs, other.activeAtMs);
        // An earlier owner may have sent it.
        const isKnown = other.firedAtMs !== undefined;
        if (isKnown && own.expiresAtMs === UNCONFIRMED) this.#renew(own, true);
        for (const field of ["firedAtMs", "resolvedAtMs"] as const) {
          const timeMs = Math.min(own[field] ?? Infinity, other[field] ?? Infinity);
          if (timeMs < Infinity) this.#set(own, field, timeMs);
        }
      }
      this.version++;
    }
  }

  /** During a replay, which may have left out the time at which the earlier owner saw an alert fire. */
  keepStartsOf(before: Alerts): void {
    for (const [key, { activeAtMs, firedAtMs = Infinity, resolvedAtMs }] of before.#alerts) {
      const own = this.#alerts.get(key);
      if (own?.firedAtMs === undefined || own.activeAtMs > (resolvedAtMs ?? Infinity)) continue;
      if (firedAtMs < own.firedAtMs && own.resolvedAtMs === undefined)
        this.backdate(own, Math.min(own.activeAtMs, activeAtMs), firedAtMs);
    }
  }

  /** Whether these show that a firing alert of a replay is over. */
  hasEnded(alert: StoredAlert): boolean {
    const key = labelsKey(alert.labels);
    const endMs = this.#alerts.get(key)?.resolvedAtMs ?? this.#replaced.get(key)?.resolvedAtMs ?? 0;
    return endOf(alert) === undefined && alert.activeAtMs < endMs;
  }

  /** One of its alerts turns out to have begun earlier. */
  backdate(alert: StoredAlert, activeAtMs: number, firedAtMs: number | undefined): void {
    alert.activeAtMs = activeAtMs;
    this.#set(alert, "firedAtMs", firedAtMs);
    this.version++;
  }

  /** An alert from before its own. One with the same labels stays, and the end is sent unless that has fired. */
  addEarlier(alert: StoredAlert): void {
    // The catch-up in which it was stored is over.
    if (alert.resolvedAtMs !== undefined) alert.isEndWithheld = alert.expiresAtMs = undefined;
    const key = labelsKey(alert.labels);
    const own = this.#alerts.get(key);
    if (own === undefined) this.#alerts.set(key, alert);
    else if (own.firedAtMs === undefined && alert.resolvedAtMs !== undefined)
      this.#replaced.set(key, this.#replaced.get(key) ?? alert);
    this.version++;
  }

  /** Time that was not evaluated does not count towards `for`. */
  skip(durationMs: number): void {
    for (const alert of this.#alerts.values()) {
      if (alert.firedAtMs !== undefined) continue;
      alert.activeAtMs += durationMs;
      this.version++;
    }
  }

  /**
   * Starts and continues alerts, and ends none. Throws an OpError for duplicates, which change
   * nothing. Repeating a time changes nothing either.
   *
   * `isPast`: what fires or ends is not sent yet. Alertmanager would notify of an alert that is long over,
   * and let present ones wait for its `group_interval`.
   */
  advance(
    rule: Rule,
    matches: readonly Match[],
    { timeMs, latestMs }: ResultTime,
    isPast: boolean,
  ): void {
    const present = new Map(matches.map((match) => [labelsKey(match.labels), match]));
    if (present.size < matches.length) {
      const text = "vector contains metrics with the same labelset after applying alert labels";
      throw new OpError("execution", text);
    }
    for (const [key, match] of present) {
      const known = this.#alerts.get(key);
      if (known !== undefined && known.resolvedAtMs === undefined) {
        Object.assign(known, match);
        this.#setHeld(known, undefined);
        this.#set(known, "keepFiringSinceMs", undefined);
        this.#renew(known, !isPast);
      } else {
        this.#add(key, { ...match, activeAtMs: timeMs });
        this.version++;
      }
    }
    if (!isPast) this.#leavePast(rule, timeMs);
    this.#pastMs = isPast ? timeMs : undefined;
    this.#absent = new Set();
    for (const [key, alert] of this.#alerts) {
      if (present.has(key)) {
        const isDue = this.#isDue(alert, rule, { timeMs, latestMs });
        const isNews = alert.firedAtMs === undefined && !this.#replaced.get(key)?.isEndWithheld;
        if (isPast && isDue && isNews) this.#set(alert, "expiresAtMs", UNCONFIRMED);
        this.#set(alert, "firedAtMs", isDue ? (alert.firedAtMs ?? timeMs) : undefined);
      } else if (alert.resolvedAtMs === undefined) this.#absent.add(alert);
      else if (this.#isOutdated(alert, timeMs)) this.#forget(alert);
    }
    for (const [key, alert] of this.#replaced) {
      if (this.#isOutdated(alert, timeMs)) this.#replaced.delete(key);
    }
  }

  /** Times in the future are from another clock. Either may be the wrong one, so they are neither waited for nor corrected early. */
  #isDue(alert: StoredAlert, { forMs }: Rule, { timeMs, latestMs }: ResultTime): boolean {
    if ((alert.firedAtMs ?? timeMs) > timeMs || forMs === 0) return true;
    if (alert.activeAtMs > latestMs) {
      const seenMs = Math.min(this.#seenAtMs.get(alert) ?? timeMs, timeMs);
      this.#seenAtMs.set(alert, seenMs);
      if (timeMs - seenMs >= forMs) alert.activeAtMs = seenMs;
    } else this.#seenAtMs.delete(alert);
    // A firing alert is pending again if `for` was raised.
    return timeMs - alert.activeAtMs >= forMs;
  }

  /** In place of `advance`, for a result that confirms no alert. */
  ignoreResult(): void {
    this.#absent = new Set(this.active);
  }

  /** The pending and firing alerts that `end` would leave. */
  remaining({ keepFiringForMs }: Rule, timeMs: number): StoredAlert[] {
    return this.active.filter(
      (alert) => !this.#absent.has(alert) || isKeptFiring(alert, keepFiringForMs, timeMs),
    );
  }

  /** The last result was complete, so the alerts that it lacked are over. */
  end({ keepFiringForMs }: Rule, timeMs: number): void {
    this.#holdingSinceMs = undefined;
    for (const alert of this.#absent) {
      if (alert.firedAtMs === undefined) this.#forget(alert);
      else if (isKeptFiring(alert, keepFiringForMs, timeMs)) {
        this.#set(alert, "keepFiringSinceMs", alert.keepFiringSinceMs ?? timeMs);
      } else {
        this.#set(alert, "resolvedAtMs", timeMs);
        if (alert.expiresAtMs === UNCONFIRMED) this.#quiet.set(alert, undefined);
        if (alert.expiresAtMs === undefined && this.#pastMs !== undefined)
          alert.isEndWithheld = true;
      }
      this.#renew(alert, alert.resolvedAtMs !== undefined);
    }
    this.#absent.clear();
  }

  /** The last result may have lacked samples, so the alerts that it lacked stay. */
  hold(timeMs: number): void {
    this.#holdingSinceMs ??= timeMs;
    for (const alert of this.#absent) {
      // Or in a long hold, any two spikes would add up to `for`.
      const isNew = alert.firedAtMs === undefined && alert.activeAtMs > this.#holdingSinceMs;
      if (isNew) this.#forget(alert);
      else this.#setHeld(alert, true);
    }
    this.#absent.clear();
  }

  /** The rule has failed by itself. An outage keeps its alerts alive only until they have expired. */
  letExpire(): void {
    this.releaseEnds();
    for (const alert of this.active) {
      if (alert.firedAtMs === undefined || alert.expiresAtMs !== undefined) continue;
      this.#set(alert, "expiresAtMs", this.#sent.get(alert)?.validUntilMs ?? 0);
    }
  }

  /** Those that would start no alert. */
  continued(matches: readonly Match[], which: "active" | "firing" = "active"): Match[] {
    const alerts = this.active.filter((one) => which === "active" || one.firedAtMs !== undefined);
    const keys = new Set(alerts.map(({ labels }) => labelsKey(labels)));
    return matches.filter(({ labels }) => keys.has(labelsKey(labels)));
  }

  clear(): void {
    if (this.#alerts.size > 0) this.version++;
    this.#alerts.clear();
    this.#absent.clear();
  }

  /** The samples of ALERTS and ALERTS_FOR_STATE. */
  samples(alerts: readonly StoredAlert[] = this.active): Sample[] {
    return alerts.flatMap(({ labels, firedAtMs, activeAtMs }) => {
      const state = { name: "alertstate", value: firedAtMs === undefined ? "pending" : "firing" };
      const named = (value: string): Labels => overlaid(labels, [{ name: METRIC_NAME, value }]);
      return [
        { labels: overlaid(named("ALERTS"), [state]), value: 1 },
        { labels: named("ALERTS_FOR_STATE"), value: Math.floor(activeAtMs / 1000) },
      ];
    });
  }

  /** The samples of ALERTS alone. */
  stateSamples(): Sample[] {
    return this.samples().filter(({ labels }) => labelValue(labels, METRIC_NAME) === "ALERTS");
  }

  /** Those that have fired, resolved or not been sent for the resend delay. They count as sent. */
  takeDue(delivery: Delivery, resendDelayMs: number, which: Sending): StoredAlert[] {
    const { timeMs, nowMs } = delivery;
    // What was sent before the clock was set back is due again.
    const lastSent = (alert: StoredAlert): Delivery | undefined => {
      const sent = this.#sent.get(alert);
      return sent !== undefined && sent.timeMs <= timeMs ? sent : undefined;
    };
    const withheld = [...this.#replaced].flatMap(([key, alert]) =>
      alert.isEndWithheld && this.#alerts.get(key)?.firedAtMs === undefined ? alert : [],
    );
    const due = this.all.concat(withheld).filter((alert) => {
      if ((alert.expiresAtMs ?? Infinity) < nowMs) return false;
      if (which === "repeats" && !this.#sent.has(alert) && !alert.isEndWithheld) return false;
      if (which === "firing" && endOf(alert) !== undefined) return false;
      if (this.#isQuiet(alert, nowMs)) return false;
      if (alert.firedAtMs === undefined) return false;
      const sent = lastSent(alert);
      if (sent === undefined) return true;
      // Repeated shortly before an end from a clock that was ahead, it would count as firing.
      if ((endOf(alert) ?? nowMs) > nowMs) return false;
      // The interval has grown.
      if (sent.validUntilMs - sent.timeMs < delivery.validUntilMs - timeMs) return true;
      return sent.timeMs + resendDelayMs < timeMs;
    });
    for (const alert of due) {
      this.#sent.set(alert, delivery);
      this.#set(alert, "expiresAtMs", undefined);
    }
    if (which !== "all") return due;
    for (const [key, alert] of this.#replaced) {
      if (this.#alerts.get(key)?.firedAtMs !== undefined) this.#replaced.delete(key);
      else if (lastSent(alert) === undefined && !this.#isQuiet(alert, nowMs)) {
        this.#sent.set(alert, delivery);
        due.push(alert);
      }
    }
    return due;
  }

  /** `timeMs`: of a result of the present. */
  #leavePast({ keepFiringForMs }: Rule, timeMs: number): void {
    this.releaseEnds();
    for (const alert of this.#alerts.values()) {
      if (alert.expiresAtMs !== UNCONFIRMED || alert.isHeld || this.#pastMs === undefined) continue;
      this.#renew(alert, timeMs - (alert.keepFiringSinceMs ?? this.#pastMs) < keepFiringForMs);
    }
  }

  /** Makes the firing alerts with these keys due again, if they have been sent. */
  repeat(keys: ReadonlySet<string>): void {
    for (const [key, alert] of this.#alerts) {
      if (keys.has(key) && endOf(alert) === undefined && this.#sent.has(alert))
        this.#sent.set(alert, LONG_AGO);
    }
  }

  /** Lets ends be sent that a catch-up has withheld. */
  releaseEnds(alerts: readonly (StoredAlert | undefined)[] = this.stored): void {
    for (const alert of alerts) {
      if (alert?.isEndWithheld === undefined) continue;
      alert.isEndWithheld = undefined;
      this.#sent.delete(alert);
      this.version++;
    }
  }

  #isQuiet(alert: StoredAlert, nowMs: number): boolean {
    if (!this.#quiet.has(alert)) return false;
    const untilMs = Math.min(this.#quiet.get(alert) ?? Infinity, nowMs + QUIET_MS);
    this.#quiet.set(alert, untilMs);
    return nowMs < untilMs;
  }

  /** Lets it be sent again. */
  #renew(alert: StoredAlert, isConfirmed: boolean): void {
    if (isConfirmed || alert.expiresAtMs !== UNCONFIRMED)
      this.#set(alert, "expiresAtMs", undefined);
  }

  #add(key: string, alert: StoredAlert): void {
    const known = this.#alerts.get(key);
    if (known?.resolvedAtMs !== undefined) this.#replaced.set(key, known);
    this.#alerts.set(key, alert);
  }

  /** A long catch-up sends nothing before its end. */
  #isOutdated(alert: StoredAlert, timeMs: number): boolean {
    return timeMs - (endOf(alert) ?? Infinity) > RESOLVED_KEPT_MS && this.#sent.has(alert);
  }

  #forget({ labels }: StoredAlert): void {
    this.#alerts.delete(labelsKey(labels));
    this.version++;
  }

  #setHeld(alert: StoredAlert, isHeld: true | undefined): void {
    if (alert.isHeld === isHeld) return;
    alert.isHeld = isHeld;
    this.version++;
  }

  #set(
    alert: StoredAlert,
    field: "firedAtMs" | "resolvedAtMs" | "keepFiringSinceMs" | "expiresAtMs",
    timeMs: number | undefined,
  ): void {
    if (alert[field] === timeMs) return;
    alert[field] = timeMs;
    if (field === "firedAtMs" || field === "resolvedAtMs") this.#sent.delete(alert);
    this.version++;
  }
}
