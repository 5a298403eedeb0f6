/** The part of time that a page of blocks shows: `?range=7d`, and with `end=` (ms) an earlier one. */
import type { BlockRange } from "../../base/time-range.ts";

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;

export const WINDOW_RANGES: readonly { readonly name: string; readonly lengthMs: number }[] = [
  { name: "1d", lengthMs: DAY_MS },
  { name: "7d", lengthMs: 7 * DAY_MS },
  { name: "30d", lengthMs: 30 * DAY_MS },
  { name: "90d", lengthMs: 90 * DAY_MS },
  { name: "1y", lengthMs: 365 * DAY_MS },
];

export interface TimeWindow extends BlockRange {
  /** One of WINDOW_RANGES; undefined: all there is. */
  readonly range: string | undefined;
  /** Where `end` would be for the windows beside this one; undefined: there is nothing. */
  readonly earlierEndMs: number | undefined;
  readonly laterEndMs: number | undefined;
}

/** `ranges`: of all blocks. The window ends now at the latest, so that the part that is not in blocks yet is seen. */
export function timeWindow(
  ranges: readonly BlockRange[],
  parameters: URLSearchParams,
  nowMs: number,
): TimeWindow {
  // A block with a wrong clock must not press all others together.
  const latestMs = nowMs;
  const past = ranges.filter(({ minTimeMs }) => minTimeMs < nowMs);
  const firstMs = past.reduce((least, { minTimeMs }) => Math.min(least, minTimeMs), nowMs - DAY_MS);
  const range = WINDOW_RANGES.find(({ name }) => name === parameters.get("range"));
  if (range === undefined) {
    return {
      minTimeMs: firstMs,
      maxTimeMs: latestMs,
      range: undefined,
      earlierEndMs: undefined,
      laterEndMs: undefined,
    };
  }
  const { lengthMs } = range;
  const asked = Number(parameters.get("end") ?? Number.NaN);
  const endMs = Number.isFinite(asked)
    ? Math.min(latestMs, Math.max(asked, firstMs + 1))
    : latestMs;
  return {
    minTimeMs: endMs - lengthMs,
    maxTimeMs: endMs,
    range: range.name,
    earlierEndMs: endMs - lengthMs > firstMs ? endMs - lengthMs : undefined,
    laterEndMs: endMs < latestMs ? Math.min(latestMs, endMs + lengthMs) : undefined,
  };
}

export interface Tick {
  readonly timeMs: number;
  readonly text: string;
}

const STEPS_MS = [1, 3, 6, 12, 24, 48, 7 * 24, 14 * 24].map((hours) => hours * HOUR_MS);
const STEPS_MONTHS = [1, 3, 6, 12, 24, 60, 120];
const MONTH_MS = 30.4 * DAY_MS;
/** What a narrow screen has room for. */
const TICKS_MAX = 6;

/** Round times, UTC. */
export function ticksOf({ minTimeMs, maxTimeMs }: BlockRange): Tick[] {
  const lengthMs = maxTimeMs - minTimeMs;
  const stepMs = STEPS_MS.find((step) => lengthMs / step <= TICKS_MAX);
  if (stepMs !== undefined) {
    const first = Math.ceil(minTimeMs / stepMs) * stepMs;
    const count = Math.max(0, Math.floor((maxTimeMs - first) / stepMs) + 1);
    return Array.from({ length: count }, (_, index) => {
      const timeMs = first + index * stepMs;
      return { timeMs, text: timeMs % DAY_MS === 0 ? dayText(timeMs) : hourText(timeMs) };
    });
  }
  const months = STEPS_MONTHS.find((step) => lengthMs / MONTH_MS / step <= TICKS_MAX) ?? 1200;
  const ticks: Tick[] = [];
  const start = new Date(minTimeMs);
  let month = Math.ceil((start.getUTCFullYear() * 12 + start.getUTCMonth() + 1) / months) * months;
  for (; ticks.length <= 2 * TICKS_MAX; month += months) {
    const timeMs = Date.UTC(Math.floor(month / 12), month % 12);
    if (!(timeMs <= maxTimeMs)) break;
    ticks.push({ timeMs, text: new Date(timeMs).toISOString().slice(0, 7) });
  }
  return ticks;
}

function dayText(timeMs: number): string {
  return new Date(timeMs).toISOString().slice(5, 10);
}

function hourText(timeMs: number): string {
  return new Date(timeMs).toISOString().slice(11, 16);
}
