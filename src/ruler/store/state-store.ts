/**
 * Stores alerts and evaluation progress in the blocks' bucket. No call rejects and each has a deadline, so that rules keep running
 * without the bucket.
 */
import type { Clock, Timer } from "../../base/clock.ts";
import { OpError } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import { mapConcurrently } from "../../base/map-concurrently.ts";
import { ProcessMemory } from "../../base/process-memory.ts";
import { QueryGate } from "../../base/query-gate.ts";
import { Serial } from "../../base/serial.ts";
import type { Bucket } from "../../objstore/bucket.ts";
import { paced } from "../eval/pace.ts";
import { Claim } from "../memory.ts";
import { nameIdOf } from "./source.ts";
import {
  type AlertState,
  CLOCK_AHEAD_MS_MAX,
  type Cursor,
  decodeAlertState,
  decodeProgress,
  encodeAlertState,
  encodeProgress,
  type Progress,
  type StoredCorrections,
} from "./state-format.ts";

export interface StateStoreDependencies {
  readonly bucket: Bucket;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly memory?: ProcessMemory | undefined;
  readonly onFailure: () => void;
}

export interface StoredAlerts {
  /** Undefined if the object is missing, invalid or too large for the memory, or belongs to a deleted group. */
  readonly state: AlertState | undefined;
  readonly exists: boolean;
  readonly lacksMemory?: true;
}

const ROOT = "__mimir_cluster/muninn-ruler/";
const ALERTS = `${ROOT}alerts/`;
export const PROGRESS: string = `${ROOT}progress/`;
export const TEXTS: string = `${ROOT}texts/`;
/** Of a ruler's cursors: about 100,000 groups. */
export const PROGRESS_BYTES_MAX: number = 64 << 20;
/** Alerts up to this size are read without asking for their size first. */
const SMALL_OBJECT_BYTES = 256 * 1024;
/** The memory for each byte of stored alerts, while they are read. */
const DECODED_BYTES = 4;
const READ_TIMEOUT_MS = 30_000;
/** A short timeout, because notifications wait for the write. */
const WRITE_TIMEOUT_MS = 5_000;
const CONCURRENCY = 32;
/** A cursor is stored within this time. */
export const FLUSH_MS = 10_000;
/** Groups that ask within this time share one read of the progress. */
const SHARED_READ_MS = 4_000;
/** A new group's cursor is stored sooner, since a next owner would otherwise take the group for new again. */
const FIRST_FLUSH_MS = 500;
/** While no cursor moves, ledgers are stored this often, so that neither is taken for a leftover. */
const STALLED_FLUSH_MS = 5 * 60_000;
/** Running groups rewrite their state, so an object this old belongs to none. */
const ORPHAN_AGE_MS = 14 * 86_400_000;
const LOG_PERIOD_MS = 60_000;
/** A removed group's ledger stays under its ID and this suffix, for a group that continues its rules. */
export const REMOVED = "-removed";
const REMOVED_MAX = 20_000;
/** After a start, old ledgers stay this long, since their groups may have been renamed during the downtime. */
const STARTING_MS = 10 * 60_000;

export class StateStore {
  readonly #deps: StateStoreDependencies;
  readonly #memory: ProcessMemory;
  readonly #ownKey: string;
  readonly #keptMs: number;
  readonly #startedMs: number;
  /** A group waits for one call at a time, so the number of groups bounds the queue. */
  readonly #gate = new QueryGate({
    concurrentMax: CONCURRENCY,
    waitingPerTenantMax: Infinity,
    waitingMax: Infinity,
  });
  /** This ruler's cursors. Those of groups that have moved stay until the next owner has surely read them. */
  readonly #progress = new Map<string, Cursor>();
  /** These are the ledgers of new groups, until they have a cursor. */
  readonly #early = new Map<string, StoredCorrections>();
  /** When groups were removed, oldest first. The bucket may still have their state. */
  readonly #removedMs = new Map<string, number>();
  /** The removed groups whose alerts could not be deleted yet. */
  readonly #undeleted = new Set<string>();
  #read: { readonly progress: Promise<Progress | undefined>; untilMs: number } | undefined;
  #hasFlushFailed = false;
  readonly #flushes = new Serial();
  #flush: { readonly timer: Timer; readonly delayMs: number } | undefined;
  #isOwnRead = false;
  /** When it last stored a new group early, on the monotonic clock. */
  #earlyFlushMs = -Infinity;
  #loggedMs = -Infinity;

  /** `keptMs`: how long progress is of use. */
  constructor(rulerId: string, keptMs: number, deps: StateStoreDependencies) {
    this.#deps = deps;
    this.#memory = deps.memory ?? new ProcessMemory();
    this.#ownKey = `${PROGRESS}${encodeURIComponent(rulerId)}.json`;
    this.#keptMs = keptMs;
    this.#startedMs = deps.clock.monotonicMs();
  }

  /** Reads a group's alerts. Resolves to undefined if the bucket fails. */
  readAlerts(
    id: string,
    signal: AbortSignal,
    timeoutMs: number = READ_TIMEOUT_MS,
  ): Promise<StoredAlerts | undefined> {
    return this.#call(`read the alerts of ${id}`, timeoutMs, signal, async (limited) => {
      const claim = new Claim(this.#memory, "alerts", id.slice(0, id.indexOf("/")));
      try {
        return await this.#readAlerts(id, claim, limited);
      } finally {
        claim.set(0);
      }
    });
  }

  async #readAlerts(id: string, claim: Claim, signal: AbortSignal): Promise<StoredAlerts> {
    const { bucket, clock } = this.#deps;
    const key = `${ALERTS}${id}.json`;
    let bytes: Uint8Array | undefined;
    let sizeBytes: number;
    try {
      bytes = await bucket.get(key, SMALL_OBJECT_BYTES, signal);
      if (bytes === undefined) return { state: undefined, exists: false };
      sizeBytes = bytes.length;
    } catch (error) {
      if (!(error instanceof OpError && error.code === "object-too-large")) throw error;
      sizeBytes = (await bucket.attributes(key, signal))?.sizeBytes ?? 0;
    }
    if (!claim.tryAdd(DECODED_BYTES * sizeBytes)) {
      const what = `${sizeBytes} bytes of stored alerts`;
      this.#report(claim.refusal(what, "narrow the group's rules"), `load ${key}`);
      return { state: undefined, exists: true, lacksMemory: true };
    }
    bytes ??= await bucket.get(key, 2 * sizeBytes, signal);
    if (bytes === undefined) return { state: undefined, exists: false };
    const state = await paced(decodeAlertState(bytes), clock, signal).catch((error: unknown) => {
      signal.throwIfAborted();
      this.#report(error, `decode ${key}`);
      return undefined;
    });
    const isLeftOver = state !== undefined && this.#isOfRemoved(id, state.evaluatedAtMs);
    return { state: isLeftOver ? undefined : state, exists: true };
  }

  /** Writes a group's alerts, or deletes them if `state` is undefined. Resolves to whether that succeeded. */
  async writeAlerts(
    id: string,
    state: AlertState | undefined,
    signal: AbortSignal,
  ): Promise<boolean> {
    const { bucket, clock } = this.#deps;
    const key = `${ALERTS}${id}.json`;
    const bytes = state && (await paced(encodeAlertState(state), clock));
    const write = async (limited: AbortSignal): Promise<true> => {
      if (bytes === undefined) await bucket.delete(key);
      else await bucket.put(key, bytes, limited);
      return true;
    };
    return (
      (await this.#call(`store the alerts of ${id}`, WRITE_TIMEOUT_MS, signal, write)) ?? false
    );
  }

  /** Returns the cursors of all rulers, from a read in the last few seconds. Resolves to undefined if the bucket fails. */
  recentProgress(signal: AbortSignal): Promise<Progress | undefined> {
    const read = this.#read;
    const isRecent = read !== undefined && this.#deps.clock.monotonicMs() < read.untilMs;
    return isRecent ? read.progress : this.readProgress(signal);
  }

  /** Like `recentProgress`, but always reads the bucket. */
  readProgress(signal: AbortSignal): Promise<Progress | undefined> {
    const progress = this.#readProgress(signal).finally(() => {
      read.untilMs = this.#deps.clock.monotonicMs() + SHARED_READ_MS;
    });
    const read = { progress, untilMs: Infinity };
    this.#read = read;
    return progress;
  }

  /** Discards the shared read, which is outdated after a pause. */
  forgetRead(): void {
    this.#read = undefined;
  }

  async #readProgress(signal: AbortSignal): Promise<Progress | undefined> {
    const { bucket, clock } = this.#deps;
    const listed = await this.#call("list progress", READ_TIMEOUT_MS, signal, (limited) =>
      Array.fromAsync(bucket.list(PROGRESS, { signal: limited })),
    );
    if (listed === undefined) return undefined;
    const latest = new Map<string, Cursor>();
    const add = (id: string, cursor: Cursor): void => {
      const { timeMs } = cursor;
      if (timeMs > clock.nowMs() + CLOCK_AHEAD_MS_MAX) return;
      if (this.#isOfRemoved(id, timeMs)) {
        const left = removedAt(cursor, this.#removedMs.get(id)!);
        return left && add(id + REMOVED, left);
      }
      const known = latest.get(id) ?? cursor;
      const isNewer = (cursor.corrections?.savedMs ?? 0) > (known.corrections?.savedMs ?? 0);
      const { corrections } = isNewer ? cursor : known;
      latest.set(id, {
        ...(timeMs >= known.timeMs ? cursor : known),
        ...(corrections && { corrections }),
      });
    };
    const read = await mapConcurrently(listed, CONCURRENCY, ({ key }) =>
      this.#call(`read ${key}`, READ_TIMEOUT_MS, signal, async (limited) => {
        const bytes = await bucket.get(key, PROGRESS_BYTES_MAX, limited);
        // The next flush replaces the object of this ruler's last run.
        const isInherited = key === this.#ownKey && !this.#isOwnRead;
        for (const [id, cursor] of (bytes && this.#decodeProgress(key, bytes)) ?? []) {
          if (isInherited && !this.#progress.has(id)) this.#progress.set(id, cursor);
          add(id, cursor);
        }
        return true;
      }),
    );
    if (read.includes(undefined)) return undefined;
    this.#isOwnRead = true;
    for (const [id, cursor] of this.#progress) add(id, cursor);
    return latest;
  }

  /** Decodes an object, or logs why it is invalid. That does not fail the read, since a retry would not repair it. */
  #decodeProgress(key: string, bytes: Uint8Array): Progress | undefined {
    try {
      return decodeProgress(bytes);
    } catch (err) {
      this.#report(err, `decode ${key}`);
      return undefined;
    }
  }

  #report(err: unknown, what: string): void {
    const { clock, logger, onFailure } = this.#deps;
    onFailure();
    if (clock.monotonicMs() - this.#loggedMs < LOG_PERIOD_MS) return;
    this.#loggedMs = clock.monotonicMs();
    logger.warn({ err }, `cannot ${what}; a failover may delay rules and reset alerts`);
  }

  /** Sets a group's cursor, which is stored within seconds. */
  setProgress(id: string, cursor: Cursor): void {
    const nowMs = this.#deps.clock.monotonicMs();
    const isEarly = !this.#progress.has(id) && nowMs - this.#earlyFlushMs > FLUSH_MS / 2;
    if (isEarly) this.#earlyFlushMs = nowMs;
    this.#flushWithin(isEarly ? FIRST_FLUSH_MS : FLUSH_MS);
    const corrections = this.#progress.get(id)?.corrections ?? this.#early.get(id);
    this.#early.delete(id);
    this.#progress.set(id, corrections ? { ...cursor, corrections } : cursor);
  }

  /** Sets a group's ledger, which is stored with its cursor. `inherited` is the last owner's cursor, for a group that has not moved since. */
  setCorrections(id: string, corrections: StoredCorrections, inherited: Cursor | undefined): void {
    const cursor = this.#progress.get(id) ?? inherited;
    if (cursor === undefined) return void this.#early.set(id, corrections);
    this.#progress.set(id, { ...cursor, corrections });
    this.#flushWithin(STALLED_FLUSH_MS);
  }

  async removeText(key: string, signal: AbortSignal): Promise<void> {
    await this.attempt(`delete ${key}`, signal, () => this.#deps.bucket.delete(key));
  }

  /** Runs another call to the bucket with this store's deadline. Resolves to undefined if it fails. */
  attempt<Result>(
    what: string,
    signal: AbortSignal,
    run: (signal: AbortSignal) => Promise<Result>,
  ): Promise<Result | undefined> {
    return this.#call(what, WRITE_TIMEOUT_MS, signal, run);
  }

  /** Stores the cursors within half a second. */
  flushSoon(): void {
    this.#flushWithin(FIRST_FLUSH_MS);
  }

  /** Forgets a deleted group's cursor, so that a new group of that name starts afresh. Its ledger is set aside. */
  removeProgress(id: string): void {
    const nowMs = this.#deps.clock.nowMs();
    for (const [other, timeMs] of this.#removedMs) {
      // By then `removeOrphans` has deleted what a dead ruler left.
      if (timeMs > nowMs - 3 * this.#keptMs) break;
      this.#removedMs.delete(other);
      this.#undeleted.delete(other);
    }
    this.#removedMs.delete(id);
    this.#removedMs.set(id, nowMs);
    this.#early.delete(id);
    const left = removedAt(this.#progress.get(id), nowMs);
    if (left && this.#removedMs.size <= REMOVED_MAX) this.#progress.set(id + REMOVED, left);
    if (this.#progress.delete(id)) this.#flushWithin(FLUSH_MS);
  }

  /** Deletes a removed group's alerts. Call after `removeProgress`. */
  async removeAlerts(id: string, signal: AbortSignal): Promise<void> {
    if (!(await this.writeAlerts(id, undefined, signal))) this.#undeleted.add(id);
  }

  /** Repeats the failed writes that no running group would. */
  async retry(signal: AbortSignal): Promise<void> {
    if (this.#hasFlushFailed) this.#flushWithin(FLUSH_MS);
    for (const id of this.#undeleted) {
      // The group may have been created again, on any ruler.
      const read = await this.readAlerts(id, signal);
      if (read === undefined) return;
      const isLeftOver = read.exists && read.state === undefined && !read.lacksMemory;
      if (isLeftOver && !(await this.writeAlerts(id, undefined, signal))) return;
      this.#undeleted.delete(id);
    }
  }

  /** State from before a deletion does not belong to a new group with the same name. */
  #isOfRemoved(id: string, timeMs: number): boolean {
    return timeMs <= (this.#removedMs.get(id) ?? -Infinity);
  }

  #flushWithin(delayMs: number): void {
    if (this.#flush !== undefined && this.#flush.delayMs <= delayMs) return;
    this.#flush?.timer.cancel();
    this.#flush = { delayMs, timer: this.#deps.clock.after(delayMs, () => void this.flush()) };
  }

  flush(): Promise<void> {
    const { bucket, clock } = this.#deps;
    if (this.#flush === undefined) return this.#flushes.idle;
    this.#flush.timer.cancel();
    this.#flush = undefined;
    return this.#flushes.run(async () => {
      const isStored = await this.#call(
        "store progress",
        WRITE_TIMEOUT_MS,
        undefined,
        async (limited) => {
          const isStarting = clock.monotonicMs() - this.#startedMs < STARTING_MS;
          for (const [id, { timeMs, corrections }] of this.#progress) {
            if (isStarting && corrections !== undefined) continue;
            if (Math.max(timeMs, corrections?.savedMs ?? 0) < clock.nowMs() - this.#keptMs)
              this.#progress.delete(id);
          }
          await bucket.put(this.#ownKey, encodeProgress(this.#progress), limited);
          return true;
        },
      );
      this.#hasFlushFailed = isStored === undefined;
    });
  }

  /** Deletes the alerts and rule texts of a tenant that is being deleted. */
  async removeTenant(tenant: string, signal: AbortSignal): Promise<void> {
    for (const prefix of [ALERTS, TEXTS])
      await this.#removeWhere(`${prefix}${tenant}/`, () => true, signal);
  }

  /** Deletes what rulers and groups that no longer exist have left. */
  async removeOrphans(exists: (id: string) => boolean, signal: AbortSignal): Promise<void> {
    const beforeMs = this.#deps.clock.nowMs() - Math.max(ORPHAN_AGE_MS, this.#keptMs);
    const isOrphan = (name: string, modifiedMs: number): boolean =>
      modifiedMs < beforeMs && !exists(name);
    await this.#removeWhere(ALERTS, isOrphan, signal);
    // A running group deletes its own former texts, but it may never have heard of a backfill's.
    const ownerOf = (name: string): string => (/\.\w+$/.test(name) ? nameIdOf(name) : "");
    // While a removed group's ledger is there, an heir may need its texts.
    const progress = await this.recentProgress(signal);
    const kept = new Set(progress?.keys().map(nameIdOf));
    const isUnused = (name: string, modifiedMs: number): boolean =>
      !kept.has(ownerOf(name)) && isOrphan(ownerOf(name), modifiedMs);
    if (progress !== undefined) await this.#removeWhere(TEXTS, isUnused, signal);
    const uselessMs = this.#deps.clock.nowMs() - 2 * this.#keptMs;
    await this.#removeWhere(PROGRESS, (_, modifiedMs) => modifiedMs < uselessMs, signal);
  }

  #removeWhere(
    prefix: string,
    isDoomed: (name: string, modifiedMs: number) => boolean,
    signal: AbortSignal,
  ): Promise<void> {
    const { bucket } = this.#deps;
    return this.#call(`clean up ${prefix}`, READ_TIMEOUT_MS, signal, async (limited) => {
      for await (const { key, attributes } of bucket.list(prefix, { signal: limited })) {
        if (attributes === undefined || !key.endsWith(".json")) continue;
        const name = key.slice(prefix.length, -".json".length);
        if (isDoomed(name, attributes.modifiedMs)) await bucket.delete(key);
      }
    });
  }

  async #call<Result>(
    what: string,
    timeoutMs: number,
    signal: AbortSignal | undefined,
    run: (signal: AbortSignal) => Promise<Result>,
  ): Promise<Result | undefined> {
    const { clock } = this.#deps;
    if (signal?.aborted === true) return undefined;
    const limit = new AbortController();
    const ended = Promise.withResolvers<never>();
    const end = (): void => {
      limit.abort(new Error(`no response within ${timeoutMs} ms`));
      ended.reject(limit.signal.reason);
    };
    const timer = clock.after(timeoutMs, end);
    signal?.addEventListener("abort", end);
    const gated = async (): Promise<Result> => {
      const leave = await this.#gate.enter("", limit.signal);
      return await run(limit.signal).finally(leave);
    };
    try {
      return await Promise.race([gated(), ended.promise]);
    } catch (err) {
      if (!signal?.aborted) this.#report(err, what);
      return undefined;
    } finally {
      timer.cancel();
      signal?.removeEventListener("abort", end);
    }
  }
}

/** The result counts as newer than a copy of the same ledger that another ruler has left. */
function removedAt(cursor: Cursor | undefined, removedMs: number): Cursor | undefined {
  const ledger = cursor?.corrections;
  return (
    ledger && { ...cursor, corrections: { ...ledger, savedMs: ledger.savedMs + 1, removedMs } }
  );
}
