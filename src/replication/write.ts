/**
 * The quorum writer for samples, exemplars and metadata. Each item goes to its replica set in the ring, and a write succeeds once
 * a quorum of every set has responded. The other replicas still get it, until the timeout.
 *
 * A write that misses its quorum is retried within the same timeout, so a ring change or a rolling restart fails no push. Writes
 * must therefore be idempotent.
 */
import type { Clock, Timer } from "../base/clock.ts";
import { errorMessage, OpError } from "../base/errors.ts";
import { WriteQuorum } from "../ring/quorum.ts";
import { type RingView, shownState } from "../ring/ring-view.ts";
import type { ShardRequest } from "../ring/shuffle-shard.ts";
import { FINAL_REFUSALS, type RemoteTimeout } from "../write/appender.ts";
import { planReplicas, type ReplicaPlan, type Target } from "./push/plan.ts";

export interface QuorumWriterDependencies extends RemoteTimeout {
  readonly ring: {
    shard(request: ShardRequest): RingView;
    /** Resolves to true if the ring changes within the time. */
    changed(timeoutMs: number): Promise<boolean>;
  };
}

export interface Write<Response> {
  readonly tenant: string;
  readonly shardSize: number;
  /** The ring token of each item. */
  readonly tokens: Uint32Array;
  /** Added to the remote timeout. */
  readonly extraTimeMs?: number;
  /** Called for each attempt, with the replicas that the ring names at that moment. */
  readonly attempt: (plan: ReplicaPlan, isRetry: boolean) => Calls<Response>;
  readonly onRetry?: () => void;
  readonly onFailure?: (target: Target) => void;
}

/** One call to each target of a plan. */
export interface Calls<Response> {
  readonly plan: ReplicaPlan;
  /** `isAwaited` turns false at the timeout, after which a follow-up call is wasted. */
  readonly send: (target: Target, isAwaited: () => boolean) => Promise<Response>;
  /** Whether the replica rejected data by the client's fault. Absent: every response is a success. */
  readonly isRefusal?: (response: Response) => boolean;
  /** Whether these responses leave something open although they are a quorum. The write then waits for more, until its timeout. */
  readonly isUndecided?: (responses: QuorumResult<Response>["responses"]) => boolean;
  /** How long a refused write waits for the remaining responses. */
  readonly refusalWaitMs?: number;
}

export interface QuorumResult<Response> {
  readonly plan: ReplicaPlan;
  /** Those that had arrived when the write ended. */
  readonly responses: readonly { readonly target: Target; readonly response: Response }[];
  /** Set if refusals alone made a quorum impossible: the one that decided it. */
  readonly refusal: Response | undefined;
}

interface Supervision {
  readonly timeoutMs?: number;
  /** Called for each failed target; returns the error to report. */
  readonly failed?: (target: Target, cause: unknown) => unknown;
}

/** A change of the ring ends the wait early. */
const RETRY_AFTER_MS = [100, 400];
const ATTEMPT_MS_MIN = 100;

/** Rejects with an OpError if the write has no quorum, and the sender has to retry. */
export async function writeToQuorum<Response>(
  write: Write<Response>,
  { ring, clock, remoteTimeoutMs }: QuorumWriterDependencies,
): Promise<QuorumResult<Response>> {
  const untilMs = clock.monotonicMs() + remoteTimeoutMs + (write.extraTimeMs ?? 0);
  const failed = (target: Target, cause: unknown): OpError => {
    write.onFailure?.(target);
    return replicaError(target, cause);
  };
  for (let attempt = 0; ; attempt++) {
    try {
      const view = ring.shard({ tenant: write.tenant, size: write.shardSize });
      const plan = planReplicas(view, write.tokens);
      if ("fault" in plan) throw new OpError("too-few-replicas", plan.fault);
      const timeoutMs = untilMs - clock.monotonicMs();
      return await awaitQuorum(write.attempt(plan, attempt > 0), clock, { timeoutMs, failed });
    } catch (error) {
      const waitMs = RETRY_AFTER_MS[attempt] ?? Infinity;
      const hasTime = clock.monotonicMs() + waitMs + ATTEMPT_MS_MIN <= untilMs;
      if (!hasTime || !isRetryable(error)) throw error;
      write.onRetry?.();
      await ring.changed(waitMs);
    }
  }
}

/** Makes the calls once. Settles as soon as the outcome is certain (ring/quorum.ts), while other calls may be in flight. */
export function awaitQuorum<Response>(
  { plan, send, isRefusal, isUndecided, refusalWaitMs = 0 }: Calls<Response>,
  clock: Clock,
  { timeoutMs, failed = (_, cause) => cause }: Supervision = {},
): Promise<QuorumResult<Response>> {
  const { promise, resolve, reject } = Promise.withResolvers<QuorumResult<Response>>();
  const quorum = new WriteQuorum(plan.groups);
  const pending = new Set(plan.targets);
  const responses: { target: Target; response: Response }[] = [];
  let isSettled = false;
  let refusalTimer: Timer | undefined;
  const finish = (refusal?: Response): void => {
    refusalTimer?.cancel();
    isSettled = true;
    resolve({ plan, responses, refusal });
  };
  const decide = (): void => {
    if (pending.size === 0) timeout?.cancel();
    if (isSettled) return;
    const { verdict } = quorum;
    if (verdict.outcome === "stored") {
      if (pending.size === 0 || !isUndecided?.(responses)) finish();
    } else if (verdict.outcome === "failed") reject(verdict.cause);
    else if (verdict.outcome === "refused") {
      const refusal = verdict.cause as Response;
      if (pending.size === 0 || refusalWaitMs === 0) finish(refusal);
      else refusalTimer ??= clock.after(refusalWaitMs, () => finish(refusal));
    }
  };
  const onResponse = (target: Target, response: Response): void => {
    if (!pending.delete(target)) return;
    if (!isSettled) {
      responses.push({ target, response });
      if (isRefusal?.(response)) quorum.failed(target.groups, "client", response);
      else quorum.succeeded(target.groups);
    }
    decide();
  };
  const onError = (target: Target, cause: unknown): void => {
    if (!pending.delete(target)) return;
    quorum.failed(target.groups, "server", failed(target, cause));
    decide();
  };
  const timeout =
    timeoutMs === undefined
      ? undefined
      : clock.after(timeoutMs, () => {
          const text = `no response within ${Math.max(0, Math.round(timeoutMs))} ms`;
          for (const target of pending) onError(target, new OpError("ingester-timeout", text));
        });
  for (const target of plan.targets) {
    send(target, () => pending.has(target)).then(
      (response) => onResponse(target, response),
      (cause: unknown) => onError(target, cause),
    );
  }
  decide();
  return promise;
}

function isRetryable(error: unknown): boolean {
  if (!(error instanceof OpError)) return false;
  return !error.code.startsWith("ingester-max-") && !FINAL_REFUSALS.has(error.code);
}

/** Names the replica, and keeps the code of its error. */
function replicaError({ member }: Target, cause: unknown): OpError {
  const { id, address } = member.instance;
  const code = cause instanceof OpError ? cause.code : "unavailable";
  const message = `failed pushing to ingester ${id} (${address}, ${shownState(member)}): ${errorMessage(cause)}`;
  return new OpError(code, message, {}, { cause });
}
