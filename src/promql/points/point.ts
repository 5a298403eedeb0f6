/** An OTLP point with its true times (docs/internals/decisions/0054-reading-otlp-points.md). */
import { lowerBound } from "../../base/arrays.ts";
import { emptyLike } from "../../kernel/host/histogram-row.ts";

export interface Point {
  readonly endMs: number;
  /** The start is undefined if the sender gave none, and for samples that are stored without a hidden label. */
  readonly startMs: number | undefined;
  /** A histogram has its count here. */
  readonly value: number;
  /** Queries hold a record of the kernel here, and remote read a protobuf message. */
  readonly histogram: Uint8Array | undefined;
  readonly isStale: boolean;
  /** The point's writer counted from zero at its start. */
  readonly isFromZero: boolean;
  /** A part of a downsampled window stands for this many samples. */
  readonly samples: number;
  /** A part of a delta has the length of the whole here. */
  readonly wholeMs?: number;
  /** A delta's last part has the time here by which the other replica's next delta would have replaced it. */
  readonly dueMs?: number | undefined;
  /** A shared point with a start has a bit for each HA replica that sent it, if there are several. The lowest bit is preferred. */
  readonly replicas?: bigint;
}

/** This is an estimate for a point's objects and its places in lists. */
export const POINT_BYTES = 256;

/** The indexes [from, to) of points or of steps. */
export interface Stretch {
  readonly from: number;
  readonly to: number;
}

/** Step s reads the points that end in (endMs - rangeMs, endMs], where endMs = firstEndMs + s * endStepMs. */
export interface StepWindows {
  readonly firstEndMs: number;
  readonly endStepMs: number;
  readonly rangeMs: number;
}

export function sampleAt(endMs: number, value: number, histogram?: Uint8Array): Point {
  return {
    endMs,
    startMs: undefined,
    value,
    histogram,
    isStale: false,
    isFromZero: false,
    samples: 1,
  };
}

/** The point must be a query's. */
export function zeroLike({ histogram }: Point, timeMs: number): Point {
  return sampleAt(timeMs, 0, histogram && emptyLike(histogram));
}

/** The order does not depend on where points were stored, and so not on the order of their arrival. */
export function comparePoints(a: Point, b: Point): number {
  return a.endMs - b.endMs || (a.startMs ?? 0) - (b.startMs ?? 0) || a.value - b.value || 0;
}

/** Returns which of the sorted points end in (afterMs, untilMs]. */
export function endingIn(points: readonly Point[], afterMs: number, untilMs: number): Stretch {
  return {
    from: lowerBound(points, ({ endMs }) => endMs <= afterMs),
    to: lowerBound(points, ({ endMs }) => endMs <= untilMs),
  };
}

export function readAt(points: readonly Point[], windows: StepWindows, step: number): Stretch {
  const endMs = windows.firstEndMs + step * windows.endStepMs;
  return endingIn(points, endMs - windows.rangeMs, endMs);
}

/** A response may have each timestamp once, so points of one millisecond move apart. None moves before `minTimeMs`. */
export function withDistinctEnds(points: readonly Point[], minTimeMs: number): Point[] {
  const ends = points.map(({ endMs }) => endMs);
  for (let i = ends.length - 2; i >= 0; i--) ends[i] = Math.min(ends[i]!, ends[i + 1]! - 1);
  return points.map((point, i) => {
    const endMs = Math.max(ends[i]!, minTimeMs + i);
    return endMs === point.endMs ? point : { ...point, endMs };
  });
}
