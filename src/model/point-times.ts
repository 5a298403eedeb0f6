/** Packs an OTLP point's start and end into the value of a start sample (docs/internals/formats/hidden-labels.md). */
import type { TimeRange } from "../base/time-range.ts";
import { OTLP_PART } from "./hidden-labels.ts";

/** A point is stored up to this long before its end, so that points of one millisecond have different timestamps. */
export const SHIFT_MS_MAX = 1_023;

/** Returns the times at which the points that end in the range may be stored. */
export function storedRange({ minTimeMs, maxTimeMs }: TimeRange): TimeRange {
  return { minTimeMs: minTimeMs - SHIFT_MS_MAX, maxTimeMs };
}

export type StartsPart = typeof OTLP_PART.deltaStarts | typeof OTLP_PART.sharedStarts;

export interface PointTimes {
  /** The start is undefined if the sender gave none. It is never after the end. */
  readonly startMs: number | undefined;
  readonly endMs: number;
  /** This hash tells a retry from another point when writing. Each stored point counts, whatever its tag. */
  readonly tag: number;
  /** A shared total has this if it counts from zero at its start, unless its writer has an earlier point. */
  readonly isFromZero?: boolean;
}

const SHIFT_BITS = 10;
/** The high word is raised by this, so that the value is a normal float. */
const HIGH_MIN = 2 ** 20;
const HIGH_MAX = 2 ** 30 - 1;
/** A shared start does not fit the high word, so its low bits take the place of tag bits. */
const START_LOW = 2 ** 12;
const START_LOW_AT = 20;
const FROM_ZERO = 1 << 19;

const bits = new DataView(new ArrayBuffer(8));

/** Returns the value of the start sample for a point that is stored at `storedMs`. It keeps only the low bits of the tag. */
export function packTimes(part: StartsPart, storedMs: number, point: PointTimes): number {
  const { startMs, endMs, tag, isFromZero } = point;
  let low = (tag << SHIFT_BITS) | (endMs - storedMs);
  let high = 0;
  if (part === OTLP_PART.deltaStarts) {
    if (startMs !== undefined) high = endMs - startMs + 1;
  } else {
    const start = startMs === undefined ? 0 : startMs + 1;
    high = Math.floor(start / START_LOW);
    low &= FROM_ZERO - 1;
    low |= ((start % START_LOW) << START_LOW_AT) | (isFromZero ? FROM_ZERO : 0);
  }
  bits.setUint32(0, HIGH_MIN + Math.min(high, HIGH_MAX));
  bits.setInt32(4, low);
  return bits.getFloat64(0);
}

/** Returns the end of a start sample's point. */
export function endOf(storedMs: number, value: number): number {
  bits.setFloat64(0, value);
  return storedMs + (bits.getUint32(4) & SHIFT_MS_MAX);
}

/** The tag that it returns includes the shift, so it differs between all points of a series that have one end. */
export function unpackTimes(part: StartsPart, storedMs: number, value: number): PointTimes {
  bits.setFloat64(0, value);
  const high = bits.getUint32(0) - HIGH_MIN;
  const low = bits.getUint32(4);
  const endMs = storedMs + (low & SHIFT_MS_MAX);
  if (part === OTLP_PART.deltaStarts)
    return {
      startMs: high === 0 ? undefined : endMs - high + 1,
      endMs,
      tag: low,
      isFromZero: false,
    };
  const start = high * START_LOW + (low >>> START_LOW_AT);
  const startMs = start === 0 ? undefined : start - 1;
  return { startMs, endMs, tag: low & (FROM_ZERO - 1), isFromZero: (low & FROM_ZERO) !== 0 };
}

/**
 * Returns where the point of a start sample goes when its timestamp is taken, and the sample's value there. The step is odd, so
 * the moves reach every shift, and it depends on the sample, so that points which have met once part.
 */
export function moved(storedMs: number, value: number): [storedMs: number, value: number] {
  bits.setFloat64(0, value);
  const low = bits.getUint32(4);
  const shiftMs = low & SHIFT_MS_MAX;
  const step = (Math.imul(bits.getUint32(0) ^ (low >>> SHIFT_BITS), 0x9e3779b1) >>> 22) | 1;
  const nextMs = (shiftMs + step) & SHIFT_MS_MAX;
  bits.setUint32(4, low - shiftMs + nextMs);
  return [storedMs + shiftMs - nextMs, bits.getFloat64(0)];
}
