/**
 * Exemplars and metadata are not flushed to the bucket, and may have a single copy, from a single process.
 * So every ingester of the tenant's shard is read, and each one that is absent or has lost its data is named in a warning.
 */
import type { Clock } from "../../../base/clock.ts";
import { outsideFlushMs } from "../../../replication/absent-disks.ts";
import { nonMemberWarnings, planReads, type ReadPlan } from "../../../replication/completeness.ts";
import { type CatchUp, readIngestersOnly } from "../../../replication/read.ts";
import { type Loss, localTimeMs, type Member, type RingView } from "../../../ring/ring-view.ts";
import type { ExemplarMetadataReads } from "../../../rpc/exemplars-metadata.ts";
import type { ExemplarMetadataSource } from "./source.ts";

const STRAGGLER_WAIT_MS = 500;
const MAY_BE_MISSING = "exemplars or metadata may be missing";

export interface FromIngestersDependencies {
  /** The ingesters that the tenant was written to since `sinceMs`. */
  readonly shardOf: (tenant: string) => { readonly view: RingView; readonly sinceMs: number };
  /** Departures and lost disks whose exemplars and metadata have not been repaired. */
  readonly losses: () => readonly Loss[];
  readonly clientFor: (member: Member) => ExemplarMetadataReads;
  readonly catchUpWith: CatchUp;
  readonly clock: Clock;
}

export function fromIngesters(deps: FromIngestersDependencies): ExemplarMetadataSource {
  const { shardOf, losses, clientFor, catchUpWith, clock } = deps;
  return async (tenant, { signal, warn, pushedSinceMs }, read) => {
    const plan = (): ReadPlan => {
      const { view, sinceMs } = shardOf(tenant);
      return planReads(view, sinceMs, sinceMs);
    };
    const { results, absent, stale } = await readIngestersOnly(
      {
        plan,
        call: (member, ending) => read(clientFor(member), ending),
        signal,
      },
      { clock, catchUpWith, stragglerWaitMs: STRAGGLER_WAIT_MS },
    );
    const { view, sinceMs } = shardOf(tenant);
    const lost = lossWarnings(view, losses(), Math.max(sinceMs, pushedSinceMs));
    for (const warning of [absent && `${MAY_BE_MISSING}: ${absent}`, stale, ...lost]) {
      if (warning !== undefined) warn?.(warning);
    }
    return [...results.values()];
  };
}

/** About data that no ingester of the ring has. */
export function lossWarnings(view: RingView, losses: readonly Loss[], sinceMs: number): string[] {
  const ids = losses
    .filter(({ id, lostDataAtMs }) => localTimeMs(view, id, lostDataAtMs) > sinceMs)
    .map(({ id }) => id);
  const outside = nonMemberWarnings(view.members, sinceMs);
  if (outsideFlushMs(view.members) > sinceMs) {
    outside.push(
      `${MAY_BE_MISSING}: a single process or a cluster with other data directories has written to this bucket, which takes only samples`,
    );
  }
  if (ids.length === 0) return outside;
  return [...outside, `${MAY_BE_MISSING}: ${ids.join(", ")} left the ring or lost its disk`];
}
