/**
 * The store of a cluster: each row goes to its replica set in the ring, and the push is answered when enough replicas have
 * every row (ring/quorum.ts), without waiting for the others. These get their rows all the same, until the remote timeout
 * is over.
 *
 * What cannot be stored at this moment, because the ring has just changed or a replica is on its way out, is tried again
 * a little later within the same timeout, then also of replicas that are left alone because they failed lately: a rolling restart
 * is nobody's error. Storing the same sample twice does no harm.
 */
import type { Timer } from "../base/clock.ts";
import { OpError } from "../base/errors.ts";
import { hasCapability } from "../replication/capabilities.ts";
import { WriteQuorum } from "../ring/quorum.ts";
import { type RingView, shownState } from "../ring/ring-view.ts";
import type { ShardRequest } from "../ring/shuffle-shard.ts";
import type { PushResponse, RejectedSamples } from "../rpc/ingester.ts";
import { asFailoverFrame, hasHistograms, hasStarts, withoutStarts } from "../wire/push-frame.ts";
import { mustKnow, renumbered } from "./direct-store.ts";
import { type LastSamplesDependencies, SHARING_MS_MAX, shareLastSamples } from "./last-samples.ts";
import { mergeRejections, type ReplicaAnswer } from "./merge-rejections.ts";
import type { ReplicationMetrics } from "./metrics.ts";
import { PushJoiner } from "./push-joiner.ts";
import { planReplicas, type Target } from "./replica-plan.ts";
import { type DecodedPush, FINAL_REFUSALS, type PlacedRows, type RowStore } from "./row-store.ts";

export interface ReplicatedStoreDependencies extends LastSamplesDependencies {
  readonly ring: {
    shard(request: ShardRequest): RingView;
    /** True when the ring changes within the time. */
    changed(timeoutMs: number): Promise<boolean>;
  };
  readonly metrics: ReplicationMetrics;
  readonly remoteTimeoutMs: number;
}

/** Waits before another attempt; a change of the ring ends a wait. */
const RETRY_AFTER_MS = [100, 400];
/** An attempt that has less time than this is not begun. */
const ATTEMPT_MS_MIN = 100;
/** How long a push with rejected samples waits for the replicas beyond the quorum, to count those samples exactly. */
const COUNTING_MS_MAX = 100;

type Attempt =
  | { readonly outcome: "stored"; readonly rejected: readonly RejectedSamples[] }
  | { readonly outcome: "failed"; readonly error: OpError; readonly mayRetry: boolean };

export class ReplicatedStore implements RowStore {
  readonly #deps: ReplicatedStoreDependencies;
  readonly #joiner: PushJoiner;

  constructor(deps: ReplicatedStoreDependencies) {
    this.#deps = deps;
    this.#joiner = new PushJoiner(deps);
  }

  /** Before the clients close: the last replica's rows of a push that was answered may still be waiting. */
  flush(): void {
    this.#joiner.flush();
  }

  async store(push: DecodedPush): Promise<readonly RejectedSamples[]> {
    const { clock, remoteTimeoutMs, ring, metrics } = this.#deps;
    const untilMs = clock.monotonicMs() + remoteTimeoutMs + (push.isFailover ? SHARING_MS_MAX : 0);
    for (let attempt = 0; ; attempt++) {
      const leftMs = untilMs - clock.monotonicMs();
      const rows = attempt === 0 ? push.rows : push.again();
      const result = await this.#attempt(push, rows, { timeoutMs: leftMs, isRetry: attempt > 0 });
      if (result.outcome === "stored") return result.rejected;
      const waitMs = RETRY_AFTER_MS[attempt];
      const isOver = untilMs - clock.monotonicMs() < (waitMs ?? 0) + ATTEMPT_MS_MIN;
      if (!result.mayRetry || waitMs === undefined || isOver) throw result.error;
      metrics.retries.inc();
      await ring.changed(waitMs);
    }
  }

  /** `rows` are fresh: everything that reads them is done before the first await. */
  #attempt(
    push: DecodedPush,
    rows: PlacedRows,
    { timeoutMs, isRetry }: { readonly timeoutMs: number; readonly isRetry: boolean },
  ): Promise<Attempt> {
    const { tenant, limits } = push;
    const view = this.#deps.ring.shard({ tenant, size: limits.ingestionTenantShardSize });
    const plan = planReplicas(view, rows.tokens, push.kept);
    if ("fault" in plan) {
      const error = new OpError("too-few-replicas", plan.fault);
      return Promise.resolve({ outcome: "failed", error, mayRetry: true });
    }
    const frames = new Map<Uint32Array | undefined, Uint8Array>();
    for (const { rows: numbers } of plan.targets) {
      if (!frames.has(numbers)) frames.set(numbers, push.frame(numbers));
    }
    // The ingesters are asked for their last samples, which must include those of the old replica.
    if (push.isFailover) this.flush();
    const shared = push.isFailover ? shareLastSamples(push, frames, plan, this.#deps) : undefined;
    const quorum = new WriteQuorum(plan.groups);
    const unanswered = new Set(plan.targets);
    const answers: ReplicaAnswer[] = [];
    let counting: Timer | undefined;
    return new Promise((resolve) => {
      const refuse = (decisive: readonly RejectedSamples[]): void => {
        counting?.cancel();
        const rejected = mergeRejections(decisive, answers);
        resolve({ outcome: "stored", rejected });
      };
      const settle = (target: Target, failure: Failure | undefined): void => {
        // It answers after the time is over: its rows count for nothing any more.
        if (!unanswered.delete(target)) return;
        if (unanswered.size === 0) timer.cancel();
        if (failure === undefined || isOnlyGaps(push, failure)) quorum.succeeded(target.groups);
        else quorum.failed(target.groups, failure.error ? "server" : "client", failure);
        if (failure?.error === undefined) {
          answers.push({ groups: target.groups, rejected: failure?.rejected ?? [] });
        }
        const { verdict } = quorum;
        if (verdict.outcome === "stored") {
          const rejected = push.isFailover ? sharedGaps(answers, view.minSuccess) : [];
          resolve({ outcome: "stored", rejected });
        } else if (verdict.outcome === "refused" || verdict.outcome === "failed") {
          const cause = verdict.cause as Failure;
          const { rejected } = cause;
          if (rejected === undefined || frames.size === 1) resolve(attemptOf(cause));
          else if (unanswered.size === 0) refuse(rejected);
          else counting ??= this.#deps.clock.after(COUNTING_MS_MAX, () => refuse(rejected));
        }
      };
      const timer = this.#deps.clock.after(timeoutMs, () => {
        const text = `no response within ${Math.round(timeoutMs)} ms`;
        for (const target of [...unanswered]) {
          this.#deps.metrics.failures.inc({ ingester: target.member.instance.id });
          settle(target, timeoutOf(target, new OpError("ingester-timeout", text)));
        }
      });
      for (const target of plan.targets) {
        const frame = frames.get(target.rows) as Uint8Array;
        const send = (): Promise<readonly RejectedSamples[]> =>
          this.#send(push, target, frame, { isAwaited: () => unanswered.has(target), isRetry });
        (shared?.get(target)?.then(send) ?? send()).then(
          (rejected) => settle(target, rejected.length === 0 ? undefined : { rejected }),
          (error: unknown) => settle(target, failureOf(target, error)),
        );
      }
    });
  }

  /** What the replica did not store of what it was sent, by row numbers. */
  async #send(
    push: DecodedPush,
    { member, rows }: Target,
    frame: Uint8Array,
    { isAwaited, isRetry }: { readonly isAwaited: () => boolean; readonly isRetry: boolean },
  ): Promise<readonly RejectedSamples[]> {
    const { metrics } = this.#deps;
    const { id } = member.instance;
    metrics.appends.inc({ ingester: id });
    metrics.sentBytes.inc(frame.length);
    try {
      const isFlagged = push.isFailover === true && hasCapability(member.instance, "ha-failover");
      const send = (bytes: Uint8Array): Promise<PushResponse> => {
        // It has joined since the push was decoded. If the others are no quorum, the sender's retry is told so.
        if (hasHistograms(bytes) && !hasCapability(member.instance, "histograms")) {
          throw new OpError("unavailable", "it must be upgraded to store native histograms");
        }
        const isTooNew = hasStarts(bytes) && !hasCapability(member.instance, "starts");
        const readable = isTooNew ? withoutStarts(bytes) : bytes;
        const sent = isFlagged ? asFailoverFrame(readable) : readable;
        return this.#joiner.push(member, push.tenant, sent, isRetry);
      };
      const first = await send(frame);
      if (first.unknownSeries.length === 0 && first.rejected.length === 0) return first.rejected;
      const rowOf = (index: number): number => (rows === undefined ? index : (rows[index] ?? 0));
      const rejected = renumbered(first.rejected, rowOf);
      if (first.unknownSeries.length === 0 || !isAwaited()) return rejected;
      const wanted = Uint32Array.from(first.unknownSeries, rowOf).sort();
      metrics.seriesResent.inc(wanted.length);
      push.withLabels(wanted);
      const labelled = push.frame(undefined);
      metrics.sentBytes.inc(labelled.length);
      const second = await send(labelled);
      mustKnow(second, id);
      return [...rejected, ...renumbered(second.rejected, (index) => wanted[index] ?? 0)];
    } catch (error) {
      if (isAwaited()) metrics.failures.inc({ ingester: id });
      throw error;
    }
  }
}

interface Failure {
  readonly rejected?: readonly RejectedSamples[];
  readonly error?: OpError;
  readonly mayRetry?: boolean;
}

/** After a failover an ingester refuses samples in a gap of its series. It may only have missed what the others have there. */
function isOnlyGaps({ isFailover }: DecodedPush, { rejected }: Failure): boolean {
  return isFailover === true && rejected?.every(isGap) === true;
}

function isGap({ reason }: RejectedSamples): boolean {
  return reason === "sample-out-of-order";
}

/** A gap is real only if a quorum has it. */
function sharedGaps(answers: readonly ReplicaAnswer[], minSuccess: number): RejectedSamples[] {
  const gaps = answers.map((one) => ({ ...one, rejected: one.rejected.filter(isGap) }));
  const found = gaps.filter(({ rejected }) => rejected.length > 0);
  return found.length < minSuccess ? [] : mergeRejections(found[0]?.rejected ?? [], gaps);
}

function attemptOf({ rejected, error, mayRetry }: Failure): Attempt {
  if (rejected !== undefined) return { outcome: "stored", rejected };
  return {
    outcome: "failed",
    error: error ?? new OpError("unavailable", "replicas disagree about what they can store"),
    mayRetry: mayRetry ?? true,
  };
}

/** Whatever one replica did wrong: named, and with the code of what it said. */
export function failureOf(target: Target, cause: unknown): Failure {
  const code = cause instanceof OpError ? cause.code : "unavailable";
  const mayRetry = !code.startsWith("ingester-max-") && !FINAL_REFUSALS.has(code);
  return { error: named(target, code, cause), mayRetry };
}

function timeoutOf(target: Target, cause: OpError): Failure {
  return { error: named(target, cause.code, cause), mayRetry: false };
}

function named({ member }: Target, code: string, cause: unknown): OpError {
  const { id, address } = member.instance;
  const reason = cause instanceof Error ? cause.message : String(cause);
  const message = `failed pushing to ingester ${id} (${address}, ${shownState(member)}): ${reason}`;
  return new OpError(code, message, {}, { cause });
}
