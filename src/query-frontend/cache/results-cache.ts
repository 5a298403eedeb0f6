/**
 * Answers to range queries, kept by intervals. A key names everything that an answer depends on but for the samples: the query, its grid of
 * steps, its options. What is damaged or of another version counts as not there.
 */
import { createHash } from "node:crypto";
import { LRUCache } from "lru-cache";
import { maxOf, minOf } from "../../base/arrays.ts";
import { must } from "../../base/assert.ts";
import type { Cache } from "../../cache/cache.ts";
import { printLine } from "../../promql/syntax/printer.ts";
import type { PlannedQuery } from "../../query/planned-query.ts";
import type { Split } from "../split/intervals.ts";
import { clipMatrix, joinMatrices, type MatrixText } from "../split/matrix-text.ts";
import { type Extent, neighbours } from "./extents.ts";
import {
  compressMatrix,
  decodeExtents,
  decompressMatrix,
  encodeExtents,
  type StoredExtent,
} from "./results-entry.ts";
import type { Validation } from "./validity.ts";

/** Of one entry: who asks for many small parts of a day keeps the newest. */
const EXTENTS_MAX = 64;

/** Of entries that were read lately: many who have one dashboard open ask for the same at nearly the same time. */
const TEXT_MAX_BYTES = 32 * 1024 * 1024;

/** An answer at hand: out of the cache, or new. */
export interface KnownExtent extends Extent {
  readonly infos: readonly string[];
  /** Each info is about some of these steps, which may be more than those of the extent. */
  readonly infosOf: Extent;
  /** When the first of its steps was calculated that looked into the out-of-order window; undefined: none did. */
  readonly provisionalSinceMs?: number | undefined;
  /** Rejects if it is damaged. Read once, whoever asks. */
  readonly matrix: () => Promise<MatrixText>;
  /** Its text is at hand, so it costs little to store it together with others. */
  readonly isRead: boolean;
  /** As it lies in the cache; undefined: it is new. */
  readonly stored?: StoredExtent;
}

/** As the cache gave it, and what is in it. */
interface RecentEntry {
  readonly entry: Uint8Array;
  readonly extents: readonly KnownExtent[];
}

export interface EntryOptions {
  readonly stepMs: number;
  readonly ttlMs: number;
  /** What to check the answer for these steps against, once it is found again. */
  readonly check: (extent: Extent) => Validation;
}

export class ResultsCache {
  readonly #cache: Cache;
  readonly #writes = new Set<Promise<void>>();
  readonly #recent = new LRUCache<string, RecentEntry>({
    maxSize: TEXT_MAX_BYTES,
    sizeCalculation: textBytesOf,
  });

  constructor(cache: Cache) {
    this.#cache = cache;
  }

  /** What there is for each of the pieces, in the order of time. */
  async read(keys: readonly string[]): Promise<(readonly KnownExtent[])[]> {
    const entries = await this.#cache.get(keys);
    return entries.map((entry, i) =>
      entry === undefined ? [] : this.#extentsOf(must(keys[i], "a key for each entry"), entry),
    );
  }

  /** None, if it is damaged. */
  #extentsOf(key: string, entry: Uint8Array): readonly KnownExtent[] {
    const recent = this.#recent.get(key);
    if (recent !== undefined && isSame(recent.entry, entry)) return recent.extents;
    try {
      const extents = decodeExtents(entry).map(knownExtent);
      this.#recent.set(key, { entry, extents });
      return extents;
    } catch {
      return [];
    }
  }

  /** Returns at once. `extents` are all that there will be: new ones, and those of before that are still right. */
  write(key: string, extents: readonly KnownExtent[], options: EntryOptions): void {
    const write = this.#write(key, extents, options).finally(() => this.#writes.delete(write));
    this.#writes.add(write);
  }

  /** Resolves when the cache has everything that was written so far. */
  async written(): Promise<void> {
    await Promise.all(this.#writes);
  }

  async #write(
    key: string,
    extents: readonly KnownExtent[],
    { stepMs, ttlMs, check }: EntryOptions,
  ): Promise<void> {
    const intact = await Promise.all(extents.map(isIntact));
    const usable = extents.filter((_, i) => intact[i]);
    const groups = neighbours(usable, stepMs).flatMap(joinable);
    const stored = await Promise.all(
      groups.slice(-EXTENTS_MAX).map((group) => storedExtent(group, check)),
    );
    this.#cache.set(key, encodeExtents(stored), ttlMs);
  }
}

/** Keys of the entries of a query, one for each piece. */
export function entryKeys(
  tenant: string,
  { plan, options, window }: PlannedQuery,
  splits: readonly Split[],
  intervalMs: number,
): string[] {
  const { stepMs, startMs, endMs } = window;
  const identity = {
    query: printLine(plan.expr),
    // Spaces or comments before it: then NotePlaces counts the beginning of the text, too.
    isIndented: plan.expr.from > 0,
    stepMs,
    // Where the steps lie.
    offsetMs: startMs % stepMs,
    lookbackMs: options.lookbackMs,
    subqueryStepMs: options.defaultSubqueryStepMs,
    replicaLabels: options.replicaLabels,
    resolutions: plan.selectors.map(({ hints }) => hints.resolutionMaxMs),
    // `auto` and an explicit resolution differ. This also retires the entries of versions whose `auto` was unchecked.
    isChecked: plan.tolerance !== undefined,
    bounds: plan.usesBounds ? [startMs, endMs] : [],
    intervalMs,
  };
  const digest = createHash("sha256").update(JSON.stringify(identity)).digest("base64url");
  return splits.map(({ interval }) => `results:${tenant}:${digest}:${interval}`);
}

/** Out of memory it comes as the same object, out of a Redis as another one each time. */
function isSame(left: Uint8Array, right: Uint8Array): boolean {
  return left === right || Buffer.compare(left, right) === 0;
}

/** With what is compressed of it. */
function textBytesOf({ entry, extents }: RecentEntry): number {
  const text = extents.reduce((sum, { stored }) => sum + (stored?.body.textBytes ?? 0), 0);
  return entry.length + text;
}

function knownExtent(stored: StoredExtent): KnownExtent {
  const { startMs, endMs, infos, infosOf, provisionalSinceMs, body } = stored;
  let matrix: Promise<MatrixText> | undefined;
  return {
    startMs,
    endMs,
    infos,
    infosOf,
    provisionalSinceMs,
    stored,
    matrix: () => (matrix ??= decompressMatrix(body)),
    get isRead() {
      return matrix !== undefined;
    },
  };
}

export function newExtent(
  { startMs, endMs }: Extent,
  matrix: MatrixText,
  infos: readonly string[],
): KnownExtent {
  return {
    startMs,
    endMs,
    infos,
    infosOf: { startMs, endMs },
    matrix: () => Promise.resolve(matrix),
    isRead: true,
  };
}

/** Some of its steps. */
export function clippedExtent(extent: KnownExtent, window: Extent): KnownExtent {
  const isIntact = window.startMs <= extent.startMs && window.endMs >= extent.endMs;
  if (isIntact) return extent;
  const { infos, infosOf, provisionalSinceMs } = extent;
  let matrix: Promise<MatrixText> | undefined;
  return {
    startMs: window.startMs,
    endMs: window.endMs,
    infos,
    infosOf,
    provisionalSinceMs,
    matrix: () => (matrix ??= extent.matrix().then((all) => clipMatrix(all, window))),
    get isRead() {
      return extent.isRead;
    },
  };
}

/** The same steps; `sinceMs` as `provisionalSinceMs`. */
export function provisionalExtent(extent: KnownExtent, sinceMs: number | undefined): KnownExtent {
  return {
    ...extent,
    provisionalSinceMs: sinceMs,
    get isRead() {
      return extent.isRead;
    },
  };
}

/** Whether its text, if it was read, could be read. */
async function isIntact(extent: KnownExtent): Promise<boolean> {
  if (!extent.isRead) return true;
  return await extent.matrix().then(
    () => true,
    () => false,
  );
}

/** Neighbours are stored as one if their texts are at hand; otherwise each by itself. */
function joinable(group: readonly KnownExtent[]): (readonly KnownExtent[])[] {
  const isNew = group.some(({ stored }) => stored === undefined);
  return isNew && group.every(({ isRead }) => isRead) ? [group] : group.map((one) => [one]);
}

async function storedExtent(
  group: readonly KnownExtent[],
  check: EntryOptions["check"],
): Promise<StoredExtent> {
  const [first] = group as readonly [KnownExtent];
  const times = { startMs: first.startMs, endMs: (group.at(-1) ?? first).endMs };
  const infos = [...new Set(group.flatMap((extent) => extent.infos))];
  const infosOf = {
    startMs: minOf(group.map((extent) => extent.infosOf.startMs)),
    endMs: maxOf(group.map((extent) => extent.infosOf.endMs)),
  };
  const sincesMs = group.flatMap((extent) => extent.provisionalSinceMs ?? []);
  const provisionalSinceMs = sincesMs.length === 0 ? undefined : minOf(sincesMs);
  const extent = { ...times, infos, infosOf, provisionalSinceMs, ...check(times) };
  if (group.length === 1 && first.stored !== undefined) {
    return { ...extent, body: first.stored.body };
  }
  const matrices = await Promise.all(group.map((one) => one.matrix()));
  return { ...extent, body: await compressMatrix(joinMatrices(matrices)) };
}
