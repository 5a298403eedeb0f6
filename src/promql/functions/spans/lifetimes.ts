/**
 * Downsampled data has no staleness markers, and the kernel spreads a window's mean over the whole window. An instant selector would
 * then see a series next to its successor, so the samples are trimmed to the times at which the series was scraped.
 */
import type { Columns } from "../../../kernel/host/chunk-kernel.ts";
import { countBefore, writeMarker } from "../../dedup/track.ts";
import type { SeriesSpans } from "./read-spans.ts";

/** Prometheus' default, for a series of single samples. */
const SCRAPE_INTERVAL_MS = 60_000;

/** Ends the series one scrape after its last sample, wherever no other follows within `lookbackMs`. */
export function trimToLifetimes(samples: Columns, found: SeriesSpans, lookbackMs: number): Columns {
  const lives = lifetimesOf(found, lookbackMs);
  const times = new Float64Array(samples.times.length + 3 * lives.length);
  const values = new Float64Array(times.length);
  let count = 0;
  const copy = (from: number, to: number): void => {
    times.set(samples.times.subarray(from, to), count);
    values.set(samples.values.subarray(from, to), count);
    count += Math.max(0, to - from);
  };
  const repeatAt = (timeMs: number): void => {
    // The kernel shows a window from its second millisecond on.
    const next = countBefore(samples.times, timeMs + 2);
    if (next === 0) return;
    copy(next - 1, next);
    times[count - 1] = timeMs;
  };
  for (const { firstMs, lastMs, staleMs } of lives) {
    repeatAt(firstMs);
    copy(countBefore(samples.times, firstMs + 1), countBefore(samples.times, lastMs));
    if (staleMs === undefined) continue;
    if (lastMs > firstMs) repeatAt(lastMs);
    times[count] = staleMs;
    writeMarker(values, count++);
  }
  return { times: times.subarray(0, count), values: values.subarray(0, count) };
}

interface Lifetime {
  readonly firstMs: number;
  readonly lastMs: number;
  /** Absent if it ends in raw samples, which have their own markers. */
  readonly staleMs?: number;
}

/** One of three evenly spaced single samples: the series is scraped that rarely, and has not ended. */
function isSparse(spans: SeriesSpans["spans"], i: number): boolean {
  return [i - 2, i - 1, i].some((from) => {
    const [a, b, c] = [spans[from], spans[from + 1], spans[from + 2]];
    if (a?.count !== 1 || b?.count !== 1 || c?.count !== 1) return false;
    return Math.abs(c.lastMs - 2 * b.lastMs + a.lastMs) < 0.1 * (b.lastMs - a.lastMs);
  });
}

function lifetimesOf({ spans, raw }: SeriesSpans, lookbackMs: number): Lifetime[] {
  const lives: Lifetime[] = [];
  let firstMs: number | undefined;
  let intervalMs = SCRAPE_INTERVAL_MS;
  for (const [i, span] of spans.entries()) {
    const { lastMs } = span;
    firstMs ??= span.firstMs;
    if (span.count > 1) intervalMs = Math.ceil(span.intervalMinMs);
    const gapMs = (spans[i + 1]?.firstMs ?? Infinity) - lastMs;
    if (raw.has(span) || gapMs <= Math.max(lookbackMs, 1.5 * intervalMs)) continue;
    const lastsMs = isSparse(spans, i) ? lookbackMs : intervalMs;
    lives.push({ firstMs, lastMs, staleMs: lastMs + lastsMs });
    firstMs = undefined;
  }
  if (firstMs !== undefined) lives.push({ firstMs, lastMs: Infinity });
  return lives;
}
