/** What time a query is about. */
export type TimeRange =
  | { readonly kind: "last"; readonly lengthMs: number }
  | { readonly kind: "between"; readonly startMs: number; readonly endMs: number };

export interface QueryWindow {
  readonly startMs: number;
  /** It has a point of its own if it falls between two steps. */
  readonly endMs: number;
  readonly stepMs: number;
}

/** Steps that a person would choose; finer ones than the screen has pixels for show nothing more. */
const STEPS_S = [
  1, 2, 5, 10, 15, 20, 30, 60, 120, 300, 600, 900, 1200, 1800, 3600, 7200, 10_800, 21_600, 43_200,
  86_400,
];
const POINTS_WANTED = 500;
const RANGE_MIN_MS = 1000;

/** From this step on, the results cache is worth a second request for the end. */
const ALIGNED_FROM_MS = 60_000;

/**
 * Long steps are multiples of themselves: a graph that refreshes itself keeps its points, and caches have them.
 * `stepMs`: undefined for one that fits the range. `isWhole`: the steps lead to the end, so that one request is enough.
 */
export function queryWindow(
  range: TimeRange,
  stepMs: number | undefined,
  nowMs: number,
  isWhole = false,
): QueryWindow {
  const { startMs, endMs } = boundsOf(range, nowMs);
  const step = stepMs ?? fittingStepMs(endMs - startMs);
  const firstMs =
    isWhole || step < ALIGNED_FROM_MS
      ? endMs - Math.floor((endMs - startMs) / step) * step
      : Math.floor(startMs / step) * step;
  return { startMs: firstMs, endMs, stepMs: step };
}

export function endsBetweenSteps({ startMs, endMs, stepMs }: QueryWindow): boolean {
  return (endMs - startMs) % stepMs !== 0;
}

/** The times of the window's points, in seconds. */
export function pointTimes({ startMs, endMs, stepMs }: QueryWindow): number[] {
  const length = Math.ceil((endMs - startMs) / stepMs) + 1;
  return Array.from({ length }, (_, index) => Math.min(startMs + index * stepMs, endMs) / 1000);
}

/** The position of a point among `pointTimes`. */
export function pointIndex({ startMs, stepMs }: QueryWindow, timeS: number): number {
  return Math.ceil((Math.round(timeS * 1000) - startMs) / stepMs);
}

export function boundsOf(range: TimeRange, nowMs: number): { startMs: number; endMs: number } {
  if (range.kind === "between") return range;
  return { startMs: nowMs - range.lengthMs, endMs: nowMs };
}

function fittingStepMs(lengthMs: number): number {
  const wanted = lengthMs / 1000 / POINTS_WANTED;
  const found = STEPS_S.find((step) => step >= wanted);
  return (found ?? Math.ceil(wanted / 86_400) * 86_400) * 1000;
}

/** Half a length back (-1) or on (1). */
export function movedRange(range: TimeRange, direction: -1 | 1, nowMs: number): TimeRange {
  const { startMs, endMs } = boundsOf(range, nowMs);
  const byMs = (direction * (endMs - startMs)) / 2;
  return untilNow(startMs + byMs, endMs + byMs, nowMs);
}

/** Twice as long around the same middle. */
export function widenedRange(range: TimeRange, nowMs: number): TimeRange {
  const { startMs, endMs } = boundsOf(range, nowMs);
  const quarter = (endMs - startMs) / 2;
  return untilNow(startMs - quarter, endMs + quarter, nowMs);
}

/** A range that would reach into the future keeps its length, and ends now. */
function untilNow(startMs: number, endMs: number, nowMs: number): TimeRange {
  return endMs < nowMs ? between(startMs, endMs) : { kind: "last", lengthMs: endMs - startMs };
}

/** Whole seconds, in the right order, never empty. */
export function between(oneMs: number, otherMs: number): TimeRange {
  const second = (timeMs: number): number => Math.round(timeMs / 1000) * 1000;
  const startMs = second(Math.min(oneMs, otherMs));
  const endMs = Math.max(second(Math.max(oneMs, otherMs)), startMs + RANGE_MIN_MS);
  return { kind: "between", startMs, endMs };
}
