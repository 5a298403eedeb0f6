/**
 * The membership of this process in one ring: publishes what the lifecycle (lifecycle.ts) says, keeps the tokens on disk,
 * beats, and leaves in an order in which nobody is surprised.
 */

import { must } from "../base/assert.ts";
import type { Clock, Timer } from "../base/clock.ts";
import type { FileSystem } from "../base/file-system.ts";
import type { Logger } from "../base/logger.ts";
import type { KvStore } from "../gossip/kv/kv-store.ts";
import type { Watch } from "../gossip/kv/watchers.ts";
import { ringOf, withoutTokens } from "../ring/descriptor.ts";
import type { Instance } from "../ring/instance.ts";
import { type Clearance, Lifecycle, type LifecycleOptions } from "../ring/lifecycle.ts";
import type { RingMetrics } from "../ring/metrics.ts";
import { RING_VALUE } from "../ring/ring-value.ts";
import type { RingWatch } from "../ring/ring-watch.ts";
import { Admission } from "./admission.ts";
import { type Arrival, entryOf } from "./identity.ts";
import { goneBeforeMs } from "./losses.ts";
import {
  ADMISSION_FACT,
  AWAITED_FACT,
  LEFT_GONE_FACT,
  PROGRESS_FACT,
  QUORUMS_FACT,
  withFacts,
} from "./state.ts";
import { hasEnded, predecessorOf, renamed, replacedBy } from "./succession.ts";
import { isOlderThan, type KeptTokens, readTokenFile, writeTokenFile } from "./token-file.ts";
import { quorumOf } from "./write-quorums.ts";

/** So many heartbeat periods without one, and the earlier name of this disk counts as dead. */
const SILENT_PERIODS = 3;
/** How long `tellFacts` waits for the others to be told. Pushes wait for it. */
const TELL_WAIT_MS = 250;
/** Progress is published a little before a heartbeat is due, and so replaces it. */
const PROGRESS_PERIODS = 0.8;

export interface RingMemberOptions extends LifecycleOptions {
  readonly key: string;
  /** Where the tokens are kept; undefined for rings whose members come and go. */
  readonly tokensFile: string | undefined;
  /** From LEAVING, told, to the last words: for callers that still hold the old ring. */
  readonly finalSleepMs: number;
  /** Of an ingester in a cluster: `memberlist.join_members`. Without it, the instance needs no admission. */
  readonly seeds?: readonly string[] | undefined;
}

export interface RingMemberDependencies {
  readonly store: KvStore;
  readonly watch: RingWatch;
  readonly files: FileSystem;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: RingMetrics;
  /** Resolves when the others have been told what was published, or there is no hope of that. */
  readonly announce: (published: Instance) => Promise<void>;
  /** The same without waiting for gossip; absent: `announce`. */
  readonly tell?: (published: Instance) => Promise<void>;
  /** Exchanges the ring with that instance; false if it cannot be reached. */
  readonly exchangeWith: (id: string) => Promise<boolean>;
}

export class RingMember {
  readonly #options: RingMemberOptions;
  readonly #deps: RingMemberDependencies;
  readonly #lifecycle: Lifecycle;
  readonly #activeWaiters = new Set<() => void>();
  #admitting: Admission | undefined;
  #listening: Watch | undefined;
  #timer: Timer | undefined;
  #onDisk: KeptTokens | undefined;
  /** The announcement that this instance replaces another. */
  #succession: Promise<unknown> | undefined;
  #telling: Promise<void> = Promise.resolve();
  /** Begins when `#telling` ends. */
  #nextTelling: Promise<void> | undefined;
  #writing: Promise<void> = Promise.resolve();
  /** For the token file, and what a write of it has last put on disk. */
  #progressMs: number | undefined;
  #durableProgressMs: number | undefined;
  #progressTimer: Timer | undefined;
  #hasNewWrites = false;
  #hasServed = false;
  #isGone = false;
  /** When the timer fires. */
  #dueMs = Number.POSITIVE_INFINITY;

  constructor(options: RingMemberOptions, deps: RingMemberDependencies) {
    this.#options = options;
    this.#deps = deps;
    this.#lifecycle = new Lifecycle(options);
  }

  get instance(): Instance | undefined {
    return this.#lifecycle.instance;
  }

  /**
   * Registers under this address (host:port), with the tokens of an earlier life if there was one. A damaged token file is
   * a CorruptionError.
   */
  async enter(address: string): Promise<void> {
    const { watch, logger, announce } = this.#deps;
    const arrival = await this.#arrive(address);
    const earlier = arrival.predecessor ?? watch.descriptor.get(this.#options.id);
    if (earlier !== undefined && arrival.isCopy !== true && isOlderThan(arrival.kept, earlier)) {
      logger.warn(
        { ring: watch.name, instance: earlier.id, file: this.#options.tokensFile },
        "the data directory is older than its entry in the ring, as after a restore: counting it as a lost disk",
      );
    }
    this.#progressMs = arrival.kept?.progressMs;
    const nowMs = watch.nowMs();
    const entry = entryOf(watch.descriptor, this.#options, nowMs, arrival);
    const instance = this.#lifecycle.enter(watch.descriptor, nowMs, entry);
    logger.info(
      { ring: watch.name, instance: instance.id, tokens: instance.tokens.length },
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

  /** Finds out whose disk this is: our own, that of an instance that had another name, or a copy of a running one's. */
  async #arrive(address: string): Promise<Arrival> {
    const { files, watch, logger } = this.#deps;
    const { id, tokensFile } = this.#options;
    if (tokensFile === undefined) return { address };
    const kept = await readTokenFile(files, tokensFile);
    this.#onDisk = kept;
    if (!watch.holdsData) return { address, kept };
    const arrival = { address, kept, quorum: quorumOf(watch.view), seeds: this.#options.seeds };
    const found = kept && predecessorOf(watch.descriptor, id, kept);
    if (kept === undefined || found === undefined) return arrival;
    const fields = { ring: watch.name, instance: id, other: found.id, file: tokensFile };
    const isEntered = watch.descriptor.get(id)?.registeredAtMs === kept.registeredAtMs;
    if (!hasEnded(found, address) && (await this.#isCopyOf(found, kept))) {
      if (isEntered) return arrival;
      logger.warn(
        fields,
        "the data directory is a copy of another instance's: joining as a new one",
      );
      return { ...arrival, isCopy: true };
    }
    logger.info(
      fields,
      "the data directory was registered under another instance ID: replacing that entry",
    );
    const predecessor = watch.descriptor.get(found.id) ?? found;
    if (isEntered) return { ...arrival, predecessor };
    this.#onDisk = renamed(kept, predecessor);
    // Before the ring hears of it, or a restart would take the file for that of another disk.
    await writeTokenFile(files, tokensFile, this.#onDisk);
    return { ...arrival, kept: this.#onDisk, predecessor };
  }

  /** An instance that has come further than this disk has another one, even if it is silent now. */
  async #isCopyOf(found: Instance, kept: KeptTokens): Promise<boolean> {
    if (await this.#beats(found.id)) return true;
    const latest = this.#deps.watch.descriptor.get(found.id) ?? found;
    return latest.state !== "LEFT" && isOlderThan(kept, latest);
  }

  /** A dead instance's last heartbeat may arrive late, after a partition for instance, so it takes two. */
  async #beats(id: string): Promise<boolean> {
    const { watch, logger } = this.#deps;
    const { heartbeatPeriodMs } = this.#options;
    logger.info(
      { ring: watch.name, other: id },
      "waiting for a heartbeat of the instance that had this data directory",
    );
    await this.#sleep(heartbeatPeriodMs);
    return (await this.#beatsAgain(id)) && (await this.#beatsAgain(id));
  }

  async #beatsAgain(id: string): Promise<boolean> {
    const { watch } = this.#deps;
    const before = watch.descriptor.get(id);
    for (let period = 1; period < SILENT_PERIODS; period++) {
      await this.#sleep(this.#options.heartbeatPeriodMs);
      const now = watch.descriptor.get(id);
      if (now?.heartbeatMs !== before?.heartbeatMs && now?.state !== "LEFT") return true;
    }
    return false;
  }

  #sleep(forMs: number): Promise<void> {
    return new Promise((resolve) => void this.#deps.clock.after(forMs, resolve));
  }

  /** What changes while the instance runs; others find it in its `versions`. */
  setFacts(facts: Readonly<Record<string, string | undefined>>): void {
    if (this.#isGone) return;
    const versions = withFacts(
      must(this.instance, "an instance enters the ring first").versions,
      facts,
    );
    this.#publish(this.#lifecycle.setMetadata(versions, this.#deps.watch.nowMs()));
  }

  /**
   * `setFacts` for what others must know at once. Resolves when facts that belong to the disk are on it, and the others have been
   * told or that takes long.
   */
  async tellFacts(facts: Readonly<Record<string, string | undefined>>): Promise<void> {
    const { instance } = this;
    if (instance === undefined || this.#isGone) return;
    if (Object.entries(facts).every(([key, value]) => instance.versions[key] === value)) return;
    this.setFacts(facts);
    // `ready` announces whatever was set before.
    if (!this.#hasServed) return;
    const late = Promise.withResolvers<void>();
    const timer = this.#deps.clock.after(TELL_WAIT_MS, late.resolve);
    await Promise.all([this.#writing, Promise.race([this.#tell(), late.promise])]);
    timer.cancel();
  }

  /** One at a time; changes that come meanwhile share the next. */
  #tell(): Promise<void> {
    const { tell = this.#deps.announce } = this.#deps;
    this.#nextTelling ??= this.#telling.then(() => {
      this.#nextTelling = undefined;
      this.#telling = tell(withoutTokens(must(this.instance, "an instance enters the ring first")));
      return this.#telling;
    });
    return this.#nextTelling;
  }

  /** What the instance is a part of runs. Resolves when it is ACTIVE and the others have been told. */
  async ready(): Promise<void> {
    this.#lifecycle.ready();
    this.#step();
    if (!this.#lifecycle.isActive && !this.#isGone) {
      await new Promise<void>((resolve) => this.#activeWaiters.add(resolve));
    }
    // A crash now must find them again: what is acknowledged from here on lies where they say.
    await this.#recordProgress();
    await Promise.all([this.#succession, this.#announce()]);
  }

  /** The disk is about to get samples that an earlier snapshot of it lacks. */
  noteWrite(): void {
    this.#hasNewWrites = true;
    if (this.#progressTimer !== undefined || this.#options.seeds === undefined) return;
    const { clock, watch } = this.#deps;
    const periodMs = PROGRESS_PERIODS * this.#options.heartbeatPeriodMs;
    const leftMs = (this.#progressMs ?? 0) + periodMs - watch.nowMs();
    const delayMs = Math.max(1, Math.min(periodMs, leftMs));
    this.#progressTimer = clock.after(delayMs, () => void this.#onProgressDue());
  }

  async #onProgressDue(): Promise<void> {
    await this.#recordProgress();
    this.#progressTimer = undefined;
    if (this.#hasNewWrites && !this.#isGone) this.noteWrite();
  }

  /** Resolves when the token file is written. Publishes only what is durable, so that no crash looks like a restore. */
  async #recordProgress(): Promise<void> {
    const { instance } = this;
    this.#hasNewWrites = false;
    const isRecorded = instance !== undefined && this.#options.seeds !== undefined && !this.#isGone;
    if (isRecorded) {
      this.#progressMs = Math.max(
        Math.floor(this.#deps.watch.nowMs()),
        (this.#progressMs ?? 0) + 1,
      );
      this.#keepTokens(instance);
    }
    await this.#writing;
    if (isRecorded && this.#durableProgressMs !== undefined) {
      this.setFacts({ [PROGRESS_FACT]: String(this.#durableProgressMs) });
    }
  }

  setReadOnly(readOnly: boolean): void {
    this.#publish(this.#lifecycle.setReadOnly(readOnly, this.#deps.watch.nowMs()));
  }

  /**
   * LEAVING, told to the others, the final sleep, then the last words, told too. Beats no more. `drain` runs before the last
   * words, and says whether all samples are in the shared bucket.
   */
  async leave({
    unregister,
    drain,
  }: {
    readonly unregister: boolean;
    readonly drain?: (() => Promise<boolean>) | undefined;
  }): Promise<void> {
    const { watch } = this.#deps;
    const { finalSleepMs } = this.#options;
    if (this.#lifecycle.instance === undefined || this.#isGone) return;
    if (this.#lifecycle.isActive) {
      this.#publish(this.#lifecycle.leave(watch.nowMs()));
      await this.#announce();
      if (finalSleepMs > 0) await this.#sleep(finalSleepMs);
    }
    const isFlushed = drain !== undefined && (await drain());
    if (this.#progressTimer !== undefined) await this.#recordProgress();
    this.#isGone = true;
    this.#progressTimer?.cancel();
    this.#admitting?.stop();
    this.#timer?.cancel();
    this.#listening?.cancel();
    const own = must(this.instance, "an instance enters the ring first");
    const facts = isFlushed && unregister ? { [LEFT_GONE_FACT]: String(goneBeforeMs(own)) } : {};
    const metadata = withFacts(own.versions, facts);
    this.#publish(this.#lifecycle.finalHeartbeat(watch.nowMs(), { unregister, metadata }));
    for (const resolve of this.#activeWaiters) resolve();
    await this.#writing;
    await this.#announce();
  }

  #announce(): Promise<void> {
    return this.#deps.announce(must(this.instance, "an instance enters the ring first"));
  }

  /** What we publish ourselves comes back as a change of the ring: only the timer may beat, or this could go round. */
  #onRing(): void {
    this.#step(Math.min(this.#deps.watch.nowMs(), this.#dueMs - 1));
  }

  #step(nowMs = this.#deps.watch.nowMs()): void {
    if (this.#isGone) return;
    const { watch } = this.#deps;
    const news = this.#lifecycle.step(watch.descriptor, nowMs, this.#clearance);
    if (news !== undefined) this.#publish(news);
    if (this.#lifecycle.isPrepared) this.#seekAdmission();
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
    const own = this.instance;
    if (own?.versions[ADMISSION_FACT] === undefined) return "writes";
    if (this.#admission.awaited(own).length === 0) return "writes";
    return own.hasData || this.#admission.dead(own).length === 0 ? "reads" : "none";
  }

  #seekAdmission(): void {
    const own = must(this.instance, "an instance enters the ring first");
    const awaited = this.#admission.pursue(own);
    if (awaited !== own.versions[AWAITED_FACT]) this.setFacts({ [AWAITED_FACT]: awaited });
  }

  #publish(instance: Instance, ...others: readonly Instance[]): void {
    const { store, metrics, watch } = this.#deps;
    metrics.heartbeats.inc({ name: watch.name });
    store.update(this.#options.key, RING_VALUE, () => ringOf([instance, ...others]));
    this.#keepTokens(instance);
  }

  #arm(): void {
    this.#timer?.cancel();
    this.#dueMs = this.#lifecycle.nextDueMs;
    const delayMs = Math.max(1, this.#dueMs - this.#deps.watch.nowMs());
    this.#timer = this.#deps.clock.after(delayMs, () => this.#step());
  }

  /** On disk only once it serves: a file says that there may be data. One that unregisters loses its claim. */
  #keepTokens({ tokens, state, serving, registeredAtMs, versions }: Instance): void {
    const { tokensFile } = this.#options;
    if (serving) this.#hasServed = true;
    const hasLeft = state === "LEFT";
    if (tokensFile === undefined || (!hasLeft && !this.#hasServed)) return;
    const kept = hasLeft
      ? undefined
      : { tokens, registeredAtMs, quorums: versions[QUORUMS_FACT], progressMs: this.#progressMs };
    if (isSameFile(kept, this.#onDisk)) return;
    this.#onDisk = kept;
    const { files, logger } = this.#deps;
    const write = async (): Promise<void> => {
      try {
        if (kept === undefined) await files.remove(tokensFile);
        else await writeTokenFile(files, tokensFile, kept);
        this.#durableProgressMs = kept?.progressMs;
      } catch (error) {
        logger.error({ err: error, file: tokensFile }, "failed to persist the tokens");
      }
    };
    this.#writing = this.#writing.then(write);
  }
}

function isSameFile(left: KeptTokens | undefined, right: KeptTokens | undefined): boolean {
  return (
    left?.tokens === right?.tokens &&
    left?.registeredAtMs === right?.registeredAtMs &&
    left?.quorums === right?.quorums &&
    left?.progressMs === right?.progressMs
  );
}
