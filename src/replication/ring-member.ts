/** The membership of this process in one ring: drives the lifecycle (ring/lifecycle.ts), publishes its entry and persists its tokens. */

import { must } from "../base/assert.ts";
import type { Timer } from "../base/clock.ts";
import { within } from "../base/deadline.ts";
import { OpError } from "../base/errors.ts";
import type { KvStore } from "../gossip/kv/kv-store.ts";
import type { Watch } from "../gossip/kv/watchers.ts";
import { ringOf, withoutTokens } from "../ring/descriptor.ts";
import { type Instance, isMember, NO_TOKENS } from "../ring/instance.ts";
import { type Clearance, Lifecycle, type LifecycleOptions } from "../ring/lifecycle.ts";
import type { RingMetrics } from "../ring/metrics.ts";
import { RING_VALUE } from "../ring/ring-value.ts";
import { Admission } from "./admission.ts";
import { type ArrivalDependencies, type ArrivalOptions, arrive, warnOfDisk } from "./arrival.ts";
import { entryOf, identify, lossToPersist, sharedUntilMs } from "./identity.ts";
import { unrepairedBeforeMs } from "./losses.ts";
import { quorumsText } from "./state/quorums.ts";
import { type ReplicaState, stateOf, withState } from "./state.ts";
import { replacedBy } from "./succession.ts";
import { isEmptyFilter } from "./tenant-filter.ts";
import { type PersistedTokens } from "./token-file.ts";
import { TokenWriter } from "./token-writer.ts";
import { ANY_SEGMENT, readWalEnd, readWalId } from "./wal-end.ts";
import { AHEAD_MS, SINGLE_REPLICA } from "./write-quorums.ts";

/** From a single process's first push until its WAL has a segment. */
const FIRST_SEGMENT_MS = 100;
/** How long pushes wait for a notification of the other members. */
const NOTIFY_WAIT_MS = 250;
/** Progress is published a little before a heartbeat is due, and so replaces it. */
const PROGRESS_PERIODS = 0.8;

export interface RingMemberOptions extends LifecycleOptions, ArrivalOptions {
  readonly key: string;
  /** From LEAVING to the final heartbeat, for callers that still have the old ring. */
  readonly finalSleepMs: number;
  /** Whether the bucket that queriers read has every sample of this ingester. */
  readonly isFlushed?: (() => boolean) | undefined;
}

export interface RingMemberDependencies extends ArrivalDependencies {
  readonly store: KvStore;
  readonly metrics: RingMetrics;
  /** Resolves when the other members have been notified of the entry, or that has timed out. */
  readonly announce: (published: Instance) => Promise<void>;
  /** The same without waiting for gossip; absent: `announce`. */
  readonly notify?: (published: Instance) => Promise<void>;
}

export class RingMember {
  readonly #options: RingMemberOptions;
  readonly #deps: RingMemberDependencies;
  readonly #lifecycle: Lifecycle;
  readonly #file: TokenWriter;
  readonly #activeWaiters = new Set<() => void>();
  #admitting: Admission | undefined;
  #listening: Watch | undefined;
  #timer: Timer | undefined;
  /** The tokens file at the start. */
  earlierTokens: PersistedTokens | undefined;
  /** Called whenever the instance becomes ACTIVE, which it does again after the ring has forgotten it. */
  onActive: (() => void) | undefined;
  /** The data directory is a clone of a running instance's. */
  isClone = false;
  /** The announcement that this instance replaces another. */
  #succession: Promise<unknown> | undefined;
  #notification: Promise<void> = Promise.resolve();
  /** Begins when `#notification` ends. */
  #nextNotification: Promise<void> | undefined;
  /** Until the progress with which a run begins is published. Pushes wait for it. */
  #runStart: Promise<void> | undefined;
  /** The next value for the tokens file. */
  #progressMs: number | undefined;
  #progressTimer: Timer | undefined;
  /** What this process has found out about its disk, for the tokens file. */
  #disk: Pick<PersistedTokens, "volumeId" | "walId" | "walEnd" | "isFlushed" | "aloneSinceMs"> = {};
  /** Until it is reported as a loss. */
  #isWalShort = false;
  #hasNewWrites = false;
  #hasServed = false;
  #isGone = false;
  /** When the timer fires. */
  #dueMs = Number.POSITIVE_INFINITY;

  constructor(options: RingMemberOptions, deps: RingMemberDependencies) {
    this.#options = options;
    this.#deps = deps;
    this.#lifecycle = new Lifecycle(options);
    this.#file = new TokenWriter(options.tokensFile, deps);
  }

  get instance(): Instance | undefined {
    return this.#lifecycle.instance;
  }

  /** Samples from before this are gone from this disk, and were not uploaded. */
  get damagedAtMs(): number | undefined {
    return this.#isWalShort && !this.#file.latest?.isFlushed
      ? Infinity
      : this.#file.latest?.damagedAtMs;
  }

  get #own(): Instance {
    return must(this.instance, "an instance enters the ring first");
  }

  /** Registers under this address (host:port). Throws a CorruptionError if the tokens file is corrupt. */
  async enter(address: string): Promise<void> {
    const { watch, logger, announce } = this.#deps;
    const { id } = this.#options;
    const arrival = await arrive(address, this.#options, this.#deps);
    this.isClone = arrival.isClone === true;
    const nowMs = watch.nowMs();
    const sharedMs = sharedUntilMs(arrival, nowMs);
    this.#disk = { aloneSinceMs: sharedMs || undefined };
    warnOfDisk(arrival, sharedMs, this.#options, this.#deps);
    // The losses in a cloned file are those of the original.
    this.#file.latest = arrival.isClone === true ? undefined : arrival.persisted;
    this.#progressMs = arrival.persisted?.progressMs;
    this.earlierTokens = arrival.persisted;
    const disk = identify(watch.wholeDescriptor, id, arrival).kind;
    this.#isWalShort =
      arrival.hasWal === false && this.#file.latest !== undefined && disk !== "lost";
    const entry = entryOf(watch.wholeDescriptor, this.#options, nowMs, arrival);
    const instance = this.#lifecycle.enter(watch.wholeDescriptor, nowMs, entry);
    logger.info(
      { ring: watch.name, instance: instance.id, tokens: instance.tokens.length, disk },
      instance.tokens.length > 0
        ? "joining the ring with the persisted tokens"
        : "joining the ring for the first time",
    );
    if (arrival.predecessor === undefined) this.#publish(instance);
    else {
      const old = replacedBy(instance.id, arrival.predecessor, instance.heartbeatMs);
      this.#publish(instance, old);
      this.#succession = Promise.all([announce(withoutTokens(old)), announce(instance)]);
    }
    this.#listening = watch.onChange(() => this.#onRing());
    this.#step();
  }

  setState(changes: ReplicaState): void {
    const { metadata } = this.#own;
    const next = withState(metadata, changes);
    if (this.#isGone || next === metadata) return;
    this.#publish(this.#lifecycle.update({ metadata: next }, this.#deps.watch.nowMs()));
  }

  /**
   * Samples on this disk are corrupt or gone. Resolves when that is on disk and rejects if it cannot be, so call it before the evidence
   * is removed. `isInBucket`: queriers can read them there, as after a flush.
   */
  async reportLoss(isInBucket = false): Promise<void> {
    const own = this.#own;
    const nowMs = this.#deps.watch.nowMs();
    const lostDataAtMs = Math.max(nowMs, own.heartbeatMs + 1, own.lostDataAtMs + 1);
    const damage = isInBucket
      ? { uploadedDamageAtMs: lostDataAtMs }
      : { damagedAtMs: lostDataAtMs };
    // Without tokens the file does not claim that the instance has served, or that this is the disk of its entry.
    this.#file.write({
      tokens: NO_TOKENS,
      registeredAtMs: undefined,
      ...this.#file.latest,
      ...damage,
    });
    if (!this.#isGone) {
      // Nothing says how these samples were written, so they may have had no other replica.
      const isUnknown = !own.hasData && (stateOf(own).quorums ?? []).length === 0;
      const metadata = withState(own.metadata, {
        goneBeforeMs: isInBucket ? this.#goneBeforeMs : undefined,
        lastLossMs: lostDataAtMs,
        displaced: undefined,
        ...(isUnknown && { quorums: [{ ...SINGLE_REPLICA, untilMs: nowMs + AHEAD_MS }] }),
      });
      this.#publish(this.#lifecycle.update({ lostDataAtMs, metadata }, nowMs));
    }
    await Promise.all([this.#file.settled, this.#hasServed && this.#notify()]);
    if (!this.#file.hasFailed) return;
    throw new OpError(
      "unavailable",
      `cannot record lost samples in ${this.#options.tokensFile}: check the space and permissions of its directory (-ingester.ring.tokens-file-path)`,
    );
  }

  /** Of this instance's losses, only samples before this are neither in the bucket nor repaired. */
  get #goneBeforeMs(): number {
    const { wholeDescriptor: descriptor } = this.#deps.watch;
    // A ring that has merged since the start may know of an earlier disk.
    const firstDataAtMs = descriptor.get(this.#own.id)?.firstDataAtMs ?? this.#own.firstDataAtMs;
    return unrepairedBeforeMs({ ...this.#own, firstDataAtMs }, descriptor);
  }

  /** Only after the replay, which refuses a start whose WAL volume is merely not mounted. The evidence lasts until it serves. */
  async #reportShortWal(): Promise<void> {
    const isFlushed = this.#file.latest?.isFlushed === true;
    if (!isFlushed) {
      this.#deps.logger.warn(
        { directory: this.#options.walDirectory, file: this.#options.tokensFile },
        "the write-ahead log is missing or older than the tokens file: its samples count as lost",
      );
    }
    await this.reportLoss(isFlushed);
    this.#isWalShort = false;
  }

  /** `setState` for what others must know at once. Resolves when it is persisted and they are notified, or that takes long. */
  async publishState(changes: ReplicaState): Promise<void> {
    const before = this.instance;
    if (before === undefined) return;
    this.setState(changes);
    if (this.instance === before) return;
    // `ready` announces whatever was set before.
    if (!this.#hasServed) return;
    await Promise.all([this.#file.settled, this.#notifyBriefly()]);
  }

  #notifyBriefly(): Promise<void> {
    return within(this.#deps.clock, NOTIFY_WAIT_MS, this.#notify());
  }

  /** One at a time; changes that come meanwhile share the next. */
  #notify(): Promise<void> {
    const { notify = this.#deps.announce } = this.#deps;
    this.#nextNotification ??= this.#notification.then(() => {
      this.#nextNotification = undefined;
      this.#notification = notify(withoutTokens(this.#own));
      return this.#notification;
    });
    return this.#nextNotification;
  }

  /** Call it when the component runs. Resolves when the instance is ACTIVE and the others are notified. */
  async ready(): Promise<void> {
    if (this.#isWalShort) await this.#reportShortWal();
    const { seeds, walDirectory } = this.#options;
    // A new WAL directory exists only now.
    if (walDirectory !== undefined || seeds !== undefined) {
      const volumeId = seeds && (await this.#deps.volumeId());
      const walId = await readWalId(this.#deps.files, walDirectory);
      this.#disk = { ...this.#disk, volumeId, walId };
    }
    this.#lifecycle.ready();
    this.#step();
    if (!this.#lifecycle.isActive && !this.#isGone) {
      await new Promise<void>((resolve) => this.#activeWaiters.add(resolve));
    }
    await this.#runStart;
    await Promise.all([this.#succession, this.#announce()]);
  }

  /** The disk is about to get samples that an earlier snapshot of it lacks. They are acknowledged once the result resolves. */
  noteWrite(): Promise<void> | undefined {
    this.#hasNewWrites = true;
    this.#scheduleProgress();
    return this.#runStart;
  }

  /** Before a push is acknowledged, the tokens must survive a crash, and others must be able to tell this run from the last. */
  #beginRun(): void {
    const isReplica = this.#options.seeds !== undefined;
    const start = this.#recordProgress()
      .then(() => (isReplica ? this.#notifyBriefly() : undefined))
      .finally(() => {
        if (this.#runStart === start) this.#runStart = undefined;
      });
    this.#runStart = start;
  }

  #scheduleProgress(): void {
    // A single process records only that its WAL has a segment.
    const isAlone = this.#options.seeds === undefined;
    if (this.#progressTimer !== undefined || (isAlone && this.#disk.walEnd !== undefined)) return;
    const { clock, watch } = this.#deps;
    const periodMs = PROGRESS_PERIODS * this.#options.heartbeatPeriodMs;
    const leftMs = isAlone ? FIRST_SEGMENT_MS : (this.#progressMs ?? 0) + periodMs - watch.nowMs();
    const delayMs = Math.max(1, Math.min(periodMs, leftMs));
    this.#progressTimer = clock.after(delayMs, () => void this.#onProgressDue());
  }

  async #onProgressDue(): Promise<void> {
    await this.#recordProgress();
    this.#progressTimer = undefined;
    if (this.#hasNewWrites && !this.#isGone) this.#scheduleProgress();
  }

  /** Resolves when the token file is written. Publishes only what is durable, so that no crash looks like a restore. */
  async #recordProgress(): Promise<void> {
    const mayBeFirst = this.#disk.walEnd === undefined;
    if (mayBeFirst && (await readWalEnd(this.#deps.files, this.#options.walDirectory))) {
      this.#disk = { ...this.#disk, walEnd: this.#disk.walEnd ?? ANY_SEGMENT };
      if (this.instance !== undefined && !this.#isGone) this.#persistTokens(this.instance);
    }
    const { instance } = this;
    this.#hasNewWrites = false;
    const isRecorded = instance !== undefined && this.#options.seeds !== undefined && !this.#isGone;
    if (isRecorded) {
      this.#progressMs = Math.max(
        Math.floor(this.#deps.watch.nowMs()),
        (this.#progressMs ?? 0) + 1,
        // Beyond an earlier disk of this name, whatever its clock was.
        instance.registeredAtMs,
      );
      this.#persistTokens(instance);
    }
    await this.#file.settled;
    const progressMs = this.#file.durable?.progressMs;
    if (isRecorded && progressMs !== undefined) this.setState({ progressMs });
  }

  setReadOnly(readOnly: boolean): void {
    this.#publish(this.#lifecycle.setReadOnly(readOnly, this.#deps.watch.nowMs()));
  }

  /**
   * Announces LEAVING, sleeps, then sends the final heartbeat. `drain` runs before that, and returns whether all samples are in
   * the shared bucket.
   */
  async leave({
    unregister,
    drain,
  }: {
    readonly unregister: boolean;
    readonly drain?: (() => Promise<boolean>) | undefined;
  }): Promise<void> {
    const { watch, clock } = this.#deps;
    const { finalSleepMs } = this.#options;
    if (this.#lifecycle.instance === undefined || this.#isGone) return;
    if (this.#lifecycle.isActive) {
      this.#publish(this.#lifecycle.leave(watch.nowMs()));
      await this.#announce();
      if (finalSleepMs > 0) await new Promise<void>((done) => void clock.after(finalSleepMs, done));
    }
    // A flush does not upload what a short WAL lacks.
    const isFlushed = drain !== undefined && (await drain()) && !this.#isWalShort;
    const walEnd = await readWalEnd(this.#deps.files, this.#options.walDirectory);
    const isInBucket = isFlushed || this.#options.isFlushed?.() === true;
    this.#disk = { ...this.#disk, walEnd, isFlushed: isInBucket || undefined };
    // Or a snapshot that lacks unsynced writes would pass for the disk that stopped.
    await this.#recordProgress();
    this.#isGone = true;
    this.#progressTimer?.cancel();
    this.#admitting?.stop();
    this.#timer?.cancel();
    this.#listening?.cancel();
    const own = this.#own;
    // The tombstone's loss is not that of this disk.
    if (unregister) this.#persistTokens(own);
    const flushedGoneBeforeMs = isFlushed ? this.#goneBeforeMs : undefined;
    // A disk that has no record of this stop cannot be told from its earlier snapshots.
    const unrecorded = this.#file.hasFailed && { unverifiedMs: Math.ceil(watch.nowMs()) };
    const metadata = withState(own.metadata, { flushedGoneBeforeMs, ...unrecorded });
    const final = { unregister, metadata, isEmpty: isEmptyFilter(stateOf(own).tenantFilter) };
    this.#publish(this.#lifecycle.finalHeartbeat(watch.nowMs(), final));
    for (const resolve of this.#activeWaiters) resolve();
    await this.#file.settled;
    await this.#announce();
  }

  #announce(): Promise<void> {
    return this.#deps.announce(this.#own);
  }

  /** Our own entry comes back as a ring change, so only the timer may send a heartbeat, or this would loop. */
  #onRing(): void {
    this.#step(Math.min(this.#deps.watch.nowMs(), this.#dueMs - 1));
  }

  #step(nowMs = this.#deps.watch.nowMs()): void {
    if (this.#isGone) return;
    const [{ watch }, wasActive] = [this.#deps, this.#lifecycle.isActive];
    const changed = this.#lifecycle.step(watch.wholeDescriptor, nowMs, this.#clearance);
    if (changed !== undefined) this.#publish(changed);
    // One that finds itself forgotten still gets pushes from distributors that do not know.
    if (wasActive !== this.#lifecycle.isActive) this.#beginRun();
    if (!wasActive && this.#lifecycle.isActive) this.onActive?.();
    if (this.#lifecycle.isPrepared) this.setState({ awaited: this.#admission.pursue(this.#own) });
    if (this.#lifecycle.isActive) {
      this.#admitting?.stop();
      this.#admitting = undefined;
      for (const resolve of this.#activeWaiters) resolve();
      this.#activeWaiters.clear();
    }
    this.#arm();
  }

  get #admission(): Admission {
    const onAnswer = (): void => this.#onRing();
    this.#admitting ??= new Admission({ ...this.#deps, ring: this.#deps.watch, onAnswer });
    return this.#admitting;
  }

  get #clearance(): Clearance {
    const own = this.#own;
    if (stateOf(own).admission === undefined) return "writes";
    if (this.#admission.awaited(own).length === 0) return "writes";
    return own.hasData || this.#admission.dead(own).length === 0 ? "reads" : "none";
  }

  #publish(instance: Instance, ...others: readonly Instance[]): void {
    const { store, metrics, watch } = this.#deps;
    metrics.heartbeats.inc({ name: watch.name });
    store.update(this.#options.key, RING_VALUE, () => ringOf([instance, ...others]));
    this.#persistTokens(instance);
  }

  #arm(): void {
    this.#timer?.cancel();
    this.#dueMs = this.#lifecycle.nextDueMs;
    const delayMs = Math.max(1, this.#dueMs - this.#deps.watch.nowMs());
    this.#timer = this.#deps.clock.after(delayMs, () => this.#step());
  }

  /** Only once it serves, because the file says that there may be data. It stays while the disk has any that the bucket lacks. */
  #persistTokens(instance: Instance): void {
    const { holdsData, wholeDescriptor: descriptor } = this.#deps.watch;
    const { id, tokens, serving, registeredAtMs } = instance;
    const { quorums, flushedGoneBeforeMs, absentDisks, recordsUnreadSinceMs } = stateOf(instance);
    // No ring outlives a single process, so only the file has its epoch and its losses.
    const isAlone = this.#options.seeds === undefined;
    if (serving) this.#hasServed = true;
    if (!isMember(instance)) {
      if (!holdsData || (!isAlone && flushedGoneBeforeMs !== undefined))
        this.#file.write(undefined);
      return;
    }
    if (!this.#hasServed) return;
    const { damagedAtMs, uploadedDamageAtMs } =
      (isAlone ? this.#file.latest : lossToPersist(instance, descriptor)) ?? {};
    const hasPeers = !isAlone && descriptor.values().some((one) => one.id !== id && isMember(one));
    this.#file.write({
      tokens,
      registeredAtMs,
      diskId: stateOf(instance).diskId,
      quorums: quorums && quorumsText(quorums),
      progressMs: this.#progressMs,
      damagedAtMs,
      uploadedDamageAtMs,
      hasPeers: hasPeers || undefined,
      hasOtherWriters: (absentDisks ?? recordsUnreadSinceMs) === undefined ? undefined : true,
      ...this.#disk,
    });
  }
}
