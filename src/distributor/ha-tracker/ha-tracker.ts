/**
 * Follows pairs of Prometheus servers that send the same: of each pair one replica is elected, and what it sends has
 * priority. Who is elected stands in a key-value store that all distributors share, so that they agree.
 *
 * Everything happens when a request comes: the store answers at once (it is in memory and spreads by gossip), so there is
 * no loop that writes and elects, as Mimir has one, and no time that passes until it does. A failover is the first
 * request of another replica after the failover timeout, unless its series are merely between two scrapes (../ha-dedup.ts).
 * Only pairs from which nothing comes any more need a timer.
 */
import type { Registry } from "prom-client";
import type { Clock, Timer } from "../../base/clock.ts";
import type { Holding, ProcessMemory } from "../../base/process-memory.ts";
import type { Random } from "../../base/random.ts";
import type { KvStore } from "../../gossip/kv/kv-store.ts";
import type { Watch } from "../../gossip/kv/watchers.ts";
import type { HaPair } from "../../kernel/host/ha-pairs.ts";
import type { Limits, LimitsSource } from "../../model/limits.ts";
import { Cluster, type HaTimeouts } from "./cluster.ts";
import { type HaTrackerMetrics, newHaTrackerMetrics } from "./metrics.ts";
import { CLUSTERS_MAX, type HaTrackerOptions } from "./options.ts";
import {
  type ElectedReplica,
  elect,
  isRemoved,
  REPLICA_VALUE,
  received,
  removed,
} from "./replica-value.ts";

export type HaVerdict = "accept" | "drop" | "too-many-clusters";

/** `KvStore` with REPLICA_VALUE among its types. Without gossip under it, it is the store of one process. */
export type HaStore = Pick<KvStore, "get" | "update" | "watchPrefix" | "keys">;

export interface HaTrackerDependencies {
  readonly clock: Clock;
  readonly random: Random;
  readonly registry: Registry;
  readonly limits: LimitsSource;
  readonly store: HaStore;
  readonly memory?: ProcessMemory | undefined;
  /** Since when the ingesters may have samples. Absent: they are no older than this process. */
  readonly storedSinceMs?: () => number;
}

/** For the page /distributor/ha_tracker. */
export interface HaClusterStatus {
  readonly tenant: string;
  readonly cluster: string;
  readonly replica: string;
  /** When its samples came last, as all distributors know. */
  readonly receivedAtMs: number;
  /** The same, or later if they have come to this distributor since. */
  readonly seenAtMs: number;
  readonly electedAtMs: number;
  readonly electedChanges: number;
  readonly updateTimeoutMs: number;
  /** Silent for so long, it loses its place. */
  readonly failoverTimeoutMs: number;
  /** Replicas that are not elected and sent to this distributor, the latest first. */
  readonly lastSeenOthers: readonly { readonly replica: string; readonly seenAtMs: number }[];
}

interface Tracked {
  readonly cluster: Cluster;
  updates: number;
}

const PREFIX = "ha-tracker/";
/** Of a cluster here, in the store and in the distributor, with the longest names. */
const CLUSTER_BYTES = 3072;
/** Of a tenant, also when its series have filled the memory. */
const CLUSTERS_GRANTED = 16;
const UPDATE_TIMEOUT_MS_MIN = 1000;
/** More than a sender takes to batch its samples. */
export const BACKLOG_MS = 2 * 60_000;

export class HaTracker {
  readonly #options: HaTrackerOptions;
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #limits: LimitsSource;
  readonly #store: HaStore;
  readonly #metrics: HaTrackerMetrics;
  /** By tenant, then by name of the cluster. */
  readonly #tenants = new Map<string, Map<string, Tracked>>();
  readonly #memory: ProcessMemory | undefined;
  readonly #holdings = new Map<string, Holding | undefined>();
  /** In -1 .. 1. Distributors write at different times: the first one spares the others. */
  readonly #jitter: number;
  readonly #startedAtMs: number;
  readonly #storedSinceMs: (() => number) | undefined;
  #hasOlderSamples = false;
  #watch: Watch | undefined;
  #timer: Timer | undefined;

  constructor(options: HaTrackerOptions, dependencies: HaTrackerDependencies) {
    this.#options = options;
    this.#clock = dependencies.clock;
    this.#random = dependencies.random;
    this.#limits = dependencies.limits;
    this.#store = dependencies.store;
    this.#memory = dependencies.memory;
    this.#metrics = newHaTrackerMetrics(dependencies.registry, () => this.#all());
    this.#startedAtMs = dependencies.clock.nowMs();
    this.#storedSinceMs = dependencies.storedSinceMs;
    this.#jitter = 2 * this.#random.float() - 1;
  }

  /** The store should hold by now what other distributors know: who is not known is elected anew. */
  start(): void {
    this.#watch = this.#store.watchPrefix(PREFIX, REPLICA_VALUE, (key) => this.#learn(key));
    for (const key of this.#store.keys(PREFIX)) this.#learn(key);
    this.#scheduleCleanup();
  }

  stop(): void {
    this.#watch?.cancel();
    this.#timer?.cancel();
  }

  /** What is to become of samples that came just now from this replica of the cluster. */
  decide(
    tenant: string,
    { cluster, replica }: { readonly cluster: string; readonly replica: string },
    limits: Limits,
    mayFailOver = true,
  ): HaVerdict {
    const tracked = this.#tenants.get(tenant)?.get(cluster);
    if (tracked === undefined) return this.#decideFirst(tenant, cluster, replica, limits);
    const judged = tracked.cluster.judge(
      replica,
      this.#timeouts(limits),
      this.#clock.monotonicMs(),
    );
    switch (judged) {
      case "accept":
        return "accept";
      case "drop":
        return "drop";
      case "refresh":
        this.#write(tenant, cluster, (now, nowMs) =>
          now?.replica === replica ? received(now, nowMs) : undefined,
        );
        break;
      case "fail-over":
        if (!mayFailOver) return "drop";
        this.#write(tenant, cluster, (now, nowMs) =>
          elect(now, replica, nowMs, this.#timeouts(limits).failoverTimeoutMs),
        );
        break;
    }
    return this.#isElected(tenant, cluster, replica) ? "accept" : "drop";
  }

  /** Returns how long the elected replica has been silent, if `decide` would elect this one. */
  overdueMs(tenant: string, { cluster, replica }: HaPair, limits: Limits): number | undefined {
    const known = this.#tenants.get(tenant)?.get(cluster)?.cluster;
    return known?.overdueMs(replica, limits.haTrackerFailoverTimeoutMs, this.#clock.monotonicMs());
  }

  /** Whether the replica has sent here as a standby, or may have been elected before. */
  mayKnow(tenant: string, { cluster, replica }: HaPair): boolean {
    const known = this.#tenants.get(tenant)?.get(cluster)?.cluster;
    return known !== undefined && (known.others.has(replica) || known.elected.electedChanges > 0);
  }

  /** Notes samples of the elected replica. Returns the time up to which they may overlap those of an earlier one, if there was one. */
  accepted(tenant: string, cluster: string, latestSampleMs: number): number | undefined {
    const known = this.#tenants.get(tenant)?.get(cluster)?.cluster;
    // Elections are kept in memory only, so what looks like the first may follow a restart of all processes.
    this.#hasOlderSamples ||=
      (this.#storedSinceMs?.() ?? Number.POSITIVE_INFINITY) < this.#startedAtMs;
    const restartedAtMs = this.#hasOlderSamples ? this.#startedAtMs : undefined;
    return known?.accepted(latestSampleMs, restartedAtMs, this.#clock.monotonicMs());
  }

  /** Notes that the elected replica has delivered its samples up to this time. */
  reached(tenant: string, { cluster, replica }: HaPair, sampleMs: number): void {
    const known = this.#tenants.get(tenant)?.get(cluster)?.cluster;
    if (known?.elected.replica === replica) known.reached(sampleMs, this.#clock.monotonicMs());
  }

  /** Whether a standby's sample is from a time that the elected replica, which delivers a backlog, has yet to reach. */
  isAhead(tenant: string, cluster: string, sampleMs: number, limits: Limits): boolean {
    const known = this.#tenants.get(tenant)?.get(cluster)?.cluster;
    const { haTrackerFailoverTimeoutMs: timeoutMs } = limits;
    const reachedMs = known?.reachedSince(this.#clock.monotonicMs() - timeoutMs) ?? Infinity;
    return reachedMs < this.#clock.nowMs() - BACKLOG_MS && sampleMs > reachedMs + timeoutMs;
  }

  /** The elected replica, and the time up to which samples may be of an earlier one. */
  electionOf(
    tenant: string,
    cluster: string,
  ): { readonly replica: string; readonly changeMs: number } {
    const known = this.#tenants.get(tenant)?.get(cluster)?.cluster;
    return { replica: known?.elected.replica ?? "", changeMs: known?.overlapEndMs ?? -Infinity };
  }

  /** Whether the cluster is followed: what is kept about others can go. */
  follows(tenant: string, cluster: string): boolean {
    return this.#tenants.get(tenant)?.has(cluster) ?? false;
  }

  status(): HaClusterStatus[] {
    const behindMs = this.#clock.nowMs() - this.#clock.monotonicMs();
    const rows: HaClusterStatus[] = [];
    for (const [tenant, cluster, known] of this.#all()) {
      const { replica, receivedAtMs, electedAtMs, electedChanges } = known.cluster.elected;
      const others = [...known.cluster.others].toSorted(([, left], [, right]) => right - left);
      rows.push({
        tenant,
        cluster,
        replica,
        receivedAtMs,
        seenAtMs: Math.max(receivedAtMs, Math.round(behindMs + known.cluster.seenHereMs)),
        electedAtMs,
        electedChanges,
        ...this.#timeouts(this.#limits.forTenant(tenant)),
        lastSeenOthers: others.map(([name, seenMs]) => ({
          replica: name,
          seenAtMs: Math.round(behindMs + seenMs),
        })),
      });
    }
    return rows;
  }

  #decideFirst(tenant: string, cluster: string, replica: string, limits: Limits): HaVerdict {
    const count = this.#tenants.get(tenant)?.size ?? 0;
    const hasRoom =
      count < CLUSTERS_GRANTED || (this.#memory?.roomFor(tenant) ?? Infinity) >= CLUSTER_BYTES;
    if (count >= clustersMax(limits) || !hasRoom) return "too-many-clusters";
    this.#write(tenant, cluster, (now, nowMs) =>
      now === undefined || isRemoved(now) ? elect(now, replica, nowMs) : undefined,
    );
    return this.#isElected(tenant, cluster, replica) ? "accept" : "drop";
  }

  #isElected(tenant: string, cluster: string, replica: string): boolean {
    return this.#tenants.get(tenant)?.get(cluster)?.cluster.elected.replica === replica;
  }

  #write(
    tenant: string,
    cluster: string,
    change: (now: ElectedReplica | undefined, nowMs: number) => ElectedReplica | undefined,
  ): void {
    const key = `${PREFIX}${tenant}/${cluster}`;
    const nowMs = this.#clock.nowMs();
    this.#store.update(key, REPLICA_VALUE, (now) => change(now, nowMs));
    // Not left to the watch: it may tell others first.
    this.#learn(key);
    const tracked = this.#tenants.get(tenant)?.get(cluster);
    if (tracked !== undefined) tracked.updates++;
  }

  /** Takes over what the store has of a key. */
  #learn(key: string): void {
    const at = key.indexOf("/", PREFIX.length);
    if (at < 0) return;
    const tenant = key.slice(PREFIX.length, at);
    const name = key.slice(at + 1);
    const elected = this.#store.get(key, REPLICA_VALUE);
    if (elected === undefined || isRemoved(elected)) this.#forget(tenant, name);
    else this.#track(tenant, name, elected);
  }

  #track(tenant: string, name: string, elected: ElectedReplica): void {
    const nowMs = this.#clock.monotonicMs();
    const clusters = this.#tenants.get(tenant) ?? new Map<string, Tracked>();
    const tracked = clusters.get(name);
    if (tracked !== undefined) {
      tracked.cluster.learn(elected, nowMs);
      return;
    }
    clusters.set(name, { cluster: new Cluster(elected, nowMs), updates: 0 });
    this.#tenants.set(tenant, clusters);
    if (clusters.size === 1) this.#holdings.set(tenant, this.#memory?.hold("tenants", tenant));
    this.#holdings.get(tenant)?.set(CLUSTER_BYTES * clusters.size);
  }

  #forget(tenant: string, name: string): void {
    const clusters = this.#tenants.get(tenant);
    clusters?.delete(name);
    this.#holdings.get(tenant)?.set(CLUSTER_BYTES * (clusters?.size ?? 0));
    if (clusters?.size !== 0) return;
    this.#tenants.delete(tenant);
    this.#holdings.delete(tenant);
  }

  #scheduleCleanup(): void {
    const delayMs = this.#options.cleanupPeriodMs * (0.8 + 0.4 * this.#random.float());
    this.#timer = this.#clock.after(delayMs, () => {
      this.#cleanUp();
      this.#scheduleCleanup();
    });
  }

  #cleanUp(): void {
    this.#metrics.cleanupsStarted.inc();
    const idleSinceMs = this.#clock.monotonicMs() - this.#options.idleMs;
    for (const [tenant, name, { cluster }] of [...this.#all()]) {
      if (cluster.aliveMs > idleSinceMs) continue;
      this.#write(tenant, name, (now, nowMs) =>
        now === undefined || isRemoved(now) ? undefined : removed(now, nowMs),
      );
      this.#metrics.clustersRemoved.inc();
    }
  }

  #timeouts(limits: Limits): HaTimeouts {
    const { haTrackerUpdateTimeoutMs, haTrackerUpdateTimeoutJitterMaxMs } = limits;
    const jitteredMs = haTrackerUpdateTimeoutMs + this.#jitter * haTrackerUpdateTimeoutJitterMaxMs;
    return {
      updateTimeoutMs: Math.max(UPDATE_TIMEOUT_MS_MIN, Math.round(jitteredMs)),
      failoverTimeoutMs: limits.haTrackerFailoverTimeoutMs,
    };
  }

  *#all(): Generator<readonly [tenant: string, cluster: string, known: Tracked]> {
    for (const [tenant, clusters] of this.#tenants) {
      for (const [name, tracked] of clusters) yield [tenant, name, tracked];
    }
  }
}

/** How many clusters the tenant may have. */
export function clustersMax({ haMaxClusters }: Limits): number {
  return haMaxClusters > 0 ? Math.min(haMaxClusters, CLUSTERS_MAX) : CLUSTERS_MAX;
}
