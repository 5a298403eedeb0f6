/** Packs an OTLP point's start and end into the value of a start sample (docs/internals/formats/hidden-labels.md). */
import { OTLP_PART } from "./hidden-labels.ts";

/** A point is stored up to this long before its end, so that points of one millisecond have different timestamps. */
export const SHIFT_MS_MAX = 1_023;

export type StartsPart = typeof OTLP_PART.deltaStarts | typeof OTLP_PART.sharedStarts;

export interface PointTimes {
  /** The start is undefined if the sender gave none. */
  readonly startMs: number | undefined;
  readonly endMs: number;
  /** Points of one series with equal times and an equal tag are one point that was stored twice. */
  readonly tag: number;
}

const SHIFTS = SHIFT_MS_MAX + 1;

/** Returns the value of the start sample for a point that is stored at `storedMs`. */
export function packTimes(part: StartsPart, storedMs: number, point: PointTimes): number {
  const { startMs, endMs } = point;
  const shiftMs = endMs - storedMs;
  if (startMs === undefined) return shiftMs;
  return (part === OTLP_PART.deltaStarts ? endMs - startMs + 1 : startMs) * SHIFTS + shiftMs;
}

export function unpackTimes(part: StartsPart, storedMs: number, value: number): PointTimes {
  const shiftMs = value % SHIFTS;
  const [endMs, rest] = [storedMs + shiftMs, (value - shiftMs) / SHIFTS];
  if (rest === 0) return { startMs: undefined, endMs, tag: shiftMs };
  return { startMs: part === OTLP_PART.deltaStarts ? endMs - rest + 1 : rest, endMs, tag: shiftMs };
}
