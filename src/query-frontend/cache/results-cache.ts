/**
 * Range query results, one entry per split interval. The key covers everything but the samples:
 * query, step grid and options. Corrupt entries and those of other versions are misses.
 */

import { createHash } from "node:crypto";
import { LRUCache } from "lru-cache";
import { maxOf, minOf } from "../../base/arrays.ts";
import { must } from "../../base/assert.ts";
import { perform, type RequestBudget } from "../../base/work.ts";
import type { Cache } from "../../cache/cache.ts";
import { mergeMonotonicityInfos } from "../../promql/engine/monotonicity-info.ts";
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

/** Per entry; the newest are retained. */
const EXTENTS_MAX = 64;

/** Bounds the decoded recent entries, which viewers of one dashboard share. */
const TEXT_MAX_BYTES = 32 * 1024 * 1024;
/** Of the process's memory. */
const TEXT_SHARE = 1 / 128;

/** An extent with its result, cached or new. */
export interface KnownExtent extends Extent {
  readonly infos: readonly string[];
  /** The steps that the infos may refer to; can be wider than the extent. */
  readonly infosOf: Extent;
  /** When its first step that read the out-of-order window was evaluated, if any did. */
  readonly provisionalSinceMs?: number | undefined;
  /** Decompresses once. Rejects if corrupt. */
  readonly matrix: (budget: RequestBudget | undefined) => Promise<MatrixText>;
  /** Already decompressed, so merging it with its neighbours is cheap. */
  isRead(): boolean;
  /** Undefined if the extent is new. */
  readonly stored?: StoredExtent;
}

interface RecentEntry {
  readonly entry: Uint8Array;
  readonly extents: readonly KnownExtent[];
}

export interface EntryOptions {
  readonly stepMs: number;
  readonly ttlMs: number;
  readonly budget: RequestBudget | undefined;
  /** What to validate these steps against on a later hit. */
  readonly check: (extent: Extent) => Validation;
}

export class ResultsCache {
  readonly #cache: Cache;
  readonly #writes = new Set<Promise<void>>();
  readonly #recent: LRUCache<string, RecentEntry>;

  constructor(cache: Cache, memoryBytes = Infinity) {
    this.#cache = cache;
    const maxSize = Math.ceil(Math.min(TEXT_MAX_BYTES, memoryBytes * TEXT_SHARE));
    this.#recent = new LRUCache({ maxSize, sizeCalculation: textBytesOf });
  }

  /** The extents for each key, in time order. */
  async read(keys: readonly string[]): Promise<(readonly KnownExtent[])[]> {
    const entries = await this.#cache.get(keys);
    return entries.map((entry, i) =>
      entry === undefined ? [] : this.#extentsOf(must(keys[i], "a key for each entry"), entry),
    );
  }

  /** Empty if the entry is corrupt. */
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

  /** Replaces the entry in the background. `extents`: the new ones and the still valid old ones. */
  write(key: string, extents: readonly KnownExtent[], options: EntryOptions): Promise<void> {
    const write = this.#write(key, extents, options).finally(() => this.#writes.delete(write));
    this.#writes.add(write);
    return write;
  }

  /** Resolves when all pending writes are done. */
  async written(): Promise<void> {
    await Promise.all(this.#writes);
  }

  async #write(key: string, extents: readonly KnownExtent[], options: EntryOptions): Promise<void> {
    const { stepMs, ttlMs, budget } = options;
    const intact = await Promise.all(extents.map((extent) => isIntact(extent, budget)));
    const usable = extents.filter((_, i) => intact[i]);
    const groups = neighbours(usable, stepMs).flatMap(joinable);
    const stored = await Promise.all(
      groups.slice(-EXTENTS_MAX).map((group) => storedExtent(group, options)),
    );
    this.#cache.set(key, encodeExtents(stored), ttlMs);
  }
}

/** One key per split. */
export function entryKeys(
  tenant: string,
  { request, plan, options, window, limits }: PlannedQuery,
  splits: readonly Split[],
  intervalMs: number,
): string[] {
  const { stepMs, startMs, endMs } = window;
  const identity = {
    query: printLine(plan.expr),
    policy: request.policy,
    // Whose results these are. Release 0.2.0 has no such field, and gives those of 3.5.
    promql: "3.14",
    // With leading spaces or comments, AnnotationPositions counts one more position.
    isIndented: plan.expr.from > 0,
    stepMs,
    offsetMs: startMs % stepMs,
    lookbackMs: options.lookbackMs,
    subqueryStepMs: options.defaultSubqueryStepMs,
    replicaLabels: options.replicaLabels,
    // Queriers add the labels of HA pairs by themselves, which those of 0.5.0 do not.
    findsPairs: request.replicaLabels === undefined && limits.acceptHaSamples,
    resolutions: plan.selectors.map(({ hints }) => hints.resolutionMaxMs),
    bounds: plan.usesBounds ? [startMs, endMs] : [],
    intervalMs,
  };
  const digest = createHash("sha256").update(JSON.stringify(identity)).digest("base64url");
  return splits.map(({ interval }) => `results:${tenant}:${digest}:${interval}`);
}

/** The in-memory cache returns the same object; Redis returns a new one each time. */
function isSame(left: Uint8Array, right: Uint8Array): boolean {
  return left === right || Buffer.compare(left, right) === 0;
}

/** Compressed plus decompressed size. */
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
    matrix: (budget) => (matrix ??= decompressMatrix(body, budget)),
    isRead: () => matrix !== undefined,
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
    isRead: () => true,
  };
}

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
    matrix: (budget) =>
      (matrix ??= extent.matrix(budget).then((all) => perform(clipMatrix(all, window), budget))),
    isRead: () => extent.isRead(),
  };
}

export function provisionalExtent(extent: KnownExtent, sinceMs: number | undefined): KnownExtent {
  return { ...extent, provisionalSinceMs: sinceMs };
}

/** False if decompression was tried and failed. */
async function isIntact(extent: KnownExtent, budget: RequestBudget | undefined): Promise<boolean> {
  if (!extent.isRead()) return true;
  return await extent.matrix(budget).then(
    () => true,
    () => false,
  );
}

/** Adjacent extents are merged only if all are already decompressed. */
function joinable(group: readonly KnownExtent[]): (readonly KnownExtent[])[] {
  const isNew = group.some(({ stored }) => stored === undefined);
  return isNew && group.every((one) => one.isRead()) ? [group] : group.map((one) => [one]);
}

async function storedExtent(
  group: readonly KnownExtent[],
  { check, budget }: EntryOptions,
): Promise<StoredExtent> {
  const [first] = group as readonly [KnownExtent];
  const times = { startMs: first.startMs, endMs: (group.at(-1) ?? first).endMs };
  const infos = mergeMonotonicityInfos([...new Set(group.flatMap((extent) => extent.infos))]);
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
  const matrices = await Promise.all(group.map((one) => one.matrix(budget)));
  const joined = await perform(joinMatrices(matrices), budget);
  return { ...extent, body: await compressMatrix(joined, budget) };
}
