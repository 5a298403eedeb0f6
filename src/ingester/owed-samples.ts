/**
 * Finds a sender that is cut off or late while others of its tenant go on (decision 0034). Pushes do not name their sender, so a few
 * series of each push stand for it. It owes samples from when the first of them is due until one of them gets a sample.
 */
import { maxOf, minOf } from "../base/arrays.ts";
import type { Clock } from "../base/clock.ts";

/** What `watch` needs of a push. */
export interface WatchedRows {
  /** SeriesIds of 16 bytes each. */
  readonly ids: Uint8Array;
  /** If pushes were joined, the rows at which all but the first begin. */
  readonly laterPushes: readonly number[];
}

export interface WatchedHead {
  readonly seriesCount: () => number;
  /** As `HeadReader.lastTimes`. */
  readonly lastTimes: (ids: Uint8Array) => number[];
}

export interface StoredPush {
  /** Base64 of the SeriesIds. */
  readonly ids: string;
  readonly series: number;
}

interface Push {
  readonly ids: Uint8Array;
  /** For each id, the time of its sample in the push, then its interval, or 0 if it is not waited for. */
  readonly times: readonly number[];
  readonly seriesCount: number;
  readonly newestMs: number;
  readonly dueMs: number;
  readonly intervalMs: number;
  /** On the monotonic clock. */
  readonly arrivedMs: number;
}

const ID_BYTES = 16;
/** One series may end without a stale marker, but several that are spread over a push hardly do so together. */
const SERIES_OF_PUSH = 4;
/** A series is in its last push and, until the next sweep, in the one before. Only a backlog or a clock that is ahead adds more. */
const SPARE_PUSHES = 2_048;
/** An estimate of a `Push`. */
const PUSH_BYTES = 512;
/** The default grace period and query offset. Rules wait no longer for one sender, and not for one that pushes more rarely. */
const OWED_MS_MAX = 130_000;
/** A sender that is this late and brings no backlog had left. */
const LEFT_MS = 30_000;
/** If rules have waited in vain twice within this time, senders of that size come and go. */
const CHURN_MS = 30 * 60_000;

export class OwedSamples {
  readonly #clock: Clock;
  readonly #head: WatchedHead;
  #pushes: Push[] = [];
  /** The recent waits that were in vain, each with its largest push. `atMs` is on the monotonic clock. */
  #departures: { readonly atMs: number; seriesCount: number }[] = [];

  constructor(clock: Clock, head: WatchedHead) {
    this.#clock = clock;
    this.#head = head;
  }

  get memoryBytes(): number {
    return PUSH_BYTES * this.#pushes.length;
  }

  /** Call before a sender's push is appended, and call the result after that. */
  watch({ ids: all, laterPushes }: WatchedRows): () => void {
    const pushesMax = 2 * this.#head.seriesCount() + SPARE_PUSHES;
    if (all.length === 0 || this.#pushes.length >= pushesMax) return () => {};
    const watched = [0, ...laterPushes].map((first, at) => {
      const rows = (laterPushes[at] ?? all.length / ID_BYTES) - first;
      const ids = spreadIds(all, first, rows);
      return { ids, rows, before: this.#head.lastTimes(ids) };
    });
    return () => {
      for (const { ids, rows, before } of watched) {
        const times = this.#head.lastTimes(ids);
        for (let at = 0; at < times.length; at += 2) {
          const pauseMs = (times[at] ?? Number.NaN) - (before[at] ?? Number.NaN);
          // A new series has shown no pace, and an ended or rare one is not waited for.
          const isRegular = pauseMs > 0 && pauseMs <= OWED_MS_MAX;
          times[at + 1] = isRegular ? times[at + 1] || pauseMs : 0;
        }
        this.#add(ids, times, rows);
      }
    };
  }

  /** Returns the time of the oldest sample that is owed, or undefined. `sentMs` is that of the tenant's newest sample. */
  oldestMs(sentMs: number): number | undefined {
    this.sweep();
    const departures = this.#departures.map(({ seriesCount }) => seriesCount);
    const leastSeries = departures.length < 2 ? 0 : 2 * maxOf(departures);
    // If no other sender has gone on, the tenant's pace decides: it knows recurring pauses.
    const awaited = this.#pushes.filter(
      ({ seriesCount, newestMs }) => seriesCount > leastSeries && sentMs > newestMs + 1_000,
    );
    const dueMs = minOf(awaited.map((one) => one.dueMs));
    return dueMs <= this.#clock.nowMs() ? dueMs : undefined;
  }

  /** Forgets the pushes whose series have gone on, or are given up. Call about every second. */
  sweep(): void {
    if (this.#pushes.length + this.#departures.length === 0) return;
    const [nowMs, wallMs] = [this.#clock.monotonicMs(), this.#clock.nowMs()];
    this.#departures = this.#departures.filter(({ atMs }) => nowMs - atMs < CHURN_MS);
    this.#pushes = this.#pushes.filter((push) => {
      const lateMs = nowMs - push.arrivedMs - push.intervalMs;
      // A sender's clock may be ahead, or this one may have been set back.
      if (push.dueMs > wallMs) return lateMs < OWED_MS_MAX;
      const now = this.#head.lastTimes(push.ids);
      let [hasMoved, hasBacklog] = [false, false];
      for (let at = 0; at < now.length; at += 2) {
        if (Object.is(now[at], push.times[at])) continue;
        const intervalMs = push.times[at + 1] ?? 0;
        hasMoved = true;
        hasBacklog ||= intervalMs > 0 && (now[at + 1] ?? 0) < intervalMs + LEFT_MS;
      }
      if (!hasMoved && wallMs - push.dueMs < OWED_MS_MAX) return true;
      if (lateMs > LEFT_MS && !hasBacklog) this.#noteDeparture(nowMs, push.seriesCount);
      return false;
    });
  }

  /** For `resume` after a restart. */
  get stored(): StoredPush[] {
    this.sweep();
    return this.#pushes.map(({ ids, seriesCount }) => ({
      ids: ids.toBase64(),
      series: seriesCount,
    }));
  }

  /** Call once the head is replayed. */
  resume(stored: readonly StoredPush[]): void {
    for (const { ids: text, series } of stored) {
      const ids = Uint8Array.fromBase64(text);
      this.#add(ids, this.#head.lastTimes(ids), series);
    }
  }

  #add(ids: Uint8Array, times: readonly number[], seriesCount: number): void {
    let [newestMs, dueMs, intervalMs] = [-Infinity, Infinity, 0];
    for (let at = 0; at < times.length; at += 2) {
      const [lastMs, ownMs] = [times[at] ?? 0, times[at + 1] ?? 0];
      if (ownMs === 0) continue;
      newestMs = Math.max(newestMs, lastMs);
      if (lastMs + ownMs < dueMs) [dueMs, intervalMs] = [lastMs + ownMs, ownMs];
    }
    if (dueMs === Infinity || this.#clock.nowMs() - dueMs >= OWED_MS_MAX) return;
    const arrivedMs = this.#clock.monotonicMs();
    this.#pushes.push({ ids, times, seriesCount, newestMs, dueMs, intervalMs, arrivedMs });
  }

  /** Senders that leave within one wait count once. */
  #noteDeparture(atMs: number, seriesCount: number): void {
    const last = this.#departures.at(-1);
    if (last === undefined || atMs - last.atMs > OWED_MS_MAX)
      this.#departures.push({ atMs, seriesCount });
    else last.seriesCount = Math.max(last.seriesCount, seriesCount);
  }
}

/** Returns a copy of a few ids that are spread evenly over `rows` rows from `first` on. */
function spreadIds(all: Uint8Array, first: number, rows: number): Uint8Array {
  const count = Math.min(rows, SERIES_OF_PUSH);
  const ids = new Uint8Array(ID_BYTES * count);
  for (let at = 0; at < count; at++) {
    const from = ID_BYTES * (first + Math.round((at * (rows - 1)) / Math.max(1, count - 1)));
    for (let byte = 0; byte < ID_BYTES; byte++) ids[ID_BYTES * at + byte] = all[from + byte] ?? 0;
  }
  return ids;
}
