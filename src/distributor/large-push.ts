/**
 * Stores a large push as a sequence of small ones, so that each fits the RPC limit, the log's buffer and the remote timeout.
 *
 * A head refuses samples more than half a block range behind its newest one, as of the start of a push. Pieces therefore go in
 * time order: split by series, the first piece of a backfill would make the rest too old.
 */
import { must } from "../base/assert.ts";
import type { Clock } from "../base/clock.ts";
import { OpError } from "../base/errors.ts";
import type { IntakeRows } from "../kernel/host/intake.ts";
import type { RejectedSamples, RejectReason } from "../rpc/ingester.ts";
import { copiedPush } from "./copied-push.ts";
import type { DistributorOptions } from "./options.ts";
import type { DecodedPush, PlacedRows, RowStore } from "./row-store.ts";
import { histogramsOf, idsOf, labelsOf } from "./subset.ts";

/** Upper bounds in a push frame, without labels. */
const FRAME_BYTES = 24;
const SERIES_BYTES = 26;
const SAMPLE_BYTES = 18;
/** Of a message's length, which each sample has in a push with histograms. */
const LENGTH_BYTES = 5;

/** Splitting costs copies, so ordinary pushes stay whole. */
const WHOLE_BYTES_MAX = 8 * 2 ** 20;
const PIECE_BYTES_MAX = 2 * 2 ** 20;

/** The earlier pieces can cause these themselves, so a retry of the whole push would meet them again. */
const BACKPRESSURE = new Set([
  "wal-overloaded",
  "head-chunks-overloaded",
  "ingester-overloaded",
  "ingester-max-ingestion-rate",
]);
const BACKPRESSURE_PAUSE_MS = 100;
const BACKPRESSURE_WAIT_MS = 10_000;

type Options = Pick<DistributorOptions, "frameBytesMax" | "blockRangeMs">;

export function isLarge(rows: IntakeRows, { frameBytesMax }: Options): boolean {
  const { decodedBytes, series, samples, histograms } = rows.counts;
  // In remote write 2.0 the labels may be far larger than the body.
  const content = Math.max(
    decodedBytes,
    rows.counts.labelBytes + (rows.histograms?.bytes.length ?? 0),
  );
  const sampleBytes = SAMPLE_BYTES + (histograms === 0 ? 0 : LENGTH_BYTES);
  const bytes =
    FRAME_BYTES + content + SERIES_BYTES * series + sampleBytes * (samples + histograms);
  return bytes > Math.min(WHOLE_BYTES_MAX, frameBytesMax);
}

/** As `store.store(push)`. */
export async function storeInPieces(
  push: DecodedPush,
  options: Options,
  deps: { readonly store: RowStore; readonly clock: Clock },
): Promise<RejectedSamples[]> {
  const kept = push.kept ?? new Uint32Array(push.rows.seriesCount).map((_, row) => row);
  const splitter = new Splitter(push.withLabels(kept));
  const rejected = new Map<RejectReason, RejectedSamples>();
  let tooLarge: OpError | undefined;
  const tooLargeRows = new Set<number | undefined>();
  for (const piece of splitter.pieces(options)) {
    if (piece.numbers.length === 1 && tooLargeRows.has(piece.numbers[0])) continue;
    try {
      for (const one of await storePatiently(copiedPush(push, piece.rows, piece.labelled), deps)) {
        const first = rejected.get(one.reason);
        const seriesIndex = kept[piece.numbers[one.seriesIndex] ?? 0] ?? 0;
        const count = (first?.count ?? 0) + one.count;
        const histograms = (first?.histograms ?? 0) + (one.histograms ?? 0);
        rejected.set(one.reason, { ...one, seriesIndex, ...first, count, histograms });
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

async function storePatiently(
  push: DecodedPush,
  { store, clock }: { readonly store: RowStore; readonly clock: Clock },
): Promise<readonly RejectedSamples[]> {
  const untilMs = clock.monotonicMs() + BACKPRESSURE_WAIT_MS;
  for (;;) {
    try {
      return await store.store(push);
    } catch (error) {
      const isBackpressure = error instanceof OpError && BACKPRESSURE.has(error.code);
      if (!isBackpressure || clock.monotonicMs() >= untilMs) throw error;
      await new Promise<void>((resolve) => void clock.after(BACKPRESSURE_PAUSE_MS, resolve));
      push.again();
    }
  }
}

interface Piece {
  /** Of its rows in the whole. */
  readonly numbers: Uint32Array;
  /** Without labels if earlier pieces had all of its series. */
  readonly rows: PlacedRows;
  readonly labelled: () => PlacedRows;
}

class Splitter {
  readonly #rows: PlacedRows;
  readonly #labels: NonNullable<PlacedRows["labels"]>;
  readonly #rowOfSample: Uint32Array;

  /** Copies `rows`, which are views of kernel memory. */
  constructor(rows: PlacedRows) {
    const { seriesCount, sampleOffsets } = rows;
    const labels = must(rows.labels, "rows that were decoded with labels have them");
    this.#labels = { bytes: labels.bytes.slice(), offsets: labels.offsets.slice() };
    this.#rows = {
      seriesCount,
      ids: rows.ids.slice(),
      tokens: rows.tokens.slice(),
      sampleOffsets: sampleOffsets.slice(),
      timestampsMs: rows.timestampsMs.slice(),
      values: rows.values.slice(),
      histograms: rows.histograms && {
        bytes: rows.histograms.bytes.slice(),
        offsets: rows.histograms.offsets.slice(),
      },
    };
    this.#rowOfSample = new Uint32Array(rows.values.length);
    for (let row = 0; row < seriesCount; row++) {
      this.#rowOfSample.fill(row, sampleOffsets[row], sampleOffsets[row + 1]);
    }
  }

  *pieces({ frameBytesMax, blockRangeMs }: Options): Generator<Piece> {
    const bytesMax = Math.min(PIECE_BYTES_MAX, frameBytesMax) - FRAME_BYTES;
    const order = byWindow(this.#rows.timestampsMs, blockRangeMs / 4);
    const { offsets } = this.#labels;
    const messages = this.#rows.histograms?.offsets;
    const lastPiece = new Uint32Array(this.#rows.seriesCount);
    for (let piece = 1, end = 0; end < order.length; piece++) {
      const start = end;
      let hasNewSeries = false;
      for (let bytes = 0; end < order.length; end++) {
        const sample = order[end] ?? 0;
        const row = this.#rowOfSample[sample] ?? 0;
        if (messages) bytes += LENGTH_BYTES + (messages[sample + 1] ?? 0) - (messages[sample] ?? 0);
        const labelBytes = (offsets[row + 1] ?? 0) - (offsets[row] ?? 0);
        bytes += SAMPLE_BYTES + (lastPiece[row] === piece ? 0 : SERIES_BYTES + labelBytes);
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
      new BigInt64Array(whole.values.buffer),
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
    const rows: PlacedRows = {
      seriesCount: numbers.length,
      ids: idsOf(whole.ids, numbers),
      tokens: numbers.map((row) => whole.tokens[row] ?? 0),
      sampleOffsets: Uint32Array.from([...starts, samples.length]),
      timestampsMs,
      values: new Float64Array(bits.buffer),
      histograms: whole.histograms && histogramsOf(whole.histograms, samples),
    };
    const labelled = (): PlacedRows => ({ ...rows, labels: labelsOf(this.#labels, numbers) });
    return { numbers, rows: hasNewSeries ? labelled() : rows, labelled };
  }
}

/** Sample numbers, ordered by time window and then by number. */
function byWindow(timestampsMs: BigInt64Array, windowMs: number): Uint32Array {
  const order = new Uint32Array(timestampsMs.length);
  let newestMs = -Infinity;
  for (const timeMs of timestampsMs) newestMs = Math.max(newestMs, Number(timeMs));
  // Two 32-bit halves, for the native sort. Anything 2^32 windows before the newest sample shares the first window.
  const keys = new BigUint64Array(order.length);
  const halves = new Uint32Array(keys.buffer);
  for (let sample = 0; sample < order.length; sample++) {
    const age = Math.floor((newestMs - Number(timestampsMs[sample])) / windowMs);
    halves[2 * sample] = sample;
    halves[2 * sample + 1] = Math.max(0, 0xffff_ffff - age);
  }
  keys.sort();
  for (let at = 0; at < order.length; at++) order[at] = halves[2 * at] ?? 0;
  return order;
}
