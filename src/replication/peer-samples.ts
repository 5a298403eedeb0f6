/** A quorum read, by an ingester, of the samples that its peers have just before given ones. */
import type { Clock } from "../base/clock.ts";
import { OpError } from "../base/errors.ts";
import type { Member, RingView } from "../ring/ring-view.ts";
import type { ShardRequest } from "../ring/shuffle-shard.ts";
import type { IngesterClient, SeriesBatch } from "../rpc/ingester.ts";
import { decodeLastSamples } from "../rpc/last-samples.ts";
import { encodePushFrame } from "../wire/push-frame.ts";
import { planReads, type ReadPlan, ReadQuorum } from "./completeness.ts";

/**
 * Each row has one sample with a start. Gives the time of the series' last sample before that one, if it is after the start;
 * otherwise an earlier time or -Infinity. Undefined unless the result is complete from `minTimeMs` on. Never rejects.
 */
export type PeerSamples = (
  tenant: string,
  batch: SeriesBatch,
  minTimeMs: number,
) => Promise<Float64Array | undefined>;

export interface PeerSamplesDependencies {
  readonly ownId: string;
  readonly ring: { shard(request: ShardRequest): RingView };
  readonly clientFor: (member: Member) => Pick<IngesterClient, "lastSamples">;
  /** Whether gossip suspects the ingester or has declared it dead. */
  readonly isUnreachable: (instanceId: string) => boolean;
  readonly shardSize: (tenant: string) => number;
  readonly timeoutMs: number;
  readonly clock: Clock;
}

/** More than the age of any start timestamp that gets a zero. */
const LOOK_BACK_MS = 2 * 3_600_000;

/** For a write that depends on a tenant's latest samples. */
export function planRecentReads(
  { ring, clock }: Pick<PeerSamplesDependencies, "ring" | "clock">,
  shard: ShardRequest,
  minTimeMs: number,
): ReadPlan {
  // With a look-back the shard has every ingester that holds the tenant, whatever size it had before.
  const lookBack = { nowMs: clock.nowMs(), lookBackMs: LOOK_BACK_MS };
  const plan = planReads(ring.shard({ ...shard, lookBack }), 0, minTimeMs);
  // The bucket is not read, so it cannot vouch for an ingester that has flushed and left.
  const gaps = plan.gaps.map((gap) =>
    gap.cause === "flushed" ? { ...gap, cause: "lost" as const } : gap,
  );
  return { ...plan, gaps };
}

export function peerSamples(deps: PeerSamplesDependencies): PeerSamples {
  const { ownId, clientFor, isUnreachable, clock } = deps;
  return async (tenant, batch, minTimeMs) => {
    const plan = planRecentReads(deps, { tenant, size: deps.shardSize(tenant) }, minTimeMs);
    const quorum = new ReadQuorum(plan);
    if (quorum.verdict === "failed") return undefined;
    const frame = encodePushFrame(batch);
    const newestMs = new Float64Array(batch.seriesCount).fill(-Infinity);
    const end = Promise.withResolvers<Float64Array | undefined>();
    const late = new AbortController();
    const timer = clock.after(deps.timeoutMs, () => {
      late.abort(new OpError("canceled", `no response within ${deps.timeoutMs} ms`));
      end.resolve(undefined);
    });
    const read = async (member: Member): Promise<boolean> => {
      const { instance } = member;
      // The head checks its own samples when it appends.
      if (instance.id === ownId) return true;
      if (isUnreachable(instance.id)) return false;
      const response = await clientFor(member).lastSamples(tenant, frame, late.signal);
      const samples = decodeLastSamples(response, batch.seriesCount);
      samples?.forEach((sample, row) => {
        if (sample) newestMs[row] = Math.max(newestMs[row] as number, Number(sample.time));
      });
      return samples !== undefined;
    };
    // Calls that the quorum does not need run on, since aborting one closes its connection.
    const calls = plan.ask.map(async (member) => {
      if (await read(member).catch(() => false)) quorum.answered(member);
      else quorum.failed(member);
      const { verdict } = quorum;
      if (verdict === "pending") return;
      end.resolve(verdict === "enough" && !quorum.warning ? newestMs.slice() : undefined);
    });
    void Promise.all(calls).then(() => {
      timer.cancel();
      end.resolve(undefined);
    });
    return await end.promise;
  };
}
