/** OTLP histogram points as the `Histogram` message of remote write. */
import { CUSTOM_BUCKETS_SCHEMA, RESET_HINT } from "../../model/histogram.ts";
import type { Buckets, DataPoint } from "../../wire/otlp/data-point.ts";
import { FIXED64, VARINT } from "../../wire/otlp/proto-reader.ts";
import type { ProtoWriter } from "../../wire/otlp/proto-writer.ts";

const SCHEMA_MIN = -4;
const SCHEMA_MAX = 8;
/** Prometheus gives this to every exponential histogram. */
const ZERO_THRESHOLD = 1e-128;
/** Up to this many empty buckets cost less than a new span. */
const GAP_FILLED_MAX = 2;
const INDEX_MAX = 2 ** 30;

const [NEGATIVE_SPANS, POSITIVE_SPANS] = [8, 11];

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

/** Why a point cannot be a native histogram, if so. The distributor checks that the counts add up. */
export function nativeProblem({ distribution }: DataPoint): string | undefined {
  const { scale, count, zeroCount, positive, negative } = distribution;
  if (scale < SCHEMA_MIN) return `its scale is ${scale}, and the lowest supported is ${SCHEMA_MIN}`;
  let total = zeroCount;
  for (const { offset, counts } of [positive, negative]) {
    if (Math.abs(offset) / mergedBuckets(scale) > INDEX_MAX)
      return `its bucket offset ${offset} is out of range`;
    for (const one of counts) total += one;
  }
  return Math.max(total, count) > Number.MAX_SAFE_INTEGER ? "its counts exceed 2^53" : undefined;
}

/** How many buckets become one. 2^32 already merges all of one sign. */
function mergedBuckets(scale: number): number {
  return 2 ** Math.min(Math.max(scale - SCHEMA_MAX, 0), 32);
}

export function writeExponential(out: ProtoWriter, point: DataPoint, isDelta: boolean): void {
  const { scale, zeroCount, positive, negative } = point.distribution;
  writeTotals(out, point, Math.min(scale, SCHEMA_MAX));
  out.byte((5 << 3) | FIXED64);
  out.double(ZERO_THRESHOLD);
  out.byte((6 << 3) | VARINT);
  out.varint(point.isStale ? 0 : zeroCount);
  if (!point.isStale) {
    // OTLP's bucket i has the lower bound base^i; Prometheus' has that upper bound.
    writeBuckets(out, NEGATIVE_SPANS, negative, mergedBuckets(scale), 1);
    writeBuckets(out, POSITIVE_SPANS, positive, mergedBuckets(scale), 1);
  }
  writeHintAndTime(out, point, isDelta);
}

export function writeCustomBuckets(out: ProtoWriter, point: DataPoint, isDelta: boolean): void {
  const { count, positive, bounds } = point.distribution;
  const finite = bounds.at(-1) === Infinity ? bounds.slice(0, -1) : bounds;
  const counts = positive.counts.length === 0 ? [count] : positive.counts;
  writeTotals(out, point, CUSTOM_BUCKETS_SCHEMA);
  out.byte((6 << 3) | VARINT);
  out.byte(0);
  if (!point.isStale) writeBuckets(out, POSITIVE_SPANS, { offset: 0, counts }, 1, 0);
  writeHintAndTime(out, point, isDelta);
  if (finite.length === 0) return;
  const opened = out.open(16);
  for (const bound of finite) out.double(bound);
  out.close(opened);
}

function writeTotals(out: ProtoWriter, point: DataPoint, schema: number): void {
  out.byte((1 << 3) | VARINT);
  out.varint(point.isStale ? 0 : point.distribution.count);
  out.byte((3 << 3) | FIXED64);
  if (point.isStale) out.staleMarker();
  else out.double(point.value ?? 0);
  out.byte((4 << 3) | VARINT);
  out.sint64(schema);
}

function writeHintAndTime(out: ProtoWriter, point: DataPoint, isDelta: boolean): void {
  if (isDelta) {
    out.byte((14 << 3) | VARINT);
    out.byte(RESET_HINT.gauge);
  }
  out.byte((15 << 3) | VARINT);
  out.varint(point.timeMs);
}

/** The spans as field `spansField`, and the deltas as the next one. */
function writeBuckets(
  out: ProtoWriter,
  spansField: number,
  { offset, counts }: Buckets,
  merged: number,
  indexShift: number,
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
  const opened = out.open(spansField + 1);
  let previous = 0;
  for (const count of kept) {
    out.sint64(count - previous);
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
