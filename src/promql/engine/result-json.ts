import { freeBytes } from "../../base/free-bytes.ts";
import { PointsJson } from "../../kernel/host/points-json.ts";
import type { Grid } from "../plan/grid.ts";
import { formatFloat } from "../syntax/go-text.ts";
import type { GridSeries, HistogramPoint, MatrixSeries, ResultData, VectorData } from "./engine.ts";
import type { LabelSet, LabelTable } from "./label-table.ts";
import { jsonText, SLACK_BYTES } from "./symbol-table.ts";

/**
 * The `data` object of Prometheus' query API, as UTF-8 bytes. A range query over a thousand series answers with a
 * million points, so these are written by the kernel: a timestamp is made once per step and copied, numbers never become
 * strings.
 *
 *     {"resultType":"matrix","result":[{"metric":{..},"values":[[1435781430.781,"1"],..]},..]}
 *
 * `checkSize` is asked before the text takes so many bytes of memory, and may throw.
 */
export function resultJson(
  data: ResultData,
  checkSize: (bytes: number) => void = () => {},
): Uint8Array {
  const out = new ByteBuilder(checkSize);
  switch (data.kind) {
    case "scalar":
      out.text(
        `{"resultType":"scalar","result":[${data.timeMs / 1000},"${formatFloat(data.value)}"]}`,
      );
      break;
    case "string":
      out.text(`{"resultType":"string","result":[${data.timeMs / 1000},${jsonText(data.value)}]}`);
      break;
    case "vector":
      writeVector(out, data);
      break;
    case "grid":
      writeGrid(out, data.table, data.grid, data.series);
      break;
    case "matrix":
      writeMatrix(out, data.table, data.series);
      break;
  }
  return out.bytes();
}

/** Returns all that stands before the first point of each series. That of series i begins at `offsets[i]`. `checkSize` may throw. */
export function seriesOpenings(
  table: LabelTable,
  sets: readonly LabelSet[],
  isInstant: boolean,
  checkSize: (bytes: number) => void,
): { readonly bytes: Uint8Array; readonly offsets: Uint32Array } {
  const metric = new MetricWriter(table);
  const key = isInstant ? VALUE : VALUES;
  const sizeBytes = sets.reduce((sum, labels) => sum + metric.sizeOf(labels) + key.length, 0);
  checkSize(sizeBytes);
  const out = new ByteBuilder(() => {});
  out.reserve(sizeBytes);
  const offsets = new Uint32Array(sets.length + 1);
  for (let i = 0; i < sets.length; i++) {
    metric.write(out, sets[i]!);
    out.literal(key);
    offsets[i + 1] = out.length;
  }
  return { bytes: new Uint8Array(out.view.buffer, 0, out.length), offsets };
}

/** Seconds with no or exactly three decimals. */
export function formatTimestamp(timeMs: number): string {
  const absolute = Math.abs(timeMs);
  const fraction = absolute % 1000;
  const seconds = (absolute - fraction) / 1000;
  const sign = timeMs < 0 ? "-" : "";
  return fraction === 0
    ? `${sign}${seconds}`
    : `${sign}${seconds}.${String(fraction).padStart(3, "0")}`;
}

/** A sample's value: decimal, with an exponent of at least two digits from 1e21 on and below 1e-6. */
export function formatSample(value: number): string {
  const magnitude = Math.abs(value);
  // In this range JavaScript and Go print the same, without an exponent.
  if (magnitude >= 1e-6 && magnitude < 1e21) return String(value);
  const text = String(value);
  if (text === "Infinity") return "+Inf";
  if (text === "-Infinity") return "-Inf";
  if (text === "0" && Object.is(value, -0)) return "-0";
  return text.replace(/e([+-])(\d)$/, "e$10$2");
}

/** Writes `{"metric":{..},` from the JSON that the table has of each symbol. */
class MetricWriter {
  readonly #table: LabelTable;
  readonly #json: DataView;

  constructor(table: LabelTable) {
    this.#table = table;
    const { buffer, byteOffset, length } = table.symbols.json;
    this.#json = new DataView(buffer, byteOffset, length);
  }

  sizeOf(labels: LabelSet): number {
    const { sets, pairs, symbols } = this.#table;
    const { starts, ends } = symbols;
    const from = sets.starts[labels]!;
    const to = sets.ends[labels]!;
    // A colon and a comma for each pair; the last comma becomes the brace.
    let sizeBytes = METRIC.length + (from === to ? 2 : 2 * (to - from) + 1);
    for (let i = from; i < to; i++) {
      const name = pairs.items[2 * sets.items[i]!]!;
      const value = pairs.items[2 * sets.items[i]! + 1]!;
      sizeBytes += ends[name]! - starts[name]! + ends[value]! - starts[value]!;
    }
    return sizeBytes;
  }

  /** The caller has reserved `sizeOf`. */
  write(out: ByteBuilder, labels: LabelSet): void {
    const { sets, pairs, symbols } = this.#table;
    const { starts, ends } = symbols;
    const json = this.#json;
    const { view } = out;
    const from = sets.starts[labels]!;
    const to = sets.ends[labels]!;
    let at = copyWords(METRIC.view, 0, METRIC.length, view, out.length);
    for (let i = from; i < to; i++) {
      const name = pairs.items[2 * sets.items[i]!]!;
      const value = pairs.items[2 * sets.items[i]! + 1]!;
      at = copyWords(json, starts[name]!, ends[name]!, view, at);
      view.setUint8(at++, COLON);
      at = copyWords(json, starts[value]!, ends[value]!, view, at);
      view.setUint8(at++, COMMA);
    }
    if (from < to) at--;
    view.setUint8(at++, BRACE);
    view.setUint8(at++, COMMA);
    out.length = at;
  }
}

/** For short texts this is faster than a call of `set`. Both sides need SLACK_BYTES behind the text. Gives its end in `target`. */
function copyWords(
  source: DataView,
  from: number,
  to: number,
  target: DataView,
  at: number,
): number {
  for (let i = from, j = at; i < to; i += 8, j += 8) {
    target.setInt32(j, source.getInt32(i, true), true);
    target.setInt32(j + 4, source.getInt32(i + 4, true), true);
  }
  return at + to - from;
}

/** ASCII text that is written for each series. */
interface Literal {
  readonly view: DataView;
  readonly length: number;
}

function literal(text: string): Literal {
  const bytes = new TextEncoder().encode(text.padEnd(text.length + SLACK_BYTES));
  return { view: new DataView(bytes.buffer), length: text.length };
}

const METRIC = literal('{"metric":{');
const VALUE = literal('"value":');
const VALUES = literal('"values":[');
const SERIES_END = literal("]}");
const SEPARATOR = literal(",");

/** The size of the text is known before it is written, unless there are histograms: it takes one allocation. */
function writeVector(out: ByteBuilder, data: VectorData): void {
  const { table, timeMs, labels, values, histograms } = data;
  const time = formatTimestamp(timeMs);
  const metric = new MetricWriter(table);
  const numbers = pointTexts(timeMs, values, out.checkSize);
  out.text('{"resultType":"vector","result":[');
  // Each series has a closing brace more than its point's text, and the last no comma.
  let restBytes = numbers.length + labels.length * (VALUE.length + 1) + 1;
  for (const set of labels) restBytes += metric.sizeOf(set);
  out.reserve(restBytes);
  let from = 0;
  for (let i = 0; i < labels.length; i++) {
    let to = from + time.length + '[,"0"]'.length;
    while (numbers.view.getUint8(to) !== COMMA) to++;
    if (i > 0) out.literal(SEPARATOR);
    const record = histograms.size === 0 ? undefined : histograms.get(i);
    if (histograms.size > 0) out.reserve(metric.sizeOf(labels[i]!) + VALUE.length + to - from + 1);
    metric.write(out, labels[i]!);
    if (record === undefined) {
      out.literal(VALUE);
      out.length = copyWords(numbers.view, from, to, out.view, out.length);
      out.view.setUint8(out.length++, BRACE);
    } else {
      out.text(`"histogram":[${time},`);
      out.append((points ??= new PointsJson()).histogram(record));
      out.literal(SERIES_END);
    }
    from = to + 1;
  }
  out.literal(SERIES_END);
}

/** `[1435781430.781,"1.5"],` for each value. */
function pointTexts(
  timeMs: number,
  values: Float64Array,
  checkSize: (bytes: number) => void,
): ByteBuilder {
  const out = new ByteBuilder(checkSize);
  if (values.length === 0) return out;
  points ??= new PointsJson();
  points.setSteps(timeMs, 0, 1);
  for (const text of points.write(new Uint32Array(values.length), values)) out.append(text);
  out.literal(SEPARATOR);
  return out;
}

/** Makes the text of points; one a thread. */
let points: PointsJson | undefined;

function writeGrid(
  out: ByteBuilder,
  table: LabelTable,
  grid: Grid,
  series: readonly GridSeries[],
): void {
  const metric = new MetricWriter(table);
  out.text('{"resultType":"matrix","result":[');
  if (series.length > 0)
    (points ??= new PointsJson()).setSteps(grid.startMs, grid.stepMs, grid.count);
  const pointCount = series.reduce((sum, { values }) => sum + values.length, 0);
  let pointsDone = 0;
  series.forEach(({ labels, steps, values, histograms = [] }, i) => {
    out.progress = Math.min(i / series.length, pointsDone / pointCount);
    pointsDone += values.length;
    if (i > 0) out.literal(SEPARATOR);
    out.reserve(metric.sizeOf(labels));
    metric.write(out, labels);
    const hasFloats = values.length > 0 || histograms.length === 0;
    if (hasFloats) out.literal(VALUES);
    for (const text of points?.write(steps, values) ?? []) out.append(text);
    endSeries(out, hasFloats, histograms);
  });
  out.text("]}");
}

function writeMatrix(out: ByteBuilder, table: LabelTable, series: readonly MatrixSeries[]): void {
  const metric = new MetricWriter(table);
  out.text('{"resultType":"matrix","result":[');
  series.forEach(({ labels, timesMs, values, histograms = [] }, i) => {
    if (i > 0) out.literal(SEPARATOR);
    out.reserve(metric.sizeOf(labels));
    metric.write(out, labels);
    const hasFloats = values.length > 0 || histograms.length === 0;
    if (hasFloats) out.literal(VALUES);
    for (let s = 0; s < timesMs.length; s++) {
      out.text(`${s > 0 ? "," : ""}[${formatTimestamp(timesMs[s]!)},"`);
      out.sample(values[s]!);
    }
    endSeries(out, hasFloats, histograms);
  });
  out.text("]}");
}

/** Closes the list of floats, if there is one, and writes the list of histograms. */
function endSeries(out: ByteBuilder, hasFloats: boolean, all: readonly HistogramPoint[]): void {
  if (all.length > 0) out.text(hasFloats ? '],"histograms":[' : '"histograms":[');
  for (const [i, { timeMs, record }] of all.entries()) {
    out.text(`${i > 0 ? "]," : ""}[${formatTimestamp(timeMs)},`);
    out.append((points ??= new PointsJson()).histogram(record));
  }
  if (all.length > 0) out.text("]");
  out.literal(SERIES_END);
}

const ZERO = 48;
const MINUS = 45;
const QUOTE = 34;
const BRACKET = 93;
const BRACE = 125;
const COMMA = 44;
const COLON = 58;

/** Integers up to here are written digit by digit. */
const SMALL_INTEGER = 1e9;

/** Longest text of a number. */
const NUMBER_MAX = 32;

/** A text from this size on gets a buffer for its projected size, which saves copying it again and again. */
const PROJECTED_BYTES_MIN = 1 << 18;
const PROJECTED_GROWTH_MAX = 16;

class ByteBuilder {
  #buffer: Uint8Array<ArrayBuffer> = new Uint8Array(4096);
  /** Of the same bytes; both are replaced when the text grows. */
  view = new DataView(this.#buffer.buffer);
  length = 0;
  /** The share of the text that is written, if it can be estimated. */
  progress = 0;
  /** What `checkSize` has allowed. The buffer may be larger, but memory that is never written is never taken. */
  #checkedBytes = 4096;
  /** The lesser of that and the buffer's size. */
  #allowedBytes = 4096;
  readonly #encoder = new TextEncoder();
  readonly checkSize: (bytes: number) => void;

  constructor(checkSize: (bytes: number) => void) {
    this.checkSize = checkSize;
  }

  /** At the end, alone in their buffer: between threads whole buffers are copied. */
  bytes(): Uint8Array {
    // Resizing copies. Less than this is not worth it.
    const slackMax = this.length < PROJECTED_BYTES_MIN ? 4 * SLACK_BYTES : this.length / 8;
    if (this.#buffer.length - this.length > slackMax) this.#resize(this.length);
    return this.#buffer.subarray(0, this.length);
  }

  text(text: string): void {
    this.reserve(3 * text.length);
    this.length += this.#encoder.encodeInto(text, this.#buffer.subarray(this.length)).written;
  }

  literal({ view, length }: Literal): void {
    this.reserve(length);
    this.length = copyWords(view, 0, length, this.view, this.length);
  }

  append(bytes: Uint8Array): void {
    this.reserve(bytes.length);
    this.#buffer.set(bytes, this.length);
    this.length += bytes.length;
  }

  /** The value, and the end of the point: `1.5"]`. */
  sample(value: number): void {
    this.reserve(NUMBER_MAX);
    if (
      Number.isInteger(value) &&
      value > -SMALL_INTEGER &&
      value < SMALL_INTEGER &&
      !Object.is(value, -0)
    ) {
      this.#integer(value);
    } else {
      const text = formatSample(value);
      let at = this.length;
      const buffer = this.#buffer;
      for (let i = 0; i < text.length; i++) buffer[at++] = text.charCodeAt(i);
      this.length = at;
    }
    this.#buffer[this.length++] = QUOTE;
    this.#buffer[this.length++] = BRACKET;
  }

  #integer(value: number): void {
    const buffer = this.#buffer;
    let rest = value;
    if (rest < 0) {
      buffer[this.length++] = MINUS;
      rest = -rest;
    }
    let digits = 1;
    for (let power = 10; power <= rest; power *= 10) digits++;
    for (let at = this.length + digits - 1; at >= this.length; at--) {
      const next = Math.trunc(rest / 10);
      buffer[at] = ZERO + (rest - next * 10);
      rest = next;
    }
    this.length += digits;
  }

  reserve(more: number): void {
    const needed = this.length + more + SLACK_BYTES;
    if (needed > this.#allowedBytes) this.#grow(needed);
  }

  #grow(needed: number): void {
    if (needed > this.#checkedBytes) {
      const aheadBytes = Math.min(this.#checkedBytes, PROJECTED_BYTES_MIN + this.#checkedBytes / 8);
      this.#checkedBytes = Math.max(Math.ceil(this.#checkedBytes + aheadBytes), needed);
      this.checkSize(this.#checkedBytes);
    }
    const size = this.#checkedBytes;
    if (needed > this.#buffer.length) {
      const isProjected = needed > PROJECTED_BYTES_MIN && this.progress > 0;
      const growth = Math.min(Math.max(1.06 / this.progress, 1.25), PROJECTED_GROWTH_MAX);
      this.#resize(
        isProjected ? Math.ceil(needed * growth) : Math.max(size, 2 * this.#buffer.length),
      );
    }
    this.#allowedBytes = Math.min(size, this.#buffer.length);
  }

  /** The old buffer is free at once: answers can have hundreds of megabytes. */
  #resize(size: number): void {
    const old = this.#buffer;
    if (this.length > PROJECTED_BYTES_MIN) this.checkSize(2 * this.length);
    // `transfer(size)` would write zeros to all of the new one.
    this.#buffer = new Uint8Array(size);
    this.#buffer.set(old.subarray(0, this.length));
    freeBytes([old]);
    this.view = new DataView(this.#buffer.buffer);
  }
}
