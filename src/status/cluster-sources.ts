/** What the pages of a cluster show, from the parts that this process has. */
import { createHmac } from "node:crypto";
import { maxOf } from "../base/arrays.ts";
import type { Clock } from "../base/clock.ts";
import { addressText } from "../base/network.ts";
import type { Cluster } from "../cluster/cluster.ts";
import { parseMeta } from "../cluster/members.ts";
import { statisticsRing } from "../cluster/ring-shares.ts";
import type { Rings } from "../cluster/rings.ts";
import type { Rpc } from "../cluster/rpc.ts";
import { rpcKeys } from "../cluster/secrets.ts";
import type { HaTracker } from "../distributor/ha-tracker/ha-tracker.ts";
import { REPLICA_VALUE } from "../distributor/ha-tracker/replica-value.ts";
import type { Gossip } from "../gossip/gossip.ts";
import type { Member as GossipMember } from "../gossip/membership/member.ts";
import type { LimitsSource } from "../model/limits.ts";
import type { Context } from "../process/context.ts";
import { allUserStats } from "../querier/sources/ingesters/user-stats.ts";
import { RING_VALUE } from "../ring/ring-value.ts";
import type { ClusterSources } from "../ui/cluster/cluster-pages.ts";
import type { HaTrackerPageSource } from "../ui/cluster/ha-tracker-page.ts";
import type { MemberlistPageSource, MemberView } from "../ui/cluster/memberlist-source.ts";
import type { UserStatsPageSource } from "../ui/cluster/user-stats-page.ts";
import { watchedRing } from "../ui/ring/watched-ring.ts";

export interface ClusterParts {
  readonly cluster: Cluster;
  readonly rings: Rings;
  readonly rpc: Rpc;
  readonly limits: LimitsSource;
  /** undefined: pairs are not followed; absent: this process is no distributor. */
  readonly haTracker?: HaTracker | undefined;
}

export function clusterSources({ machine }: Context, parts: ClusterParts): ClusterSources {
  const { cluster, rings } = parts;
  const { clock } = machine;
  return {
    rings: rings.all.map((ring) =>
      watchedRing(
        ring,
        ring === rings.ruler
          ? cluster.rulerReachability
          : ring === rings.ingester
            ? cluster.reachability
            : cluster.otherReachability,
      ),
    ),
    ...(cluster.gossip === undefined
      ? {}
      : { memberlist: memberlistSource(cluster, cluster.gossip, rings, clock) }),
    ...("haTracker" in parts ? { haTracker: haTrackerSource(parts.haTracker, clock) } : {}),
    userStats: userStatsSource(parts, clock),
  };
}

/** Of the forms. Members that share a secret show forms that each of them takes; others take only their own. */
export function formKey({ config, machine }: Context, cluster: Cluster): Uint8Array {
  const { own } = rpcKeys(config);
  if (own !== undefined) {
    return createHmac("sha256", own).update(`forms of ${cluster.label}`).digest();
  }
  return new Uint8Array(Uint32Array.from({ length: 8 }, () => machine.random.uint32()).buffer);
}

function memberlistSource(
  cluster: Cluster,
  gossip: Gossip,
  rings: Rings,
  clock: Clock,
): MemberlistPageSource {
  const { store } = cluster;
  return {
    status: () => {
      const { nodeName, clusterLabel, isEncrypted, address, healthScore, members } = gossip.status;
      return {
        nowMs: clock.nowMs(),
        nodeName,
        clusterLabel,
        isEncrypted,
        address: addressText(address),
        healthScore,
        oldestNewsMs: oldestNewsMs(rings),
        queuedMessages: store.metricsState.queue.length,
        members: members.map((member) => memberView(member, clock.monotonicMs())),
      };
    },
    keys: () => store.keyStatuses,
    valueOf: (key) => valueOf(cluster, key),
    history: () => store.history,
    clearHistory: () => store.clearHistory(),
  };
}

/** How far this process is behind the rest, as far as it can know. */
function oldestNewsMs(rings: Rings): number | undefined {
  const ages = rings.all
    .flatMap((ring) => ring.status().instances)
    .filter(({ isAlive }) => isAlive)
    .map(({ heartbeatAgeMs }) => heartbeatAgeMs);
  return ages.length === 0 ? undefined : maxOf(ages);
}

function memberView(member: GossipMember, nowMs: number): MemberView {
  const { name, status, incarnation, roundTripMs, statusSinceMs, meta } = member;
  return {
    name,
    address: addressText(member),
    status,
    // A fingerprint would help to guess a weak secret.
    meta: Object.fromEntries(Object.entries(parseMeta(meta)).filter(([key]) => key !== "tokens")),
    statusForMs: Math.max(0, nowMs - statusSinceMs),
    roundTripMs,
    incarnation,
    digests: undefined,
  };
}

function valueOf({ store }: Cluster, key: string): unknown {
  const type = store.keyStatuses.find((status) => status.key === key)?.type;
  if (type === RING_VALUE.id) {
    return [...store.get(key, RING_VALUE).values()].map(({ tokens, ...instance }) => ({
      ...instance,
      tokens: [...tokens],
    }));
  }
  return type === REPLICA_VALUE.id ? store.get(key, REPLICA_VALUE) : undefined;
}

function haTrackerSource(tracker: HaTracker | undefined, clock: Clock): HaTrackerPageSource {
  return {
    isEnabled: tracker !== undefined,
    nowMs: () => clock.nowMs(),
    rows: () => tracker?.status() ?? [],
  };
}

function userStatsSource({ rings, rpc, limits }: ClusterParts, clock: Clock): UserStatsPageSource {
  const ring = statisticsRing(rings, limits, clock);
  return {
    nowMs: () => clock.nowMs(),
    stats: async () => {
      const { stats, warnings } = await allUserStats(ring, rpc.ingesterFor);
      return {
        replicationFactor: rings.ingester.view.options.replicationFactor,
        warnings,
        tenants: stats.map(({ tenant, seriesCount, samplesPerSecond }) => ({
          tenant,
          seriesCount,
          ingestionRate: samplesPerSecond,
          apiIngestionRate: samplesPerSecond,
          // Ingesters do not count the samples of rules apart.
          ruleIngestionRate: 0,
        })),
      };
    },
  };
}
