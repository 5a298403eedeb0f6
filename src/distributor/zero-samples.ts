/**
 * A counter or histogram was zero at its created timestamp. Storing that sample lets `rate` and `increase` see what was counted
 * before the first scrape. The ingester takes it only if it is newer than all that the series has, so sending it again is harmless.
 */
import { must } from "../base/assert.ts";
import type { IntakeRows } from "../kernel/host/intake.ts";
import { RESET_HINT } from "../model/histogram.ts";
import { decodeHistogram, encodeHistogram } from "../wire/histogram.ts";
import type { PlacedRows } from "./row-store.ts";
import { columnOf, idsOf, labelsOf } from "./subset.ts";

const FLOAT = new Uint8Array(0);

/** One row for each zero of the `kept` rows (undefined: all), with labels; copies. Undefined if there are none. */
export function zeroRows(rows: IntakeRows, kept: Uint32Array | undefined): PlacedRows | undefined {
  if (rows.zeros === undefined) return undefined;
  const isKept = kept === undefined ? undefined : new Set(kept);
  const zeros = rows.zeros.flatMap(({ row, timeMs }) => {
    const message = isKept?.has(row) === false ? undefined : zeroMessage(rows, row);
    return message === undefined ? [] : { row, timeMs, message };
  });
  if (zeros.length === 0) return undefined;
  const numbers = Uint32Array.from(zeros, ({ row }) => row);
  return {
    seriesCount: zeros.length,
    ids: idsOf(rows.ids, numbers),
    tokens: numbers.map((row) => rows.tokens[row] ?? 0),
    sampleOffsets: new Uint32Array(zeros.length + 1).map((_, at) => at),
    timestampsMs: BigInt64Array.from(zeros, ({ timeMs }) => BigInt(timeMs)),
    values: new Float64Array(zeros.length),
    histograms: columnOf(zeros.map(({ message }) => message)),
    labels: labelsOf(must(rows.labels, "rows with a zero have their labels"), numbers),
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
