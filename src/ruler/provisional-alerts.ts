/**
 * While writes fail, a group waits, and a copy of its alerts goes on without writing (decision 0034). Senders probably cannot write
 * either, so these alerts start, but do not end for lack of samples. Once the group has caught up, its own alerts take over.
 */
import type { Clock } from "../base/clock.ts";
import type { ProcessMemory } from "../base/process-memory.ts";
import type { VectorRequest } from "../query/vector-service.ts";
import { type Alerts, alertsOf } from "./eval/alerts.ts";
import { type EvaluatorDependencies, GroupEvaluator } from "./eval/group-evaluator.ts";
import { labelsKey } from "./eval/label-sets.ts";
import { parsedSelectors, testsAbsence } from "./eval/rule-inputs.ts";
import type { RuleIo, RuleResult } from "./eval/rule-io.ts";
import type { RuleState } from "./eval/rule-state.ts";
import { type Provisional, takeAlerts } from "./group-state.ts";
import type { Outages } from "./outages.ts";
import { evaluationTimeMs, type GroupPlan, nextTimeMs, tenantsReadBy } from "./plan.ts";
import type { Rule } from "./rules/types.ts";
import type { Senders } from "./senders.ts";
import type { StoredGroup } from "./store/source.ts";
import type { AlertState } from "./store/state-format.ts";

type Options = EvaluatorDependencies["options"] & { readonly forOutageToleranceMs: number };

interface Dependencies {
  readonly io: RuleIo;
  readonly clock: Clock;
  readonly memory?: ProcessMemory | undefined;
  readonly outages: Outages;
  readonly senders: Senders;
}

interface GroupCursor {
  readonly timeMs: number;
  /** True if this ruler has taken the group over and has not evaluated it yet. */
  readonly isInherited: boolean;
}

/** Reads must have worked for this long while writes failed. Ingesters that return can be read before they take the backlog. */
const READABLE_MS = 15_000;
/** How far back it makes up evaluations: those since writes began to fail, but no history. */
const REACH_MS = 2 * READABLE_MS;

export class ProvisionalAlerts implements Provisional {
  readonly #group: GroupEvaluator;
  readonly #options: Options;
  readonly #deps: Dependencies;
  #copy: GroupEvaluator | undefined;
  /** On the monotonic clock. */
  #readableSinceMs: number | undefined;
  /** The group's cursor when its alerts were copied, and the last time that the copy has evaluated. */
  #span: { readonly fromMs: number; toMs: number } | undefined;
  /** True until this ruler has evaluated the copy. */
  #isFirst = true;
  /** The rule that is being evaluated on incomplete data, and the last time when it was complete. */
  #confirmation: { readonly rule: Rule; readonly timeMs: number } | undefined;

  constructor(group: GroupEvaluator, options: Options, deps: Dependencies) {
    this.#group = group;
    this.#options = options;
    this.#deps = deps;
  }

  get plan(): GroupPlan {
    return this.#group.plan;
  }

  /** The group's rules, with the provisional alerts while there are any. */
  get rules(): readonly RuleState[] {
    const { rules } = this.#group;
    const copies = this.#span && this.#copy?.rules;
    if (copies === undefined) return rules;
    return rules.map((one, at) => (one.rule.kind === "alert" ? (copies[at] ?? one) : one));
  }

  get unsettled(): Provisional["unsettled"] {
    return this.#span && { ...this.#span, rules: this.rules };
  }

  /** Replaces the copy by the one that the last owner has stored, if any. */
  restore(stored: AlertState["provisional"]): void {
    this.drop();
    if (stored === undefined) return;
    const copy = (this.#copy = this.#newCopy());
    takeAlerts(copy.rules, stored, stored.evaluatedAtMs);
    copy.recount();
    this.#span = { fromMs: stored.fromMs, toMs: stored.evaluatedAtMs };
  }

  /** Follows an edit of the group. */
  update(): void {
    this.#copy?.update(this.plan);
  }

  /** Forgets the copy, as when another ruler turns out to run the group. */
  drop(): void {
    this.#copy?.close();
    this.#copy = this.#span = this.#readableSinceMs = undefined;
    this.#isFirst = true;
  }

  /** Returns the memory of the group and its copy to the account. */
  close(): void {
    this.#copy?.close();
    this.#group.close();
  }

  /** Call when writes no longer fail. The alerts stay as they are while senders deliver their backlog. */
  pause(): void {
    this.#readableSinceMs = undefined;
    if (this.#span === undefined) this.drop();
  }

  /** Call every few seconds while writes fail. Evaluates the times that are due, and returns whether there were any. */
  async advance(
    { timeMs: cursorMs, isInherited }: GroupCursor,
    failedAtMs: number,
    signal: AbortSignal,
  ): Promise<boolean> {
    const { clock } = this.#deps;
    const { plan } = this;
    const copy = (this.#copy ??= this.#newCopy());
    const firstMs = nextTimeMs(plan, Math.max(cursorMs, this.#span?.toMs ?? cursorMs));
    if (firstMs > clock.nowMs()) return false;
    if (!(await copy.isStorageUp(signal))) this.#readableSinceMs = undefined;
    else this.#readableSinceMs ??= clock.monotonicMs();
    const readableMs = failedAtMs - (this.#readableSinceMs ?? Infinity);
    if (readableMs < READABLE_MS || copy !== this.#copy) return false;
    // The last owner may not have stored its copy. The same times give the same alerts again, with their timers.
    const isRebuilt = isInherited && this.#isFirst;
    this.#isFirst = false;
    const reachMs = isRebuilt ? this.#options.forOutageToleranceMs : REACH_MS;
    const span = (this.#span ??= this.#begin(copy, cursorMs));
    const nowMs = clock.nowMs();
    let timeMs = Math.max(
      firstMs,
      Math.min(nextTimeMs(plan, nowMs - reachMs), evaluationTimeMs(plan, nowMs)),
    );
    for (; timeMs <= nowMs; timeMs += plan.intervalMs) {
      await this.#evaluate(copy, timeMs, span.fromMs, signal);
      span.toMs = timeMs;
      // Slow rules skip to the present.
      if (clock.nowMs() - nowMs > REACH_MS) break;
    }
    return copy === this.#copy;
  }

  /** Once the group has come as far as the copy, makes its alerts continue what was sent. */
  settle(cursorMs: number): void {
    const span = this.#span;
    if (span !== undefined && cursorMs < span.toMs) return;
    const shown = this.rules;
    for (const [at, one] of this.#group.rules.entries()) {
      const sent = shown[at]?.alerts;
      if (span === undefined || sent === undefined || one.rule.kind !== "alert") continue;
      one.alerts = settled(one.alerts, sent, span.fromMs, cursorMs);
    }
    this.drop();
  }

  #newCopy(): GroupEvaluator {
    const { io, clock, memory } = this.#deps;
    const unwritten: RuleIo = {
      query: (group, request, signal) => this.#query(group, request, signal),
      inTurn: io.inTurn.bind(io),
      write: () => Promise.resolve([]),
    };
    const options = this.#options;
    const deps = { io: unwritten, clock, memory, options, onRule: (): void => {} };
    return new GroupEvaluator(this.plan, deps);
  }

  /** Rates fall and timestamps age when samples are refused, so a series must also be in the result from before that. */
  async #query(
    group: StoredGroup,
    request: VectorRequest,
    signal: AbortSignal,
  ): Promise<RuleResult> {
    const { io } = this.#deps;
    const { rule, timeMs } = this.#confirmation ?? {};
    const result = await io.query(group, request, signal);
    if (timeMs === undefined || request.query !== rule?.expr || result.samples.length === 0)
      return result;
    if (testsAbsence(rule, this.plan.limits)) return result;
    const { samples } = await io.query(group, { ...request, timeMs }, signal);
    const confirmed = new Set(samples.map(({ labels }) => labelsKey(labels)));
    return {
      ...result,
      samples: result.samples.filter(({ labels }) => confirmed.has(labelsKey(labels))),
    };
  }

  #begin(copy: GroupEvaluator, cursorMs: number): { fromMs: number; toMs: number } {
    for (const [at, one] of copy.rules.entries()) Object.assign(one, this.#group.rules[at]);
    copy.recount();
    return { fromMs: cursorMs, toMs: cursorMs };
  }

  async #evaluate(
    copy: GroupEvaluator,
    timeMs: number,
    fromMs: number,
    signal: AbortSignal,
  ): Promise<void> {
    const { outages, senders } = this.#deps;
    const { plan } = copy;
    const reachedMs = await senders.reachedMs(plan);
    const hasReached = reachedMs !== undefined && reachedMs >= timeMs - plan.offsetMs;
    const fails = async (tenant: string): Promise<boolean> =>
      outages.isRefused(tenant) || (await senders.areFailing(tenant));
    const isComplete =
      hasReached && !(await Promise.all(tenantsReadBy(plan).map(fails))).includes(true);
    const completeMs =
      hasReached || reachedMs === undefined
        ? undefined
        : Math.max(reachedMs, fromMs - plan.offsetMs);
    const mayEnd = isComplete || timeMs - fromMs > this.#options.forOutageToleranceMs;
    for (const one of copy.rules) {
      if (one.rule.kind !== "alert") continue;
      const { alerts: before, isMuted: wasMuted } = one;
      const readsSamples = parsedSelectors(one.rule, plan.limits).length > 0;
      this.#confirmation =
        readsSamples && completeMs !== undefined
          ? { rule: one.rule, timeMs: completeMs }
          : undefined;
      await copy.evaluate({ timeMs, signal, mayMiss: true, only: (rule) => rule === one.rule });
      if (mayEnd || !readsSamples) continue;
      one.alerts = stillFiring(before, one.alerts);
      // The lack of samples may be why the rule fails.
      one.isMuted &&= wasMuted;
    }
  }
}

/** Undoes the end of alerts that were firing before. */
function stillFiring(before: Alerts, after: Alerts): Alerts {
  const [active, resolved] = [new Map(after.active), new Map(after.resolved)];
  for (const [key, alert] of before.active) {
    if (alert.firedAtMs === undefined || active.has(key)) continue;
    active.set(key, alert);
    resolved.delete(key);
  }
  return { active, resolved, version: after.version };
}

/** Returns the true alerts at `timeMs`, changed so that what was sent after `fromMs` is neither sent anew nor left firing. */
function settled(real: Alerts, sent: Alerts, fromMs: number, timeMs: number): Alerts {
  const [active, resolved] = [new Map(real.active), new Map(real.resolved)];
  for (const [key, alert] of sent.resolved) {
    const { resolvedAtMs = 0 } = alert;
    if (resolvedAtMs > fromMs && (resolved.get(key)?.firedAtMs ?? 0) <= resolvedAtMs)
      resolved.set(key, alert);
  }
  for (const [key, alert] of sent.active) {
    const { firedAtMs } = alert;
    if (firedAtMs === undefined) continue;
    const [known, endMs = 0] = [active.get(key), resolved.get(key)?.resolvedAtMs];
    if (known?.firedAtMs !== undefined) active.set(key, { ...known, firedAtMs });
    else resolved.set(key, { ...alert, resolvedAtMs: endMs > firedAtMs ? endMs : timeMs });
  }
  return alertsOf([...resolved.values(), ...active.values()], real.version + 1);
}
