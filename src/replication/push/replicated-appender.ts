/** Appends in a cluster: each ingester gets its rows of a batch in one push frame, through the quorum writer. */
import type { Limits } from "../../model/limits.ts";
import { gapRejection } from "../../rpc/gap-rejection.ts";
import {
  lacksRoom,
  mayGetRoom,
  type PushResponse,
  type RejectedSamples,
} from "../../rpc/ingester.ts";
import { asFailoverFrame, encodePushFrame } from "../../wire/push-frame.ts";
import type { Appender } from "../../write/appender.ts";
import { renumbered, resendUnknown, type WriteBatch } from "../../write/batch.ts";
import { isLostClaim, lostClaims, lostRows } from "../../write/claims.ts";
import type { AppenderMetrics } from "../../write/metrics.ts";
import { ofRows } from "../../write/rows.ts";
import { hasCapability } from "../capabilities.ts";
import { planRecentReads } from "../peer-samples.ts";
import {
  type Calls,
  type QuorumResult,
  type QuorumWriterDependencies,
  writeToQuorum,
} from "../write.ts";
import { type FrameKind, PushJoiner } from "./joiner.ts";
import { type LastSamplesDependencies, SHARING_MS_MAX, shareLastSamples } from "./last-samples.ts";
import { mergeRejections, type ReplicaRejections } from "./merge-rejections.ts";
import { memoizeByRows, type ReplicaPlan, type Target } from "./plan.ts";

export interface ReplicatedAppenderDependencies
  extends QuorumWriterDependencies,
    LastSamplesDependencies {
  readonly metrics: AppenderMetrics;
  /** The id that an ingester in this process has. */
  readonly localId?: string;
}

type Rejections = readonly RejectedSamples[];

/** Only all responses tell how many samples were rejected, and whether a quorum had room for the others. */
const REFUSAL_WAIT_MS = 100;
const WAITING_WINDOW_MS_MIN = 5 * 60_000;

export class ReplicatedAppender implements Appender {
  readonly #deps: ReplicatedAppenderDependencies;
  readonly #joiner: PushJoiner;

  constructor(deps: ReplicatedAppenderDependencies) {
    this.#deps = deps;
    this.#joiner = new PushJoiner(deps);
  }

  /** Call before the clients close: frames for the last replica of an acknowledged push may still be queued. */
  flush(): void {
    this.#joiner.flush();
  }

  async append(batch: WriteBatch, limits: Limits): Promise<Rejections> {
    const { metrics } = this.#deps;
    const { plan, responses, refusal } = await writeToQuorum(
      {
        tenant: batch.tenant,
        shardSize: limits.ingestionTenantShardSize,
        tokens: batch.tokens,
        extraTimeMs: batch.isFailover ? SHARING_MS_MAX : 0,
        attempt: (replicas, isRetry) => this.#calls(batch, limits, replicas, isRetry),
        onRetry: () => metrics.retries.inc(),
        onFailure: ({ member }) => metrics.failures.inc({ ingester: member.instance.id }),
      },
      this.#deps,
    );
    if (refusal === undefined && !batch.isFailover && !batch.isClaim) return [];
    const all = responses.map(({ target, response }) => ({ ...target, rejected: response }));
    if (batch.isClaim) {
      const others = all.map((one) => ({ ...one, rejected: one.rejected.filter(isNoLostClaim) }));
      const refused = refusal ? refusalOf(others, plan, refusal.filter(isNoLostClaim)) : [];
      return [...refused, ...lostClaims(batch, lostByVotes(responses, plan, batch).lost)];
    }
    return refusal ? refusalOf(all, plan, refusal) : gapsOfQuorum(all, plan, batch);
  }

  #calls(
    batch: WriteBatch,
    limits: Limits,
    plan: ReplicaPlan,
    isRetry: boolean,
  ): Calls<Rejections> {
    const { metrics } = this.#deps;
    const frameOf = memoizeByRows((rows) => encodePushFrame(batch, rows));
    const mayOverlap = batch.isFailover && batch.intervalsMs === undefined;
    const ready = mayOverlap ? this.#shareLastSamples(batch, limits, plan) : undefined;
    const mayWait = mayBeOvertaken(batch, limits, this.#deps.clock.nowMs());
    const spare = mayWait && !isRetry ? this.#spareOf(plan) : undefined;
    const kindOf = (target: Target): FrameKind =>
      isRetry ? "retry" : target === spare ? "spare" : "needed";
    const send = async (target: Target, isAwaited: () => boolean): Promise<Rejections> => {
      const { member, rows } = target;
      const shared = ready?.get(target);
      const isTooOld = batch.isClaim && !hasCapability(member, "points");
      const sent = shared ? await shared : isTooOld ? { ...batch, isClaim: false } : batch;
      const push = (frame: Uint8Array, hashes: Uint16Array | undefined): Promise<PushResponse> => {
        metrics.sentBytes.inc(frame.length);
        const flagged = batch.isFailover ? asFailoverFrame(frame, hashes) : frame;
        return this.#joiner.push(member, batch.tenant, flagged, kindOf(target));
      };
      metrics.appends.inc({ ingester: member.instance.id });
      let response: PushResponse | undefined;
      try {
        const frame = sent === batch ? frameOf(rows) : encodePushFrame(sent, rows);
        response = await push(frame, ofRows(batch.replicaHashes, rows));
      } finally {
        // The quorum needs the spare after all.
        if (spare && response?.rejected.length !== 0) this.#joiner.flush(spare.member);
      }
      const unknown = response.unknownSeries.length;
      if (unknown === 0 || !isAwaited()) return renumbered(response.rejected, rows);
      metrics.seriesResent.inc(unknown);
      const first = { ingester: member.instance.id, response };
      return await resendUnknown(sent, rows, first, (one) =>
        push(encodePushFrame(one), one.replicaHashes),
      );
    };
    return {
      plan,
      send,
      // After a failover, an ingester with a gap may only have missed what the others have there.
      isRefusal: (rejected) =>
        rejected.some((one) => isNoLostClaim(one) && !(batch.isFailover && isGap(one))),
      // A claim that moves although it has won would be stored again by a retry.
      ...(batch.isClaim && { isUndecided: (all) => lostByVotes(all, plan, batch).isUndecided }),
      refusalWaitMs: REFUSAL_WAIT_MS,
    };
  }

  #shareLastSamples(
    batch: WriteBatch,
    limits: Limits,
    plan: ReplicaPlan,
  ): Map<Target, Promise<WriteBatch>> {
    // They must include those of the old HA replica that are still queued.
    this.flush();
    const shard = { tenant: batch.tenant, size: limits.ingestionTenantShardSize };
    const fromMs = batch.timestampsMs.reduce(
      (least, one) => Math.min(least, Number(one)),
      Infinity,
    );
    return shareLastSamples(batch, plan, planRecentReads(this.#deps, shard, fromMs), this.#deps);
  }

  /** A replica whose frame may be delayed: all get the same rows, and the others are a quorum that keeps up. */
  #spareOf({ groups, targets, minSuccess }: ReplicaPlan): Target | undefined {
    if (groups.length > 1 || targets.length <= minSuccess) return undefined;
    const spare = targets.findLast(({ member }) => member.instance.id !== this.#deps.localId);
    const keepUp = targets.every((one) => one === spare || this.#joiner.isIdle(one.member));
    return keepUp ? spare : undefined;
  }
}

/**
 * A frame that waits past its push's response can be overtaken by the sender's next push, through another distributor. That is
 * harmless only for samples well inside the out-of-order window.
 */
function mayBeOvertaken(batch: WriteBatch, limits: Limits, nowMs: number): boolean {
  const windowMs = limits.outOfOrderTimeWindowMs;
  // A claim that waits could lose on this replica although it has won on the others.
  if (batch.isFailover || batch.isClaim || windowMs < WAITING_WINDOW_MS_MIN) return false;
  const fromMs = BigInt(Math.floor(nowMs - windowMs / 2));
  for (const timeMs of batch.timestampsMs) if (timeMs < fromMs) return false;
  return true;
}

function refusalOf(
  all: readonly ReplicaRejections[],
  plan: ReplicaPlan,
  refusal: Rejections,
): Rejections {
  const decisive = withoutRoom(all, plan) ?? refusal;
  return isUniform(plan) ? decisive : mergeRejections(decisive, all);
}

function isNoLostClaim(rejected: RejectedSamples): boolean {
  return !isLostClaim(rejected);
}

/** A claim has won if a quorum has stored it, so a timestamp has at most one winner. */
function lostByVotes(
  responses: QuorumResult<Rejections>["responses"],
  { minSuccess }: ReplicaPlan,
  { tokens }: WriteBatch,
): { readonly lost: number[]; readonly isUndecided: boolean } {
  const against = new Map<number, number>();
  for (const { response } of responses)
    for (const row of lostRows(response)) against.set(row, (against.get(row) ?? 0) + 1);
  if (against.size === 0) return { lost: [], isUndecided: false };
  const votes = tokens.map(() => 0);
  for (const { target } of responses)
    for (const row of target.rows ?? votes.keys()) votes[row] = (votes[row] ?? 0) + 1;
  const lost = [...against].filter(([row, count]) => (votes[row] ?? 0) - count < minSuccess);
  return {
    lost: lost.map(([row]) => row),
    isUndecided: lost.some(([, count]) => count < minSuccess),
  };
}

/** Whether all replicas get the same rows. */
function isUniform({ targets }: ReplicaPlan): boolean {
  return targets.every(({ rows }) => rows === targets[0]?.rows);
}

/** The response of a full ingester, unless a quorum had room. It makes the sender retry, unless a retry cannot reach a quorum. */
function withoutRoom(all: readonly ReplicaRejections[], plan: ReplicaPlan): Rejections | undefined {
  const full = all.filter(({ rejected }) => rejected.some(lacksRoom));
  const lacksQuorum = (group: number): boolean =>
    all.filter((one) => !full.includes(one) && one.groups.includes(group)).length < plan.minSuccess;
  const decisive = full.find(({ groups }) => groups.some(lacksQuorum));
  const forGood = full.filter(({ rejected }) => !rejected.some(mayGetRoom));
  const membersOf = (list: readonly Pick<Target, "groups">[], group: number): number =>
    list.filter(({ groups }) => groups.includes(group)).length;
  // A replica that is down or slow may have room.
  const isFinal = plan.groups.every(
    (_, group) =>
      !lacksQuorum(group) ||
      membersOf(full, group) === 0 ||
      membersOf(plan.targets, group) - membersOf(forGood, group) < plan.minSuccess,
  );
  return decisive?.rejected.map((one) =>
    one.memory === undefined ? one : { ...one, memory: { ...one.memory, isFinal } },
  );
}

function isGap({ reason }: RejectedSamples): boolean {
  return reason === "sample-out-of-order";
}

/** A gap is real only if a quorum reports it for the same row. */
function gapsOfQuorum(
  all: readonly (ReplicaRejections & Target)[],
  { minSuccess }: ReplicaPlan,
  { tokens }: WriteBatch,
): Rejections {
  const gaps = all.map((one) => ({ ...one, rejected: one.rejected.filter(isGap) }));
  const votes = tokens.map(() => 0);
  for (const { rows, rejected } of gaps) {
    const reported = rejected.flatMap(
      (one) => one.rows?.map(([row]) => row) ?? [...(rows ?? tokens.keys())],
    );
    for (const row of new Set(reported)) votes[row] = (votes[row] ?? 0) + 1;
  }
  const isReal = (row: number): boolean => (votes[row] ?? 0) >= minSuccess;
  if (!tokens.keys().some(isReal)) return [];
  const found = gaps.flatMap(({ rejected }) => rejected);
  if (found.every(({ rows }) => rows !== undefined)) {
    // For each row the least count stays, since a stand-in lacks more than the gap.
    const real = found.flatMap(({ rows = [] }) => rows).filter(([row]) => isReal(row));
    real.sort((a, b) => a[0] - b[0] || a[1] - b[1]);
    return [gapRejection(real.filter(([row], at) => row !== real[at - 1]?.[0]))];
  }
  return mergeRejections(gaps.find(({ rejected }) => rejected.length > 0)?.rejected ?? [], gaps);
}
