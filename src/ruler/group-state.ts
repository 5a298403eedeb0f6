/**
 * Reads and writes a group's cursor and alerts in the bucket. The stored cursor never passes the stored alerts, and a new owner
 * reads the cursor first, so its alerts are at least as new as the time from which it resumes.
 */
import type { Clock } from "../base/clock.ts";
import { alertsOf, listOf } from "./eval/alerts.ts";
import type { GroupEvaluator } from "./eval/group-evaluator.ts";
import { predecessors, type RuleState } from "./eval/rule-state.ts";
import { evaluationTimeMs, type GroupPlan, LOOKBACK_MS } from "./plan.ts";
import type { Sleeper } from "./sleeper.ts";
import {
  type AlertState,
  CLOCK_AHEAD_MS_MAX,
  type Cursor,
  type Progress,
} from "./store/state-format.ts";
import type { StateStore, StoredAlerts } from "./store/state-store.ts";

/** The state that a new owner has read. A part is undefined if it could not be read. */
export interface Found {
  readonly progress: Progress | undefined;
  readonly alerts: StoredAlerts | undefined;
  /** The last owner has recorded up to this time with rules that have been edited since. */
  readonly writtenMs?: number | undefined;
}

type Group = Pick<GroupEvaluator, "plan" | "rules" | "recount">;

/** These are the alerts that were sent while writes failed. A next owner needs them to resolve the false ones. */
export interface Provisional {
  /** This is undefined once the group's own alerts have taken over. */
  readonly unsettled: { fromMs: number; toMs: number; rules: readonly RuleState[] } | undefined;
  restore(stored: AlertState["provisional"]): void;
}

/** How long a new owner tries to read the stored state before it runs without it, and how often. */
const READ = { forMs: 30_000, everyMs: 1_000 };
/** Unchanged alerts are stored this often, to refresh their values and annotations. */
const REWRITE_MS = 5 * 60_000;
/** The pause after a failed write. Notifications wait for the write, so a hung bucket is not tried at every evaluation. */
const RETRY_MS = 15_000;
/** How far back a group resumes if its cursor is unreadable: more than a takeover plus the age of a stored cursor. */
const UNREAD_BACK_MS = 60_000;

/** Converts a cursor to the offset and interval of `plan`, so that an edit neither skips sample times nor causes a catch-up. */
export function movedCursorMs(
  { timeMs, offsetMs, intervalMs }: Pick<Cursor, "timeMs" | "offsetMs" | "intervalMs">,
  plan: GroupPlan,
  nowMs: number,
): number {
  const isSame = intervalMs === undefined || intervalMs === plan.intervalMs;
  const doneMs = isSame ? timeMs : Math.max(timeMs, Math.min(nowMs, timeMs + intervalMs - 1));
  const shorterMs = offsetMs - plan.offsetMs;
  // A much longer offset was probably a mistake, and sample times jump ahead as in Prometheus.
  return shorterMs > 0 && shorterMs <= LOOKBACK_MS ? doneMs - shorterMs : doneMs;
}

export class GroupState {
  readonly #group: Group;
  readonly #provisional: Provisional;
  readonly #store: StateStore;
  readonly #clock: Clock;
  /** The version of the alerts in the bucket, if it is known. */
  #version: string | undefined;
  /** The `evaluatedAtMs` of the alerts in the bucket, or undefined if there is no such object. */
  #alertsMs: number | undefined;
  /** When to retry a failed write, on the monotonic clock. */
  #retryAtMs: number | undefined;

  constructor(group: Group, provisional: Provisional, store: StateStore, clock: Clock) {
    this.#group = group;
    this.#provisional = provisional;
    this.#store = store;
    this.#clock = clock;
  }

  /** True if the next owner would know every alert that this one has sent. */
  get isSaved(): boolean {
    return this.#retryAtMs === undefined;
  }

  get hasAlertingRules(): boolean {
    return this.#group.rules.some(({ rule }) => rule.kind === "alert");
  }

  readAlerts(signal: AbortSignal, timeoutMs: number): Promise<StoredAlerts | undefined> {
    if (!this.hasAlertingRules) return Promise.resolve({ state: undefined, exists: false });
    return this.#store.readAlerts(this.#group.plan.stored.id, signal, timeoutMs);
  }

  /** Reads the state for a new owner. `first` is a read of the cursors that is under way, and `again` repeats it. */
  async read(
    first: Promise<Progress | undefined>,
    again: () => Promise<Progress | undefined>,
    sleeper: Sleeper,
    signal: AbortSignal,
  ): Promise<Found> {
    const untilMs = this.#clock.monotonicMs() + READ.forMs;
    const leftMs = (): number => untilMs - this.#clock.monotonicMs();
    let progress = await sleeper.within(leftMs(), first);
    while (leftMs() > 0 && !signal.aborted) {
      progress ??= await sleeper.within(leftMs(), again());
      const alerts = progress && (await this.readAlerts(signal, leftMs()));
      if (alerts !== undefined) return { progress, alerts };
      await sleeper.sleep(Math.min(leftMs(), READ.everyMs));
    }
    return { progress, alerts: undefined };
  }

  /** Takes the group over at `ownedMs`. Returns its cursor, or undefined if the group has not run before. */
  resume({ progress, alerts, writtenMs = 0 }: Found, ownedMs: number): number | undefined {
    const { plan, rules } = this.#group;
    const nowMs = this.#clock.nowMs();
    const cursor = progress?.get(plan.stored.id);
    let state = alerts?.state;
    // Ignore alerts that are left from before the group lost its alerting rules, or from a failed deletion.
    if (cursor && cursor.alertsMs === undefined && (state?.evaluatedAtMs ?? 0) < cursor.timeMs)
      state = undefined;
    const stateMs =
      state && (state.evaluatedAtMs > nowMs + CLOCK_AHEAD_MS_MAX ? nowMs : state.evaluatedAtMs);
    // The late write of a paused ruler may have replaced newer alerts.
    const isReplaced =
      stateMs !== undefined && stateMs < (cursor?.alertsMs ?? 0) && stateMs < nowMs;
    const unreadMs = Math.max(
      // Repeat a time that the last owner has evaluated, since its ALERTS_FOR_STATE samples show the alerts.
      evaluationTimeMs(plan, ownedMs - UNREAD_BACK_MS) - 1,
      Math.min(ownedMs, plan.stored.createdAtMs ?? 0),
    );
    const doneMs =
      cursor === undefined || isReplaced
        ? (stateMs ?? (progress === undefined ? unreadMs : undefined))
        : cursor.timeMs;
    const lacksAlerts =
      state === undefined && (!cursor || cursor.alertsMs !== undefined || !alerts);
    const offsetMs = cursor?.offsetMs ?? plan.offsetMs;
    const isSameInterval = (cursor?.intervalMs ?? plan.intervalMs) === plan.intervalMs;
    const lastMs = doneMs && (isSameInterval ? evaluationTimeMs(plan, doneMs) : doneMs);
    for (const one of rules) {
      one.needsRestore = one.rule.kind === "alert" && lacksAlerts;
      if (one.rule.kind === "alert" || lastMs === undefined) continue;
      one.inherited = { sampleMs: lastMs - offsetMs, limit: cursor?.limit ?? plan.limit };
    }
    takeAlerts(rules, state, Math.max(doneMs ?? -Infinity, stateMs ?? -Infinity));
    this.#group.recount();
    // Do not send replaced alerts before the next evaluation: some may have been resolved since.
    if (isReplaced) for (const one of rules) one.isMuted = one.rule.kind === "alert";
    // A later cursor is from a ruler whose writes have worked.
    const isUnsettled = stateMs === state?.evaluatedAtMs && (doneMs ?? 0) <= (stateMs ?? 0);
    this.#provisional.restore(isUnsettled && !isReplaced ? state?.provisional : undefined);
    this.#alertsMs = stateMs;
    const isKnown = alerts !== undefined && alerts.exists === (state !== undefined);
    const isWhole =
      (state?.provisional === undefined) === (this.#provisional.unsettled === undefined);
    this.#version = isKnown && isWhole ? this.#currentVersion : undefined;
    this.#retryAtMs = undefined;
    const timeMs = writtenMs > (cursor?.timeMs ?? Infinity) && !isReplaced ? writtenMs : doneMs;
    return timeMs && movedCursorMs({ ...cursor, timeMs, offsetMs }, plan, nowMs);
  }

  /** Takes the stored alerts if another ruler has evaluated them beyond `cursorMs`. Returns whether it has. */
  takeNewerAlerts(state: AlertState | undefined, cursorMs: number): boolean {
    if (state === undefined || state.evaluatedAtMs <= Math.max(cursorMs, this.#alertsMs ?? 0))
      return false;
    if (state.evaluatedAtMs > this.#clock.nowMs() + CLOCK_AHEAD_MS_MAX) return false;
    takeAlerts(this.#group.rules, state, state.evaluatedAtMs);
    this.#group.recount();
    this.#provisional.restore(state.provisional);
    this.#alertsMs = state.evaluatedAtMs;
    this.#version = this.#currentVersion;
    return true;
  }

  /** Marks the stored alerts as outdated after an edit, which may change the rules that they belong to. */
  noteEdit(): void {
    if (this.#alertsMs !== undefined) this.#version = undefined;
    else if (this.#version !== undefined && !this.#hasAlerts && this.isSaved)
      this.#version = this.#currentVersion;
  }

  /** Repeats a failed write of provisional alerts, because the bucket may have been on the disk that was full. */
  async retryProvisional(cursorMs: number, signal: AbortSignal, isLast = false): Promise<void> {
    if (this.isSaved || this.#provisional.unsettled === undefined) return;
    if (isLast) this.#retryAtMs = 0;
    await this.save(cursorMs, signal);
  }

  /** Stores the alerts if they have changed, and then the cursor. */
  async save(cursorMs: number, signal: AbortSignal): Promise<void> {
    const { plan } = this.#group;
    const version = this.#currentVersion;
    const ageMs = Math.abs(cursorMs - (this.#alertsMs ?? cursorMs));
    if (version !== this.#version || ageMs >= REWRITE_MS) {
      if (this.#clock.monotonicMs() < (this.#retryAtMs ?? 0)) return;
      const state = this.#hasAlerts ? this.#alertState(cursorMs) : undefined;
      const isNeeded =
        state !== undefined || this.#alertsMs !== undefined || this.#version === undefined;
      if (isNeeded && !(await this.#store.writeAlerts(plan.stored.id, state, signal))) {
        this.#version = undefined;
        this.#retryAtMs = this.#clock.monotonicMs() + RETRY_MS;
        return;
      }
      this.#version = version;
      this.#alertsMs = state?.evaluatedAtMs;
      this.#retryAtMs = undefined;
    }
    this.saveCursor(cursorMs);
  }

  /** Stores the cursor, unless the alerts have unsaved changes or provisional ones are still to be settled. */
  saveCursor(timeMs: number): void {
    if (this.#currentVersion !== this.#version) return;
    if (this.#provisional.unsettled !== undefined && timeMs > (this.#alertsMs ?? Infinity)) return;
    const { stored, limit, offsetMs, intervalMs } = this.#group.plan;
    const cursor = { timeMs, limit, offsetMs, intervalMs, alertsMs: this.#alertsMs };
    this.#store.setProgress(stored.id, cursor);
  }

  get #hasAlerts(): boolean {
    return hasAlerts(this.#group.rules) || hasAlerts(this.#provisional.unsettled?.rules ?? []);
  }

  get #currentVersion(): string {
    const sent = this.#provisional.unsettled;
    const own = versionOf(this.#group.rules);
    return sent ? `${own} ${versionOf(sent.rules)} ${Math.floor(sent.toMs / REWRITE_MS)}` : own;
  }

  #alertState(cursorMs: number): AlertState {
    const sent = this.#provisional.unsettled;
    const provisional = sent && { ...alertStateOf(sent.rules, sent.toMs), fromMs: sent.fromMs };
    return { ...alertStateOf(this.#group.rules, cursorMs), provisional };
  }
}

function hasAlerts(rules: readonly RuleState[]): boolean {
  return rules.some(({ alerts }) => alerts.active.size + alerts.resolved.size > 0);
}

function versionOf(rules: readonly RuleState[]): string {
  let version = "";
  for (const { rule, alerts, isMuted } of rules)
    if (rule.kind === "alert") version += `${alerts.version}${isMuted ? "!" : ","}`;
  return version;
}

function alertStateOf(states: readonly RuleState[], cursorMs: number): AlertState {
  const alerting = states.filter(({ rule }) => rule.kind === "alert");
  // After a takeover, alerts may be ahead of the cursor.
  const evaluatedAtMs = alerting.reduce((most, one) => Math.max(most, one.alertsAtMs), cursorMs);
  const rules = alerting.map(({ rule: { name, labels, expr }, alerts, alertsAtMs, isMuted }) => ({
    name,
    labels,
    expr,
    alerts: listOf(alerts).map((alert) => (isMuted ? { ...alert, expiresAtMs: 0 } : alert)),
    ...(alertsAtMs < evaluatedAtMs && { evaluatedAtMs: Math.max(0, alertsAtMs) }),
  }));
  return { evaluatedAtMs, rules };
}

/** Assigns stored alerts, which are current as of `timeMs`, to the rules that they belong to. */
export function takeAlerts(
  states: readonly RuleState[],
  state: AlertState | undefined,
  timeMs: number,
): void {
  const rules = states.map(({ rule }) => rule);
  const stored = predecessors(rules, state?.rules ?? [], (rule) => ({ ...rule, kind: "alert" }));
  for (const [at, one] of states.entries()) {
    if (one.rule.kind !== "alert") continue;
    const { alerts = [], evaluatedAtMs = timeMs } = stored[at] ?? {};
    const plain = alerts.map((alert) =>
      alert.expiresAtMs === undefined ? alert : { ...alert, expiresAtMs: undefined },
    );
    one.alerts = alertsOf(plain, one.alerts.version + 1);
    one.isMuted = alerts.length > 0 && alerts.every((alert) => alert.expiresAtMs !== undefined);
    one.alertsAtMs = one.doneMs = Math.min(timeMs, evaluatedAtMs);
    one.series = new Map();
    one.writtenAlerts = one.alerts.active;
    if (state !== undefined) one.needsRestore = evaluatedAtMs === 0;
  }
}
