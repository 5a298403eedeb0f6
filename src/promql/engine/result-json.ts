import { PointsJson } from "../../kernel/host/points-json.ts";
import type { Labels } from "../../model/labels.ts";
import type { Grid } from "../plan/grid.ts";
import { formatFloat } from "../syntax/go-text.ts";
import type {
  GridSeries,
  HistogramPoint,
  MatrixSeries,
  ResultData,
  VectorSample,
} from "./engine.ts";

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
      writeVector(out, data.timeMs, data.samples);
      break;
    case "grid":
      writeGrid(out, data.grid, data.series);
      break;
    case "matrix":
      writeMatrix(out, data.series);
      break;
  }
  return out.bytes();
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

function metricJson(labels: Labels): string {
  const pairs = labels.map(({ name, value }) => `${jsonText(name)}:${jsonText(value)}`);
  return `{"metric":{${pairs.join(",")}},`;
}

/** Bytes of a query's strings that are no UTF-8 (lone surrogates here) become U+FFFD, as in Go. */
function jsonText(text: string): string {
  return JSON.stringify(text.toWellFormed());
}

function writeVector(out: ByteBuilder, timeMs: number, samples: readonly VectorSample[]): void {
  const time = formatTimestamp(timeMs);
  out.text('{"resultType":"vector","result":[');
  samples.forEach(({ labels, value }, i) => {
    if (i > 0) out.text(",");
    if (typeof value === "number") {
      out.text(`${metricJson(labels)}"value":[${time},"${formatSample(value)}"]}`);
      return;
    }
    out.text(`${metricJson(labels)}"histogram":[${time},`);
    out.append((points ??= new PointsJson()).histogram(value));
    out.text("]}");
  });
  out.text("]}");
}

/** Makes the text of points; one a thread. */
let points: PointsJson | undefined;

function writeGrid(out: ByteBuilder, grid: Grid, series: readonly GridSeries[]): void {
  out.text('{"resultType":"matrix","result":[');
  if (series.length > 0) {
    points ??= new PointsJson();
    const times = Array.from({ length: grid.count }, (_, s) => grid.startMs + s * grid.stepMs);
    points.setHeads(times.map((timeMs) => `[${formatTimestamp(timeMs)},"`));
  }
  series.forEach(({ labels, steps, values, histograms = [] }, i) => {
    if (i > 0) out.text(",");
    out.text(metricJson(labels));
    const hasFloats = values.length > 0 || histograms.length === 0;
    if (hasFloats) out.text('"values":[');
    for (const text of points?.write(steps, values) ?? []) out.append(text);
    endSeries(out, hasFloats, histograms);
  });
  out.text("]}");
}

function writeMatrix(out: ByteBuilder, series: readonly MatrixSeries[]): void {
  out.text('{"resultType":"matrix","result":[');
  series.forEach(({ labels, timesMs, values, histograms = [] }, i) => {
    if (i > 0) out.text(",");
    out.text(metricJson(labels));
    const hasFloats = values.length > 0 || histograms.length === 0;
    if (hasFloats) out.text('"values":[');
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
  out.text(all.length > 0 ? "]]}" : "]}");
}

const ZERO = 48;
const MINUS = 45;
const QUOTE = 34;
const BRACKET = 93;

/** Integers up to here are written digit by digit. */
const SMALL_INTEGER = 1e9;

/** Longest text of a number. */
const NUMBER_MAX = 32;

class ByteBuilder {
  #buffer: Uint8Array<ArrayBuffer> = new Uint8Array(4096);
  #length = 0;
  readonly #encoder = new TextEncoder();
  readonly #checkSize: (bytes: number) => void;

  constructor(checkSize: (bytes: number) => void) {
    this.#checkSize = checkSize;
  }

  /** At the end, alone in their buffer: between threads whole buffers are copied. */
  bytes(): Uint8Array {
    this.#resize(this.#length);
    return this.#buffer;
  }

  text(text: string): void {
    this.#reserve(3 * text.length);
    this.#length += this.#encoder.encodeInto(text, this.#buffer.subarray(this.#length)).written;
  }

  append(bytes: Uint8Array): void {
    this.#reserve(bytes.length);
    this.#buffer.set(bytes, this.#length);
    this.#length += bytes.length;
  }

  /** The value, and the end of the point: `1.5"]`. */
  sample(value: number): void {
    this.#reserve(NUMBER_MAX);
    if (
      Number.isInteger(value) &&
      value > -SMALL_INTEGER &&
      value < SMALL_INTEGER &&
      !Object.is(value, -0)
    ) {
      this.#integer(value);
    } else {
      const text = formatSample(value);
      let at = this.#length;
      const buffer = this.#buffer;
      for (let i = 0; i < text.length; i++) buffer[at++] = text.charCodeAt(i);
      this.#length = at;
    }
    this.#buffer[this.#length++] = QUOTE;
    this.#buffer[this.#length++] = BRACKET;
  }

  #integer(value: number): void {
    const buffer = this.#buffer;
    let rest = value;
    if (rest < 0) {
      buffer[this.#length++] = MINUS;
      rest = -rest;
    }
    let digits = 1;
    for (let power = 10; power <= rest; power *= 10) digits++;
    for (let at = this.#length + digits - 1; at >= this.#length; at--) {
      const next = Math.trunc(rest / 10);
      buffer[at] = ZERO + (rest - next * 10);
      rest = next;
    }
    this.#length += digits;
  }

  #reserve(more: number): void {
    if (this.#length + more <= this.#buffer.length) return;
    const size = Math.max(this.#buffer.length * 2, this.#length + more);
    this.#checkSize(size);
    this.#resize(size);
  }

  /** The old buffer is free at once: answers can have hundreds of megabytes. */
  #resize(size: number): void {
    this.#buffer = new Uint8Array(this.#buffer.buffer.transfer(size));
  }
}
