/**
 * Appends a large batch as a sequence of small ones, so that each fits the RPC limit, the WAL's buffer and the remote timeout.
 *
 * A head refuses samples more than half a block range behind its newest one, as of the start of a push. Pieces therefore go in
 * time order: split by series, the first piece of a backfill would make the rest too old.
 */

import type { Clock } from "../base/clock.ts";
import { OpError } from "../base/errors.ts";
import { inSteps, perform, type RequestBudget, type Work } from "../base/work.ts";
import type { IntakeRows } from "../kernel/host/intake.ts";
import type { Limits } from "../model/limits.ts";
import type { RejectedSamples, RejectReason } from "../rpc/ingester.ts";
import type { Appender } from "./appender.ts";
import { pointEndsOf, renumbered, type WriteBatch } from "./batch.ts";
import { type ByteColumn, histogramsOf, idsOf, ofRows, selectBytes, startAgesOf } from "./rows.ts";

/** Upper bounds in a push frame, without labels. */
const FRAME_BYTES = 24;
const SERIES_BYTES = 26;
const SAMPLE_BYTES = 18;
/** Of a message's length, which each sample has in a push with histograms. */
const LENGTH_BYTES = 5;
const START_BYTES = 4;
/** Of a row's interval and replica hash. A row may have only one sample. */
const FAILOVER_BYTES = 4;

/** Splitting costs copies, so ordinary pushes stay whole. A piece is stored without a pause. */
const WHOLE_BYTES_MAX = 8 * 2 ** 20;
const PIECE_BYTES_MAX = 2 ** 17;
const STEP_SAMPLES = 16_384;

/** The earlier pieces can cause these themselves, so a retry of the whole push would meet them again. */
const BACKPRESSURE = new Set([
  "wal-overloaded",
  "head-chunks-overloaded",
  "ingester-overloaded",
  "ingester-max-ingestion-rate",
]);
const BACKPRESSURE_PAUSE_MS = 100;
const BACKPRESSURE_WAIT_MS = 10_000;

/** The ingesters' RPC size limit and block range. */
interface Options {
  readonly frameBytesMax: number;
  readonly blockRangeMs: number;
}

export interface LargeWrite {
  readonly batch: WriteBatch;
  readonly limits: Limits;
  /** The labels of all its rows. */
  readonly labels: ByteColumn;
  /** The rows to append, ascending; undefined: all. */
  readonly kept: Uint32Array | undefined;
  /** Runs the splitting in time slices. */
  readonly budget: RequestBudget | undefined;
}

interface Dependencies {
  readonly appender: Appender;
  readonly clock: Clock;
}

export function wholeBytesMax({ frameBytesMax }: Options): number {
  return Math.min(WHOLE_BYTES_MAX, frameBytesMax);
}

export type PushSize = Pick<
  IntakeRows["counts"],
  "decodedBytes" | "labelBytes" | "series" | "samples" | "histograms"
>;

export function isLarge(rows: WriteBatch, counts: PushSize, options: Options): boolean {
  const { decodedBytes, series, samples, histograms } = counts;
  // In remote write 2.0 the labels may be far larger than the body.
  const content = Math.max(decodedBytes, counts.labelBytes + (rows.histograms?.bytes.length ?? 0));
  const sampleBytes = sampleBytesOf(rows) + (histograms === 0 ? 0 : LENGTH_BYTES);
  const bytes =
    FRAME_BYTES + content + SERIES_BYTES * series + sampleBytes * (samples + histograms);
  return bytes > wholeBytesMax(options);
}

/** An upper bound for rows without labels, histograms and starts. */
export function frameBytesOf(rows: number, samples: number): number {
  return FRAME_BYTES + SERIES_BYTES * rows + SAMPLE_BYTES * samples;
}

function sampleBytesOf({ startAgesMs, isFailover }: WriteBatch): number {
  return SAMPLE_BYTES + (startAgesMs ? START_BYTES : 0) + (isFailover ? FAILOVER_BYTES : 0);
}

/** As `Appender.append`. */
export async function appendInPieces(
  { batch, limits, labels, kept, budget }: LargeWrite,
  options: Options,
  deps: Dependencies,
): Promise<RejectedSamples[]> {
  const splitter = new Splitter(batch, labels);
  const order = await perform(splitter.order(kept, options), budget);
  const rejected = new Map<RejectReason, RejectedSamples>();
  let tooLarge: OpError | undefined;
  const tooLargeRows = new Set<number | undefined>();
  const pieces = splitter.pieces(order, options);
  // Through the share, because a piece whose samples are all refused waits for nothing else.
  const next = async (): Promise<Piece | undefined> => await perform(nextOf(pieces), budget);
  for (let piece = await next(); piece !== undefined; piece = await next()) {
    if (piece.numbers.length === 1 && tooLargeRows.has(piece.numbers[0])) continue;
    try {
      const found = await appendWithBackoff(piece.batch, limits, deps);
      for (const one of renumbered(found, piece.numbers)) {
        const first = rejected.get(one.reason);
        const count = (first?.count ?? 0) + one.count;
        const histograms = (first?.histograms ?? 0) + (one.histograms ?? 0);
        const example = first && first.seriesIndex <= one.seriesIndex ? first : one;
        const rows = one.rows && (first ? first.rows?.concat(one.rows) : one.rows);
        rejected.set(one.reason, { ...example, count, histograms, ...(example.rows && { rows }) });
      }
    } catch (error) {
      // The sender will not retry this one, so the other series must be stored now.
      if (!(error instanceof OpError) || error.code !== "push-too-large") throw error;
      tooLarge = error;
      tooLargeRows.add(piece.numbers[0]);
    }
  }
  if (tooLarge !== undefined) throw tooLarge;
  return [...rejected.values()];
}

function* nextOf(pieces: Iterator<Piece, undefined>): Work<Piece | undefined> {
  const { value } = pieces.next();
  yield;
  return value;
}

async function appendWithBackoff(
  batch: WriteBatch,
  limits: Limits,
  { appender, clock }: Dependencies,
): Promise<readonly RejectedSamples[]> {
  const untilMs = clock.monotonicMs() + BACKPRESSURE_WAIT_MS;
  for (;;) {
    try {
      return await appender.append(batch, limits);
    } catch (error) {
      const isBackpressure = error instanceof OpError && BACKPRESSURE.has(error.code);
      if (!isBackpressure || clock.monotonicMs() >= untilMs) throw error;
      await new Promise<void>((resolve) => void clock.after(BACKPRESSURE_PAUSE_MS, resolve));
    }
  }
}

interface Piece {
  /** Of its rows in the whole. */
  readonly numbers: Uint32Array;
  /** Without labels if earlier pieces had all of its series. */
  readonly batch: WriteBatch;
}

class Splitter {
  readonly #rows: WriteBatch;
  readonly #labels: ByteColumn;
  readonly #rowOfSample: Uint32Array;

  constructor(rows: WriteBatch, labels: ByteColumn) {
    this.#rows = rows;
    this.#labels = labels;
    this.#rowOfSample = new Uint32Array(rows.values.length);
  }

  /** Numbers of the samples of the `kept` rows (undefined: all), ordered by time window and then by number. */
  *order(kept: Uint32Array | undefined, { blockRangeMs }: Options): Work<Uint32Array> {
    const { seriesCount, sampleOffsets, timestampsMs } = this.#rows;
    const samples = new Uint32Array(timestampsMs.length);
    let [count, pausedAt] = [0, 0];
    for (let at = 0; at < (kept?.length ?? seriesCount); at++) {
      const row = kept?.[at] ?? at;
      const end = sampleOffsets[row + 1] ?? 0;
      for (let sample = sampleOffsets[row] ?? 0; sample < end; sample++) {
        this.#rowOfSample[sample] = row;
        samples[count++] = sample;
      }
      if (count - pausedAt < STEP_SAMPLES) continue;
      pausedAt = count;
      yield;
    }
    return yield* byWindow(samples.subarray(0, count), timestampsMs, blockRangeMs / 4);
  }

  *pieces(order: Uint32Array, { frameBytesMax }: Options): Generator<Piece, undefined> {
    const bytesMax = Math.min(PIECE_BYTES_MAX, frameBytesMax) - FRAME_BYTES;
    const { offsets } = this.#labels;
    const messages = this.#rows.histograms?.offsets;
    const sampleBytes = sampleBytesOf(this.#rows);
    const lastPiece = new Uint32Array(this.#rows.seriesCount);
    for (let piece = 1, end = 0; end < order.length; piece++) {
      const start = end;
      let hasNewSeries = false;
      for (let bytes = 0; end < order.length; end++) {
        const sample = order[end] ?? 0;
        const row = this.#rowOfSample[sample] ?? 0;
        if (messages) bytes += LENGTH_BYTES + (messages[sample + 1] ?? 0) - (messages[sample] ?? 0);
        const labelBytes = (offsets[row + 1] ?? 0) - (offsets[row] ?? 0);
        bytes += sampleBytes + (lastPiece[row] === piece ? 0 : SERIES_BYTES + labelBytes);
        if (bytes > bytesMax && end > start) break;
        hasNewSeries ||= lastPiece[row] === 0;
        lastPiece[row] = piece;
      }
      yield this.#piece(order.subarray(start, end).sort(), hasNewSeries);
    }
  }

  /** `samples` rise, so those of a row lie together. */
  #piece(samples: Uint32Array, hasNewSeries: boolean): Piece {
    const whole = this.#rows;
    const found: number[] = [];
    const starts: number[] = [];
    const timestampsMs = new BigInt64Array(samples.length);
    // As bits: a staleness marker is a NaN, which a number need not keep.
    const [wholeBits, bits] = [
      new BigInt64Array(whole.values.buffer, whole.values.byteOffset, whole.values.length),
      new BigInt64Array(samples.length),
    ];
    samples.forEach((sample, at) => {
      timestampsMs[at] = whole.timestampsMs[sample] ?? 0n;
      bits[at] = wholeBits[sample] ?? 0n;
      const row = this.#rowOfSample[sample] ?? 0;
      if (row === found.at(-1)) return;
      found.push(row);
      starts.push(at);
    });
    const numbers = Uint32Array.from(found);
    const batch: WriteBatch = {
      tenant: whole.tenant,
      isFailover: whole.isFailover,
      replicaHashes: ofRows(whole.replicaHashes, numbers),
      seriesCount: numbers.length,
      ids: idsOf(whole.ids, numbers),
      tokens: numbers.map((row) => whole.tokens[row] ?? 0),
      pointEndsMs: pointEndsOf(whole, numbers),
      sampleOffsets: Uint32Array.from([...starts, samples.length]),
      timestampsMs,
      values: new Float64Array(bits.buffer),
      startAgesMs: whole.startAgesMs && startAgesOf(whole.startAgesMs, samples),
      histograms: whole.histograms && histogramsOf(whole.histograms, samples),
      labels: hasNewSeries ? selectBytes(this.#labels, numbers) : undefined,
      labelsOf: (rows) =>
        selectBytes(
          this.#labels,
          rows.map((row) => numbers[row] ?? 0),
        ),
    };
    return { numbers, batch };
  }
}

/** A stable sort, oldest window first. Anything 2^32 windows before the newest sample shares the first window. */
function* byWindow(
  samples: Uint32Array,
  timestampsMs: BigInt64Array,
  windowMs: number,
): Work<Uint32Array> {
  let [oldestMs, newestMs] = [Infinity, -Infinity];
  yield* inSteps(samples.length, STEP_SAMPLES, (from, to) => {
    for (let at = from; at < to; at++) {
      const timeMs = Number(timestampsMs[samples[at] ?? 0]);
      oldestMs = Math.min(oldestMs, timeMs);
      newestMs = Math.max(newestMs, timeMs);
    }
  });
  const ageOf = (timeMs: number): number =>
    Math.min(0xffff_ffff, Math.floor((newestMs - timeMs) / windowMs));
  let order = samples;
  // A counting sort for each byte of the age, the lowest first.
  for (let shift = 0; shift < 32 && ageOf(oldestMs) >>> shift !== 0; shift += 8) {
    const [before, keys, starts] = [order, new Uint8Array(order.length), new Uint32Array(257)];
    yield* inSteps(before.length, STEP_SAMPLES, (from, to) => {
      for (let at = from; at < to; at++) {
        const key = ~(ageOf(Number(timestampsMs[before[at] ?? 0])) >>> shift) & 255;
        keys[at] = key;
        starts[key + 1] = (starts[key + 1] ?? 0) + 1;
      }
    });
    for (let key = 1; key < 256; key++) starts[key] = (starts[key] ?? 0) + (starts[key - 1] ?? 0);
    const after = new Uint32Array(before.length);
    yield* inSteps(before.length, STEP_SAMPLES, (from, to) => {
      for (let at = from; at < to; at++) {
        const key = keys[at] ?? 0;
        after[starts[key] ?? 0] = before[at] ?? 0;
        starts[key] = (starts[key] ?? 0) + 1;
      }
    });
    order = after;
  }
  return order;
}
