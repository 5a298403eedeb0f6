/** The quorum read of samples, statistics, exemplars and metadata, and its retry loop. completeness.ts decides whom to read and whether the result is complete. */

import { BugError } from "../base/assert.ts";
import { type Clock, every, type Timer } from "../base/clock.ts";
import { errorMessage, OpError } from "../base/errors.ts";
import { describeMembers, type Member } from "../ring/ring-view.ts";
import { isClientError } from "../rpc/request-faults.ts";
import { type ReadPlan, ReadQuorum } from "./completeness.ts";
import type { LatencyTracker } from "./latency-tracker.ts";
import { type BucketChangesView, bucketChangesOf } from "./losses.ts";
import { type ReadUnit, readUnits } from "./read-units.ts";

export interface ReadRequest<Result> {
  /** Called again after the read, to see whether the ring has changed. */
  readonly plan: () => ReadPlan;
  /** May stop as soon as the signal aborts. `isAlone`: no other ingester gets the request. */
  readonly call: (member: Member, signal: AbortSignal, isAlone: boolean) => Promise<Result>;
  readonly signal: AbortSignal | undefined;
}

export interface ReadResult<Result> {
  readonly plan: ReadPlan;
  /** In plan order. */
  readonly results: ReadonlyMap<Member, Result>;
  readonly isAlone: boolean;
  /** The members that failed or are missing, each with its reason. */
  readonly absent: string | undefined;
  /** Why acknowledged samples may be missing. */
  readonly incomplete: string | undefined;
  /** The plan may not hold in the rings of those that responded. */
  readonly stale: string | undefined;
}

export type RequestReason = "first" | "hedge" | "failure";

export interface QuorumReadOptions {
  /** One more unit is called each time this passes without quorum. */
  readonly hedgingDelayMs: number;
  /** False: call all units at once. */
  readonly minimizeRequests: boolean;
}

export interface Hedging extends QuorumReadOptions {
  readonly latencies: LatencyTracker;
  readonly isLocal: (member: Member) => boolean;
  readonly onRequest: (reason: RequestReason) => void;
  /** As known now. "suspected": gossip cannot reach it, but its heartbeat has not timed out. */
  readonly healthOf: (member: Member) => "healthy" | "suspected" | "unhealthy";
}

export interface ReadDependencies {
  readonly clock: Clock;
  readonly catchUpWith?: CatchUp | undefined;
  /** Calls as few units as the quorum needs, plus one for each failure or hedging delay. Absent: calls all members. */
  readonly hedging?: Hedging;
  /** After quorum, the others get this long or as long as the quorum took, whichever is more. Absent: they are aborted. */
  readonly stragglerWaitMs?: number;
}

interface Failure {
  readonly member: Member;
  readonly error: unknown;
}

const NOT_WAITED_FOR = new OpError("canceled", "the read finished without this instance");
const STOPPED_RESPONDING = new OpError("ingester-timeout", "it has stopped responding");
const TOO_SLOW = new OpError("ingester-timeout", "request timed out");
const HEALTH_CHECK_MS = 1000;

/** As a warning, it makes `readUntilStable` retry. */
const RING_CHANGED = "samples may be missing: the ingester ring kept changing during the query";
const RING_OUTDATED =
  "samples may be missing: this querier's view of the ring is older than an ingester's; check that gossip works between them";
const ATTEMPTS_MAX = 4;

/** After a response: whether our ring is at least as new as the instance's (ring-digest.ts). */
export type CatchUp = (instanceId: string) => Promise<boolean>;

/** One attempt. Too many failures throw OpError "too-many-unhealthy-instances"; a client error or the signal ends it at once. */
export async function readQuorum<Result>(
  request: ReadRequest<Result>,
  deps: ReadDependencies,
): Promise<ReadResult<Result>> {
  const read = await new QuorumRead(request, deps).run();
  const { catchUpWith } = deps;
  if (catchUpWith === undefined) return { ...read, stale: undefined };
  const areCurrent = await Promise.all(
    read.results.keys().map((one) => catchUpWith(one.instance.id)),
  );
  const [before, now] = [premisesOf(read.plan), premisesOf(request.plan())];
  // A gap may have been repaired already.
  const mayClear = read.incomplete !== undefined && now.size < before.size;
  if (mayClear || !now.isSubsetOf(before)) return { ...read, stale: RING_CHANGED };
  return { ...read, stale: areCurrent.every(Boolean) ? undefined : RING_OUTDATED };
}

/** The results of a finished read, and those that the other members of its plan return within `waitMs`. */
export async function readRemaining<Result>(
  { plan, results }: ReadResult<Result>,
  { call, signal }: ReadRequest<Result>,
  clock: Clock,
  waitMs: number,
): Promise<Result[]> {
  const request: ReadRequest<Result> = {
    plan: () => plan,
    call: async (member, ended) => results.get(member) ?? (await call(member, ended, false)),
    signal,
  };
  const read = await new QuorumRead(request, { clock, stragglerWaitMs: waitMs }).run();
  return [...read.results.values()];
}

/** `readQuorum` with retries, for data that is not in the bucket. */
export async function readIngestersOnly<Result>(
  request: ReadRequest<Result>,
  deps: ReadDependencies,
): Promise<ReadResult<Result>> {
  const { result } = await readUntilStable(undefined, async (warn) => {
    const read = await readQuorum(request, deps);
    if (read.stale !== undefined) warn(read.stale);
    return read;
  });
  return result;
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

class QuorumRead<Result> {
  readonly #plan: ReadPlan;
  readonly #request: ReadRequest<Result>;
  readonly #deps: ReadDependencies;
  readonly #startMs: number;
  readonly #isAlone: boolean;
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
  /** The next hedge, or the end of the wait for stragglers. */
  #timer: Timer | undefined;

  constructor(request: ReadRequest<Result>, deps: ReadDependencies) {
    const { hedging, clock } = deps;
    const plan = request.plan();
    this.#plan = plan;
    this.#request = request;
    this.#deps = deps;
    this.#startMs = clock.monotonicMs();
    const units = hedging ? unitsOf(plan, hedging) : plan.ask.map((one) => ({ members: [one] }));
    // At least one unit must respond, even if the ring has fewer members than a write needs.
    const mayFail = Math.max(0, Math.min(plan.mayFail, units.length - 1));
    this.#quorum = new ReadQuorum({ ...plan, mayFail });
    this.#unsent = [...units];
    this.#isAlone = units.length === 1 && units[0]?.members.length === 1;
    const needsAll =
      plan.gaps.length + plan.underReplicated.length > 0 || hedging?.minimizeRequests !== true;
    this.#unitsWanted = needsAll ? units.length : units.length - mayFail;
  }

  async run(): Promise<Omit<ReadResult<Result>, "stale">> {
    const { signal } = this.#request;
    const { clock, hedging } = this.#deps;
    signal?.throwIfAborted();
    const stop = (): void => this.#end.reject(signal?.reason);
    signal?.addEventListener("abort", stop, { once: true });
    const checks = hedging && every(clock, HEALTH_CHECK_MS, () => this.#giveUpOnDead(hedging));
    try {
      if (this.#quorum.verdict !== "failed") this.#sendWanted("first");
      this.#judge();
      await this.#end.promise;
    } finally {
      signal?.removeEventListener("abort", stop);
      checks?.cancel();
      this.#timer?.cancel();
      this.#abortPending();
    }
    const responders = this.#plan.ask.filter((member) => this.#results.has(member));
    return {
      plan: this.#plan,
      results: new Map(responders.map((member) => [member, this.#results.get(member) as Result])),
      isAlone: this.#isAlone,
      absent: this.#absent(this.#plan.missing),
      incomplete: this.#quorum.warning,
    };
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
      this.#deps.hedging?.onRequest(reason);
      void this.#send(member, unit);
    }
    this.#hedgeLater();
    return true;
  }

  #hedgeLater(): void {
    const { clock, hedging } = this.#deps;
    this.#timer?.cancel();
    if (hedging === undefined || this.#unsent.length === 0) return;
    this.#timer = clock.after(hedging.hedgingDelayMs, () => this.#sendNext("hedge"));
  }

  async #send(member: Member, unit: ReadUnit): Promise<void> {
    const { clock, hedging } = this.#deps;
    const { signal } = this.#requests;
    const startMs = clock.monotonicMs();
    this.#pending.set(member, { unit, startMs });
    try {
      const result = await this.#request.call(member, signal, this.#isAlone);
      if (signal.aborted || !this.#pending.has(member)) return;
      hedging?.latencies.observe(member.instance.id, clock.monotonicMs() - startMs);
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
  #giveUpOnDead({ healthOf }: Hedging): void {
    this.#giveUp(STOPPED_RESPONDING, (member) => {
      const health = healthOf(member);
      return health === "unhealthy" || (health === "suspected" && this.#quorum.hasQuorum);
    });
  }

  #giveUp(error: OpError, isMeant: (member: Member) => boolean): void {
    for (const [member, { unit }] of [...this.#pending]) {
      if (!isMeant(member)) continue;
      this.#pending.delete(member);
      this.#failed(member, unit, error);
    }
    this.#judge();
  }

  #failed(member: Member, unit: ReadUnit, error: unknown): void {
    if (error instanceof BugError || isClientError(error)) {
      this.#end.reject(error);
      return;
    }
    const { hedging } = this.#deps;
    // An instance that fails fast must not look fast.
    hedging?.latencies.tookAtLeast(member.instance.id, hedging.hedgingDelayMs);
    this.#failures.push({ member, error });
    this.#failedUnits.add(unit);
    this.#quorum.failed(member);
    if (this.#quorum.verdict === "pending") this.#sendWanted("failure");
  }

  #judge(): void {
    const { verdict, hasQuorum } = this.#quorum;
    const { clock, stragglerWaitMs } = this.#deps;
    if (verdict === "failed") this.#end.reject(this.#error());
    else if (stragglerWaitMs === undefined || this.#pending.size + this.#unsent.length === 0) {
      if (verdict === "enough") this.#end.resolve();
    } else if (hasQuorum && this.#results.size > 0) {
      const waitMs = Math.max(stragglerWaitMs, clock.monotonicMs() - this.#startMs);
      this.#timer ??= clock.after(waitMs, () => this.#giveUp(TOO_SLOW, () => true));
    }
  }

  #abortPending(): void {
    const nowMs = this.#deps.clock.monotonicMs();
    for (const [member, { startMs }] of this.#pending) {
      this.#deps.hedging?.latencies.tookAtLeast(member.instance.id, nowMs - startMs);
    }
    this.#requests.abort(NOT_WAITED_FOR);
  }

  #absent(missing: readonly Member[]): string | undefined {
    const reasons = this.#failures.map(
      ({ member, error }) => `${describeMembers([member])}: ${publicText(error)}`,
    );
    if (missing.length > 0) reasons.push(`${describeMembers(missing)}: not queried`);
    return reasons.join("; ") || undefined;
  }

  #error(): OpError {
    const { fault, ask, missing, byZone } = this.#plan;
    if (ask.length === 0 && missing.length === 0) {
      return new OpError("empty-ring", "empty ring: no ingester with data is registered");
    }
    if (fault !== undefined) return unhealthy(`${fault} - the result would be incomplete`);
    return unhealthy(
      `too many unhealthy instances in the ring: the result would be incomplete without these ${byZone ? "zones" : "instances"} - ${this.#absent(missing)}`,
      this.#failures.at(-1)?.error,
    );
  }
}

function unitsOf(
  plan: ReadPlan,
  { isLocal, latencies, hedgingDelayMs }: Hedging,
): readonly ReadUnit[] {
  const expectedMs = (instanceId: string): number => latencies.expectedMs(instanceId);
  // An ingester that hung or failed stays slow for one half-life, about a minute.
  return readUnits(plan, { isLocal, expectedMs, slowMs: hedgingDelayMs / 2 });
}

function unhealthy(message: string, cause?: unknown): OpError {
  return new OpError("too-many-unhealthy-instances", message, {}, { cause });
}

/** Unknown errors may leak internals, so they are only logged, as the cause. */
function publicText(error: unknown): string {
  return error instanceof OpError ? errorMessage(error) : "internal error";
}
