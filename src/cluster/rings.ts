/** The rings that a process follows, and those of which it is a member. */

import manifest from "../../package.json" with { type: "json" };
import { minOf } from "../base/arrays.ts";
import type { Logger } from "../base/logger.ts";
import { addressText, type NetworkAddress } from "../base/network.ts";
import type { Config } from "../config/config.ts";
import { RETENTION_METADATA_KEY } from "../querier/sources/ingesters/complete-since.ts";
import { CONCURRENCY_METADATA_KEY } from "../query-frontend/scheduler/querier-pool.ts";
import { membersLacking, OWN_CAPABILITIES } from "../replication/capabilities.ts";
import { RingCatchUp } from "../replication/ring-digest.ts";
import { RingMember, type RingMemberOptions } from "../replication/ring-member.ts";
import { REPLICA_RULES } from "../replication/rules.ts";
import { DISTRIBUTOR_QUORUM_FACT } from "../replication/state.ts";
import { type Quorum, quorumOf, quorumText, weakestQuorum } from "../replication/write-quorums.ts";
import { newRingMetrics, type RingMetrics } from "../ring/metrics.ts";
import { RingWatch } from "../ring/ring-watch.ts";
import type { Cluster } from "./cluster.ts";
import type { Context } from "./context.ts";
import { interfaceChoice, interfaceHost } from "./interfaces.ts";
import { instanceId, RING_KEYS, type RingName, tokensFile } from "./ring-names.ts";
import { SeedWatch } from "./seed-watch.ts";

/** A tenant's shard takes some kilobytes for each instance in it. */
const SHARDS_MAX = 2_000;
/** Components whose ring says only who is there. */
const SERVICE_TOKENS = 1;
/** Those that share out work: any of them can do all of it, so the shares need not be equal to the last percent. */
const SHARING_TOKENS = 128;

/** In place of the configured name, and beside the usual `versions`. */
interface OwnEntry {
  readonly id: string;
  readonly versions: Readonly<Record<string, string>>;
}

export class Rings {
  readonly ingester: RingWatch;
  readonly distributor: RingWatch;
  readonly querier: RingWatch;
  readonly storeGateway: RingWatch;
  readonly compactor: RingWatch;
  readonly sidecar: RingWatch;
  /** With the ring of an ingester that has answered a query. */
  readonly catchUp: RingCatchUp;
  readonly #context: Context;
  readonly #cluster: Cluster;
  readonly #logger: Logger;
  readonly #metrics: RingMetrics;
  #lacking: { readonly version: number; readonly members: readonly string[] } | undefined;
  #seedWatch: SeedWatch | undefined;
  #weakest: { readonly version: number; readonly quorum: Quorum } | undefined;

  constructor(context: Context, cluster: Cluster) {
    const { ring, distributorRing, querierRing, storeGatewayRing, compactorRing } = context.config;
    this.#context = context;
    this.#cluster = cluster;
    const logger = context.machine.logger.child({ component: "ring" });
    // Who is alone need not read that each of its parts has joined itself.
    this.#logger = cluster.isAlone ? newsAsDetails(logger) : logger;
    this.#metrics = newRingMetrics(context.registry);
    this.ingester = this.#watch("ingester", {
      heartbeatTimeoutMs: ring.heartbeatTimeoutMs,
      // One process holds every sample once, whatever factor a cluster's configuration asks for.
      replicationFactor: cluster.isAlone ? 1 : ring.replicationFactor,
      zoneAware: ring.zoneAwarenessEnabled,
      excludedZones: ring.excludedZones,
      replicas: REPLICA_RULES,
      keptMs: context.config.tsdb.retentionPeriodMs,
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
      replicationFactor: cluster.isAlone ? 1 : storeGatewayRing.replicationFactor,
      zoneAware: storeGatewayRing.zoneAwarenessEnabled,
      heartbeatTimeoutMs: storeGatewayRing.heartbeatTimeoutMs,
    });
    this.compactor = this.#watch("compactor", {
      ...service,
      heartbeatTimeoutMs: compactorRing.heartbeatTimeoutMs,
    });
    this.sidecar = this.#watch("sidecar", {
      ...service,
      heartbeatTimeoutMs: context.config.sidecarRing.heartbeatTimeoutMs,
      // Nobody else has its samples: without its entry, queries would leave them out silently.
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
      this.sidecar,
    ];
  }

  /**
   * Members that cannot handle native histograms: an old compactor loses them, and no old ingester can open a WAL that has them.
   * Asked for every push.
   */
  get lackingHistograms(): readonly string[] {
    const rings = this.all.filter((ring) => ring !== this.sidecar);
    const version = rings.reduce((sum, ring) => sum + ring.version, 0);
    if (this.#lacking?.version !== version) {
      this.#lacking = { version, members: membersLacking(rings, "histograms") };
    }
    return this.#lacking.members;
  }

  /** Under which a push may be acknowledged now. Asked for every push. */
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

  start(): void {
    for (const ring of this.all) ring.start();
  }

  stop(): void {
    this.#seedWatch?.stop();
    for (const ring of this.all) ring.stop();
  }

  /** The membership of this process's ingester. */
  ingesterMember(): RingMember {
    const { ring, memberlist } = this.#context.config;
    const { gossip, store } = this.#cluster;
    const member = this.#member("ingester", {
      seeds: gossip && memberlist.joinMembers,
      heartbeatPeriodMs: ring.heartbeatPeriodMs,
      // Nobody can join a process that is alone: there is nothing to see.
      observePeriodMs: this.#cluster.isAlone ? 0 : ring.observePeriodMs,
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

  /** The membership of a component without data: others count it. */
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
      const tellQuorum = (): void =>
        void member.tellFacts({
          [DISTRIBUTOR_QUORUM_FACT]: quorumText(quorumOf(this.ingester.view)),
        });
      // Its own entering is the first change of its ring that it follows.
      for (const ring of [this.ingester, this.distributor]) ring.onChange(tellQuorum);
    }
    return member;
  }

  /** The membership of a component whose ring shares out work. */
  sharingMember(name: "storeGateway" | "compactor"): RingMember {
    const options = this.#context.config[`${name}Ring`];
    const { heartbeatPeriodMs, heartbeatTimeoutMs, waitStabilityMinDurationMs } = options;
    const zoneAware = "zoneAwarenessEnabled" in options && options.zoneAwarenessEnabled;
    return this.#member(name, {
      heartbeatPeriodMs,
      observePeriodMs: this.#cluster.isAlone ? 0 : waitStabilityMinDurationMs,
      observationsMax: Math.ceil(
        options.waitStabilityMaxDurationMs / Math.max(1, waitStabilityMinDurationMs),
      ),
      tokens: { tokenCount: SHARING_TOKENS, zoneAware, heartbeatTimeoutMs },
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
      { ...options, name: shownName(name), key: RING_KEYS[name], shardsMax: SHARDS_MAX },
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
    options: Omit<RingMemberOptions, "id" | "zone" | "versions" | "key"> & Partial<OwnEntry>,
  ): RingMember {
    const { config, machine } = this.#context;
    return new RingMember(
      {
        ...options,
        id: options.id ?? instanceId(name, config, machine.hostName),
        zone: zoneOf(name, config),
        versions: {
          ...options.versions,
          ...(name === "querier"
            ? { [CONCURRENCY_METADATA_KEY]: String(config.querier.maxConcurrent) }
            : {}),
          muninn: manifest.version,
          ...OWN_CAPABILITIES,
          replication_factor: String(this[name].view.options.replicationFactor),
          // Queriers plan by it.
          [RETENTION_METADATA_KEY]: String(Math.floor(config.tsdb.retentionPeriodMs / 1000)),
        },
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
        tell: (instance) => this.#cluster.tell(RING_KEYS[name], instance),
        exchangeWith: (id) => this.#cluster.fetchFrom(id),
      },
    );
  }
}

function newsAsDetails(logger: Logger): Logger {
  return {
    debug: (fields, message) => logger.debug(fields, message),
    info: (fields, message) => logger.debug(fields, message),
    warn: (fields, message) => logger.warn(fields, message),
    error: (fields, message) => logger.error(fields, message),
    child: (fields) => newsAsDetails(logger.child(fields)),
  };
}

function zoneOf(name: RingName, { ring, storeGatewayRing }: Config): string {
  const own = name === "storeGateway" ? storeGatewayRing.instanceAvailabilityZone : "";
  return own || ring.instanceAvailabilityZone;
}

/** On pages, in metrics and in the log. */
function shownName(name: RingName): string {
  return name === "storeGateway" ? "store-gateway" : name;
}

/** host:port where others reach this process: as the operator says, or as far as we can see. */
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
