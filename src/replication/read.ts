/** The quorum read of a query, and its retry loop. completeness.ts decides whom to read and whether the result is complete. */

import { BugError } from "../base/assert.ts";
import { type Clock, every, type Timer } from "../base/clock.ts";
import { errorMessage, OpError } from "../base/errors.ts";
import { describeMembers, type Member } from "../ring/ring-view.ts";
import { isClientError } from "../rpc/request-faults.ts";
import { type ReadPlan, ReadQuorum } from "./completeness.ts";
import type { LatencyTracker } from "./latency-tracker.ts";
import { type BucketChangesView, bucketChangesOf } from "./losses.ts";
import type { ReadUnit } from "./read-units.ts";

/** May stop as soon as the signal aborts. */
export type MemberCall<Result> = (member: Member, signal: AbortSignal) => Promise<Result>;

export interface ReadRequest<Result> {
  readonly plan: ReadPlan;
  /** Preferred first (read-units.ts). */
  readonly units: readonly ReadUnit[];
  readonly call: MemberCall<Result>;
}

export type RequestReason = "first" | "hedge" | "failure";

export interface QuorumReadOptions {
  /** One more unit is called each time this passes without quorum. */
  readonly hedgingDelayMs: number;
  /** False: call all units at once. */
  readonly minimizeRequests: boolean;
}

export interface QuorumReadDependencies {
  readonly clock: Clock;
  readonly latencies: LatencyTracker;
  readonly onRequest: (reason: RequestReason) => void;
  /** As known now. "suspected": gossip cannot reach it, but its heartbeat has not timed out. */
  readonly healthOf: (member: Member) => "healthy" | "suspected" | "unhealthy";
}

interface Failure {
  readonly member: Member;
  readonly error: unknown;
}

const NOT_WAITED_FOR = new OpError("canceled", "the read finished without this instance");
const STOPPED_RESPONDING = new OpError("ingester-timeout", "it has stopped responding");
const HEALTH_CHECK_MS = 1000;

/** As a warning, it makes `readUntilStable` retry. */
const RING_CHANGED = "samples may be missing: the ingester ring kept changing during the query";
const RING_OUTDATED =
  "samples may be missing: this querier's view of the ring is older than an ingester's; check that gossip works between them";
const ATTEMPTS_MAX = 4;

/** After a response: whether our ring is at least as new as the instance's (ring-digest.ts). */
export type CatchUp = (instanceId: string) => Promise<boolean>;

interface FinishedRead {
  readonly plan: ReadPlan;
  readonly responders: readonly string[];
  readonly hasWarned: boolean;
}

/** Every read of ingesters ends with this check that its plan holds in the rings of those that responded. */
export async function stalePlanWarning(
  { plan, responders, hasWarned }: FinishedRead,
  planAgain: () => ReadPlan,
  catchUpWith: CatchUp | undefined,
): Promise<string | undefined> {
  if (catchUpWith === undefined) return undefined;
  const areCurrent = await Promise.all(responders.map((id) => catchUpWith(id)));
  const [before, now] = [premisesOf(plan), premisesOf(planAgain())];
  // A gap may have been repaired already.
  const mayClear = hasWarned && now.size < before.size;
  if (mayClear || !now.isSubsetOf(before)) return RING_CHANGED;
  return areCurrent.every(Boolean) ? undefined : RING_OUTDATED;
}

/** A plan's assumptions about where samples are. */
function premisesOf({ ask, missing, gaps, underReplicated }: ReadPlan): Set<string> {
  return new Set([
    ...[...ask, ...missing].map(({ instance }) => `${instance.id} ${instance.registeredAtMs}`),
    ...gaps.map(({ id, cause, untilMs }) => `${cause} ${id} ${untilMs}`),
    ...underReplicated.map(({ id, copies, zones }) => `copies ${id} ${copies} ${zones}`),
  ]);
}

/** Retries a read if data may have moved meanwhile. Only the last attempt's warnings count. No `ring`: it does not read the bucket. */
export async function readUntilStable<Result>(
  ring: { readonly view: BucketChangesView } | undefined,
  read: (warn: (text: string) => void) => Promise<Result>,
): Promise<{ readonly result: Result; readonly warnings: ReadonlySet<string> }> {
  for (let attempt = 1; ; attempt++) {
    const before = ring?.view;
    const warnings = new Set<string>();
    const result = await read((text) => void warnings.add(text));
    const view = ring?.view;
    if (view && before && view !== before && bucketChangesOf(view) !== bucketChangesOf(before)) {
      warnings.add(RING_CHANGED);
    }
    if (!warnings.has(RING_CHANGED) || attempt === ATTEMPTS_MAX) return { result, warnings };
  }
}

/**
 * Calls as few units as the quorum needs, plus one more for each failure or hedging delay, and aborts the rest on quorum. Too
 * many failures throw OpError "too-many-unhealthy-instances"; a client error ends the read at once. Single use.
 */
export class QuorumRead<Result> {
  readonly #plan: ReadPlan;
  readonly #call: MemberCall<Result>;
  readonly #options: QuorumReadOptions;
  readonly #deps: QuorumReadDependencies;
  readonly #quorum: ReadQuorum;
  readonly #unsent: ReadUnit[];
  /** Units that must be in flight or done, while any are left to call. */
  readonly #unitsWanted: number;
  #unitsSent = 0;
  readonly #failedUnits = new Set<ReadUnit>();
  /** The calls in flight. */
  readonly #pending = new Map<Member, { readonly unit: ReadUnit; readonly startMs: number }>();
  readonly #results = new Map<Member, Result>();
  readonly #failures: Failure[] = [];
  readonly #requests = new AbortController();
  readonly #end = Promise.withResolvers<void>();
  #timer: Timer | undefined;

  constructor(
    { plan, units, call }: ReadRequest<Result>,
    options: QuorumReadOptions,
    deps: QuorumReadDependencies,
  ) {
    this.#plan = plan;
    this.#call = call;
    this.#options = options;
    this.#deps = deps;
    // At least one unit must respond, even if the ring has fewer members than a write needs.
    const mayFail = Math.max(0, Math.min(plan.mayFail, units.length - 1));
    this.#quorum = new ReadQuorum({ ...plan, mayFail });
    this.#unsent = [...units];
    const needsAll =
      plan.gaps.length + plan.underReplicated.length > 0 || !options.minimizeRequests;
    this.#unitsWanted = needsAll ? units.length : units.length - mayFail;
  }

  /** Results in plan order. Rejects with the signal's reason if it aborts. */
  async run(signal: AbortSignal | undefined): Promise<readonly Result[]> {
    signal?.throwIfAborted();
    const stop = (): void => this.#end.reject(signal?.reason);
    signal?.addEventListener("abort", stop, { once: true });
    const checks = every(this.#deps.clock, HEALTH_CHECK_MS, () => this.#giveUpOnDead());
    try {
      if (this.#quorum.verdict === "pending") this.#sendWanted("first");
      this.#judge();
      await this.#end.promise;
    } finally {
      signal?.removeEventListener("abort", stop);
      checks.cancel();
      this.#timer?.cancel();
      this.#abortPending();
    }
    return this.#plan.ask
      .filter((member) => this.#results.has(member))
      .map((member) => this.#results.get(member) as Result);
  }

  /** Why the result may be incomplete. */
  get warning(): string | undefined {
    return this.#quorum.warning;
  }

  /** IDs of the instances that responded. */
  get responders(): string[] {
    return Array.from(this.#results.keys(), ({ instance }) => instance.id);
  }

  #sendWanted(reason: RequestReason): void {
    while (this.#unitsSent - this.#failedUnits.size < this.#unitsWanted) {
      if (!this.#sendNext(reason)) return;
    }
  }

  #sendNext(reason: RequestReason): boolean {
    const unit = this.#unsent.shift();
    if (unit === undefined) return false;
    this.#unitsSent++;
    for (const member of unit.members) {
      this.#deps.onRequest(reason);
      void this.#send(member, unit);
    }
    this.#hedgeLater();
    return true;
  }

  #hedgeLater(): void {
    this.#timer?.cancel();
    if (this.#unsent.length === 0) return;
    const { hedgingDelayMs } = this.#options;
    this.#timer = this.#deps.clock.after(hedgingDelayMs, () => this.#sendNext("hedge"));
  }

  async #send(member: Member, unit: ReadUnit): Promise<void> {
    const { clock, latencies } = this.#deps;
    const { signal } = this.#requests;
    const startMs = clock.monotonicMs();
    this.#pending.set(member, { unit, startMs });
    try {
      const result = await this.#call(member, signal);
      if (signal.aborted || !this.#pending.has(member)) return;
      latencies.observe(member.instance.id, clock.monotonicMs() - startMs);
      this.#results.set(member, result);
      this.#quorum.answered(member);
    } catch (error) {
      if (signal.aborted || !this.#pending.has(member)) return;
      this.#failed(member, unit, error);
    } finally {
      this.#pending.delete(member);
    }
    this.#judge();
  }

  /** A call to a frozen or unreachable ingester never fails by itself. Suspicion may be wrong, so it must not fail the read. */
  #giveUpOnDead(): void {
    for (const [member, { unit }] of [...this.#pending]) {
      const health = this.#deps.healthOf(member);
      if (health === "healthy" || (health === "suspected" && !this.#quorum.hasQuorum)) continue;
      this.#pending.delete(member);
      this.#failed(member, unit, STOPPED_RESPONDING);
    }
    this.#judge();
  }

  #failed(member: Member, unit: ReadUnit, error: unknown): void {
    if (error instanceof BugError || isClientError(error)) {
      this.#end.reject(error);
      return;
    }
    // An instance that fails fast must not look fast.
    this.#deps.latencies.tookAtLeast(member.instance.id, this.#options.hedgingDelayMs);
    this.#failures.push({ member, error });
    this.#failedUnits.add(unit);
    this.#quorum.failed(member);
    if (this.#quorum.verdict === "pending") this.#sendWanted("failure");
  }

  #judge(): void {
    const { verdict } = this.#quorum;
    if (verdict === "enough") this.#end.resolve();
    if (verdict === "failed") this.#end.reject(this.#error());
  }

  #abortPending(): void {
    const nowMs = this.#deps.clock.monotonicMs();
    for (const [member, { startMs }] of this.#pending) {
      this.#deps.latencies.tookAtLeast(member.instance.id, nowMs - startMs);
    }
    this.#requests.abort(NOT_WAITED_FOR);
  }

  #error(): OpError {
    const { fault, ask, missing, byZone } = this.#plan;
    if (ask.length === 0 && missing.length === 0) {
      return new OpError("empty-ring", "empty ring: no ingester with data is registered");
    }
    if (fault !== undefined) return unhealthy(`${fault} - the result would be incomplete`);
    const reasons = this.#failures.map(
      ({ member, error }) => `${describeMembers([member])}: ${publicText(error)}`,
    );
    if (missing.length > 0) reasons.push(`${describeMembers(missing)}: not queried`);
    return unhealthy(
      `too many unhealthy instances in the ring: the result would be incomplete without these ${byZone ? "zones" : "instances"} - ${reasons.join("; ")}`,
      this.#failures.at(-1)?.error,
    );
  }
}

function unhealthy(message: string, cause?: unknown): OpError {
  return new OpError("too-many-unhealthy-instances", message, {}, { cause });
}

/** Unknown errors may leak internals, so they are only logged, as the cause. */
function publicText(error: unknown): string {
  return error instanceof OpError ? errorMessage(error) : "internal error";
}
