/**
 * Alertmanager notifies at once of an alert whose start is older than its `group_wait`. Sent one by one, the results of a catch-up
 * would page for alerts that are over, or that the next result inhibits. So they leave together, and an end replaces its start.
 */
import type { Timer } from "../base/clock.ts";
import type { RuleState } from "./eval/rule-state.ts";
import type { Notification } from "./notify/types.ts";
import type { RunnerDependencies } from "./runner-types.ts";
import { REFRESH_MS_MAX } from "./shared-alerts.ts";

/** A slow group may never reach the present. */
const HOLD_MS_MAX = 5_000;
const HELD_MAX = 10_000;

type Dependencies = Pick<RunnerDependencies, "clock" | "notifier" | "pauses">;

export class Outbox {
  readonly #tenant: string;
  readonly #deps: Dependencies;
  readonly #withdrawn: AbortSignal;
  readonly #update: () => Promise<void>;
  #held: Notification[] = [];
  #timer: Timer | undefined;
  /** By when the held alerts leave unless the process is paused, on the monotonic clock. */
  #dueMs = 0;

  /** `update` is called at the end of a hold, and adds what a second owner has changed meanwhile. */
  constructor(
    tenant: string,
    deps: Dependencies,
    withdrawn: AbortSignal,
    update: () => Promise<void>,
  ) {
    this.#update = update;
    this.#tenant = tenant;
    this.#deps = deps;
    this.#withdrawn = withdrawn;
  }

  /** Whether one of these rules that are behind is about to have alerts: rules recover from an outage one by one. */
  mayWait(which: "all" | "repeats", behind: readonly RuleState[]): boolean {
    if (which === "repeats") return this.#timer !== undefined;
    const untilMs = this.#deps.clock.monotonicMs() + HOLD_MS_MAX;
    return behind.some(
      ({ rule, backlog }) =>
        rule.kind === "alert" && backlog.outage === undefined && backlog.resumeAtMs < untilMs,
    );
  }

  /** `isLate`: results of later times are about to follow. */
  add(alerts: Iterable<Notification>, isLate: boolean): void {
    for (const alert of alerts) this.#held.push(alert);
    if (!isLate || this.#held.length > HELD_MAX) return this.#flush();
    if (this.#held.length === 0 || this.#timer !== undefined) return;
    this.#dueMs = this.#deps.clock.monotonicMs() + HOLD_MS_MAX;
    this.#timer = this.#deps.clock.after(HOLD_MS_MAX, () => void this.#endHold());
  }

  async #endHold(): Promise<void> {
    const timer = this.#timer;
    await this.#deps.pauses.check();
    this.#dueMs = this.#deps.clock.monotonicMs() + REFRESH_MS_MAX;
    await this.#update();
    await this.#deps.pauses.check();
    if (this.#timer === timer) this.#flush();
  }

  /** Alerts that are overdue were held through a pause, in which another ruler may have ended them. */
  close(): void {
    if (this.#deps.clock.monotonicMs() > this.#dueMs) this.#held = [];
    this.#flush();
  }

  #flush(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    const alerts = this.#held;
    this.#held = [];
    if (alerts.length > 0) this.#deps.notifier.send(this.#tenant, alerts, this.#withdrawn);
  }
}
