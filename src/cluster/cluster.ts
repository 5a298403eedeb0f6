/**
 * Gossip and the key-value store on top of it. Single-process mode has the same store without
 * gossip, so rings work the same there.
 */

import { maxOf } from "../base/arrays.ts";
import { must } from "../base/assert.ts";
import type { Timer } from "../base/clock.ts";
import { OpError } from "../base/errors.ts";
import { mapConcurrently } from "../base/map-concurrently.ts";
import { addressText } from "../base/network.ts";
import { isClusterMember } from "../config/cluster-checks.ts";
import type { Config } from "../config/config.ts";
import { Gossip } from "../gossip/gossip.ts";
import type { JoinOutcome } from "../gossip/join.ts";
import { KvStore } from "../gossip/kv/kv-store.ts";
import { newKvMetrics } from "../gossip/kv/metrics.ts";
import { KV_DEFAULTS } from "../gossip/kv/options.ts";
import { encodePairs } from "../gossip/kv/pairs.ts";
import type { ValueType } from "../gossip/kv/value-type.ts";
import type { Watch } from "../gossip/kv/watchers.ts";
import type { Member } from "../gossip/membership/member.ts";
import { newGossipMetrics } from "../gossip/metrics.ts";
import { publishReplacedEntries } from "../replication/replaced-entries.ts";
import { RingSnapshot, type RingSnapshotOptions } from "../replication/ring-snapshot.ts";
import { ringOf } from "../ring/descriptor.ts";
import { type Instance, isMember } from "../ring/instance.ts";
import { RING_VALUE } from "../ring/ring-value.ts";
import { Bootstrap, type BootstrapResult } from "./bootstrap.ts";
import type { Context } from "./context.ts";
import { FileVersions } from "./file-versions.ts";
import { changeLabel } from "./label-change.ts";
import { addressesOf, isLiveAt, others, parseMeta } from "./members.ts";
import { clusterLabel, gossipOptions, ingesterId, type MetaFlags, metaOf } from "./own-gossip.ts";
import { Reachability } from "./reachability.ts";
import { type Refusal, Refusals } from "./refusal.ts";
import { RING_KEYS, tokensFile } from "./ring-names.ts";
import { tokenFingerprints } from "./secrets.ts";

/** How long to wait for an urgent change to reach the other members. */
const NOTIFY_TIMEOUT_MS = 3_000;
/** Time for the others to apply a direct message. A process waits for it twice for each of its roles when it stops. */
const NOTIFY_GRACE_MS = 250;
const NOTIFY_CONCURRENCY = 64;
/** Bootstrap retry intervals: during startup, and afterwards in the background. */
const RETRY_MS_MAX = 500;
const BACKGROUND_RETRY_MS = 5_000;

export class Cluster {
  readonly store: KvStore;
  /** Undefined in single-process mode. */
  readonly gossip: Gossip | undefined;
  readonly reachability: Reachability | undefined;
  /** The same by the ids of the ruler ring. */
  readonly rulerReachability: Reachability | undefined;
  readonly otherReachability: Reachability | undefined;
  readonly fileVersions: FileVersions;
  /** The one that it sends. */
  label: string;
  /** Those that it accepts: its own first. */
  labels: readonly string[];
  #labelChange: Timer | undefined;
  readonly #config: Config["memberlist"];
  readonly #context: Context;
  readonly #startedAtMs: number;
  readonly #snapshots: readonly RingSnapshot[];
  readonly #refusals: Refusals | undefined;
  readonly #flags: MetaFlags = {};
  #refusal: Refusal | undefined;
  #failures: JoinOutcome["failures"] = [];
  #hasStarted = false;
  #bootstrap: Bootstrap | undefined;
  #rejoin: Timer | undefined;
  #backoffMs: number;
  #isSynced = false;
  #isStopped = false;
  #replacedWatch: Watch | undefined;

  constructor(context: Context, types: readonly ValueType<unknown>[]) {
    const { config, machine, registry } = context;
    this.#context = context;
    this.#startedAtMs = Math.floor(machine.clock.nowMs());
    this.#config = config.memberlist;
    this.#backoffMs = config.memberlist.minJoinBackoffMs;
    this.label = clusterLabel(config, context.explicit);
    this.labels = [this.label];
    const isInCluster = isClusterMember(config, (yaml) => context.explicit.has(yaml));
    const logger = machine.logger.child({ component: "gossip" });
    this.store = new KvStore(
      {
        ...KV_DEFAULTS,
        wholeFirst: true,
        retransmitMultiplier: config.memberlist.retransmitFactor,
        tombstoneAgeMs: config.memberlist.leftIngestersTimeoutMs,
        historyBytesMax: config.memberlist.messageHistoryBufferBytes,
      },
      {
        clock: machine.clock,
        metrics: newKvMetrics(registry, () => this.store.metricsState),
        types,
      },
    );
    this.gossip = isInCluster
      ? new Gossip(gossipOptions(context, this.label, this.#startedAtMs), {
          ...machine,
          logger,
          metrics: newGossipMetrics(registry, () => this.gossip ?? NO_MEMBERS),
          user: this.store,
        })
      : undefined;
    this.#refusals =
      this.gossip &&
      new Refusals(this.gossip, {
        tokens: tokenFingerprints(config),
        isLabelOfBucket:
          config.memberlist.clusterLabel === "" &&
          config.target.some((target) => target !== "distributor"),
      });
    this.fileVersions = new FileVersions(this.gossip, { clock: machine.clock, registry });
    this.reachability = this.gossip && new Reachability(this.gossip, machine.clock, "ingester");
    this.otherReachability = this.gossip && new Reachability(this.gossip, machine.clock);
    this.rulerReachability = this.gossip && new Reachability(this.gossip, machine.clock, "ruler");
    const deps = { store: this.store, files: machine.fileSystem, clock: machine.clock, logger };
    this.#snapshots = isInCluster
      ? snapshotOptions(context).map((ring) => new RingSnapshot(ring, deps))
      : [];
  }

  /** Before `start`: the cluster has had this label, which is not that of the bucket's location. `onSettled`: all peers have the new one. */
  changeLabelFrom(former: string, onSettled: () => void): void {
    const { gossip, label: own } = this;
    if (gossip === undefined) return;
    this.labels = [own, former];
    this.#labelChange = changeLabel(
      { former, own },
      { ...this.#context.machine, gossip },
      (label, isSettled) => {
        this.label = label;
        gossip.relabel(label, this.labels);
        if (isSettled) onSettled();
      },
    );
  }

  /** False until the initial sync: the rings may lack members. */
  get isSynced(): boolean {
    return this.isSingleProcess || this.#isSynced;
  }

  /** Why this member must not serve, although it has started: the others refuse it. */
  get refusal(): string | undefined {
    return this.#hasStarted ? this.#refusal?.text : undefined;
  }

  /** A single process needs neither ports nor replicas. */
  get isSingleProcess(): boolean {
    return this.gossip === undefined;
  }

  /**
   * Sends a ring entry to every member directly and waits for gossip, up to a timeout. In a rolling
   * restart the next ingester stops as soon as this one is back, and a member that gossip had
   * missed would see two of three down.
   */
  async announce(ringKey: string, instance: Instance): Promise<void> {
    if (this.gossip === undefined || this.gossip.liveCount < 2) return;
    const hasSamples = ringKey === RING_KEYS.ingester || ringKey === RING_KEYS.sidecar;
    await Promise.all([
      this.notify(ringKey, instance),
      this.store.waitUntilSent(hasSamples ? NOTIFY_TIMEOUT_MS : NOTIFY_GRACE_MS),
    ]);
  }

  /** Like `announce`, without waiting for gossip. */
  async notify(ringKey: string, instance: Instance): Promise<void> {
    if (this.gossip === undefined) return;
    const value = RING_VALUE.encode(ringOf([instance]));
    const message = encodePairs([{ key: ringKey, type: RING_VALUE.id, value }]);
    await this.#sendToEach(this.gossip, message);
  }

  /** Exchanges the full state with this ingester. False if it is unreachable. */
  async fetchFrom(ingesterId: string): Promise<boolean> {
    const { gossip } = this;
    if (gossip === undefined) return true;
    const addresses = (members: readonly Member[]): string[] =>
      addressesOf(members.filter(({ meta }) => parseMeta(meta)["ingester"] === ingesterId));
    // After a partition it counts as dead, and after a long one gossip has forgotten it.
    if (addresses(gossip.members).length === 0) await gossip.join(this.#config.joinMembers);
    const live = addresses(others(gossip));
    return (await gossip.join(live.length > 0 ? live : addresses(gossip.members))).joined > 0;
  }

  /** When the latest process of this ingester started, by its own clock; 0 if it does not say. */
  startedAtMs(ingesterId: string): number {
    const metas = (this.gossip?.members ?? []).map(({ meta }) => parseMeta(meta));
    const own = metas.filter((meta) => meta["ingester"] === ingesterId);
    return maxOf([0, ...own.map((meta) => Number(meta["started_ms"]) || 0)]);
  }

  async #sendToEach(gossip: Gossip, message: Uint8Array): Promise<void> {
    const { clock, logger } = this.#context.machine;
    const untilMs = clock.monotonicMs() + NOTIFY_TIMEOUT_MS;
    await mapConcurrently(others(gossip), NOTIFY_CONCURRENCY, async (member) => {
      const leftMs = untilMs - clock.monotonicMs();
      try {
        if (leftMs > 0) await gossip.sendReliably(member, message, leftMs);
      } catch (err) {
        logger.debug(
          { err, node: member.name },
          "failed to notify a member directly; gossip will propagate the change",
        );
      }
    });
  }

  /** Starts listening and bootstraps from the seeds. */
  async start(): Promise<void> {
    const { gossip } = this;
    if (gossip === undefined) return;
    const { logger } = this.#context.machine;
    // Before the join, which may overwrite entries of the snapshot.
    this.#replacedWatch = publishReplacedEntries(this.store, RING_KEYS.ingester);
    for (const snapshot of this.#snapshots) await snapshot.start();
    try {
      await gossip.start();
    } catch (error) {
      const where = `${this.#config.bindAddr}:${this.#config.bindPort}`;
      throw cannotGossip(error, where);
    }
    logger.info(
      { address: addressText(gossip.address), node: gossip.status.nodeName, label: this.label },
      "gossip is listening",
    );
    const { joinMembers, minJoinBackoffMs } = this.#config;
    const result = await this.#runBootstrap(gossip, Math.min(minJoinBackoffMs, RETRY_MS_MAX));
    if (result.decision === "other-bucket")
      throw new OpError("bucket-not-shared", must(this.#refusal, "it has a cause").text);
    const hasPeers = this.#report(result);
    this.#hasStarted = true;
    // Deferred, so that gossip is not re-entered.
    gossip.onMemberChange(() => queueMicrotask(() => this.#reviewRefusals()));
    if (!this.#isStopped) for (const snapshot of this.#snapshots) snapshot.onJoined();
    if (result.decision === "unsynced") void this.#retryBootstrap(gossip);
    else this.#markSynced();
    if (!hasPeers) this.#joinFirstSender(gossip);
    if (joinMembers.length > 0) this.#rejoinLater(!hasPeers);
  }

  /**
   * A sole seed has no peer to join after a restart, and the next state exchange may be 30 s away.
   */
  #joinFirstSender(gossip: Gossip): void {
    let isJoining = false;
    const join = async (address: string): Promise<void> => {
      isJoining = true;
      if ((await gossip.join([address])).joined > 0) listening.cancel();
      isJoining = false;
    };
    const listening = gossip.onPacket((from) => {
      if (!isJoining && !this.#isStopped) void join(addressText(from));
    });
  }

  #runBootstrap(gossip: Gossip, retryMs: number): Promise<BootstrapResult> {
    const { clock } = this.#context.machine;
    const { joinMembers } = this.#config;
    const isIngester = ingesterId(this.#context) !== undefined;
    this.#bootstrap = new Bootstrap(
      { joinMembers, retryMs, isIngester },
      {
        gossip,
        clock,
        ingestersWithData: () => this.#otherIngestersWithData,
        refusal: (failures) => this.#noteRefusal(this.#refusals?.atStart(failures)),
      },
    );
    return this.#bootstrap.run();
  }

  /** Until the initial sync, the bootstrap does this. */
  #reviewRefusals(): void {
    if (this.#isSynced) this.#noteRefusal(this.#refusals?.whileRunning(this.#failures));
  }

  #noteRefusal(refusal: Refusal | undefined): Refusal | undefined {
    const { logger } = this.#context.machine;
    if (refusal?.text !== this.#refusal?.text) {
      if (refusal === undefined) logger.info({}, "the other members no longer refuse this one");
      else logger.warn({}, `not ready: ${refusal.text}`);
    }
    this.#refusal = refusal;
    return refusal;
  }

  /** Until this succeeds, the process must not advertise that it is synced. */
  async #retryBootstrap(gossip: Gossip): Promise<void> {
    while (!this.#isStopped) {
      const { decision } = await this.#runBootstrap(gossip, BACKGROUND_RETRY_MS);
      if (decision === "unsynced" || decision === "other-bucket") continue;
      this.#markSynced();
      return;
    }
  }

  #markSynced(): void {
    this.#isSynced = true;
    this.#reviewRefusals();
    this.advertise({ settled: "yes" });
  }

  /** Adds to this member's gossip metadata. */
  advertise(flags: MetaFlags): void {
    const { gossip } = this;
    if (gossip === undefined || this.#isStopped) return;
    Object.assign(this.#flags, flags);
    const meta = metaOf(this.#context, this.#startedAtMs, this.#flags);
    void gossip.updateMeta(meta, NOTIFY_TIMEOUT_MS);
    this.fileVersions.review();
  }

  /** Logs the result. False if no member has responded. */
  #report({ decision, outcome }: BootstrapResult): boolean {
    const { logger } = this.#context.machine;
    const { joined, failures } = outcome;
    if (decision === "synced") {
      logger.info({ joined, failed: failures.length }, "joined the gossip cluster");
    } else if (decision === "new-cluster") {
      if (joined > 0) logger.info({ joined }, "joined a new gossip cluster");
    } else {
      if (joined === 0 && this.#config.abortIfClusterJoinFails) throw joinFailed(outcome);
      logger.warn(
        { joined, reasons: failuresText(outcome) },
        "no member has provided the cluster state yet; continuing and retrying (normal for the first members)",
      );
    }
    return joined > 0;
  }

  /** Leaves the cluster. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#bootstrap?.cancel();
    this.#rejoin?.cancel();
    this.#labelChange?.cancel();
    if (this.gossip === undefined) return;
    await this.gossip.leave(Math.min(this.#config.leaveTimeoutMs, NOTIFY_TIMEOUT_MS));
    await this.gossip.stop();
    this.#replacedWatch?.cancel();
    for (const snapshot of this.#snapshots) await snapshot.stop();
  }

  /** A status text during bootstrap. */
  get progress(): string | undefined {
    return this.#bootstrap?.progress;
  }

  get #otherIngestersWithData(): string[] {
    const own = ingesterId(this.#context);
    return [...this.store.get(RING_KEYS.ingester, RING_VALUE).values()]
      .filter((instance) => isMember(instance) && instance.hasData && instance.id !== own)
      .map(({ id }) => id);
  }

  /** With backoff while no member responds; then periodically, to heal partitions. */
  #rejoinLater(isIsolated: boolean): void {
    const { rejoinIntervalMs, maxJoinBackoffMs, minJoinBackoffMs } = this.#config;
    if (this.#isStopped || (!isIsolated && rejoinIntervalMs === 0)) return;
    const delayMs = isIsolated ? this.#backoffMs : rejoinIntervalMs;
    this.#backoffMs = isIsolated
      ? Math.min(2 * this.#backoffMs, maxJoinBackoffMs)
      : minJoinBackoffMs;
    this.#rejoin = this.#context.machine.clock.after(delayMs, () => void this.#joinAgain());
  }

  async #joinAgain(): Promise<void> {
    const { gossip } = this;
    if (this.#isStopped || gossip === undefined) return;
    const skips = (address: string): boolean => isLiveAt(gossip, address);
    this.#failures = (await gossip.join(this.#config.joinMembers, { skips })).failures;
    this.#reviewRefusals();
    this.#rejoinLater(gossip.liveCount < 2);
  }
}

/** Ingesters and sidecars persist their two rings, for a restart of the whole cluster. */
function snapshotOptions(context: Context): RingSnapshotOptions[] {
  const { config } = context;
  const isIngester = ingesterId(context) !== undefined;
  if (!isIngester && !config.target.includes("sidecar")) return [];
  const path = isIngester ? tokensFile(config) : `${config.sidecar.tsdbPath}/muninn`;
  const ageMsMax = config.memberlist.leftIngestersTimeoutMs;
  return [
    {
      file: `${path}.ring`,
      key: RING_KEYS.ingester,
      ageMsMax,
      ownId: ingesterId(context),
    },
    { file: `${path}.sidecar-ring`, key: RING_KEYS.sidecar, ageMsMax },
  ];
}

function joinFailed(outcome: JoinOutcome): OpError {
  return new OpError(
    "join-failed",
    `failed to join the gossip cluster: ${failuresText(outcome)}; see -memberlist.join (with -memberlist.abort-if-join-fails=false the process starts anyway and keeps retrying)`,
  );
}

const NO_MEMBERS = { liveCount: 0, healthScore: 0 };

function failuresText({ failures }: JoinOutcome): string {
  return failures.map(({ target, reason }) => `${target}: ${reason}`).join("; ");
}

function cannotGossip(error: unknown, where: string): unknown {
  const code = error instanceof Error && "code" in error ? String(error.code) : "";
  if (code !== "EADDRINUSE" && code !== "EADDRNOTAVAIL" && code !== "EACCES") return error;
  return new OpError(
    "listen-failed",
    `cannot listen for gossip on ${where} (${code}); see -memberlist.bind-addr and -memberlist.bind-port`,
    {},
    { cause: error },
  );
}
