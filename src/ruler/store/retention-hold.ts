/** Tells the compactor how far series retention may go without taking the input of a correction (docs/internals/ruler.md#retention). */
import type { Clock } from "../../base/clock.ts";
import type { Bucket } from "../../objstore/bucket.ts";
import { decodeProgress, type Progress, type StoredCorrections } from "./state-format.ts";
import { PROGRESS, PROGRESS_BYTES_MAX, REMOVED } from "./state-store.ts";

/** A ledger that has not been settled for this long holds nothing. */
export const HOLD_MS_MAX = 86_400_000;
/** A ledger takes time to be stored, and two rulers may have it during a takeover. */
export const HOLD_MARGIN_MS: number = 10 * 60_000;
/** The reviews of this long share a read. An older answer only holds more. */
const SHARED_MS = 60_000;

export interface RetentionHold {
  /** Only what had expired by this time may go. */
  readonly timeMs: number;
  readonly cause: string;
}

export class RetentionHolds {
  readonly #bucket: Bucket;
  readonly #clock: Clock;
  #read:
    | { readonly untilMs: number; readonly holds: Promise<Map<string, RetentionHold>> }
    | undefined;

  constructor(bucket: Bucket, clock: Clock) {
    this.#bucket = bucket;
    this.#clock = clock;
  }

  /** Returns the hold of the group that is furthest behind, of those that read the tenant. */
  async of(tenant: string, signal: AbortSignal): Promise<RetentionHold | undefined> {
    const nowMs = this.#clock.monotonicMs();
    if (this.#read === undefined || this.#read.untilMs <= nowMs)
      this.#read = { untilMs: nowMs + SHARED_MS, holds: this.#holds(signal) };
    try {
      return (await this.#read.holds).get(tenant);
    } catch {
      signal.throwIfAborted();
      const timeMs = this.#clock.nowMs() - HOLD_MS_MAX;
      return { timeMs, cause: `the rulers' progress in ${PROGRESS} cannot be read` };
    }
  }

  async #holds(signal: AbortSignal): Promise<Map<string, RetentionHold>> {
    const ledgers = new Map<string, StoredCorrections>();
    for await (const { key } of this.#bucket.list(PROGRESS, { signal })) {
      const bytes = await this.#bucket.get(key, PROGRESS_BYTES_MAX, signal);
      for (const [name, { corrections }] of progressOf(bytes)) {
        const id = name.endsWith(REMOVED) ? name.slice(0, -REMOVED.length) : name;
        if (corrections && corrections.savedMs > (ledgers.get(id)?.savedMs ?? 0))
          ledgers.set(id, corrections);
      }
    }
    const holds = new Map<string, RetentionHold>();
    for (const [id, { settledMs = 0, removedMs, sources }] of ledgers) {
      if (removedMs !== undefined || settledMs <= this.#clock.nowMs() - HOLD_MS_MAX) continue;
      const own = id.slice(0, id.indexOf("/"));
      const hold = {
        timeMs: settledMs - HOLD_MARGIN_MS,
        cause: `a rule group of tenant ${own} has steps to correct, or does not run; see /ruler/rules`,
      };
      for (const tenant of sources ?? [own])
        if (hold.timeMs < (holds.get(tenant)?.timeMs ?? Infinity)) holds.set(tenant, hold);
    }
    return holds;
  }
}

/** No ruler resumes from an invalid object, so it holds nothing. */
function progressOf(bytes: Uint8Array | undefined): Progress {
  try {
    return bytes === undefined ? new Map() : decodeProgress(bytes);
  } catch {
    return new Map();
  }
}
