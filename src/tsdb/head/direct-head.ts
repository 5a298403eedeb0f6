/** Reads a head by the refs that a prepared query has kept. */
import { Buffer } from "node:buffer";
import type { Counter } from "prom-client";
import type { TimeRange } from "../../base/time-range.ts";
import { inSteps, inTurn, type RequestBudget, type Work } from "../../base/work.ts";
import { damagedRecords } from "../../kernel/host/crc32c.ts";
import type { HeadReader } from "../../kernel/host/head-reader.ts";
import {
  blockField,
  type ClosedChunks,
  closedRanges,
  type RowBlock,
  withClosedChunks,
} from "../../kernel/host/row-block.ts";
import { BLOCK_CHUNK_BYTES, BLOCK_ROWS, BLOCK_SERIES } from "../../kernel/layout/program.ts";
import { compileInSteps } from "../../model/compiled-matcher.ts";
import type { Matcher } from "../../model/matchers.ts";
import type {
  DirectHead,
  DirectRequest,
  DirectSelection,
  DirectSource,
  RowsRequest,
  SelectedSeries,
} from "../../storage/direct-source.ts";
import { FRAME_HEADER_BYTES, FRAME_TRAILER_BYTES } from "../head-chunks/format.ts";
import type { Head } from "./head.ts";
import { selectRefs } from "./select-refs.ts";

interface ReadMetrics {
  readonly queries: Pick<Counter, "inc">;
  readonly queriedSeries: { observe(series: number): void };
}

/** One step looks at this many series. */
const STEP_REFS = 8192;
/** Blocks end at multiples of this, so that each run finds the closed chunks that the last one has kept. */
const BLOCK_REFS = 1024;

const known = new WeakMap<HeadReader, DirectSource>();
let numberings = 0;

export function directSource(head: Head, metrics: ReadMetrics): DirectSource {
  const { reader } = head.scan;
  let source = known.get(reader);
  if (source === undefined) known.set(reader, (source = new RefReader(head, reader, metrics)));
  return source;
}

/** A rebuild gives the head another reader, and with it another of these. */
class RefReader implements DirectSource, DirectHead {
  readonly numbering = ++numberings;
  readonly head: DirectHead = this;
  readonly #head: Head;
  readonly #reader: HeadReader;
  readonly #metrics: ReadMetrics;

  constructor(head: Head, reader: HeadReader, metrics: ReadMetrics) {
    this.#head = head;
    this.#reader = reader;
    this.#metrics = metrics;
  }

  *select(request: DirectRequest): Work<DirectSelection | undefined> {
    const { matchers, minTimeMs, labelsWanted, seriesMax } = request;
    const reader = this.#reader;
    const { refEnd } = reader;
    const all = yield* this.#refsOf(matchers);
    const range = { minTimeMs, maxTimeMs: Number.MAX_SAFE_INTEGER };
    // Idle refs fill it from the end.
    const sorted = new Uint32Array(all.length);
    let [count, idleFrom] = [0, all.length];
    for (let from = 0; from < all.length; from += STEP_REFS) {
      if (from > 0) yield;
      const marks = reader.overlapping(all.subarray(from, from + STEP_REFS), range);
      for (let i = 0; i < marks.length; i++)
        sorted[marks[i] === 1 ? count++ : --idleFrom] = all[from + i]!;
      if (count > seriesMax) return undefined;
    }
    const [refs, idleRefs] = [sorted.subarray(0, count), sorted.subarray(count)];
    const labels = yield* reader.collectRowLabels(refs, labelsWanted);
    if (typeof labels === "string") return undefined;
    const pairs = this.#pairsOf(matchers);
    // Series that were created during the lookup may be among `all`, and then only make the selection seem incomplete.
    return { series: { refs, idleRefs, matchers, pairs, refEnd }, labels };
  }

  *isComplete(series: SelectedSeries, range: TimeRange): Work<boolean> {
    if (!this.#hasNoNewSeries(series)) {
      const { refEnd } = this.#reader;
      const refs = yield* this.#refsOf(series.matchers);
      if ((refs.at(-1) ?? -1) >= series.refEnd) return false;
      series.pairs = this.#pairsOf(series.matchers);
      series.refEnd = refEnd;
    }
    const { idleRefs } = series;
    let areIdle = true;
    yield* inSteps(idleRefs.length, STEP_REFS, (from, to) => {
      areIdle &&= this.#areIdle(idleRefs.subarray(from, to), range);
    });
    return areIdle;
  }

  isCompleteNow(request: RowsRequest): boolean {
    const { series } = request;
    const { idleRefs } = series;
    if (idleRefs.length > STEP_REFS || !this.#hasNoNewSeries(series)) return false;
    return idleRefs.length === 0 || this.#areIdle(idleRefs, request);
  }

  rowsNow(request: RowsRequest): RowBlock | undefined {
    const { series, newestOnly, closed } = request;
    const view = this.#reader.collectRows(series.refs, request, newestOnly);
    if (view === undefined || blockField(view, BLOCK_ROWS) < series.refs.length) return undefined;
    // Node's pool spares a small block a buffer of its own.
    const { buffer, byteOffset } = Buffer.allocUnsafe(view.byteLength);
    const words = new Uint32Array(buffer, byteOffset, view.length);
    words.set(view);
    const block = withClosedChunks(words, undefined) ?? withClosedChunks(words, closed.get(0));
    if (block !== undefined) this.#count(blockField(words, BLOCK_SERIES));
    return block;
  }

  rows(
    requests: readonly RowsRequest[],
    budget: RequestBudget,
    admit: (words: Uint32Array) => boolean,
  ): Promise<RowBlock[][] | undefined> {
    const read = async (): Promise<RowBlock[][] | undefined> => {
      const all: RowBlock[][] = [];
      for (const request of requests) {
        const blocks = await this.#blocksOf(request, budget, admit);
        if (blocks === undefined) return undefined;
        all.push(blocks);
      }
      return all;
    };
    return this.#head.reads.track(read());
  }

  async #blocksOf(
    request: RowsRequest,
    budget: RequestBudget,
    admit: (words: Uint32Array) => boolean,
  ): Promise<RowBlock[] | undefined> {
    const collected = await budget.run(this.#collect(request, admit));
    if (collected === undefined) return undefined;
    const kept = request.closed;
    const bytes = collected.reduce((sum, words) => sum + blockField(words, BLOCK_CHUNK_BYTES), 0);
    const blocks: RowBlock[] = [];
    let series = 0;
    for (const [index, words] of collected.entries()) {
      let block = withClosedChunks(words, kept.get(index));
      let isShared = true;
      if (block === undefined) {
        const closed = await this.#readClosed(words, budget);
        if (closed === undefined) return undefined;
        isShared = kept.set(index, closed, bytes);
        block = withClosedChunks(words, closed)!;
      }
      blocks.push({ ...block, isShared });
      series += blockField(words, BLOCK_SERIES);
    }
    this.#count(series);
    return blocks;
  }

  *#collect(
    request: RowsRequest,
    admit: (words: Uint32Array) => boolean,
  ): Work<Uint32Array[] | undefined> {
    const { refs } = request.series;
    const blocks: Uint32Array[] = [];
    for (let from = 0; from < refs.length;) {
      const some = refs.subarray(from, from + BLOCK_REFS - (from % BLOCK_REFS));
      const words = this.#reader.collectRows(some, request, request.newestOnly);
      if (words === undefined || !admit(words)) return undefined;
      blocks.push(words.slice());
      from += blockField(words, BLOCK_ROWS);
      yield words.byteLength;
    }
    return blocks;
  }

  /** A wrong checksum is left for an ordinary read to find and report. */
  async #readClosed(words: Uint32Array, budget: RequestBudget): Promise<ClosedChunks | undefined> {
    const { files, offsets, lengths } = closedRanges(words);
    const ranges = { files, offsets, lengths, withFrames: true };
    const { data, starts } = await this.#head.files.readRanges(ranges, 0, budget);
    const begins = starts.map((start) => start - FRAME_HEADER_BYTES);
    const ends = starts.map((start, i) => start + lengths[i]! + FRAME_TRAILER_BYTES);
    const records = { bytes: data, begins, ends, count: starts.length, isLittleEndian: true };
    const damaged = await inTurn(budget, () => damagedRecords(records));
    return damaged.length === 0 ? { files, offsets, starts, data } : undefined;
  }

  *#refsOf(matchers: readonly Matcher[]): Work<Uint32Array> {
    return yield* selectRefs(this.#reader, yield* compileInSteps(matchers, this.#head.patterns));
  }

  #pairsOf(matchers: readonly Matcher[]): number[] {
    const pairs: number[] = [];
    for (const { type, name, value } of matchers) {
      const nameId = type === "=" && value !== "" ? this.#reader.tryNameId(name) : undefined;
      const pair = nameId === undefined ? undefined : this.#reader.pairIdsOf(nameId, [value])[0];
      if (pair !== undefined) pairs.push(pair);
    }
    return pairs;
  }

  /** Refs only grow, so no new series matches if one of the pairs has only older ones. A pair without series may come back under a new id. */
  #hasNoNewSeries(series: SelectedSeries): boolean {
    const { refEnd } = this.#reader;
    if (refEnd === series.refEnd) return true;
    for (const pair of series.pairs) {
      const refs = this.#reader.postings(pair);
      if (refs.length === 0 || refs[refs.length - 1]! >= series.refEnd) continue;
      series.refEnd = refEnd;
      return true;
    }
    return false;
  }

  #areIdle(refs: Uint32Array, range: TimeRange): boolean {
    return !this.#reader.overlapping(refs, range).includes(1);
  }

  #count(series: number): void {
    this.#metrics.queries.inc();
    this.#metrics.queriedSeries.observe(series);
  }
}
