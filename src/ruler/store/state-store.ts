/**
 * Alert state and evaluation progress in the bucket of the blocks. No call rejects, and each is
 * bounded in time: rules go on without the bucket.
 */
import type { Clock, Timer } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import { mapConcurrently } from "../../base/map-concurrently.ts";
import { QueryGate } from "../../base/query-gate.ts";
import { Serial } from "../../base/serial.ts";
import type { Bucket } from "../../objstore/bucket.ts";
import { type ProgressObject, ProgressOrder } from "./progress-order.ts";
import {
  type AlertState,
  decodeAlertState,
  decodeProgress,
  encodeAlertState,
  encodeProgress,
  type Presence,
  type Progress,
  type Reached,
} from "./state-format.ts";

export interface StateStoreDependencies {
  readonly bucket: Bucket;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly onFailure: () => void;
}

export interface StoredAlerts {
  /** Undefined: there is no object, an invalid one, or that of a deleted group. */
  readonly state: AlertState | undefined;
  readonly exists: boolean;
}

const ROOT = "__mimir_cluster/muninn-ruler/";
const ALERTS = `${ROOT}alerts/`;
const PROGRESS = `${ROOT}progress/`;
const OBJECT_BYTES_MAX = 256 << 20;
const READ_TIMEOUT_MS = 30_000;
/** A notification waits for the write. */
const WRITE_TIMEOUT_MS = 5_000;
const CONCURRENCY = 32;
export const FLUSH_MS = 10_000;
/** Longer than a takeover and the age of stored progress together. */
export const OUTAGE_MS = 45_000;
/** The progress is written this often even if it has not changed, to show that the ruler runs. */
export const HEARTBEAT_MS = 20_000;
/** Until a group's first progress is stored, its next owner would take it for a new one. */
const FIRST_FLUSH_MS = 500;
/** Running groups rewrite their state, so an object this old belongs to none. */
const ORPHAN_AGE_MS = 14 * 86_400_000;
const LOG_PERIOD_MS = 60_000;

export class StateStore {
  /** Called with each result of `readProgress`, before its caller gets it. */
  onProgress: ((progress: Progress) => void) | undefined;
  readonly #deps: StateStoreDependencies;
  readonly #ownKey: string;
  readonly #keptMs: number;
  /** A group waits for one call at a time, so the number of groups bounds the queue. */
  readonly #gate = new QueryGate({
    concurrentMax: CONCURRENCY,
    waitingPerTenantMax: Infinity,
    waitingMax: Infinity,
  });
  /** Includes groups that have moved on, until their next owner has surely read it. */
  readonly #progress = new Map<string, Reached>();
  /** When groups were removed, oldest first. The bucket may still have their state. */
  readonly #removedMs = new Map<string, number>();
  /** Those of them whose alerts it has failed to delete. */
  readonly #undeleted = new Set<string>();
  readonly #order = new ProgressOrder();
  #hasFlushFailed = false;
  readonly #flushes = new Serial();
  #flush: { readonly timer: Timer; readonly delayMs: number } | undefined;
  #nextFlush: Promise<void> | undefined;
  #isOwnRead = false;
  #presence: Presence | undefined;
  /** On the monotonic clock. */
  #flushedMs: number;
  #loggedMs = -Infinity;

  /** `keptMs`: how long progress is of use. */
  constructor(rulerId: string, keptMs: number, deps: StateStoreDependencies) {
    this.#deps = deps;
    this.#ownKey = `${PROGRESS}${encodeURIComponent(rulerId)}.json`;
    this.#keptMs = keptMs;
    this.#flushedMs = deps.clock.monotonicMs();
  }

  /** Undefined: the bucket has failed. */
  readAlerts(
    id: string,
    signal: AbortSignal,
    timeoutMs: number = READ_TIMEOUT_MS,
  ): Promise<StoredAlerts | undefined> {
    return this.#call(`read the alerts of ${id}`, timeoutMs, signal, async (limited) => {
      const key = `${ALERTS}${id}.json`;
      const bytes = await this.#deps.bucket.get(key, OBJECT_BYTES_MAX, limited);
      const state = bytes && this.#decode(key, bytes, decodeAlertState);
      const isLeftOver = state !== undefined && this.#isOfRemoved(id, state.evaluatedAtMs);
      return { state: isLeftOver ? undefined : state, exists: bytes !== undefined };
    });
  }

  /** Undefined deletes the state. Returns whether it succeeded. */
  async writeAlerts(
    id: string,
    state: AlertState | undefined,
    signal: AbortSignal,
  ): Promise<boolean> {
    const { bucket } = this.#deps;
    const key = `${ALERTS}${id}.json`;
    const write = async (limited: AbortSignal): Promise<true> => {
      if (state === undefined) await bucket.delete(key);
      else await bucket.put(key, encodeAlertState(state), limited);
      return true;
    };
    return (
      (await this.#call(`store the alerts of ${id}`, WRITE_TIMEOUT_MS, signal, write)) ?? false
    );
  }

  /** The latest of what all rulers have stored, and of what this one knows. */
  async readProgress(signal: AbortSignal): Promise<Progress> {
    const { bucket, clock } = this.#deps;
    const keys = await this.#call("list progress", READ_TIMEOUT_MS, signal, (limited) =>
      Array.fromAsync(bucket.list(PROGRESS, { signal: limited })),
    );
    const objects: ProgressObject[] = [];
    const own = new Map(this.#progress);
    let isPartial = false;
    const presences: (Presence & { isOwn: boolean })[] = [];
    const read = await mapConcurrently(keys ?? [], CONCURRENCY, ({ key, attributes }) =>
      this.#call(`read ${key}`, READ_TIMEOUT_MS, signal, async (limited) => {
        const bytes = await bucket.get(key, OBJECT_BYTES_MAX, limited);
        const isInherited = key === this.#ownKey && !this.#isOwnRead;
        const stored: Progress | undefined =
          bytes === undefined ? new Map() : this.#decode(key, bytes, decodeProgress);
        const [presence] = stored?.presences ?? [];
        if (presence && (isInherited || key !== this.#ownKey))
          presences.push({ ...presence, isOwn: isInherited });
        isPartial ||= stored === undefined;
        const entries = [...(stored ?? [])].filter(
          ([id, { timeMs }]) => !this.#isOfRemoved(id, timeMs),
        );
        objects.push({
          entries,
          modifiedMs: attributes?.modifiedMs ?? clock.nowMs(),
          aliveMs: presence?.aliveMs,
        });
        for (const [id, reached] of entries) {
          if (isInherited && !this.#progress.has(id)) this.#progress.set(id, reached);
        }
        return true;
      }),
    );
    const hasFailed = keys === undefined || read.includes(undefined);
    this.#isOwnRead ||= !hasFailed;
    const latest = this.#order.latestOf(own, objects, clock.nowMs(), !hasFailed);
    const progress = Object.assign(latest, { isPartial, hasFailed, presences });
    this.onProgress?.(progress);
    return progress;
  }

  /** Waiting does not repair an invalid object, so it does not fail the read. */
  #decode<Value>(
    key: string,
    bytes: Uint8Array,
    decode: (bytes: Uint8Array) => Value,
  ): Value | undefined {
    try {
      return decode(bytes);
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

  /** Stored within seconds. */
  setProgress(id: string, reached: Reached): void {
    this.#flushWithin(this.#progress.has(id) ? FLUSH_MS : FIRST_FLUSH_MS);
    // A next owner that finds storage back could not tell that senders are behind.
    if (outagesOf(reached) > outagesOf(this.#progress.get(id))) {
      const hasJustFlushed = this.#deps.clock.monotonicMs() - this.#flushedMs < FIRST_FLUSH_MS;
      this.#flushWithin(hasJustFlushed ? FIRST_FLUSH_MS : 0);
    }
    const gaps = reached.gaps.filter(({ missedMs }) => missedMs >= reached.timeMs - this.#keptMs);
    const missed = reached.missed?.filter(({ toMs }) => toMs >= reached.timeMs - this.#keptMs);
    const kept = { ...reached, gaps, ...(missed && { missed }) };
    this.#progress.set(id, this.#order.next(id, kept, this.#progress.get(id)));
  }

  /** Stored with the progress. */
  setPresence(presence: Presence): void {
    const isNew = presence.held?.untilMs !== this.#presence?.held?.untilMs;
    this.#presence = presence;
    if (isNew || this.#deps.clock.monotonicMs() - this.#flushedMs > HEARTBEAT_MS)
      this.#flushWithin(0);
  }

  /** The group no longer exists. If it is created again, it starts anew. */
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
    if (this.#progress.delete(id)) this.#flushWithin(FLUSH_MS);
  }

  /** After `removeProgress`. */
  async removeAlerts(id: string, signal: AbortSignal): Promise<void> {
    if (!(await this.writeAlerts(id, undefined, signal))) this.#undeleted.add(id);
  }

  /** Repeats the failed writes that no running group would, and follows a ruler whose clock is ahead. */
  async retry(signal: AbortSignal): Promise<void> {
    if (this.#hasFlushFailed) this.#flushWithin(FLUSH_MS);
    if (this.#order.takeReread()) await this.readProgress(signal);
    for (const id of this.#undeleted) {
      // The group may have been created again, on any ruler.
      const read = await this.readAlerts(id, signal);
      if (read === undefined) return;
      const isLeftOver = read.exists && read.state === undefined;
      if (isLeftOver && !(await this.writeAlerts(id, undefined, signal))) return;
      this.#undeleted.delete(id);
    }
  }

  /** State from before a deletion does not belong to a new group with the same name. */
  #isOfRemoved(id: string, timeMs: number): boolean {
    return timeMs <= (this.#removedMs.get(id) ?? -Infinity);
  }

  /** Whether this ruler has seen the group deleted in the last hours. */
  wasRemoved(id: string): boolean {
    return this.#deps.clock.nowMs() - (this.#removedMs.get(id) ?? -Infinity) < 3 * this.#keptMs;
  }

  #flushWithin(delayMs: number): void {
    if (this.#flush !== undefined && this.#flush.delayMs <= delayMs) return;
    this.#flush?.timer.cancel();
    this.#flush = { delayMs, timer: this.#deps.clock.after(delayMs, () => void this.flushSoon()) };
  }

  /** Resolves when the present progress is stored, or that has failed. Groups that are edited together share the write. */
  flushSoon(): Promise<void> {
    this.#nextFlush ??= this.#flushes.idle.then(() => {
      this.#nextFlush = undefined;
      return this.flush();
    });
    return this.#nextFlush;
  }

  flush(): Promise<void> {
    const { bucket, clock } = this.#deps;
    if (this.#flush === undefined) return this.#flushes.idle;
    this.#flush.timer.cancel();
    this.#flush = undefined;
    this.#flushedMs = clock.monotonicMs();
    return this.#flushes.run(async () => {
      const isStored = await this.#call(
        "store progress",
        WRITE_TIMEOUT_MS,
        undefined,
        async (limited) => {
          for (const [id, { timeMs }] of this.#progress) {
            if (timeMs < clock.nowMs() - this.#keptMs) this.#progress.delete(id);
          }
          await bucket.put(this.#ownKey, encodeProgress(this.#progress, this.#presence), limited);
          return true;
        },
      );
      this.#hasFlushFailed = isStored === undefined;
    });
  }

  /** Deletes the alert state of a tenant that is being deleted. */
  removeTenant(tenant: string, signal: AbortSignal): Promise<void> {
    return this.#removeWhere(`${ALERTS}${tenant}/`, () => true, signal);
  }

  /** Deletes what rulers and groups that no longer exist have left. */
  async removeOrphans(exists: (id: string) => boolean, signal: AbortSignal): Promise<void> {
    const beforeMs = this.#deps.clock.nowMs() - Math.max(ORPHAN_AGE_MS, this.#keptMs);
    const isOrphan = (name: string, modifiedMs: number): boolean =>
      modifiedMs < beforeMs && !exists(name);
    await this.#removeWhere(ALERTS, isOrphan, signal);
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

/** That of the group, and one for its rules that are ahead. */
function outagesOf(reached: Reached | undefined): number {
  if (reached?.isInOutage !== true) return 0;
  return reached.ahead?.some(({ isInOutage }) => isInOutage) ? 2 : 1;
}
