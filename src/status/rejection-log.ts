/** The recent rejections of this process, one entry for each tenant and reason. */
import { LRUCache } from "lru-cache";
import type { Clock } from "../base/clock.ts";
import { OpError } from "../base/errors.ts";
import type { Refusal } from "../distributor/refusals.ts";
import type { RejectionView } from "../ui/views.ts";

/** Beyond this the entry that has been quiet for longest goes. */
export const REJECTIONS_MAX = 2000;
/** An entry is forgotten after this long without a new rejection. */
const KEPT_MS = 60 * 60_000;
/** An example can cost a second decoding of the push, which a flood must not multiply. */
const EXAMPLE_PERIOD_MS = 10_000;
const TEXT_LENGTH_MAX = 1000;

type Entry = { -readonly [Key in keyof RejectionView]: RejectionView[Key] } & {
  exampleAtMs: number;
};

/** The entry of one reason, and the samples that a push has added to it. */
interface Counted {
  readonly entry: RejectionView;
  readonly samples: number;
}

export class RejectionLog {
  readonly #clock: Clock;
  readonly #entries = new LRUCache<string, Entry>({ max: REJECTIONS_MAX });

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The reasons of one push. `tenant` is "" if the push was rejected before it was known. */
  add(tenant: string, refusals: readonly Refusal[]): Counted[] {
    const nowMs = this.#clock.nowMs();
    const counted = new Map<string, { entry: Entry; samples: number }>();
    for (const { id: reason, samples, text, example } of refusals) {
      const entry = this.#entryOf(tenant, reason, nowMs);
      if (!counted.has(reason)) entry.pushes++;
      counted.set(reason, { entry, samples: samples + (counted.get(reason)?.samples ?? 0) });
      entry.samples += samples;
      entry.lastMs = nowMs;
      if (text === "" || nowMs - entry.exampleAtMs < EXAMPLE_PERIOD_MS) continue;
      entry.exampleAtMs = nowMs;
      entry.message = kept(text);
      entry.series = kept(typeof example === "string" ? example : tryExample(example));
    }
    return [...counted.values()];
  }

  /** The most recent first. */
  recent(): RejectionView[] {
    const sinceMs = this.#clock.nowMs() - KEPT_MS;
    return [...this.#entries.values()].filter(({ lastMs }) => lastMs > sinceMs);
  }

  forget(isErased: (tenant: string) => boolean): void {
    for (const [key, { tenant }] of [...this.#entries.entries()])
      if (isErased(tenant)) this.#entries.delete(key);
  }

  #entryOf(tenant: string, reason: string, nowMs: number): Entry {
    const key = `${tenant} ${reason}`;
    const found = this.#entries.get(key);
    if (found !== undefined && nowMs - found.lastMs < KEPT_MS) return found;
    const entry: Entry = {
      tenant,
      reason,
      pushes: 0,
      samples: 0,
      firstMs: nowMs,
      lastMs: nowMs,
      message: "",
      series: "",
      exampleAtMs: Number.NEGATIVE_INFINITY,
    };
    this.#entries.set(key, entry);
    return entry;
  }
}

/** A copy: a slice would keep the whole of a long label in memory. */
function kept(text: string): string {
  return Buffer.from(text.slice(0, TEXT_LENGTH_MAX)).toString();
}

function tryExample(find: () => string): string {
  try {
    return find();
  } catch (error) {
    // The tenant's limits have changed since the push was decoded.
    if (error instanceof OpError) return "";
    throw error;
  }
}
