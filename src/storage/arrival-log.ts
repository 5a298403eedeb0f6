/**
 * Notes when the samples of each time range arrived, so that rulers can tell which recorded steps missed them
 * (docs/internals/decisions/0055-recording-rules-correct-themselves.md).
 */
import type { Clock } from "../base/clock.ts";
import type { TimeRange } from "../base/time-range.ts";
import type { AcceptedTimes } from "../kernel/host/accepted-times.ts";

/** Repair copies samples of any kind, which may have been readable before. */
export type ArrivalKind = "push" | "rule" | "repair";

/** An arrival stands for one or more pushes. Its range has the times of their samples. */
export interface Arrival extends TimeRange {
  readonly kind: ArrivalKind;
  /** The last of them arrived at this time of the log's clock. */
  readonly arrivedMs: number;
  /** No sample arrived later than its own time plus this. It includes the difference between the two clocks. */
  readonly lagMs: number;
  /** This is a filter of their metric names (name-filter.ts). Without it they may have any name. */
  readonly names?: readonly number[] | undefined;
}

/** The log's clock is the process's monotonic one, so it does not matter whether the machine knows the time. */
export interface Arrivals {
  readonly nowMs: number;
  /** The log knows nothing of the time before this. */
  readonly sinceMs: number;
  readonly arrivals: readonly Arrival[];
}

interface Entry {
  readonly kind: ArrivalKind;
  readonly openedMs: number;
  minTimeMs: number;
  maxTimeMs: number;
  arrivedMs: number;
  lagMs: number;
  readonly names: number[] | undefined;
}

interface TenantLog {
  /** The key stands for a kind and a degree of lateness. Its entries are in the order of arrival. */
  readonly entries: Map<string, Entry[]>;
  askedMs: number;
}

/** Hashing names is left to samples older than this, which is less than the default query offset of rules. */
const LATE_MS = 8_000;
/** An entry takes the pushes of this long. */
const OPEN_MS = 1_000;
/** This covers the time between two polls. The first entry of a key takes in those that are older, or too many. */
const DETAILED_MS = 90_000;
const ENTRIES_MAX = 96;
/** A tenant that no ruler has asked about for this long has one entry for each key. */
const WATCHED_MS = 10 * 60_000;
/** This is more than an ingester holds at a time, so only tenant churn reaches it. */
const TENANTS_MAX = 20_000;
const LATENESS_CLASS_MAX = 10;

export class ArrivalLog {
  readonly #clock: Clock;
  readonly #tenants = new Map<string, TenantLog>();
  #sinceMs: number;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#sinceMs = clock.monotonicMs();
  }

  /** The head reports the names of samples before this time. */
  lateBeforeMs(): number {
    return this.#clock.nowMs() - LATE_MS;
  }

  notePush(tenant: string, { oldestMs, newestMs, late }: AcceptedTimes, isRule: boolean): void {
    if (newestMs < oldestMs) return;
    const kind = isRule ? "rule" : "push";
    if (late === undefined) return this.#note(tenant, kind, oldestMs, newestMs);
    this.#note(tenant, kind, oldestMs, late.newestMs, late.names);
    if (newestMs === late.newestMs) return;
    // The clock has moved a little since the head was given its bound.
    const freshMs = Math.max(late.newestMs, this.lateBeforeMs() - OPEN_MS);
    this.#note(tenant, kind, Math.min(freshMs, newestMs), newestMs);
  }

  noteRepair(tenant: string, { minTimeMs, maxTimeMs }: TimeRange): void {
    this.#note(tenant, "repair", minTimeMs, maxTimeMs);
  }

  /** Returns what has arrived in the last `withinMs`, and perhaps more. */
  of(tenant: string, withinMs: number): Arrivals {
    const nowMs = this.#clock.monotonicMs();
    const log = this.#tenants.get(tenant);
    if (log !== undefined) log.askedMs = nowMs;
    const arrivals = [...(log?.entries.values() ?? [])]
      .flat()
      .filter(({ arrivedMs }) => arrivedMs >= nowMs - withinMs)
      .map(({ kind, minTimeMs, maxTimeMs, arrivedMs, lagMs, names }) => {
        return { kind, minTimeMs, maxTimeMs, arrivedMs, lagMs, names: names?.slice() };
      });
    return { nowMs, sinceMs: this.#sinceMs, arrivals };
  }

  #note(
    tenant: string,
    kind: ArrivalKind,
    minTimeMs: number,
    maxTimeMs: number,
    names?: Uint32Array,
  ): void {
    const arrivedMs = this.#clock.monotonicMs();
    const log = this.#logOf(tenant, arrivedMs);
    // A backlog stays apart from slightly late samples, or the times between them would count as touched.
    const lateness = Math.max(1, (this.#clock.nowMs() - minTimeMs) / LATE_MS);
    const level = Math.min(LATENESS_CLASS_MAX, Math.floor(Math.log2(lateness) / 2));
    const key = names === undefined ? kind : `${kind}${level}`;
    const entries = log.entries.getOrInsertComputed(key, () => []);
    const pushed = { minTimeMs, maxTimeMs, arrivedMs, lagMs: arrivedMs - minTimeMs, names };
    const last = entries.at(-1);
    if (last !== undefined && arrivedMs - last.openedMs < OPEN_MS) return merge(last, pushed);
    entries.push({ ...pushed, kind, openedMs: arrivedMs, names: names && Array.from(names) });
    const countMax = arrivedMs - log.askedMs < WATCHED_MS ? ENTRIES_MAX : 1;
    const isOld = (): boolean => (entries[1]?.arrivedMs ?? Infinity) < arrivedMs - DETAILED_MS;
    while (entries.length > countMax || isOld()) merge(entries[0]!, entries.splice(1, 1)[0]!);
  }

  #logOf(tenant: string, nowMs: number): TenantLog {
    const known = this.#tenants.get(tenant);
    if (known !== undefined) return known;
    if (this.#tenants.size >= TENANTS_MAX) {
      this.#tenants.clear();
      this.#sinceMs = nowMs;
    }
    return this.#tenants.getOrInsert(tenant, { entries: new Map(), askedMs: -Infinity });
  }
}

function merge(
  entry: Entry,
  other: Omit<Arrival, "kind" | "names"> & { readonly names: ArrayLike<number> | undefined },
): void {
  entry.minTimeMs = Math.min(entry.minTimeMs, other.minTimeMs);
  entry.maxTimeMs = Math.max(entry.maxTimeMs, other.maxTimeMs);
  entry.lagMs = Math.max(entry.lagMs, other.lagMs);
  entry.arrivedMs = other.arrivedMs;
  const { names } = entry;
  if (names === undefined) return;
  for (let at = 0; at < names.length; at++) names[at] = (names[at]! | other.names![at]!) >>> 0;
}
