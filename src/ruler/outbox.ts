/**
 * The outbox remembers what Alertmanager was told of a group's alerts, so that they can be repeated while the group is late.
 * Alertmanager keeps one alert per label set, so a firing alert wins over another rule's resolved one.
 */
import type { GroupEvaluator } from "./eval/group-evaluator.ts";
import type { RuleState } from "./eval/rule-state.ts";
import type { Notification } from "./notify/types.ts";
import { evaluationTimeMs, type GroupPlan } from "./plan.ts";
import { STALE_ANNOTATION } from "./stale-warning.ts";
import { CLOCK_AHEAD_MS_MAX, type StoredAlert } from "./store/state-format.ts";

export interface OutboxOptions {
  readonly resendDelayMs: number;
  readonly forOutageToleranceMs: number;
  /** Returns the generator URL of an alert. */
  readonly linkTo: (plan: GroupPlan, expr: string) => string;
}

interface Entry {
  readonly alert: StoredAlert;
  readonly state: RuleState;
  readonly resultMs: number;
  sent: { readonly timeMs: number; readonly periodMs: number; readonly warns: boolean } | undefined;
}

/** How long a resolved alert is sent again. */
export const RESOLVED_KEPT_MS: number = 15 * 60_000;

/** How long the alerts of a rule outlast its last result. */
export function alertsLastMs(
  { intervalMs }: GroupPlan,
  { forOutageToleranceMs }: Pick<OutboxOptions, "forOutageToleranceMs">,
): number {
  return forOutageToleranceMs + 2 * intervalMs;
}

export class Outbox {
  readonly #group: Pick<GroupEvaluator, "plan" | "rules">;
  readonly #options: OutboxOptions;
  /** The alerts to send, by `labelsKey`. */
  #entries: ReadonlyMap<string, Entry> = new Map();

  constructor(group: Pick<GroupEvaluator, "plan" | "rules">, options: OutboxOptions) {
    this.#group = group;
    this.#options = options;
  }

  get periodMs(): number {
    return Math.max(this.#group.plan.intervalMs, this.#options.resendDelayMs);
  }

  /** Copies the group's current alerts into the outbox. */
  update(): void {
    const entries = new Map<string, Entry>();
    for (const kind of ["resolved", "active"] as const) {
      for (const state of this.#group.rules) {
        for (const [key, alert] of state.isMuted ? [] : state.alerts[kind]) {
          const otherEndMs = entries.get(key)?.alert.resolvedAtMs ?? 0;
          if (alert.firedAtMs === undefined || otherEndMs > (alert.resolvedAtMs ?? Infinity))
            continue;
          const known = this.#entries.get(key);
          const isSame =
            known?.alert.firedAtMs === alert.firedAtMs &&
            known.alert.resolvedAtMs === alert.resolvedAtMs;
          const sent = isSame ? known.sent : undefined;
          entries.set(key, { alert, state, resultMs: state.alertsAtMs, sent });
        }
      }
    }
    this.#entries = entries;
  }

  /** Returns the alerts that have changed or whose resend delay has passed, and marks them as sent. */
  takeDue(nowMs: number, kind: "all" | "firing", warning?: string): Notification[] {
    if (this.#entries.size === 0) return [];
    const { plan, rules } = this.#group;
    const { resendDelayMs, linkTo } = this.#options;
    const { periodMs } = this;
    const timeMs = evaluationTimeMs(plan, nowMs);
    // Longer than in Prometheus for short periods, because Alertmanager's clock may be ahead.
    const validUntilMs = timeMs + Math.max(4 * periodMs, 2 * periodMs + CLOCK_AHEAD_MS_MAX);
    const bounded = (ms: number): number => (ms > nowMs + CLOCK_AHEAD_MS_MAX ? nowMs : ms);
    const links = new Map<RuleState, string>();
    const running = new Set(rules);
    const warns = warning !== undefined;
    const due: Notification[] = [];
    for (const entry of this.#entries.values()) {
      const { alert, state, resultMs, sent } = entry;
      const { labels, firedAtMs = 0, resolvedAtMs } = alert;
      if (kind === "firing" && resolvedAtMs !== undefined) continue;
      if (!running.has(state) || timeMs - resultMs > alertsLastMs(plan, this.#options)) continue;
      if (sent !== undefined) {
        if (nowMs - (resolvedAtMs ?? nowMs) > RESOLVED_KEPT_MS) continue;
        // Resend early if the clock was set back or the interval has grown.
        const isFresh = sent.timeMs <= timeMs && sent.periodMs >= periodMs;
        const saysSame = sent.warns === warns || resolvedAtMs !== undefined;
        if (isFresh && saysSame && timeMs <= sent.timeMs + resendDelayMs) continue;
      }
      entry.sent = { timeMs, periodMs, warns };
      const annotations = warns
        ? [{ name: STALE_ANNOTATION, value: warning }].concat(alert.annotations)
        : alert.annotations;
      const generatorUrl = links.get(state) ?? linkTo(plan, state.rule.expr);
      links.set(state, generatorUrl);
      // Alertmanager takes an end in the future for firing, and rejects a start after the end.
      const endsAtMs = resolvedAtMs === undefined ? validUntilMs : bounded(resolvedAtMs);
      const startsAtMs = Math.min(bounded(firedAtMs), endsAtMs);
      const end = resolvedAtMs !== undefined && { isResolved: true as const };
      due.push({ labels, annotations, startsAtMs, endsAtMs, generatorUrl, ...end });
    }
    return due;
  }
}
