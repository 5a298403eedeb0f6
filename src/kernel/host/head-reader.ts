import { joinBytes } from "../../base/concat-bytes.ts";
import { OpError } from "../../base/errors.ts";
import { asBytes, type HeadMemory, toInt64, toUint32 } from "./head-memory.ts";

/** Columns of storage/encoded-series.ts, but for closed chunks, whose bytes lie in file `chunkFiles[c]` (0 = in data). */
export interface CollectedSeries {
  readonly seriesCount: number;
  readonly symbolBytes: Uint8Array;
  readonly symbolOffsets: Uint32Array;
  readonly labelOffsets: Uint32Array;
  readonly labels: Uint32Array;
  readonly chunkOffsets: Uint32Array;
  readonly chunkMinTimesMs: Float64Array;
  readonly chunkMaxTimesMs: Float64Array;
  readonly chunkEncodings: Uint8Array;
  readonly chunkFiles: Uint32Array;
  readonly chunkByteOffsets: Uint32Array;
  readonly chunkByteLengths: Uint32Array;
  readonly data: Uint8Array;
}

export interface CollectRequest {
  readonly minTimeMs: number;
  readonly maxTimeMs: number;
  /** Of each series the newest sample in the time is enough; others may be there too. */
  readonly newestOnly?: boolean;
  readonly labelsWanted?: readonly string[];
  /** Of a power of two, 256 at most. */
  readonly shard?: { readonly index: number; readonly count: number } | undefined;
  readonly seriesMax: number;
  readonly chunksMax: number;
  readonly chunkBytesMax: number;
}

export type CollectFailure = "too-many-series" | "too-many-chunks" | "too-many-bytes";

const FAILURES: readonly CollectFailure[] = [
  "too-many-series",
  "too-many-chunks",
  "too-many-bytes",
];

const PAIR_VALUE_AT = 4;
const POSTINGS_AT = 12;
const COLUMNS = 12;
/** Ids cross into and out of the kernel this many at a time, so that reads work in a full head. */
const SLICE_IDS = 32_768;
/** Offsets in a result are 32 bits wide. */
const RESULT_BYTES_MAX = 2 ** 31;

export interface ReaderExports {
  countActive(since: bigint): number;
  listActive(since: bigint, fromRef: number, toRef: number, out: number): number;
  listTokens(name: number, nameLength: number, fromRef: number, toRef: number, out: number): number;
  countChunks(): number;
  listIds(fromRef: number, toRef: number, out: number): number;
  findRefs(ids: number, count: number): void;
  findLastSamples(ids: number, count: number): void;
  seriesLive(): number;
  seriesEnd(): number;
  nameCount(): number;
  nameRecord(nameId: number): number;
  findName(at: number, length: number): number;
  findPair(nameId: number, at: number, length: number): number;
  pairRecord(pairId: number): number;
  listPairs(nameId: number, after: number, count: number, out: number): void;
  namePairCount(nameId: number): number;
  collect(
    refs: number,
    count: number,
    minTime: bigint,
    maxTime: bigint,
    newestOnly: number,
    shardIndex: number,
    shardCount: number,
    wanted: number,
    seriesMax: number,
    chunksMax: number,
    bytesMax: number,
  ): number;
  collectLabels(
    refs: number,
    count: number,
    minTime: bigint,
    maxTime: bigint,
    seriesMax: number,
  ): number;
  columnAddress(index: number): number;
  columnLength(index: number): number;
  beginCollect(): void;
  drainColumns(): void;
  endCollect(): void;
}

/** What queries ask of a head: which series it has with which labels, and their chunks. Views as those of HeadKernel. */
export class HeadReader {
  readonly #kernel: ReaderExports;
  readonly #memory: HeadMemory;
  readonly #textEncoder = new TextEncoder();

  constructor(kernel: ReaderExports, memory: HeadMemory) {
    this.#kernel = kernel;
    this.#memory = memory;
  }

  countActive(sinceMs: number): number {
    return this.#kernel.countActive(BigInt(Math.trunc(sinceMs)));
  }

  /** Refs of the series that `countActive` counts, ascending. */
  activeRefs(sinceMs: number): Uint32Array {
    const refs = new Uint32Array(this.#kernel.seriesLive());
    const at = this.#memory.input(Math.min(refs.length, SLICE_IDS) * 4);
    let length = 0;
    for (let from = 0; from < this.#kernel.seriesEnd(); from += SLICE_IDS) {
      const count = this.#kernel.listActive(toInt64(sinceMs), from, from + SLICE_IDS, at);
      refs.set(this.#memory.words(at, count), length);
      length += count;
    }
    return refs.subarray(0, length);
  }

  /** Ring tokens of the series with refs [fromRef, toRef), copied; undefined past the last ref. */
  ringTokens(tenant: string, fromRef: number, toRef: number): Uint32Array | undefined {
    if (fromRef >= this.#kernel.seriesEnd()) return undefined;
    const name = Buffer.from(tenant);
    const outBytes = 4 * (toRef - fromRef);
    const out = this.#memory.input(outBytes + name.length + 16);
    this.#memory.bytes.set(name, out + outBytes);
    const count = this.#kernel.listTokens(out + outBytes, name.length, fromRef, toRef, out);
    return this.#memory.words(out, count).slice();
  }

  /** Five words for each series among `count` refs from `fromRef` on: its SeriesId, then its ref. */
  idsAndRefs(fromRef: number, count: number): Uint32Array {
    const at = this.#memory.input(20 * count);
    const found = this.#kernel.listIds(fromRef, fromRef + count, at);
    return this.#memory.words(at, 5 * found).slice();
  }

  /** For SeriesIds of four words each: the ref, or -1. */
  refsOfIds(ids: Uint32Array): Int32Array {
    const at = this.#memory.put(asBytes(ids, ids.byteLength));
    this.#kernel.findRefs(at, ids.length / 4);
    return new Int32Array(this.#memory.copy(at, ids.length));
  }

  /** For SeriesIds of 16 bytes each: the time of the last sample, or INT64_MIN, then the bits of its value. */
  lastSamples(ids: Uint8Array): BigInt64Array {
    const samples = new Uint8Array(ids.length);
    for (let from = 0; from < ids.length; from += 16 * SLICE_IDS) {
      const slice = ids.subarray(from, from + 16 * SLICE_IDS);
      const at = this.#memory.put(slice);
      this.#kernel.findLastSamples(at, slice.length / 16);
      samples.set(this.#memory.slice(at, slice.length), from);
    }
    return new BigInt64Array(samples.buffer);
  }

  /** Goes through all series. */
  countChunks(): number {
    return this.#kernel.countChunks();
  }

  /** All label names, also those without series left (their pair count is 0). */
  labelNames(): { id: number; name: string; pairCount: number }[] {
    const names: { id: number; name: string; pairCount: number }[] = [];
    const count = this.#kernel.nameCount();
    for (let id = 0; id < count; id++) {
      names.push({ id, name: this.#nameText(id), pairCount: this.#kernel.namePairCount(id) });
    }
    return names;
  }

  #nameText(id: number): string {
    const record = this.#kernel.nameRecord(id);
    const view = this.#memory.view;
    return this.#memory.text(view.getUint32(record, true), view.getUint32(record + 4, true));
  }

  tryNameId(name: string): number | undefined {
    const bytes = this.#textEncoder.encode(name);
    const id = this.#kernel.findName(this.#memory.put(bytes), bytes.length);
    return id < 0 ? undefined : id;
  }

  tryPairId(nameId: number, value: string): number | undefined {
    const bytes = this.#textEncoder.encode(value);
    const id = this.#kernel.findPair(nameId, this.#memory.put(bytes), bytes.length);
    return id < 0 ? undefined : id;
  }

  /** Pairs of a name: ids, values and how many series each has. */
  pairsOf(nameId: number): { ids: Uint32Array; postingsCounts: Uint32Array; values: string[] } {
    const ids = this.pairIds(nameId);
    const postingsCounts = new Uint32Array(ids.length);
    const values: string[] = new Array(ids.length);
    const view = this.#memory.view;
    for (let i = 0; i < ids.length; i++) {
      const record = this.#kernel.pairRecord(ids[i] as number);
      const at = view.getUint32(record + PAIR_VALUE_AT, true);
      values[i] = this.#memory.text(at, view.getUint32(record + PAIR_VALUE_AT + 4, true));
      postingsCounts[i] = view.getUint32(record + POSTINGS_AT + 4, true);
    }
    return { ids, postingsCounts, values };
  }

  /** The same without texts, for those who take their time: an id stays good when its pair is removed. */
  pairIds(nameId: number): Uint32Array {
    const ids = new Uint32Array(this.#kernel.namePairCount(nameId));
    const at = this.#memory.input(Math.min(ids.length, SLICE_IDS) * 4);
    for (let from = 0; from < ids.length; from += SLICE_IDS) {
      const count = Math.min(ids.length - from, SLICE_IDS);
      this.#kernel.listPairs(nameId, ids[from - 1] ?? -1, count, at);
      ids.set(this.#memory.words(at, count), from);
    }
    return ids;
  }

  /** undefined: removed. */
  pairValue(pairId: number): string | undefined {
    const record = this.#kernel.pairRecord(pairId);
    const at = this.#memory.view.getUint32(record + PAIR_VALUE_AT, true);
    return at === 0 ? undefined : this.#memory.text(at, this.pairValueBytes(pairId));
  }

  pairValueBytes(pairId: number): number {
    const record = this.#kernel.pairRecord(pairId);
    return this.#memory.view.getUint32(record + PAIR_VALUE_AT + 4, true);
  }

  /** Refs of the series with this pair, ascending. A view of the kernel's memory. */
  postings(pairId: number): Uint32Array {
    const record = this.#kernel.pairRecord(pairId);
    const view = this.#memory.view;
    const count = view.getUint32(record + POSTINGS_AT + 4, true);
    if (count === 0) return new Uint32Array(0);
    // A single ref is stored in place of the address.
    const at = count === 1 ? record + POSTINGS_AT : view.getUint32(record + POSTINGS_AT, true);
    return this.#memory.words(at, count);
  }

  /** What a select needs of `refs`, copied out of the kernel. */
  collect(refs: Uint32Array, request: CollectRequest): CollectedSeries | CollectFailure {
    const { labelsWanted } = request;
    const wanted = new Uint8Array(labelsWanted ? this.#kernel.nameCount() : 0);
    for (const name of labelsWanted ?? []) {
      const id = this.tryNameId(name);
      if (id !== undefined) wanted[id] = 1;
    }
    const refsBytes = Math.min(refs.length, SLICE_IDS) * 4;
    const at = this.#memory.input(refsBytes + wanted.length);
    this.#memory.bytes.set(wanted, at + refsBytes);
    return this.#collectPieces(refs, at, (count) =>
      this.#kernel.collect(
        at,
        count,
        toInt64(request.minTimeMs),
        toInt64(request.maxTimeMs),
        request.newestOnly === true ? 1 : 0,
        request.shard?.index ?? 0,
        request.shard?.count ?? 1,
        // A request for no label at all still needs a map to say so.
        labelsWanted ? at + refsBytes : 0,
        toUint32(request.seriesMax),
        toUint32(request.chunksMax),
        request.chunkBytesMax,
      ),
    );
  }

  /** Labels of those `refs` that have samples in the range. */
  collectLabels(
    refs: Uint32Array,
    range: { minTimeMs: number; maxTimeMs: number; seriesMax: number },
  ): CollectedSeries | CollectFailure {
    const at = this.#memory.input(Math.min(refs.length, SLICE_IDS) * 4);
    const [minTime, maxTime] = [toInt64(range.minTimeMs), toInt64(range.maxTimeMs)];
    return this.#collectPieces(refs, at, (count) =>
      this.#kernel.collectLabels(at, count, minTime, maxTime, toUint32(range.seriesMax)),
    );
  }

  /** `collect` is given `count` refs at `at` and returns how many it has dealt with, or a failure. */
  #collectPieces(
    refs: Uint32Array,
    at: number,
    collect: (count: number) => number,
  ): CollectedSeries | CollectFailure {
    const columns = Array.from({ length: COLUMNS }, (): Uint8Array[] => []);
    let [from, sizeBytes] = [0, 0];
    this.#kernel.beginCollect();
    try {
      do {
        const slice = refs.subarray(from, from + SLICE_IDS);
        this.#memory.bytes.set(asBytes(slice, slice.length * 4), at);
        const done = collect(slice.length);
        if (done < 0) return FAILURES[-done - 1] as CollectFailure;
        from += done;
        sizeBytes += this.#drainInto(columns);
        if (sizeBytes > RESULT_BYTES_MAX) throw resultTooLarge();
      } while (from < refs.length);
    } finally {
      this.#kernel.endCollect();
    }
    return joinPieces(columns);
  }

  #drainInto(columns: readonly Uint8Array[][]): number {
    let sizeBytes = 0;
    for (const [index, pieces] of columns.entries()) {
      const length = this.#kernel.columnLength(index);
      pieces.push(new Uint8Array(this.#memory.copy(this.#kernel.columnAddress(index), length)));
      sizeBytes += length;
    }
    this.#kernel.drainColumns();
    return sizeBytes;
  }
}

function joinPieces(columns: readonly Uint8Array[][]): CollectedSeries {
  const u8 = (index: number): Uint8Array => {
    const pieces = columns[index] as Uint8Array[];
    return pieces.length === 1 ? (pieces[0] as Uint8Array) : joinBytes(pieces);
  };
  const u32 = (index: number): Uint32Array => new Uint32Array(u8(index).buffer);
  const f64 = (index: number): Float64Array => new Float64Array(u8(index).buffer);
  const labelOffsets = u32(2);
  return {
    seriesCount: labelOffsets.length - 1,
    symbolBytes: u8(0),
    symbolOffsets: u32(1),
    labelOffsets,
    labels: u32(3),
    chunkOffsets: u32(4),
    chunkMinTimesMs: f64(5),
    chunkMaxTimesMs: f64(6),
    chunkEncodings: u8(7),
    chunkFiles: u32(8),
    chunkByteOffsets: u32(9),
    chunkByteLengths: u32(10),
    data: u8(11),
  };
}

function resultTooLarge(): OpError {
  return new OpError(
    "execution",
    "a selector matches more than 2 GiB of labels and chunks in one ingester's head, which is the most that one read can return. Narrow the selector or the time range",
  );
}
