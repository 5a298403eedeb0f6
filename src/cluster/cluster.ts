/**
 * What holds the members of a cluster together: gossip, and the key-value store on it. A process that is alone has the
 * same store without gossip, so rings work the same in it.
 */
import { createHash } from "node:crypto";
import type { Timer } from "../base/clock.ts";
import { OpError } from "../base/errors.ts";
import { mapConcurrently } from "../base/map-concurrently.ts";
import { addressText } from "../base/network.ts";
import { isClusterMember } from "../config/cluster-checks.ts";
import type { Config } from "../config/config.ts";
import { Keyring } from "../gossip/codec/keyring.ts";
import { Gossip } from "../gossip/gossip.ts";
import type { JoinOutcome } from "../gossip/join.ts";
import { KvStore } from "../gossip/kv/kv-store.ts";
import { newKvMetrics } from "../gossip/kv/metrics.ts";
import { KV_DEFAULTS } from "../gossip/kv/options.ts";
import { encodePairs } from "../gossip/kv/pairs.ts";
import type { ValueType } from "../gossip/kv/value-type.ts";
import type { Member } from "../gossip/membership/member.ts";
import { newGossipMetrics } from "../gossip/metrics.ts";
import { GOSSIP_DEFAULTS, type GossipOptions } from "../gossip/options.ts";
import { RingMemory, type RingMemoryOptions } from "../replication/ring-snapshot.ts";
import { ringOf } from "../ring/descriptor.ts";
import { type Instance, isMember } from "../ring/instance.ts";
import { RING_VALUE } from "../ring/ring-value.ts";
import { Acquaintance, type Acquainted } from "./acquaintance.ts";
import type { Context } from "./context.ts";
import { interfaceChoice } from "./interfaces.ts";
import { addressesOf, isLiveAt, metaTexts, others } from "./members.ts";
import { Reachability } from "./reachability.ts";
import { instanceId, RING_KEYS, tokensFile } from "./ring-names.ts";

/** How long a change that others must know of is given to reach them. */
const TELL_TIMEOUT_MS = 3_000;
const TELL_AT_ONCE_MAX = 64;
/** How often a starting process asks for somebody who knows the cluster, and how often one that has gone on without. */
const RETRY_MS_MAX = 500;
const ASK_AGAIN_MS = 5_000;
export class Cluster {
  readonly store: KvStore;
  /** Undefined in a process that is alone. */
  readonly gossip: Gossip | undefined;
  readonly reachability: Reachability | undefined;
  readonly label: string;
  readonly #config: Config["memberlist"];
  readonly #context: Context;
  readonly #memories: readonly RingMemory[];
  #acquaintance: Acquaintance | undefined;
  #rejoin: Timer | undefined;
  #backoffMs: number;
  #isSettled = false;
  #isStopped = false;

  constructor(context: Context, types: readonly ValueType<unknown>[]) {
    const { config, machine, registry } = context;
    this.#context = context;
    this.#config = config.memberlist;
    this.#backoffMs = config.memberlist.minJoinBackoffMs;
    this.label = clusterLabel(config, context.explicit);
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
      ? new Gossip(gossipOptions(context, this.label), {
          ...machine,
          logger,
          metrics: newGossipMetrics(registry, () => this.gossip ?? NOBODY),
          user: this.store,
        })
      : undefined;
    this.reachability = this.gossip && new Reachability(this.gossip, machine.clock);
    const deps = { store: this.store, files: machine.fileSystem, clock: machine.clock, logger };
    this.#memories = isInCluster
      ? keptRings(context).map((ring) => new RingMemory(ring, deps))
      : [];
  }

  /** False while it goes on without anybody who knows the cluster: the rings may have members that it has not heard of. */
  get knowsCluster(): boolean {
    return this.isAlone || this.#isSettled;
  }

  /** This process is the whole cluster, and needs neither ports nor replicas. */
  get isAlone(): boolean {
    return this.gossip === undefined;
  }

  /**
   * Resolves when the other members have been told of an instance that is in our store, or cannot be told soon. Each one is told itself: in a
   * rolling restart the next ingester goes as soon as this one is back, and whom gossip had passed by would find two of three away.
   */
  async announce(ringKey: string, instance: Instance): Promise<void> {
    if (this.gossip === undefined || this.gossip.liveCount < 2) return;
    await Promise.all([this.tell(ringKey, instance), this.store.waitUntilSent(TELL_TIMEOUT_MS)]);
  }

  /** The same without waiting for gossip. */
  async tell(ringKey: string, instance: Instance): Promise<void> {
    if (this.gossip === undefined) return;
    const value = RING_VALUE.encode(ringOf([instance]));
    const message = encodePairs([{ key: ringKey, type: RING_VALUE.id, value }]);
    await this.#sendToEach(this.gossip, message);
  }

  /** Exchanges all values with this ingester. False: it cannot be reached. */
  async fetchFrom(ingesterId: string): Promise<boolean> {
    const { gossip } = this;
    if (gossip === undefined) return true;
    const addresses = (members: readonly Member[]): string[] =>
      addressesOf(members.filter(({ meta }) => metaTexts(meta)["ingester"] === ingesterId));
    // After a partition it counts as dead, and after a long one gossip has forgotten it.
    if (addresses(gossip.members).length === 0) await gossip.join(this.#config.joinMembers);
    const live = addresses(others(gossip));
    return (await gossip.join(live.length > 0 ? live : addresses(gossip.members))).joined > 0;
  }

  async #sendToEach(gossip: Gossip, message: Uint8Array): Promise<void> {
    const { clock, logger } = this.#context.machine;
    const untilMs = clock.monotonicMs() + TELL_TIMEOUT_MS;
    await mapConcurrently(others(gossip), TELL_AT_ONCE_MAX, async (member) => {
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

  /** Listens, and asks those of `join_members` that answer for what they know. */
  async start(): Promise<void> {
    const { gossip } = this;
    if (gossip === undefined) return;
    const { logger } = this.#context.machine;
    for (const memory of this.#memories) await memory.start();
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
    const acquainted = await this.#getAcquainted(gossip, Math.min(minJoinBackoffMs, RETRY_MS_MAX));
    const isKnown = this.#report(acquainted);
    if (acquainted.verdict === "gives-up") void this.#goOnAsking(gossip);
    else this.#sayIsSettled(gossip);
    if (!isKnown) this.#joinFirstSender(gossip);
    if (joinMembers.length > 0) this.#rejoinLater(!isKnown);
  }

  /** The only seed has nobody to ask after a restart, and the next periodic state exchange is up to half a minute away. */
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

  #getAcquainted(gossip: Gossip, retryMs: number): Promise<Acquainted> {
    const { clock } = this.#context.machine;
    const { joinMembers } = this.#config;
    const isIngester = ingesterId(this.#context) !== undefined;
    this.#acquaintance = new Acquaintance(
      { joinMembers, retryMs, isIngester },
      { gossip, clock, holders: () => this.#otherHolders },
    );
    return this.#acquaintance.make();
  }

  /** Until somebody knows the cluster, nobody who starts shall take this process for one that does. */
  async #goOnAsking(gossip: Gossip): Promise<void> {
    while (!this.#isStopped) {
      const { verdict } = await this.#getAcquainted(gossip, ASK_AGAIN_MS);
      if (verdict === "gives-up") continue;
      this.#sayIsSettled(gossip);
      return;
    }
  }

  #sayIsSettled(gossip: Gossip): void {
    this.#isSettled = true;
    if (!this.#isStopped) void gossip.updateMeta(metaOf(this.#context, true), TELL_TIMEOUT_MS);
  }

  /** False: there is nobody to know yet. */
  #report({ verdict, outcome }: Acquainted): boolean {
    const { logger } = this.#context.machine;
    const { joined, failures } = outcome;
    if (verdict === "known") {
      logger.info({ joined, failed: failures.length }, "joined the gossip cluster");
    } else if (verdict === "new-cluster") {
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

  /** Tells the others that this member goes. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#acquaintance?.cancel();
    this.#rejoin?.cancel();
    if (this.gossip === undefined) return;
    await this.gossip.leave(Math.min(this.#config.leaveTimeoutMs, TELL_TIMEOUT_MS));
    await this.gossip.stop();
    for (const memory of this.#memories) await memory.stop();
  }

  /** What a start waits for. */
  get progress(): string | undefined {
    return this.#acquaintance?.progress;
  }

  get #otherHolders(): string[] {
    const own = ingesterId(this.#context);
    return [...this.store.get(RING_KEYS.ingester, RING_VALUE).values()]
      .filter((instance) => isMember(instance) && instance.hasData && instance.id !== own)
      .map(({ id }) => id);
  }

  /** Soon and ever later as long as nobody has answered; then now and then, so that a cluster cut in two becomes one. */
  #rejoinLater(isAlone: boolean): void {
    const { rejoinIntervalMs, maxJoinBackoffMs, minJoinBackoffMs } = this.#config;
    if (this.#isStopped || (!isAlone && rejoinIntervalMs === 0)) return;
    const delayMs = isAlone ? this.#backoffMs : rejoinIntervalMs;
    this.#backoffMs = isAlone ? Math.min(2 * this.#backoffMs, maxJoinBackoffMs) : minJoinBackoffMs;
    this.#rejoin = this.#context.machine.clock.after(delayMs, () => void this.#joinAgain());
  }

  async #joinAgain(): Promise<void> {
    const { gossip } = this;
    if (this.#isStopped || gossip === undefined) return;
    await gossip.join(this.#config.joinMembers, { skips: (address) => isLiveAt(gossip, address) });
    this.#rejoinLater(gossip.liveCount < 2);
  }
}

/** Members with samples have a disk. They keep the rings of those who have samples, for when the whole cluster starts again. */
function keptRings(context: Context): RingMemoryOptions[] {
  const { config } = context;
  const isIngester = ingesterId(context) !== undefined;
  if (!isIngester && !config.target.includes("sidecar")) return [];
  const path = isIngester ? tokensFile(config) : `${config.sidecar.tsdbPath}/muninn`;
  const ageMsMax = config.memberlist.leftIngestersTimeoutMs;
  return [
    { file: `${path}.ring`, key: RING_KEYS.ingester, ageMsMax },
    { file: `${path}.sidecar-ring`, key: RING_KEYS.sidecar, ageMsMax },
  ];
}

function joinFailed(outcome: JoinOutcome): OpError {
  return new OpError(
    "join-failed",
    `failed to join the gossip cluster: ${failuresText(outcome)}; see -memberlist.join (with -memberlist.abort-if-join-fails=false the process starts anyway and keeps retrying)`,
  );
}

const NOBODY = { liveCount: 0, healthScore: 0 };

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

function gossipOptions(context: Context, label: string): GossipOptions {
  const { config, machine } = context;
  const { memberlist } = config;
  const name = memberlist.nodeName === "" ? machine.hostName : memberlist.nodeName;
  const isRandom = memberlist.nodeName === "" && memberlist.randomizeNodeName;
  const suffix = isRandom ? `-${machine.random.uint32().toString(16).padStart(8, "0")}` : "";
  const [primary, ...others] = memberlist.encryptionKeys.map((key) => Buffer.from(key, "base64"));
  const interfaces = interfaceChoice(config, config.ring);
  // 0.0.0.0 stands for all addresses, but its socket has only those of IPv4.
  const needsIpv6 =
    memberlist.bindAddr === "0.0.0.0" &&
    (interfaces.prefersIpv6 || memberlist.advertiseAddr.includes(":"));
  return {
    ...GOSSIP_DEFAULTS,
    nodeName: name + suffix,
    meta: metaOf(context, false),
    clusterLabel: label,
    acceptUnlabelled: memberlist.clusterLabelVerificationDisabled,
    bind: { host: needsIpv6 ? "::" : memberlist.bindAddr, port: memberlist.bindPort },
    interfaces,
    advertise: { host: memberlist.advertiseAddr, port: memberlist.advertisePort },
    keyring: primary === undefined ? undefined : new Keyring(primary, others),
    compress: memberlist.compressionEnabled,
    streamTimeoutMs: memberlist.streamTimeoutMs,
    membership: {
      ...GOSSIP_DEFAULTS.membership,
      gossipIntervalMs: memberlist.gossipIntervalMs,
      gossipNodes: memberlist.gossipNodes,
      pushPullIntervalMs: memberlist.pullPushIntervalMs,
      retransmitMultiplier: memberlist.retransmitFactor,
    },
  };
}

/** What members tell of themselves: to people, and to those who start. */
function metaOf(context: Context, isSettled: boolean): Uint8Array {
  const { target, ring } = context.config;
  const zone = ring.instanceAvailabilityZone;
  const ingester = ingesterId(context);
  const texts = {
    role: target.join(","),
    ...(zone === "" ? {} : { zone }),
    ...(ingester === undefined ? {} : { ingester }),
    ...(isSettled ? { settled: "yes" } : {}),
  };
  return new TextEncoder().encode(JSON.stringify(texts));
}

/** In the ring, if this process has an ingester. */
function ingesterId({ config, machine }: Context): string | undefined {
  const isIngester = config.target.some((name) => name === "all" || name === "ingester");
  return isIngester ? instanceId("ingester", config, machine.hostName) : undefined;
}

/** Members that share a bucket share the label; a local directory that nobody named is not shared by anybody. */
export function clusterLabel(
  { memberlist, storage }: Config,
  explicit: ReadonlySet<string>,
): string {
  if (memberlist.clusterLabel !== "") return memberlist.clusterLabel;
  const isShared = explicit.has("blocks_storage.filesystem.dir");
  const place =
    storage.backend === "s3"
      ? ["s3", storage.s3.endpoint, storage.s3.bucketName]
      : [storage.backend, isShared ? storage.filesystem.dir : ""];
  place.push(storage.storagePrefix);
  const hash = createHash("sha256").update(JSON.stringify(place)).digest("hex").slice(0, 12);
  return `muninn-${hash}`;
}
