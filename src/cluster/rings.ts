/** The rings that a process follows, and those of which it is a member. */

import { maxOf, minOf } from "../base/arrays.ts";
import type { Logger } from "../base/logger.ts";
import { addressText, type NetworkAddress } from "../base/network.ts";
import type { Config } from "../config/config.ts";
import type { LimitsSource } from "../model/limits.ts";
import { OWN_CAPABILITIES } from "../replication/capabilities.ts";
import {
  type PeerSamples,
  type PeerSamplesDependencies,
  peerSamples,
} from "../replication/peer-samples.ts";
import { RingCatchUp } from "../replication/ring-digest.ts";
import { RingMember, type RingMemberOptions } from "../replication/ring-member.ts";
import { REPLICA_RULES } from "../replication/rules.ts";
import type { Quorum } from "../replication/state/quorums.ts";
import { type ReplicaState, withState } from "../replication/state.ts";
import { quorumOf, weakestQuorum } from "../replication/write-quorums.ts";
import { newRingMetrics, type RingMetrics } from "../ring/metrics.ts";
import { RingWatch } from "../ring/ring-watch.ts";
import { BUILD } from "../sys/build.ts";
import type { Cluster } from "./cluster.ts";
import type { Context } from "./context.ts";
import { firstHeartbeats } from "./first-heartbeats.ts";
import { interfaceChoice, interfaceHost } from "./interfaces.ts";
import { others } from "./members.ts";
import { refuseOldMembers } from "./old-members.ts";
import { instanceId, RING_KEYS, type RingName, tokensFile, volumeFiles } from "./ring-names.ts";
import { SeedWatch } from "./seed-watch.ts";

/** A tenant's shard takes some kilobytes for each instance in it. */
const SHARDS_MAX = 2_000;
/** For rings that only list their members. */
const SERVICE_TOKENS = 1;
/** For rings that shard work. Any member can do any of it, so shards need not be exactly equal. */
const SHARDING_TOKENS = 128;

const NO_WAIT = { waitStabilityMinDurationMs: 0, waitStabilityMaxDurationMs: 1 };

/** Replaces the configured id, and adds to the usual metadata. */
interface OwnEntry {
  readonly id: string;
  readonly state: ReplicaState;
}

export class Rings {
  readonly ingester: RingWatch;
  readonly distributor: RingWatch;
  readonly querier: RingWatch;
  readonly storeGateway: RingWatch;
  readonly compactor: RingWatch;
  readonly ruler: RingWatch;
  readonly sidecar: RingWatch;
  /** Catches up with the ring of an ingester that has responded to a query. */
  readonly catchUp: RingCatchUp;
  readonly #context: Context;
  readonly #cluster: Cluster;
  readonly #logger: Logger;
  readonly #metrics: RingMetrics;
  #seedWatch: SeedWatch | undefined;
  #weakest: { readonly version: number; readonly quorum: Quorum } | undefined;

  constructor(context: Context, cluster: Cluster) {
    const { ring, distributorRing, querierRing, storeGatewayRing, compactorRing } = context.config;
    this.#context = context;
    this.#cluster = cluster;
    const logger = context.machine.logger.child({ component: "ring" });
    // A single process need not log that its components have joined.
    this.#logger = cluster.isSingleProcess ? infoAsDebug(logger) : logger;
    this.#metrics = newRingMetrics(context.registry);
    this.ingester = this.#watch("ingester", {
      heartbeatTimeoutMs: ring.heartbeatTimeoutMs,
      // One process holds every sample once, whatever factor a cluster's configuration asks for.
      replicationFactor: cluster.isSingleProcess ? 1 : ring.replicationFactor,
      zoneAware: ring.zoneAwarenessEnabled,
      excludedZones: ring.excludedZones,
      replicas: REPLICA_RULES,
      retentionMs: context.config.tsdb.retentionPeriodMs,
      autoForgetPeriods: ring.autoForgetUnhealthyPeriods,
    });
    this.catchUp = new RingCatchUp({
      ring: this.ingester,
      fetchFrom: (id) => cluster.fetchFrom(id),
      clock: context.machine.clock,
    });
    const service = {
      replicationFactor: 1,
      zoneAware: false,
      excludedZones: [],
      autoForgetPeriods: 10,
    };
    this.distributor = this.#watch("distributor", {
      ...service,
      heartbeatTimeoutMs: distributorRing.heartbeatTimeoutMs,
    });
    this.querier = this.#watch("querier", {
      ...service,
      heartbeatTimeoutMs: querierRing.heartbeatTimeoutMs,
    });
    this.storeGateway = this.#watch("storeGateway", {
      ...service,
      replicationFactor: cluster.isSingleProcess ? 1 : storeGatewayRing.replicationFactor,
      zoneAware: storeGatewayRing.zoneAwarenessEnabled,
      heartbeatTimeoutMs: storeGatewayRing.heartbeatTimeoutMs,
    });
    this.compactor = this.#watch("compactor", {
      ...service,
      heartbeatTimeoutMs: compactorRing.heartbeatTimeoutMs,
    });
    this.ruler = this.#watch("ruler", {
      ...service,
      heartbeatTimeoutMs: context.config.rulerRing.heartbeatTimeoutMs,
    });
    this.sidecar = this.#watch("sidecar", {
      ...service,
      heartbeatTimeoutMs: context.config.sidecarRing.heartbeatTimeoutMs,
      // Its samples have no replica: without its entry, queries would silently omit them.
      autoForgetPeriods: 0,
    });
  }

  get all(): readonly RingWatch[] {
    return [
      this.ingester,
      this.distributor,
      this.querier,
      this.storeGateway,
      this.compactor,
      this.ruler,
      this.sidecar,
    ];
  }

  /**
   * The weakest quorum with which a push may be acknowledged. Cached, because every push reads it.
   */
  get weakestQuorum(): Quorum {
    const { ingester, distributor } = this;
    const version = ingester.version + distributor.version;
    if (this.#weakest?.version !== version) {
      this.#weakest = { version, quorum: weakestQuorum(ingester.view, distributor.view) };
    }
    return this.#weakest.quorum;
  }

  /** When the first of the present ingesters began to take samples; infinite if none has. */
  get storedSinceMs(): number {
    const holders = this.ingester.view.members.filter(({ instance }) => instance.hasData);
    return minOf(holders.map(({ instance }) => instance.firstDataAtMs || instance.registeredAtMs));
  }

  async start(): Promise<void> {
    for (const ring of this.all) ring.start();
    const { config, machine } = this.#context;
    const { gossip } = this.#cluster;
    if (gossip === undefined) return;
    const periodsMs = (Object.keys(RING_KEYS) as RingName[]).map(
      (name) => (name === "ingester" ? config.ring : config[`${name}Ring`]).heartbeatPeriodMs,
    );
    const deps = { rings: this.all, processes: () => others(gossip), clock: machine.clock };
    refuseOldMembers(deps);
    await firstHeartbeats(2 * maxOf(periodsMs), deps);
  }

  stop(): void {
    this.#seedWatch?.stop();
    for (const ring of this.all) ring.stop();
  }

  /** The membership of this process's ingester. */
  ingesterMember(isFlushed?: RingMemberOptions["isFlushed"]): RingMember {
    const { ring, memberlist } = this.#context.config;
    const { gossip, store } = this.#cluster;
    const member = this.#member("ingester", {
      seeds: gossip && memberlist.joinMembers,
      walDirectory: this.#context.config.ingester.wal.dir,
      tsdbDirectory: this.#context.config.tsdb.dir,
      isFlushed,
      heartbeatPeriodMs: ring.heartbeatPeriodMs,
      // No member can join a single process, so there is nothing to observe.
      observePeriodMs: this.#cluster.isSingleProcess ? 0 : ring.observePeriodMs,
      observationsMax: Math.ceil(
        ring.waitStabilityMaxDurationMs / Math.max(1, ring.observePeriodMs),
      ),
      tokens: {
        tokenCount: ring.numTokens,
        zoneAware: ring.zoneAwarenessEnabled,
        heartbeatTimeoutMs: ring.heartbeatTimeoutMs,
      },
      tokensFile: tokensFile(this.#context.config),
      finalSleepMs: ring.finalSleepMs,
    });
    const deps = { store, member, clock: this.#context.machine.clock, logger: this.#logger };
    this.#seedWatch = gossip && new SeedWatch(memberlist.joinMembers, { ...deps, gossip });
    return member;
  }

  /** How this process's ingester reads its peers; undefined in a single process. */
  peerSamples(
    limits: LimitsSource,
    clientFor: PeerSamplesDependencies["clientFor"],
  ): PeerSamples | undefined {
    const { config, machine } = this.#context;
    if (this.#cluster.isSingleProcess) return undefined;
    return peerSamples({
      ownId: instanceId("ingester", config, machine.hostName),
      ring: this.ingester,
      clientFor,
      isUnreachable: (id) => this.#cluster.reachability?.failing().has(id) === true,
      shardSize: (tenant) => limits.forTenant(tenant).ingestionTenantShardSize,
      // A push waits for it.
      timeoutMs: config.distributor.remoteTimeoutMs / 2,
      clock: machine.clock,
    });
  }

  /** The membership of a stateless component. */
  serviceMember(name: "distributor" | "querier" | "sidecar", own?: OwnEntry): RingMember {
    const { heartbeatPeriodMs, heartbeatTimeoutMs } = this.#context.config[`${name}Ring`];
    const member = this.#member(name, {
      heartbeatPeriodMs,
      observePeriodMs: 0,
      observationsMax: 1,
      tokens: { tokenCount: SERVICE_TOKENS, zoneAware: false, heartbeatTimeoutMs },
      tokensFile: undefined,
      finalSleepMs: 0,
      ...own,
    });
    if (name === "distributor") {
      const publishQuorum = (): void =>
        void member.publishState({ writeQuorum: quorumOf(this.ingester.view) });
      // The first change that it sees is its own registration.
      for (const ring of [this.ingester, this.distributor]) ring.onChange(publishQuorum);
    }
    return member;
  }

  /** The membership of a component whose ring shards work. */
  shardingMember(name: "storeGateway" | "compactor" | "ruler"): RingMember {
    const options = { ...NO_WAIT, ...this.#context.config[`${name}Ring`] };
    const { heartbeatPeriodMs, heartbeatTimeoutMs, waitStabilityMinDurationMs } = options;
    const zoneAware = "zoneAwarenessEnabled" in options && options.zoneAwarenessEnabled;
    return this.#member(name, {
      heartbeatPeriodMs,
      observePeriodMs: this.#cluster.isSingleProcess ? 0 : waitStabilityMinDurationMs,
      observationsMax: Math.ceil(
        options.waitStabilityMaxDurationMs / Math.max(1, waitStabilityMinDurationMs),
      ),
      tokens: { tokenCount: SHARDING_TOKENS, zoneAware, heartbeatTimeoutMs },
      tokensFile: "tokensFilePath" in options ? options.tokensFilePath : undefined,
      finalSleepMs: 0,
    });
  }

  #watch(
    name: RingName,
    options: Omit<ConstructorParameters<typeof RingWatch>[0], "name" | "key" | "shardsMax">,
  ): RingWatch {
    const { clock } = this.#context.machine;
    return new RingWatch(
      { ...options, name: displayName(name), key: RING_KEYS[name], shardsMax: SHARDS_MAX },
      {
        store: this.#cluster.store,
        clock,
        logger: this.#logger,
        metrics: this.#metrics,
      },
    );
  }

  #member(
    name: RingName,
    options: Omit<RingMemberOptions, "id" | "zone" | "metadata" | "key"> & Partial<OwnEntry>,
  ): RingMember {
    const { config, machine } = this.#context;
    return new RingMember(
      {
        ...options,
        id: options.id ?? instanceId(name, config, machine.hostName),
        zone: zoneOf(name, config),
        metadata: withState(
          { muninn: BUILD.version, ...OWN_CAPABILITIES },
          {
            ...options.state,
            revision: BUILD.revision,
            querySlots: name === "querier" ? config.querier.maxConcurrent : undefined,
            replicationFactor: this[name].view.options.replicationFactor,
            retentionSeconds: Math.floor(config.tsdb.retentionPeriodMs / 1000),
          },
        ),
        key: RING_KEYS[name],
      },
      {
        store: this.#cluster.store,
        watch: this[name],
        files: machine.fileSystem,
        clock: machine.clock,
        logger: this.#logger,
        metrics: this.#metrics,
        announce: (instance) => this.#cluster.announce(RING_KEYS[name], instance),
        notify: (instance) => this.#cluster.notify(RING_KEYS[name], instance),
        exchangeWith: (id) => this.#cluster.fetchFrom(id),
        startedAtMs: (id) => this.#cluster.startedAtMs(id),
        volumeId: async () => await machine.volumeId?.(volumeFiles(config)),
      },
    );
  }
}

function infoAsDebug(logger: Logger): Logger {
  return {
    debug: (fields, message) => logger.debug(fields, message),
    info: (fields, message) => logger.debug(fields, message),
    warn: (fields, message) => logger.warn(fields, message),
    error: (fields, message) => logger.error(fields, message),
    child: (fields) => infoAsDebug(logger.child(fields)),
  };
}

function zoneOf(name: RingName, { ring, storeGatewayRing }: Config): string {
  const own = name === "storeGateway" ? storeGatewayRing.instanceAvailabilityZone : "";
  return own || ring.instanceAvailabilityZone;
}

/** On pages, in metrics and in the log. */
function displayName(name: RingName): string {
  return name === "storeGateway" ? "store-gateway" : name;
}

/** The advertised host:port: configured, or else detected. */
export function instanceAddress(
  { config, machine }: Context,
  name: RingName,
  bound: NetworkAddress | undefined,
): string {
  const own = name === "ingester" ? config.ring : config[`${name}Ring`];
  const boundHost = bound === undefined || isAnyHost(bound.host) ? "" : bound.host;
  const host =
    own.instanceAddr ||
    config.ring.instanceAddr ||
    boundHost ||
    interfaceHost(machine.network, interfaceChoice(config, own), bound !== undefined);
  const port = config.ring.instancePort || bound?.port || config.server.rpcListenPort;
  return addressText({ host, port });
}

function isAnyHost(host: string): boolean {
  return host === "" || host === "0.0.0.0" || host === "::";
}
