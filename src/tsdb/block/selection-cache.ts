/**
 * What selectors have found in blocks: decoded labels and verified chunks. A block does not change, so an entry answers every later
 * request that overlaps the same chunks, such as a dashboard's whose time range has moved on.
 */

import { Buffer } from "node:buffer";
import { LRUCache } from "lru-cache";
import type { ProcessMemory } from "../../base/process-memory.ts";
import type { TimeRange } from "../../base/time-range.ts";
import { copyBytes, type Work } from "../../base/work.ts";
import { type EncodedSeriesSet, sizeBytesOf } from "../../storage/encoded-series.ts";
import type { SelectRequest } from "../../storage/queryable.ts";
import type { BlockHeader } from "./block-header.ts";
import type { ChunkEdges } from "./series-entries.ts";

export interface Selection {
  readonly set: EncodedSeriesSet;
  readonly edges: ChunkEdges;
}

/** A selection that was read once has no set yet: most are never asked for again, and would only evict others. */
interface Entry {
  readonly set?: EncodedSeriesSet;
  /** Absent: a merge, which holds as long as its sets do. */
  readonly edges?: ChunkEdges;
}

/** The objects of an entry. */
const ENTRY_BYTES = 2048;
/** Time ranges of one selector in one block. */
const RANGES_MAX = 4;
const STEP_BYTES = 64 * 1024;

export class SelectionCache {
  readonly #entries: LRUCache<string, readonly Entry[]> | undefined;
  readonly #setBytesMax: number;
  readonly #onLookUp: (isHit: boolean) => void;
  readonly #ids = new WeakMap<BlockHeader | EncodedSeriesSet, number>();
  readonly #memory: ProcessMemory | undefined;
  #idCount = 0;

  constructor(sizeMaxBytes: number, onLookUp: (isHit: boolean) => void, memory?: ProcessMemory) {
    this.#memory = memory;
    this.#setBytesMax = sizeMaxBytes / 2;
    this.#onLookUp = onLookUp;
    if (sizeMaxBytes === 0) return;
    this.#entries = new LRUCache({
      maxSize: sizeMaxBytes,
      sizeCalculation: (entries, key) =>
        entries.reduce(
          (sum, { set }) => sum + ENTRY_BYTES + (set ? sizeBytesOf(set) : 0),
          2 * key.length,
        ),
    });
    memory?.watchCache(this.#entries);
  }

  /** `header` stands for the block and its tombstones. */
  keyOf(header: BlockHeader, { matchers, shard, labelsWanted }: SelectRequest): string {
    const selector = matchers.map(({ name, type, value }) => [name, type, value]);
    return JSON.stringify([this.#idOf(header), selector, shard?.index, shard?.count, labelsWanted]);
  }

  /** `sets` are the cache's own. */
  keyOfMerge(
    sets: readonly EncodedSeriesSet[],
    labelsWanted: readonly string[] | undefined,
  ): string {
    return JSON.stringify([sets.map((set) => this.#idOf(set)), labelsWanted]);
  }

  #idOf(part: BlockHeader | EncodedSeriesSet): number {
    const id = this.#ids.get(part) ?? ++this.#idCount;
    this.#ids.set(part, id);
    return id;
  }

  /** The cache's own set: pass on a `copyOfSet`. */
  find(key: string, range: TimeRange): EncodedSeriesSet | undefined {
    if (this.#entries === undefined) return undefined;
    const set = this.#entries.get(key)?.find(({ edges }) => edges?.holdFor(range))?.set;
    this.#onLookUp(set !== undefined);
    return set;
  }

  /** The set stays the caller's. */
  *offer(key: string, range: TimeRange, { set, edges }: Selection): Work<void> {
    const entries = this.#entries;
    if (entries === undefined || sizeBytesOf(set) > this.#setBytesMax) return;
    const isKnown = entries.peek(key)?.some((known) => known.edges?.holdFor(range)) === true;
    const entry = isKnown ? { edges, set: yield* copyOfSet(set) } : { edges };
    const others = (entries.peek(key) ?? []).filter((known) => !known.edges?.holdFor(range));
    entries.set(key, [entry, ...others].slice(0, RANGES_MAX));
    this.#memory?.trimCaches();
  }

  /** The cache's own set, without its data. */
  findMerged(key: string): EncodedSeriesSet | undefined {
    return this.#entries?.get(key)?.[0]?.set;
  }

  /** The set stays the caller's. */
  *offerMerged(key: string, set: EncodedSeriesSet): Work<void> {
    if (sizeBytesOf(set) > this.#setBytesMax) return;
    this.#entries?.set(key, [{ set: yield* copyOfSet(set, []) }]);
    this.#memory?.trimCaches();
  }
}

/** Whoever gets a set may move its buffers to another thread, or free them. Its data is `parts`, joined. */
export function* copyOfSet(set: EncodedSeriesSet, parts = [set.data]): Work<EncodedSeriesSet> {
  // Each buffer costs an allocation and a transfer, so the columns share one. The widest come first, which aligns all.
  const columns = [
    set.chunkMinTimesMs,
    set.chunkMaxTimesMs,
    set.symbolOffsets,
    set.labelOffsets,
    set.labels,
    set.chunkOffsets,
    set.chunkByteOffsets,
    set.chunkByteLengths,
    set.chunkEncodings,
    set.symbolBytes,
  ];
  const buffer = yield* joined(columns);
  let end = 0;
  const next = <View extends ArrayBufferView>(
    Type: new (buffer: ArrayBuffer, offset: number, length: number) => View,
    { length }: ArrayLike<number>,
  ): View => {
    const view = new Type(buffer, end, length);
    end += view.byteLength;
    return view;
  };
  return {
    seriesCount: set.seriesCount,
    chunkMinTimesMs: next(Float64Array, set.chunkMinTimesMs),
    chunkMaxTimesMs: next(Float64Array, set.chunkMaxTimesMs),
    symbolOffsets: next(Uint32Array, set.symbolOffsets),
    labelOffsets: next(Uint32Array, set.labelOffsets),
    labels: next(Uint32Array, set.labels),
    chunkOffsets: next(Uint32Array, set.chunkOffsets),
    chunkByteOffsets: next(Uint32Array, set.chunkByteOffsets),
    chunkByteLengths: next(Uint32Array, set.chunkByteLengths),
    chunkEncodings: next(Uint8Array, set.chunkEncodings),
    symbolBytes: next(Uint8Array, set.symbolBytes),
    data: new Uint8Array(yield* joined(parts)),
  };
}

function* joined(parts: readonly ArrayBufferView[]): Work<ArrayBuffer> {
  // Every byte is written, so it need not be zeroed first.
  const copy = Buffer.allocUnsafeSlow(parts.reduce((sum, part) => sum + part.byteLength, 0));
  let at = 0;
  for (const { buffer, byteOffset, byteLength } of parts) {
    yield* copyBytes(new Uint8Array(buffer, byteOffset, byteLength), copy, at);
    at += byteLength;
    if (byteLength > STEP_BYTES) yield;
  }
  return copy.buffer;
}
