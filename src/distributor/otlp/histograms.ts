/** OTLP histogram points as the `Histogram` message of remote write. */
import { CUSTOM_BUCKETS_SCHEMA, RESET_HINT } from "../../model/histogram.ts";
import type { Buckets, DataPoint } from "../../wire/otlp/data-point.ts";
import { FIXED64, VARINT } from "../../wire/otlp/proto-reader.ts";
import type { ProtoWriter } from "../../wire/otlp/proto-writer.ts";

const SCHEMA_MIN = -4;
const SCHEMA_MAX = 8;
/** A histogram without a threshold gets this one, as in Prometheus. */
const ZERO_THRESHOLD = 1e-128;
/** Up to this many empty buckets cost less than a new span. */
const GAP_FILLED_MAX = 2;
const INDEX_MAX = 2 ** 30;

const [COUNT, ZERO_COUNT, NEGATIVE_SPANS, POSITIVE_SPANS] = [1, 6, 8, 11];

/** Why an explicit histogram cannot be stored, if so. */
export function explicitProblem({ distribution, isStale }: DataPoint): string | undefined {
  const { bounds, positive } = distribution;
  const buckets = positive.counts.length;
  if (!isStale && buckets !== bounds.length + 1 && buckets + bounds.length > 0) {
    return `it has ${buckets} bucket counts for ${bounds.length} bounds, and needs one more than bounds`;
  }
  for (let at = 0; at < bounds.length; at++) {
    const bound = bounds[at] as number;
    if (Number.isNaN(bound) || (at > 0 && bound <= (bounds[at - 1] as number))) {
      return "its bucket bounds do not increase";
    }
  }
  return undefined;
}

/** Why a point cannot be a native histogram, if so. */
export function nativeProblem({ distribution }: DataPoint): string | undefined {
  const { scale, count, positive, negative, zeroThreshold } = distribution;
  if (!(zeroThreshold >= 0 && zeroThreshold < Infinity))
    return `its zero threshold is ${zeroThreshold}, and must be finite and not negative`;
  if (scale < SCHEMA_MIN) return `its scale is ${scale}, and the lowest supported is ${SCHEMA_MIN}`;
  for (const { offset } of [positive, negative]) {
    if (Math.abs(offset) / mergedBuckets(scale) > INDEX_MAX)
      return `its bucket offset ${offset} is out of range`;
  }
  const most = Math.max(inBuckets(distribution), count);
  return most > Number.MAX_SAFE_INTEGER ? "its counts exceed 2^53" : undefined;
}

function inBuckets({ zeroCount, positive, negative }: DataPoint["distribution"]): number {
  let total = zeroCount;
  for (const one of positive.counts) total += one;
  for (const one of negative.counts) total += one;
  return total;
}

/** An SDK may export between updating the count and the bucket. Only a float histogram may have a count that differs from its buckets. */
function needsFloats({ distribution, isStale }: DataPoint): boolean {
  return !isStale && inBuckets(distribution) !== distribution.count;
}

/** `field` is that of the integer. The float's is the next. */
function writeCount(out: ProtoWriter, field: number, count: number, isFloat: boolean): void {
  out.byte(isFloat ? ((field + 1) << 3) | FIXED64 : (field << 3) | VARINT);
  if (isFloat) out.double(count);
  else out.varint(count);
}

/** How many buckets become one. 2^32 already merges all of one sign. */
function mergedBuckets(scale: number): number {
  return 2 ** Math.min(Math.max(scale - SCHEMA_MAX, 0), 32);
}

export function writeExponential(out: ProtoWriter, point: DataPoint, isGauge: boolean): void {
  const { scale, zeroCount, zeroThreshold, positive, negative } = point.distribution;
  const isFloat = needsFloats(point);
  writeTotals(out, point, Math.min(scale, SCHEMA_MAX), isFloat);
  out.byte((5 << 3) | FIXED64);
  out.double(zeroThreshold || ZERO_THRESHOLD);
  writeCount(out, ZERO_COUNT, point.isStale ? 0 : zeroCount, isFloat);
  if (!point.isStale) {
    // OTLP's bucket i has the lower bound base^i; Prometheus' has that upper bound.
    writeBuckets(out, NEGATIVE_SPANS, negative, mergedBuckets(scale), 1, isFloat);
    writeBuckets(out, POSITIVE_SPANS, positive, mergedBuckets(scale), 1, isFloat);
  }
  writeHintAndTime(out, point, isGauge);
}

export function writeCustomBuckets(out: ProtoWriter, point: DataPoint, isGauge: boolean): void {
  const { count, positive, bounds } = point.distribution;
  const finite = bounds.at(-1) === Infinity ? bounds.slice(0, -1) : bounds;
  const counts = positive.counts.length === 0 ? [count] : positive.counts;
  const isFloat = positive.counts.length > 0 && needsFloats(point);
  writeTotals(out, point, CUSTOM_BUCKETS_SCHEMA, isFloat);
  writeCount(out, ZERO_COUNT, 0, isFloat);
  if (!point.isStale) writeBuckets(out, POSITIVE_SPANS, { offset: 0, counts }, 1, 0, isFloat);
  writeHintAndTime(out, point, isGauge);
  if (finite.length === 0) return;
  const opened = out.open(16);
  for (const bound of finite) out.double(bound);
  out.close(opened);
}

function writeTotals(out: ProtoWriter, point: DataPoint, schema: number, isFloat: boolean): void {
  writeCount(out, COUNT, point.isStale ? 0 : point.distribution.count, isFloat);
  out.byte((3 << 3) | FIXED64);
  if (point.isStale) out.staleMarker();
  else out.double(point.value ?? 0);
  out.byte((4 << 3) | VARINT);
  out.sint64(schema);
}

function writeHintAndTime(out: ProtoWriter, point: DataPoint, isGauge: boolean): void {
  if (isGauge) {
    out.byte((14 << 3) | VARINT);
    out.byte(RESET_HINT.gauge);
  }
  out.byte((15 << 3) | VARINT);
  out.varint(point.timeMs);
}

/** The spans as field `spansField`, and after it the deltas of integers, or else the floats. */
function writeBuckets(
  out: ProtoWriter,
  spansField: number,
  { offset, counts }: Buckets,
  merged: number,
  indexShift: number,
  isFloat: boolean,
): void {
  const kept: number[] = [];
  let last = Number.NaN;
  let spanOffset = 0;
  let spanStart = 0;
  for (let at = 0; at < counts.length; at++) {
    const count = counts[at] as number;
    if (count === 0) continue;
    const index = Math.floor((offset + at) / merged) + indexShift;
    if (index === last) {
      kept.push((kept.pop() as number) + count);
      continue;
    }
    const gap = index - last - 1;
    if (kept.length === 0) spanOffset = index;
    else if (gap <= GAP_FILLED_MAX) for (let empty = 0; empty < gap; empty++) kept.push(0);
    else {
      writeSpan(out, spansField, spanOffset, kept.length - spanStart);
      spanOffset = gap;
      spanStart = kept.length;
    }
    kept.push(count);
    last = index;
  }
  if (kept.length === 0) return;
  writeSpan(out, spansField, spanOffset, kept.length - spanStart);
  const opened = out.open(spansField + (isFloat ? 2 : 1));
  let previous = 0;
  for (const count of kept) {
    if (isFloat) out.double(count);
    else out.sint64(count - previous);
    previous = count;
  }
  out.close(opened);
}

function writeSpan(out: ProtoWriter, field: number, offset: number, length: number): void {
  const opened = out.open(field);
  out.byte((1 << 3) | VARINT);
  out.sint64(offset);
  out.byte((2 << 3) | VARINT);
  out.varint(length);
  out.close(opened);
}
