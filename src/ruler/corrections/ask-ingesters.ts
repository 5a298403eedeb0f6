/** Chooses the ingesters whose logs of arrivals a ruler reads. */
import type { Clock } from "../../base/clock.ts";
import type { LimitsSource } from "../../model/limits.ts";
import { planReads } from "../../replication/completeness.ts";
import type { Member } from "../../ring/ring-view.ts";
import type { RingWatch } from "../../ring/ring-watch.ts";
import type { ArrivalReader } from "../../rpc/calls/arrivals.ts";
import type { AskArrivals } from "./late-input.ts";

interface Dependencies {
  readonly ring: Pick<RingWatch, "shard">;
  readonly limits: LimitsSource;
  readonly clock: Clock;
  readonly clientFor: (member: Member) => ArrivalReader;
}

/** The ring caches shards by their look-back, so that is rounded up to this. */
const HOUR_MS = 3_600_000;

export function arrivalCalls({ ring, limits, clock, clientFor }: Dependencies): AskArrivals {
  return (tenant, withinMs, signal) => {
    const size = limits.forTenant(tenant).ingestionTenantShardSize;
    const lookBack = { nowMs: clock.nowMs(), lookBackMs: Math.ceil(withinMs / HOUR_MS) * HOUR_MS };
    const view = ring.shard({ tenant, size, lookBack });
    const { ask, missing, tolerated, fault } = planReads(view);
    const call = async (member: Member) =>
      await clientFor(member).arrivals(tenant, { withinMs }, signal);
    return {
      calls: new Map(ask.map((member) => [member.instance.id, call(member)])),
      areQuorum: (ids) => {
        const absent = [...missing, ...ask.filter(({ instance }) => !ids.has(instance.id))];
        // A cluster of sidecars has no ingesters.
        return (
          view.members.length === 0 || (fault === undefined && view.countUnits(absent) <= tolerated)
        );
      },
      lastLossMs: view.lastLossMs,
    };
  };
}
