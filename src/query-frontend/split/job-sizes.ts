/** How much time one job of a range query may cover, by what the query cost when it last ran. */
import { LRUCache } from "lru-cache";

/** Larger sets would not fit the store-gateway's selection cache. */
const JOB_CHUNK_BYTES = 32 * 2 ** 20;
/**
 * A longer job over native histograms outgrows the memory that a thread keeps. With a shorter one, varying CPU times would cut a
 * query over floats differently each time, and miss the selection cache.
 */
const JOB_CPU_MS = 200;
/** Joining only two windows, as of the last 24 hours, saves a millisecond or two, and doubles the wait on idle threads. */
const PAIR_CPU_MS = 10;

const KEYS_MAX_CHARACTERS = 4 * 2 ** 20;
const ENTRY_CHARACTERS = 100;
const REMEMBERED_MS = 6 * 3_600_000;

export interface RunCost {
  /** The time that its windows covered. */
  readonly lengthMs: number;
  readonly chunkBytes: number;
  readonly cpuMs: number;
}

interface Entry {
  readonly cost: RunCost;
  readonly measuredAtMs: number;
  /** Half of a job that had to be run again, or could not be cached. */
  readonly ceilingMs: number;
  readonly loweredAtMs: number;
}

export function jobLengthMs({ lengthMs, chunkBytes, cpuMs }: RunCost, windowCount: number): number {
  const cpuMaxMs = windowCount === 2 ? PAIR_CPU_MS : JOB_CPU_MS;
  return lengthMs / Math.max(chunkBytes / JOB_CHUNK_BYTES, cpuMs / cpuMaxMs);
}

export class JobSizes {
  readonly #entries = new LRUCache<string, Entry>({
    maxSize: KEYS_MAX_CHARACTERS,
    sizeCalculation: (_, key) => key.length + ENTRY_CHARACTERS,
  });

  /** Undefined: the query has not run recently. */
  lengthMs(key: string, windowCount: number, nowMs: number): number | undefined {
    const entry = this.#entries.get(key);
    if (entry === undefined || !isRecent(entry.measuredAtMs, nowMs)) return undefined;
    return Math.min(jobLengthMs(entry.cost, windowCount), ceilingOf(entry, nowMs));
  }

  /** `tooLongMs`: the shortest job of this run that should not have been joined; Infinity if there was none. */
  record(key: string, cost: RunCost, tooLongMs: number, nowMs: number): void {
    const old = this.#entries.get(key);
    // A dashboard's refresh runs only its newest steps, which say little about whole days.
    const keepsCost =
      old !== undefined &&
      isRecent(old.measuredAtMs, nowMs) &&
      2 * cost.lengthMs < old.cost.lengthMs;
    const oldCeilingMs = old === undefined ? Infinity : ceilingOf(old, nowMs);
    const keepsCeiling = old !== undefined && oldCeilingMs <= tooLongMs / 2;
    this.#entries.set(key, {
      cost: keepsCost ? old.cost : cost,
      measuredAtMs: keepsCost ? old.measuredAtMs : nowMs,
      ceilingMs: Math.min(oldCeilingMs, tooLongMs / 2),
      loweredAtMs: keepsCeiling ? old.loweredAtMs : nowMs,
    });
  }
}

function ceilingOf({ ceilingMs, loweredAtMs }: Entry, nowMs: number): number {
  return isRecent(loweredAtMs, nowMs) ? ceilingMs : Infinity;
}

function isRecent(timeMs: number, nowMs: number): boolean {
  return nowMs - timeMs < REMEMBERED_MS;
}
