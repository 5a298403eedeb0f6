/** The processes of one run, and what can be done to them. */
import type { Logger } from "../../src/base/logger.ts";
import { SeededRandom } from "../../src/base/random.ts";
import type { Config } from "../../src/config/config.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { writeTokenFile } from "../../src/replication/token-file.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { SimNetwork } from "../testkit/sim-network.ts";
import type { RunPlan } from "./plan.ts";
import { SimBucket } from "./sim-bucket.ts";
import { SimClock } from "./sim-clock.ts";
import { INDEX_REFRESH_MS } from "./sim-compactor.ts";
import { type Role, type SimMachine, SimProcess } from "./sim-process.ts";
import { SimRpc } from "./sim-rpc.ts";

export interface SimNode {
  readonly number: number;
  readonly role: Role;
  /** Name, host and zone count from the next start. */
  name: string;
  host: string;
  zone: number;
  disk: MemoryFileSystem;
  process: SimProcess | undefined;
  state: "down" | "starting" | "up" | "stopping" | "gone";
  starts: number;
  /** Counts reboots and replaced disks. */
  volume: number;
}

/** What a process is started with. */
export interface Settings {
  replicationFactor: number;
  zoneAware: boolean;
  shardSize: number;
}

export const TOKENS_FILE = "data/tokens";
const TOKENS = 32;
/** Ten seconds for the bucket, and the rest to join the ring. */
const START_MS_MAX = 15_000;
/** Resolves to two of the ingesters. */
const SEEDS_NAME = "seeds.sim";

/** Heartbeats and timeouts are shorter than in life, in about the same proportions. */
export const HEARTBEAT_TIMEOUT_MS = 6_000;
export const AUTO_FORGET_PERIODS = 3;

export class SimCluster {
  readonly plan: RunPlan;
  readonly clock = new SimClock();
  readonly network: SimNetwork;
  readonly rpc: SimRpc;
  readonly bucket = new MemoryBucket(this.clock);
  readonly bucketAccess = new SimBucket(this.bucket, this.clock);
  /** Starts that took too long while the bucket failed. */
  readonly lateStarts: string[] = [];
  /** A copied disk started while its original was down, which is a restore from a snapshot. */
  hasRestoredCopy = false;
  readonly settings: Settings;
  readonly nodes: SimNode[] = [];
  readonly notifications: SimMachine["notifications"] = [];
  readonly #logger: Logger;
  readonly #chance: SeededRandom;
  #names = 0;
  #hosts = 0;

  constructor(plan: RunPlan, logger: Logger) {
    this.plan = plan;
    this.#logger = logger;
    this.#chance = new SeededRandom(plan.seed ^ 0x5eed);
    this.network = new SimNetwork(plan.network, {
      clock: this.clock,
      random: new SeededRandom(plan.seed ^ 0x0e7),
    });
    this.rpc = new SimRpc(this.network, this.clock);
    const roles: Role[] = [
      ...Array.from({ length: plan.ingesters }, () => "ingester" as const),
      ...Array.from({ length: plan.distributors }, () => "distributor" as const),
      "querier",
      ...Array.from(
        // Planned changes and repair upload blocks.
        { length: plan.operations !== undefined || plan.repairs ? plan.distributors : 0 },
        () => "store-gateway" as const,
      ),
    ];
    const { replicationFactor = 3, zones, shardSize } = plan;
    this.settings = { replicationFactor, zoneAware: zones > 1, shardSize };
    for (const [number, role] of roles.entries()) this.add(role, number % zones);
  }

  /** Not started yet. */
  add(role: Role, zone: number, disk = new MemoryFileSystem()): SimNode {
    const node: SimNode = {
      number: this.nodes.length,
      role,
      name: this.newName(role),
      host: this.newHost(),
      zone,
      disk,
      process: undefined,
      state: "down",
      starts: 0,
      volume: 0,
    };
    this.nodes.push(node);
    return node;
  }

  /** Gives the ingesters the token files of a life that began two days ago. */
  async age(): Promise<void> {
    for (const { disk, number } of this.ingesters) {
      const tokens = Uint32Array.from({ length: TOKENS }, () => this.#chance.uint32()).sort();
      const registeredAtMs = this.clock.nowMs() - 2 * 86_400_000 + 60_000 * number;
      await disk.makeDirectory("data");
      await writeTokenFile(disk, TOKENS_FILE, { tokens, registeredAtMs, quorums: "" });
    }
  }

  newName(role: Role): string {
    return `${role}-${this.#names++}`;
  }

  newHost(): string {
    return `10.0.0.${++this.#hosts}`;
  }

  get live(): SimNode[] {
    return this.nodes.filter(({ state }) => state !== "gone");
  }

  get ingesters(): SimNode[] {
    return this.live.filter(({ role }) => role === "ingester");
  }

  sleep(forMs: number): Promise<void> {
    return new Promise((resolve) => void this.clock.after(forMs, resolve));
  }

  node(number: number): SimNode {
    return this.nodes[number] as SimNode;
  }

  up(role: Role): SimNode[] {
    return this.nodes.filter((node) => node.role === role && node.state === "up");
  }

  /** Resolves when the process is ready, or was killed before. `isAlone`: as a single process, with a distributor. */
  async start(node: SimNode, isAlone = false): Promise<void> {
    if (node.state !== "down") return;
    this.#updateSeeds();
    node.state = "starting";
    const starts = ++node.starts;
    const process = new SimProcess(
      {
        name: node.name,
        role: node.role,
        host: node.host,
        config: configOf(this.plan, this.settings, node, isAlone),
        isAlone,
        seed: this.plan.seed * 1000 + node.number * 50 + node.starts,
        skewMs: this.plan.skewsMs[node.number] ?? 0,
        disk: node.disk,
        volumeId: `${node.number}/${node.volume}`,
      },
      {
        clock: this.clock,
        network: this.network,
        rpc: this.rpc,
        bucket: this.bucketAccess.connect(
          node.number,
          () => node.starts !== starts || node.process === undefined,
        ),
        logger: this.#logger,
        notifications: this.notifications,
      },
    );
    node.process = process;
    const deadline = this.clock.after(START_MS_MAX, () => {
      if (this.bucketAccess.fault === undefined) return;
      this.lateStarts.push(`${node.name} was not ready after ${START_MS_MAX} ms of a bucket fault`);
    });
    await process.unlessKilled(process.start()).finally(() => deadline.cancel());
    if (node.process === process && node.state === "starting") node.state = "up";
  }

  async stop(node: SimNode): Promise<void> {
    const { process } = node;
    if (node.state !== "up" || process === undefined) return;
    node.state = "stopping";
    await process.unlessKilled(process.stop());
    if (node.process === process) this.#end(node, process);
  }

  kill(node: SimNode): void {
    const { process } = node;
    if (process === undefined || node.state === "gone") return;
    node.disk = node.disk.copy();
    this.#end(node, process);
  }

  /** For good. */
  discard(node: SimNode): void {
    this.kill(node);
    node.state = "gone";
    this.#updateSeeds();
  }

  #updateSeeds(): void {
    const hosts = this.ingesters.slice(0, 2).map(({ host }) => host);
    this.network.names.set(SEEDS_NAME, hosts);
  }

  powerCut(node: SimNode): void {
    const { process } = node;
    if (process === undefined || node.state === "gone") return;
    node.disk = node.disk.crash(this.#chance);
    node.volume++;
    this.#end(node, process);
  }

  loseDisk(node: SimNode, replacement = new MemoryFileSystem()): void {
    if (node.state === "gone") return;
    this.kill(node);
    node.disk = replacement;
    node.volume++;
  }

  async damageWal({ disk, state }: SimNode): Promise<void> {
    const names = state === "down" ? await disk.list("data/wal").catch(() => []) : [];
    const segments = names.filter((name) => /^\d+$/.test(name));
    if (segments.length === 0) return;
    const path = `data/wal/${segments[this.#chance.uint32() % segments.length]}`;
    const { sizeBytes } = await disk.stat(path);
    if (sizeBytes > 0) disk.corrupt(path, this.#chance.uint32() % sizeBytes, 0xff);
  }

  #end(node: SimNode, process: SimProcess): void {
    process.kill();
    node.process = undefined;
    node.state = "down";
  }
}

function configOf(plan: RunPlan, settings: Settings, node: SimNode, isAlone: boolean): Config {
  const defaults = defaultConfig();
  const heartbeats = { heartbeatPeriodMs: 1_500, heartbeatTimeoutMs: HEARTBEAT_TIMEOUT_MS };
  // Gossip about heartbeats is most of the CPU of a run, and little depends on those of the other rings.
  const rareHeartbeats = { heartbeatPeriodMs: 10_000, heartbeatTimeoutMs: 60_000 };
  const hasRuler = plan.rulers === true && node.role === "ingester" && !isAlone;
  return {
    ...defaults,
    target: hasRuler ? [node.role, "ruler"] : [isAlone ? "all" : node.role],
    dataDir: "data",
    server: { ...defaults.server },
    storage: { ...defaults.storage, backend: "s3" },
    storeGateway: {
      ...defaults.storeGateway,
      syncDir: "data/sync",
      ...(plan.deletions && { syncIntervalMs: INDEX_REFRESH_MS }),
    },
    limits: {
      ...defaults.limits,
      acceptHaSamples: plan.haFailoverAtMs !== undefined,
      haTrackerUpdateTimeoutMs: 1_500,
      haTrackerUpdateTimeoutJitterMaxMs: 0,
      haTrackerFailoverTimeoutMs: 4_000,
      adminApiEnabled: plan.deletions !== undefined,
      ingestionRate: 1e9,
      ingestionBurstSize: 1e9,
      ingestionTenantShardSize: settings.shardSize,
    },
    tsdb: {
      ...defaults.tsdb,
      dir: "data/tsdb",
      ...(plan.deletions && {
        retentionPeriodMs: plan.deletions.localRetentionMs,
        shipIntervalMs: 2_000,
      }),
    },
    ingester: {
      ...defaults.ingester,
      repair: { ...defaults.ingester.repair, enabled: plan.repairs === true },
      wal: {
        ...defaults.ingester.wal,
        dir: "data/wal",
        sync: plan.walSync,
        onCorruption: "quarantine",
      },
    },
    ring: {
      ...defaults.ring,
      ...heartbeats,
      instanceId: node.name,
      instanceAvailabilityZone: settings.zoneAware ? `zone-${node.zone}` : "",
      zoneAwarenessEnabled: settings.zoneAware,
      replicationFactor: settings.replicationFactor,
      numTokens: TOKENS,
      tokensFilePath: TOKENS_FILE,
      observePeriodMs: 1_000,
      autoForgetUnhealthyPeriods: AUTO_FORGET_PERIODS,
    },
    distributorRing: { ...defaults.distributorRing, ...rareHeartbeats, instanceId: node.name },
    querierRing: { ...defaults.querierRing, ...rareHeartbeats, instanceId: node.name },
    rulerRing: { ...defaults.rulerRing, ...rareHeartbeats, instanceId: node.name },
    storeGatewayRing: {
      ...defaults.storeGatewayRing,
      ...rareHeartbeats,
      tokensFilePath: "data/gateway-tokens",
      waitStabilityMinDurationMs: 500,
    },
    memberlist: {
      ...defaults.memberlist,
      nodeName: node.name,
      bindAddr: node.host,
      bindPort: 7946,
      joinMembers: [SEEDS_NAME],
      clusterLabel: "sim",
      compressionEnabled: false,
      gossipIntervalMs: 400,
      retransmitFactor: 2,
      messageHistoryBufferBytes: 0,
      pullPushIntervalMs: 5_000,
      rejoinIntervalMs: 5_000,
      streamTimeoutMs: 2_000,
      minJoinBackoffMs: 500,
      maxJoinBackoffMs: 2_000,
    },
  };
}
