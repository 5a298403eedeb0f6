/**
 * Splits and merges the JSON of range query results without parsing values, so a merged result is
 * byte-identical to the unsplit one.
 *
 *     {"resultType":"matrix","result":[{"metric":{…},"values":[[1435781430.781,"1"],…]},…]}
 *                                                ╰┬╯           ╰────────┬────────╯
 *                                               metric                points
 */
import { Buffer } from "node:buffer";
import { pushAll } from "../../base/arrays.ts";
import { assert } from "../../base/assert.ts";
import { sortedByLabels } from "./labels-text.ts";

export interface SeriesText {
  /** The labels object, one Latin-1 character per byte: the fastest lossless key. */
  readonly metric: string;
  /** Runs of points in time order, without the enclosing brackets. */
  readonly points: readonly Uint8Array[];
}

/** Sorted by labels. */
export type MatrixText = readonly SeriesText[];

const HEAD = Buffer.from('{"resultType":"matrix","result":[');
const SERIES_HEAD = Buffer.from('{"metric":');
const SERIES_MIDDLE = Buffer.from(',"values":[');
const SERIES_END = Buffer.from("]}");
const COMMA = Buffer.from(",");
/** Cannot occur inside a label, where quotes are escaped. */
const METRIC_END = Buffer.from('},"values":[');

export function readMatrix(json: Uint8Array): MatrixText {
  const text = Buffer.from(json.buffer, json.byteOffset, json.byteLength);
  assert(text.subarray(0, HEAD.length).equals(HEAD), "the result of a range query is a matrix");
  const matrix: SeriesText[] = [];
  // Searching the rest keeps offsets small: Buffer's indexOf wraps around at 2 GiB.
  let rest = text.subarray(HEAD.length);
  while (rest.indexOf(SERIES_HEAD) === 0) {
    const metricEnd = rest.indexOf(METRIC_END, SERIES_HEAD.length) + 1;
    const pointsStart = metricEnd + SERIES_MIDDLE.length;
    const pointsEnd = rest.indexOf(SERIES_END, pointsStart);
    assert(metricEnd > 0 && pointsEnd > 0, "a series has labels and points");
    const metric = rest.toString("latin1", SERIES_HEAD.length, metricEnd);
    matrix.push({ metric, points: [rest.subarray(pointsStart, pointsEnd)] });
    rest = rest.subarray(pointsEnd + SERIES_END.length + COMMA.length);
  }
  return matrix;
}

export function writeMatrix(matrix: MatrixText): Buffer {
  const parts: Uint8Array[] = [HEAD];
  for (const [i, { metric, points }] of matrix.entries()) {
    if (i > 0) parts.push(COMMA);
    parts.push(SERIES_HEAD, Buffer.from(metric, "latin1"), SERIES_MIDDLE);
    for (const [k, run] of points.entries()) {
      if (k > 0) parts.push(COMMA);
      parts.push(run);
    }
    parts.push(SERIES_END);
  }
  parts.push(SERIES_END);
  return Buffer.concat(parts);
}

/** Concatenates the results of consecutive windows. */
export function joinMatrices(matrices: readonly MatrixText[]): MatrixText {
  const [first = [], ...others] = matrices.filter(({ length }) => length > 0);
  if (others.length === 0) return first;
  const pointsOf = new Map(first.map(({ metric, points }) => [metric, [...points]]));
  for (const { metric, points } of others.flat()) {
    const before = pointsOf.get(metric);
    if (before === undefined) pointsOf.set(metric, [...points]);
    else pushAll(before, points);
  }
  const joined = [...pointsOf].map(([metric, points]) => ({ metric, points }));
  // Without new series the first matrix's order holds.
  return joined.length === first.length ? joined : sortedByLabels(joined, ({ metric }) => metric);
}

/** Keeps the points within the window, and drops series that have none. */
export function clipMatrix(
  matrix: MatrixText,
  { startMs, endMs }: { readonly startMs: number; readonly endMs: number },
): MatrixText {
  return matrix.flatMap(({ metric, points }) => {
    const clipped = points
      .map((run) => run.subarray(offsetOf(run, startMs), offsetOf(run, endMs + 1)))
      .filter(({ length }) => length > 0)
      .map(withoutComma);
    return clipped.length === 0 ? [] : [{ metric, points: clipped }];
  });
}

const OPEN = 0x5b;
const COMMA_BYTE = 0x2c;

function withoutComma(run: Uint8Array): Uint8Array {
  return run.at(-1) === COMMA_BYTE ? run.subarray(0, -1) : run;
}

/** Offset of the first point at or after `timeMs`; the length if there is none. */
function offsetOf(run: Uint8Array, timeMs: number): number {
  let low = 0;
  let high = run.length;
  // Points before `low` are too early, those from `high` on are not.
  while (low < high) {
    const middle = (low + high) >>> 1;
    const found = run.indexOf(OPEN, middle);
    const at = found < 0 || found >= high ? run.lastIndexOf(OPEN, middle) : found;
    if (timeAt(run, at) >= timeMs) high = at;
    else low = nextPoint(run, at);
  }
  return high;
}

function nextPoint(run: Uint8Array, at: number): number {
  const next = run.indexOf(OPEN, at + 1);
  return next < 0 ? run.length : next;
}

function timeAt(run: Uint8Array, at: number): number {
  const end = run.indexOf(COMMA_BYTE, at);
  const seconds = Number(
    Buffer.from(run.buffer, run.byteOffset + at + 1, end - at - 1).toString("latin1"),
  );
  return Math.round(seconds * 1000);
}
