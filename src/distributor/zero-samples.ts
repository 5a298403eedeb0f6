/**
 * A counter or histogram was zero at its created timestamp. Storing that sample lets `rate` and `increase` see what was counted
 * before the first scrape. The ingester takes it only if it is newer than all that the series has, so sending it again is harmless.
 */
import { must } from "../base/assert.ts";
import { ByteWriter } from "../base/byte-writer.ts";
import type { Work } from "../base/work.ts";
import type { IntakeRows } from "../kernel/host/intake.ts";
import { RESET_HINT } from "../model/histogram.ts";
import { decodeHistogram, encodeHistogram } from "../wire/histogram.ts";
import type { PlacedRows } from "./row-store.ts";

const FLOAT = new Uint8Array(0);
const STEP_ZEROS = 256;

/** One row for each zero of the `kept` rows (undefined: all), with labels; copies. Undefined if there are none. */
export function* zeroRows(
  rows: IntakeRows,
  kept: Uint32Array | undefined,
): Work<PlacedRows | undefined> {
  if (rows.zeros === undefined) return undefined;
  const isKept = new Uint8Array(rows.seriesCount).fill(kept === undefined ? 1 : 0);
  for (const row of kept ?? []) isKept[row] = 1;
  const most = rows.zeros.length;
  const [ids, tokens] = [new Uint8Array(16 * most), new Uint32Array(most)];
  const timestampsMs = new BigInt64Array(most);
  const [labels, labelOffsets] = [new ByteWriter(), new Uint32Array(most + 1)];
  const [messages, messageOffsets] = [new ByteWriter(), new Uint32Array(most + 1)];
  let count = 0;
  for (const [at, { row, timeMs }] of rows.zeros.entries()) {
    if ((at + 1) % STEP_ZEROS === 0) yield;
    const message = isKept[row] === 1 ? zeroMessage(rows, row) : undefined;
    if (message === undefined) continue;
    const { bytes, offsets } = must(rows.labels, "rows with a zero have their labels");
    ids.set(rows.ids.subarray(16 * row, 16 * row + 16), 16 * count);
    tokens[count] = rows.tokens[row] ?? 0;
    timestampsMs[count++] = BigInt(timeMs);
    labels.appendPart(bytes, offsets[row] ?? 0, offsets[row + 1] ?? 0);
    labelOffsets[count] = labels.length;
    messages.append(message);
    messageOffsets[count] = messages.length;
  }
  if (count === 0) return undefined;
  const histograms = { bytes: messages.written, offsets: messageOffsets.subarray(0, count + 1) };
  return {
    seriesCount: count,
    ids: ids.subarray(0, 16 * count),
    tokens: tokens.subarray(0, count),
    sampleOffsets: new Uint32Array(count + 1).map((_, at) => at),
    timestampsMs: timestampsMs.subarray(0, count),
    values: new Float64Array(count),
    histograms: messages.length === 0 ? undefined : histograms,
    labels: { bytes: labels.written, offsets: labelOffsets.subarray(0, count + 1) },
  };
}

/** An empty histogram with the layout of the row's first one, so that `rate` loses no resolution. Gauges have no zero. */
function zeroMessage(
  { histograms, sampleOffsets }: IntakeRows,
  row: number,
): Uint8Array | undefined {
  const sample = sampleOffsets[row] ?? 0;
  const first = histograms?.bytes.subarray(
    histograms.offsets[sample],
    histograms.offsets[sample + 1],
  );
  if (first === undefined || first.length === 0) return FLOAT;
  let histogram;
  try {
    histogram = decodeHistogram(first).histogram;
  } catch {
    // The library is stricter than the kernel about overlong varints.
    return undefined;
  }
  if (histogram.resetHint === RESET_HINT.gauge || histogram.isStale === true) return undefined;
  return encodeHistogram({
    ...histogram,
    resetHint: RESET_HINT.reset,
    count: 0,
    zeroCount: 0,
    sum: 0,
    positiveSpans: [],
    negativeSpans: [],
    positiveBuckets: [],
    negativeBuckets: [],
  });
}
