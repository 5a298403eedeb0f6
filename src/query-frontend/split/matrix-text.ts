/**
 * Splits and merges the JSON of range query results without parsing values, so a merged result is
 * byte-identical to the unsplit one.
 *
 *     {"resultType":"matrix","result":[{"metric":{…},"values":[[1435781430.781,"1"],…]},…]}
 *                                                ╰┬╯           ╰────────┬────────╯
 *                                               metric                points
 *
 * A series has "values", "histograms" or both, in that order. A histogram point is `[1435781430.781,{…}]`.
 */
import { Buffer } from "node:buffer";
import { pushAll } from "../../base/arrays.ts";
import { assert } from "../../base/assert.ts";
import type { Work } from "../../base/work.ts";
import { STEP_SERIES, sortedByLabels } from "./labels-text.ts";

export interface SeriesText {
  /** The labels object, one Latin-1 character per byte: the fastest lossless key. */
  readonly metric: string;
  /** Runs of points in time order, without the enclosing brackets. */
  readonly points: readonly Uint8Array[];
  readonly histograms: readonly Uint8Array[];
}

/** Sorted by labels. */
export type MatrixText = readonly SeriesText[];

const HEAD = Buffer.from('{"resultType":"matrix","result":[');
const END = Buffer.from("]}");
const SERIES_HEAD = Buffer.from('{"metric":');
const SERIES_END = Buffer.from("}");
const LIST_END = Buffer.from("]");
const COMMA = Buffer.from(",");
const METRIC_END = Buffer.from('},"');
const STEP_BYTES = 512 * 1024;
const NO_RUNS: readonly Uint8Array[] = [];

/** How to find one's way in a list of points. */
interface ListSyntax {
  readonly head: Buffer;
  /** The end of the last point, and the list's bracket. */
  readonly end: Buffer;
  /** A byte that each point has once, and its distance to the start of the next point. */
  readonly mark: number;
  readonly nextAfterMark: number;
}

const FLOATS: ListSyntax = {
  head: Buffer.from(',"values":['),
  end: Buffer.from("]]"),
  mark: 0x5d,
  nextAfterMark: "],".length,
};

const HISTOGRAMS: ListSyntax = {
  head: Buffer.from(',"histograms":['),
  end: Buffer.from("}]]"),
  mark: 0x7d,
  nextAfterMark: "}],".length,
};

export function* readMatrix(json: Uint8Array): Work<MatrixText> {
  const text = Buffer.from(json.buffer, json.byteOffset, json.byteLength);
  assert(isAt(text, 0, HEAD), "the result of a range query is a matrix");
  const matrix: SeriesText[] = [];
  // Searching the rest keeps offsets small: Buffer's indexOf wraps around at 2 GiB.
  let rest = text.subarray(HEAD.length);
  let at = 0;
  const readList = ({ head, end }: ListSyntax): readonly Uint8Array[] => {
    if (!isAt(rest, at, head)) return NO_RUNS;
    const start = at + head.length;
    const found = rest.indexOf(end, start);
    assert(found > 0, "a list of points ends");
    at = found + end.length;
    return [rest.subarray(start, at - LIST_END.length)];
  };
  for (let stepStart = rest.length; isAt(rest, 0, SERIES_HEAD);) {
    at = endOfMetric(rest);
    const metric = rest.toString("latin1", SERIES_HEAD.length, at);
    matrix.push({ metric, points: readList(FLOATS), histograms: readList(HISTOGRAMS) });
    rest = rest.subarray(at + SERIES_END.length + COMMA.length);
    if (matrix.length % STEP_SERIES > 0 && stepStart - rest.length < STEP_BYTES) continue;
    stepStart = rest.length;
    yield;
  }
  return matrix;
}

/** A label can end with `},`, but its closing quote is not followed by a key. */
function endOfMetric(series: Buffer): number {
  for (let at = SERIES_HEAD.length; ;) {
    at = series.indexOf(METRIC_END, at) + 1;
    assert(at > 0, "a series has labels and points");
    if (isAt(series, at, FLOATS.head) || isAt(series, at, HISTOGRAMS.head)) return at;
  }
}

function isAt(text: Uint8Array, at: number, part: Uint8Array): boolean {
  for (let i = 0; i < part.length; i++) if (text[at + i] !== part[i]) return false;
  return true;
}

export function* writeMatrix(matrix: MatrixText): Work<Buffer> {
  let sizeBytes = 0;
  yield* writeParts(matrix, ({ length }) => (sizeBytes += length));
  yield sizeBytes;
  const text = Buffer.allocUnsafe(sizeBytes);
  let at = 0;
  yield* writeParts(matrix, (part) => {
    if (typeof part === "string") text.write(part, at, "latin1");
    else text.set(part, at);
    at += part.length;
  });
  return text;
}

function* writeParts(matrix: MatrixText, write: (part: Uint8Array | string) => void): Work<void> {
  let stepBytes = 0;
  const writeList = ({ head }: ListSyntax, runs: readonly Uint8Array[]): void => {
    for (const [i, run] of runs.entries()) {
      write(i === 0 ? head : COMMA);
      write(run);
      stepBytes += run.length;
    }
    if (runs.length > 0) write(LIST_END);
  };
  write(HEAD);
  for (const [i, { metric, points, histograms }] of matrix.entries()) {
    if (i > 0) write(COMMA);
    write(SERIES_HEAD);
    write(metric);
    writeList(FLOATS, points);
    writeList(HISTOGRAMS, histograms);
    write(SERIES_END);
    if ((i + 1) % STEP_SERIES > 0 && stepBytes < STEP_BYTES) continue;
    stepBytes = 0;
    yield;
  }
  write(END);
}

/** Concatenates the results of consecutive windows. */
export function* joinMatrices(matrices: readonly MatrixText[]): Work<MatrixText> {
  const [first = [], ...others] = matrices.filter(({ length }) => length > 0);
  if (others.length === 0) return first;
  const byMetric = new Map<string, SeriesText & Record<"points" | "histograms", Uint8Array[]>>();
  let count = 0;
  for (const matrix of matrices) {
    for (const { metric, points, histograms } of matrix) {
      const before = byMetric.get(metric);
      if (before === undefined) {
        byMetric.set(metric, { metric, points: [...points], histograms: [...histograms] });
      } else {
        pushAll(before.points, points);
        pushAll(before.histograms, histograms);
      }
      if (++count % STEP_SERIES === 0) yield;
    }
  }
  const joined = [...byMetric.values()];
  // Without new series the first matrix's order holds.
  return joined.length === first.length
    ? joined
    : yield* sortedByLabels(joined, ({ metric }) => metric);
}

/** Keeps the points within the window, and drops series that have none. */
export function* clipMatrix(
  matrix: MatrixText,
  { startMs, endMs }: { readonly startMs: number; readonly endMs: number },
): Work<MatrixText> {
  const clip = (syntax: ListSyntax, runs: readonly Uint8Array[]): Uint8Array[] =>
    runs
      .map((run) => run.subarray(offsetOf(syntax, run, startMs), offsetOf(syntax, run, endMs + 1)))
      .filter(({ length }) => length > 0)
      .map(withoutComma);
  const clipped: SeriesText[] = [];
  for (const [i, series] of matrix.entries()) {
    const points = clip(FLOATS, series.points);
    const histograms = clip(HISTOGRAMS, series.histograms);
    if (points.length + histograms.length > 0) clipped.push({ ...series, points, histograms });
    if ((i + 1) % STEP_SERIES === 0) yield;
  }
  return clipped;
}

const COMMA_BYTE = 0x2c;

function withoutComma(run: Uint8Array): Uint8Array {
  return run.at(-1) === COMMA_BYTE ? run.subarray(0, -1) : run;
}

/** Offset of the first point at or after `timeMs`; the length if there is none. */
function offsetOf({ mark, nextAfterMark }: ListSyntax, run: Uint8Array, timeMs: number): number {
  let low = 0;
  let high = run.length;
  // Points before `low` are too early, those from `high` on are not.
  while (low < high) {
    const markMax = ((low + high) >>> 1) - nextAfterMark;
    const before = markMax < 0 ? -1 : run.lastIndexOf(mark, markMax);
    const at = before < 0 ? 0 : before + nextAfterMark;
    if (timeAt(run, at) >= timeMs) high = at;
    else low = Math.min(run.length, run.indexOf(mark, at) + nextAfterMark);
  }
  return high;
}

function timeAt(run: Uint8Array, at: number): number {
  const end = run.indexOf(COMMA_BYTE, at);
  const seconds = Number(
    Buffer.from(run.buffer, run.byteOffset + at + 1, end - at - 1).toString("latin1"),
  );
  return Math.round(seconds * 1000);
}
