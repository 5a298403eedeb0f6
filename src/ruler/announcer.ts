/** Sends a group's alerts, and repeats the firing ones so that they do not expire in Alertmanager during a wait or a slow query. */
import { pushAll } from "../base/arrays.ts";
import type { Timer } from "../base/clock.ts";
import type { GroupEvaluator } from "./eval/group-evaluator.ts";
import { pacer } from "./eval/pace.ts";
import type { Notification, Notifier } from "./notify/types.ts";
import { Outbox, type OutboxOptions } from "./outbox.ts";
import type { PauseWatch } from "./pause-watch.ts";
import { type StaleDependencies, staleWarning } from "./stale-warning.ts";

interface Dependencies extends StaleDependencies {
  readonly notifier: Pick<Notifier, "send">;
  readonly pauses: PauseWatch;
  /** If this ruler is cut off, another may have stored newer alerts. Takes those, and returns whether there were any. */
  readonly takeNewerAlerts: () => Promise<boolean>;
}

/** A repeat comes this long after the evaluation that would have sent the alerts. */
const REPEAT_DELAY_MS = 5_000;
/** Alerts that are encoded without a pause. */
const SLICE_ALERTS = 256;

export class Announcer {
  /** What every alert says besides its own annotations, as of the last `checkSamples`. */
  warning: string | undefined;
  readonly #group: Pick<GroupEvaluator, "plan" | "rules">;
  readonly #deps: Dependencies;
  readonly #outbox: Outbox;
  readonly #withdrawn = new AbortController();
  /** Notifications that are due, in order. `next` is the first that the notifier has not got. */
  #due: { alerts: Notification[]; next: number } | undefined;
  #repeat: Timer | undefined;
  #isStopped = false;

  constructor(
    group: Pick<GroupEvaluator, "plan" | "rules">,
    options: OutboxOptions,
    deps: Dependencies,
  ) {
    this.#group = group;
    this.#deps = deps;
    this.#outbox = new Outbox(group, options);
  }

  /** Takes the group's current alerts as those to send. */
  update(): void {
    this.#outbox.update();
  }

  async checkSamples(): Promise<void> {
    this.warning = await staleWarning(this.#group, this.#deps);
  }

  notify(kind: "all" | "firing" = "all"): void {
    if (this.#isStopped) return;
    const due = this.#outbox.takeDue(this.#deps.clock.nowMs(), kind, this.warning);
    if (this.#due !== undefined) pushAll(this.#due.alerts, due);
    else if (due.length > 0) void this.#send(due);
    this.repeatAfter(this.#outbox.periodMs + REPEAT_DELAY_MS);
  }

  async #send(alerts: Notification[]): Promise<void> {
    this.#due = { alerts, next: 0 };
    const pace = pacer(this.#deps.clock);
    while (this.#sendNext(SLICE_ALERTS)) {
      const paused = pace();
      if (paused !== undefined) await paused;
    }
  }

  /** Returns whether more are due. */
  #sendNext(count: number): boolean {
    const due = this.#due;
    if (due === undefined) return false;
    const alerts = due.alerts.slice(due.next, (due.next += count));
    if (due.next >= due.alerts.length) this.#due = undefined;
    this.#deps.notifier.send(this.#group.plan.stored.tenant, alerts, this.#withdrawn.signal);
    return this.#due !== undefined;
  }

  repeatAfter(delayMs: number): void {
    const { clock, pauses, takeNewerAlerts } = this.#deps;
    this.#repeat?.cancel();
    if (this.#isStopped || this.#group.plan.rules.every(({ kind }) => kind !== "alert")) return;
    const timer = clock.after(delayMs, () => void repeat());
    const repeat = async (): Promise<void> => {
      const before = pauses.check();
      if (await takeNewerAlerts()) this.update();
      if (this.#repeat !== timer) return;
      // Repeat only firing alerts: one that is resolved here may have fired again since.
      if (before === pauses.check()) this.notify("firing");
      else this.repeatAfter(0);
    };
    this.#repeat = timer;
  }

  /** Drops the notifications that are still queued. */
  withdraw(): void {
    this.#withdrawn.abort();
  }

  stop(): void {
    this.#isStopped = true;
    this.#sendNext(Infinity);
    this.#repeat?.cancel();
  }
}
