/** Decides when this ingester compares itself with which peers, and publishes its progress (docs/internals/ring.md). */

import { every, type Timer } from "../../base/clock.ts";
import { errorMessage } from "../../base/errors.ts";
import { hashText } from "../../ring/hash-text.ts";
import { type Loss, localTimeMs, type Member, servesReads } from "../../ring/ring-view.ts";
import type { RingWatch } from "../../ring/ring-watch.ts";
import type { RepairPeer } from "../../rpc/repair.ts";
import { flushedElsewhere, idOf } from "../bucket-gate.ts";
import { uncheckedIds } from "../completeness.ts";
import { exemplarGapMs } from "../exemplar-gap.ts";
import { lookBackStartMs } from "../look-back.ts";
import { allLosses, isRepaired, lossMark } from "../losses.ts";
import { restartSafety, type SafetyRing } from "../restart-safety.ts";
import type { RingMember } from "../ring-member.ts";
import type { RepairState } from "../state/repair.ts";
import { stateOf } from "../state.ts";
import { mayBeQuorum, quorumOf, quorumsSince } from "../write-quorums.ts";
import { ExemplarOwners } from "./exemplar-owners.ts";
import { ownedKeyRanges } from "./key-ranges.ts";
import type { ExemplarStore } from "./local-data.ts";
import {
  hasCopied,
  hasEnoughOwners,
  openLosses,
  ownersHash,
  requestMarks,
  shareOf,
} from "./marks.ts";
import { MissingSamples } from "./missing-samples.ts";
import type { RepairOptions } from "./options.ts";
import { RepairRound } from "./repair-round.ts";
import { RepairStateFile } from "./repair-state.ts";
import { RepairedSampleStore, type RepairedSampleStoreDependencies } from "./repaired-samples.ts";

const CLOCK_LEAD_MAX_MS = 3_600_000;
const TICK_MS = 500;
/** A tick that is this late means that the process stood still, and pushes to it have timed out. */
const STALL_MS = 5000;
/** Distributors whose circuit breaker has opened leave an ingester out for 10 s more. */
const BREAKER_MS = 10_000;
const RETRY_MIN_MS = 2000;
const RETRY_MAX_MS = 60_000;

export interface ReplicaRepairDependencies extends RepairedSampleStoreDependencies {
  readonly ring: SafetyRing & Pick<RingWatch, "shard">;
  /** Changes with the shard size of any tenant. */
  readonly shardSizes: () => string;
  readonly exemplars?: ExemplarStore | undefined;
  readonly member: Pick<RingMember, "instance" | "setState">;
  readonly connect: (member: Member) => RepairPeer & { close(): Promise<void> };
  /** Ingesters that gossip suspects or has declared dead. */
  readonly unreachable: () => ReadonlySet<string>;
}

interface Running {
  readonly round: RepairRound;
  readonly abort: AbortController;
  readonly isRoutine: boolean;
  /** Peers that may have taken samples without this ingester since the round began. */
  readonly outdated: Set<string>;
}

export class ReplicaRepair {
  readonly #options: RepairOptions;
  readonly #deps: ReplicaRepairDependencies;
  readonly #state: RepairStateFile;
  readonly #store: RepairedSampleStore;
  readonly #exemplarOwners = new ExemplarOwners();
  #missing: MissingSamples | undefined;
  /** Peers that have no sample which this ingester is known to have missed. */
  readonly #caughtUp = new Set<string>();
  /** Peers that stopped responding without leaving. This ingester may have been the one that was cut off. */
  #unresponsive: ReadonlySet<string> = new Set();
  /** Marks of the requests to copy under-replicated samples that were known when everything was last compared anew. Not kept over restarts. */
  #requests: readonly string[] = [];
  /** The unverified gaps at the last tick. */
  #unverified: readonly string[] = [];
  /** What peers must agree on, while a gap or a request is open. */
  #copiedOwners: string | undefined;
  #reachedLimit: string | undefined;
  #running: Running | undefined;
  #ended: Promise<void> = Promise.resolve();
  #failure: string | undefined;
  #retryMs = RETRY_MIN_MS;
  #notBeforeMs = 0;
  #routineAtMs = Infinity;
  #lastTickMs = 0;
  /** The start of the look-back at the last tick. */
  #retainedFromMs = 0;
  #timer: Timer | undefined;

  constructor(options: RepairOptions, deps: ReplicaRepairDependencies) {
    this.#options = options;
    this.#deps = deps;
    this.#state = new RepairStateFile(options.directory, deps.files, deps.logger);
    this.#store = new RepairedSampleStore(options.directory, deps);
  }

  /** Call before the instance becomes ACTIVE, so that it never looks complete too early. */
  async start(): Promise<void> {
    const { clock, local, member } = this.#deps;
    await this.#state.load();
    const own = member.instance;
    const { progressMs, quorums = [] } = stateOf(own ?? {});
    const hadSamples = own !== undefined && progressMs !== undefined && quorums.length > 0;
    if (hadSamples && local.wal().isCutShort) {
      // The missing records may be of any age: a corrupt last record looks like a torn one.
      member.setState({ unverifiedMs: own.heartbeatMs });
      this.#compareAgain();
      await this.#state.save();
    }
    await this.#store.removeUnfinished();
    this.#lastTickMs = clock.monotonicMs();
    this.#tick();
    this.#timer = every(clock, TICK_MS, () => this.#tick());
  }

  async stop(): Promise<void> {
    this.#timer?.cancel();
    this.#running?.abort.abort();
    await this.#ended;
    await this.#state.saved();
  }

  #tick(): void {
    const { ring, clock } = this.#deps;
    const retentionMs = this.#options.retentionPeriodMs || Infinity;
    this.#retainedFromMs = lookBackStartMs(ring.view, clock.nowMs() - retentionMs);
    this.#noticeOutages();
    this.#noticeClockSteps();
    this.#noticeLosses();
    if (this.#options.enabled && this.#deps.member.instance?.state === "ACTIVE") this.#beginRound();
    this.#closeLosses();
    this.#publish();
  }

  get #peers(): Member[] {
    const { ring, member } = this.#deps;
    const ownId = member.instance?.id;
    return ring.view.members.filter(({ instance }) => instance.hasData && instance.id !== ownId);
  }

  get #behind(): Member[] {
    return this.#peers.filter(({ instance }) => !this.#caughtUp.has(instance.id));
  }

  #keyRanges(tenant: string): readonly number[] {
    const { ring, member, limits } = this.#deps;
    const size = limits.forTenant(tenant).ingestionTenantShardSize;
    this.#noticeOwners();
    return ownedKeyRanges(ring.shard({ tenant, size }), member.instance?.id ?? "");
  }

  /** What is compared under other owners leaves out keys, even if the former owners return. */
  #noticeOwners(): string {
    const { shardSizes, ring } = this.#deps;
    const owners = hashText(shardSizes(), ownersHash(ring.view)).toString(36);
    if (owners !== this.#state.owners) this.#state.owners = undefined;
    return owners;
  }

  #noticeOutages(): void {
    const { clock, member, local, unreachable } = this.#deps;
    const { settleMs } = this.#options;
    const hasStalled = clock.monotonicMs() - this.#lastTickMs > STALL_MS;
    const missesPushes = hasStalled || local.wal().blocked !== undefined;
    if (missesPushes) this.#fallBehind(settleMs + BREAKER_MS);
    // Only afterwards: a limit may last, and must not hold up the repair of losses.
    const reachedLimit = local.reachedLimit();
    if (reachedLimit === undefined && this.#reachedLimit !== undefined) this.#fallBehind(0);
    this.#reachedLimit = reachedLimit;
    if (hasStalled) member.setState({ stalledMs: Math.floor(clock.nowMs()) });
    this.#lastTickMs = clock.monotonicMs();
    if (member.instance?.state !== "ACTIVE") {
      this.#running?.abort.abort();
      this.#fallBehind(settleMs);
    }
    const failing = unreachable();
    const active = this.#peers.filter(({ instance }) => instance.state === "ACTIVE");
    const unresponsive = new Set(
      active
        .filter(({ instance, isAlive }) => !isAlive || failing.has(instance.id))
        .map(({ instance }) => instance.id),
    );
    const back = active.filter(
      ({ instance: { id } }) => this.#unresponsive.has(id) && !unresponsive.has(id),
    );
    if (back.length > 0) this.#fallBehind(settleMs, back);
    this.#unresponsive = unresponsive;
  }

  /** What a peer takes after its clock has stepped back looks older than the last comparison. Only that peer can tell. */
  #noticeClockSteps(): void {
    const state = this.#state;
    state.noteClock(this.#deps.clock.nowMs());
    for (const { instance } of this.#peers) {
      const { clockStepMs } = stateOf(instance);
      if (clockStepMs === undefined || clockStepMs === state.peerStepsMs.get(instance.id)) continue;
      state.peerStepsMs.set(instance.id, clockStepMs);
      this.#compareAgain();
    }
  }

  #fallBehind(delayMs: number, peers: readonly Member[] = this.#peers): void {
    for (const { instance } of peers) {
      this.#caughtUp.delete(instance.id);
      this.#running?.outdated.add(instance.id);
    }
    this.#notBeforeMs = Math.max(this.#notBeforeMs, this.#deps.clock.monotonicMs() + delayMs);
  }

  /**
   * After a loss any sample may be short of a replica: everything is compared again. So it is on request. Each ingester copies only
   * its own keys, so it begins anew if they get other owners meanwhile.
   */
  #noticeLosses(): void {
    const state = this.#state;
    const { view, descriptor } = this.#deps.ring;
    const open = openLosses(view, descriptor).filter(
      (loss) => !state.closed.includes(lossMark(loss)),
    );
    const marks = open.map(lossMark);
    const requests = [...requestMarks(view).values()];
    const unverified = view.members.flatMap(({ instance }) => {
      const { unverifiedMs = -Infinity } = stateOf(instance);
      return this.#isRetained(instance.id, unverifiedMs) ? [`${instance.id}@${unverifiedMs}`] : [];
    });
    // An unverified ingester copies back only its own keys, and distributors may have sent it others.
    if (unverified.some((one) => !this.#unverified.includes(one))) {
      this.#fallBehind(this.#options.settleMs);
    }
    this.#unverified = unverified;
    const hasGap =
      requests.length + unverified.length > 0 ||
      open.some((one) => this.#isRetained(one.id, one.lostDataAtMs));
    const owners = this.#noticeOwners();
    this.#copiedOwners = hasGap ? owners : undefined;
    const isNew =
      (hasGap && owners !== state.owners) ||
      marks.some((mark) => !state.losses.includes(mark)) ||
      requests.some((mark) => !this.#requests.includes(mark));
    state.losses = marks;
    if (hasGap) state.owners = owners;
    this.#requests = requests;
    if (isNew) this.#compareAgain();
  }

  #isRetained(id: string, timeMs = Infinity): boolean {
    return localTimeMs(this.#deps.ring.view, id, timeMs) > this.#retainedFromMs;
  }

  #compareAgain(): void {
    this.#state.comparedUntilMs.clear();
    this.#state.resume = undefined;
    this.#running?.abort.abort();
    this.#fallBehind(this.#options.settleMs);
  }

  /**
   * A loss is closed when every ingester has compared everything since. Not if so many were lost together that a sample may have
   * gone with them: queries must go on warning of that.
   */
  #closeLosses(): void {
    const { ring, member, logger } = this.#deps;
    const { view, descriptor } = ring;
    const state = this.#state;
    const retainedFromMs = this.#retainedFromMs;
    // All of them, not only those that repair works on: an older one may be the second of a quorum.
    const open = view.losses.filter(
      (one) => !isRepaired(one, descriptor) && this.#isRetained(one.id, one.lostDataAtMs),
    );
    const elsewhere = flushedElsewhere(view.losses, idOf(member.instance ?? {}));
    const gone = view.losses.filter((one) =>
      elsewhere.includes(one)
        ? this.#isRetained(one.id, one.lostDataAtMs)
        : open.includes(one) && this.#isRetained(one.id, one.goneBeforeMs),
    );
    const holders = view.members.filter(({ instance }) => instance.hasData);
    // The loss of an only replica goes on warning after it is closed (losses.ts).
    const mayHaveCostAllReplicas = (losses: readonly Loss[]): boolean =>
      mayBeQuorum(
        losses.map((loss) => {
          const current = quorumOf(view);
          const quorums = quorumsSince(stateOf(loss), current, retainedFromMs);
          return { ...loss, quorums: quorums.map((one) => (one.copies > 1 ? one : current)) };
        }),
      );
    // With a clock that is ahead, another loss may look expired here. The others then close this one.
    const isAhead = holders.some(({ instance, isAlive }) => {
      const { heartbeatMs } = descriptor.get(instance.id) ?? instance;
      const theirsMs = heartbeatMs + (stateOf(instance).clockBehindMs ?? 0);
      return isAlive && this.#deps.clock.nowMs() > theirsMs + CLOCK_LEAD_MAX_MS;
    });
    const canClose =
      !isAhead && !mayHaveCostAllReplicas(gone) && uncheckedIds(view, retainedFromMs).length === 0;
    const closing = (canClose ? open : [])
      .map(lossMark)
      .filter((mark) =>
        holders.every(({ instance }) => hasCopied(descriptor.get(instance.id) ?? instance, mark)),
      );
    const isClosing = (loss: Loss): boolean => closing.includes(lossMark(loss));
    // Each ingester repeats what others have closed, so that it outlives their disks.
    const repaired = allLosses(descriptor).filter(
      (loss) => isClosing(loss) || isRepaired(loss, descriptor),
    );
    const added = shareOf(repaired, view, member.instance?.id);
    const newlyClosed = added.filter((loss) => !state.closed.includes(lossMark(loss)));
    // The bucket has no exemplars or metadata, so for them a flushed disk is a lost one.
    const hasAllExemplars = !mayHaveCostAllReplicas(
      open.filter(({ isRepairedWithExemplars }) => !isRepairedWithExemplars),
    );
    const exemplars = added
      .filter((loss) =>
        isClosing(loss)
          ? hasAllExemplars && stateOf(loss).exemplarGapMs === undefined
          : isRepaired(loss, descriptor, "closedExemplars"),
      )
      .map(lossMark);
    if (newlyClosed.length === 0 && exemplars.every((mark) => state.closedExemplars.includes(mark)))
      return;
    state.closedExemplars = exemplars;
    for (const { id } of newlyClosed)
      logger.info({ instance: id }, "repaired the loss of a replica");
    state.closed = added.map(lossMark);
    void state.save();
  }

  #beginRound(): void {
    const { clock } = this.#deps;
    const nowMs = clock.monotonicMs();
    if (this.#running !== undefined || nowMs < this.#notBeforeMs) return;
    const behind = this.#behind.filter(servesReads);
    const isRoutine = behind.length === 0;
    if (isRoutine && nowMs < this.#routineAtMs) return;
    const keyRanges = (tenant: string): readonly number[] => this.#keyRanges(tenant);
    this.#missing ??= new MissingSamples();
    const abort = new AbortController();
    const parts = { state: this.#state, store: this.#store, missing: this.#missing, keyRanges };
    const deps = {
      ...this.#deps,
      ...parts,
      exemplarOwners: this.#exemplarOwners,
      signal: abort.signal,
    };
    const round = new RepairRound(this.#options, deps, isRoutine ? "routine" : "catch-up");
    this.#running = { round, abort, isRoutine, outdated: new Set() };
    this.#ended = this.#run(this.#running, isRoutine ? this.#peers.filter(servesReads) : behind);
  }

  async #run(running: Running, members: readonly Member[]): Promise<void> {
    const { round, abort, isRoutine, outdated } = running;
    const { connect, clock, random, logger, metrics } = this.#deps;
    const peers = new Map(members.map((member) => [member.instance.id, connect(member)]));
    const startMs = clock.monotonicMs();
    try {
      this.#forgetFormerPeers();
      const { caughtUp, unsure, failures } = await round.run(peers);
      abort.signal.throwIfAborted();
      for (const id of isRoutine ? [] : caughtUp) if (!outdated.has(id)) this.#caughtUp.add(id);
      for (const id of unsure) this.#caughtUp.delete(id);
      if (isRoutine || this.#routineAtMs === Infinity) {
        const delayMs = (this.#options.intervalMs || Infinity) * (0.75 + random.float() / 4);
        this.#routineAtMs = clock.monotonicMs() + delayMs;
      }
      if (failures.length > 0) return this.#fail(failures[0]);
      this.#failure = undefined;
      this.#retryMs = RETRY_MIN_MS;
      if (this.#behind.length > 0) return;
      metrics.lastSuccess.set(clock.nowMs() / 1000);
      const durationMs = Math.round(clock.monotonicMs() - startMs);
      if (!isRoutine) logger.info({ durationMs }, "caught up with the other replicas");
    } catch (error) {
      if (abort.signal.aborted) return;
      // What was found missing may not have been stored.
      for (const id of peers.keys()) this.#caughtUp.delete(id);
      this.#fail(error);
    } finally {
      await Promise.allSettled([...peers.values()].map((peer) => peer.close()));
      this.#running = undefined;
    }
  }

  #forgetFormerPeers(): void {
    const ids = new Set(this.#peers.map(({ instance }) => instance.id));
    for (const id of this.#state.comparedUntilMs.keys()) {
      if (ids.has(id)) continue;
      this.#state.comparedUntilMs.delete(id);
      this.#state.peerStepsMs.delete(id);
      this.#caughtUp.delete(id);
    }
  }

  #fail(err: unknown): void {
    const { clock, logger, metrics } = this.#deps;
    metrics.failures.inc();
    logger.warn({ err }, "replica repair failed, trying again later");
    this.#failure = errorMessage(err);
    this.#notBeforeMs = Math.max(this.#notBeforeMs, clock.monotonicMs() + this.#retryMs);
    this.#retryMs = Math.min(RETRY_MAX_MS, 2 * this.#retryMs);
  }

  #publish(): void {
    const { member, metrics, ring, unreachable } = this.#deps;
    const own = member.instance;
    const state = this.#shownState();
    const { losses, closed, closedExemplars, clockStepMs } = this.#state;
    const repairOwners = this.#copiedOwners;
    const copied = state.phase === "done" ? [...losses, ...this.#requests] : [];
    // What it took in place of an owner that was down has its replicas only when that owner has caught up too.
    const isVerified =
      state.phase === "done" && this.#peers.every((peer) => hasCaughtUp(peer, repairOwners));
    const verified = isVerified ? { unverifiedMs: undefined } : {};
    const current = state.phase === "done" || state.phase === "off" ? { stalledMs: undefined } : {};
    member.setState({
      repair: state,
      copied,
      repairOwners,
      closed,
      closedExemplars,
      clockStepMs,
      reachedLimit: this.#reachedLimit,
      exemplarGapMs: own && exemplarGapMs(own, ring, this.#retainedFromMs),
      ...verified,
      ...current,
    });
    metrics.peersBehind.set(state.phase === "off" ? 0 : this.#behind.length);
    metrics.progress.set(state.percent / 100);
    const { verdict } = restartSafety(ring, unreachable());
    metrics.restartSafe.set(verdict === "safe" ? 1 : 0);
  }

  #shownState(): RepairState {
    const { blocked } = this.#deps.local.wal();
    if (blocked !== undefined) return { phase: "waiting", percent: 0, detail: blocked };
    if (!this.#options.enabled) return { phase: "off", percent: 100, detail: "" };
    const behind = this.#behind;
    if (behind.length === 0) return this.#finishedState();
    const running = this.#running?.isRoutine === false ? this.#running : undefined;
    const detail = behind.some(servesReads)
      ? this.#failure
      : behind.map(({ instance }) => `${instance.id} does not respond`).join("; ");
    if (running === undefined && detail !== undefined) {
      return { phase: "waiting", percent: 0, detail };
    }
    const percent = Math.min(99, Math.floor(100 * (running?.round.progress ?? 0)));
    return { phase: "running", percent, detail: "" };
  }

  /** A gap ends only with a quorum of replicas. Ingesters that disagree on the owners may each have left a key to the other. */
  #finishedState(): RepairState {
    const owners = this.#copiedOwners;
    if (owners !== undefined && !hasEnoughOwners(this.#deps.ring.view)) {
      return { phase: "waiting", percent: 0, detail: "too few ingesters or zones take writes" };
    }
    const other = this.#peers.find(
      ({ instance }) => owners && (stateOf(instance).repairOwners ?? owners) !== owners,
    );
    if (other === undefined) return { phase: "done", percent: 100, detail: "" };
    const detail = `${other.instance.id} has other shard sizes, ring settings or members; if a rollout changes them, finish it on the same disks`;
    return { phase: "waiting", percent: 0, detail };
  }
}

/** A peer that names no owners has not noticed the gap yet. */
function hasCaughtUp({ instance }: Member, owners: string | undefined): boolean {
  const { repair, repairOwners } = stateOf(instance);
  if (repair?.phase === "running" || repair?.phase === "waiting") return false;
  return owners === undefined || repairOwners === owners;
}
