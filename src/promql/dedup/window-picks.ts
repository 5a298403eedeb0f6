/**
 * Chooses among replicas where they are downsampled. The samples that the kernel shows for a window are not scrapes, so
 * their spacing says nothing about holes. The spans do, and each window is taken whole from one replica, except for its extremes.
 */
import { maxOf } from "../../base/arrays.ts";
import type { ShownAggregate } from "../../kernel/host/query-kernel.ts";
import type { Span } from "../../storage/spans.ts";
import { windowStart } from "../../storage/window-chunk.ts";
import { dedupMarginMs } from "./margin.ts";
import { HOLE_INTERVALS } from "./scrape-interval.ts";
import { countBefore, Picks, type Track } from "./track.ts";
import type { Coverage } from "./window-coverage.ts";

/** As for raw samples, where no replica has two. */
const UNKNOWN_INTERVAL_MS = 2 * dedupMarginMs({ resolutionMaxMs: 0 });

/** One replica at one window. */
interface View {
  readonly replica: number;
  readonly span: Span | undefined;
  /** Its nearest samples outside the window; infinite if there are none. */
  readonly beforeMs: number;
  readonly afterMs: number;
}

type Present = View & { readonly span: Span };

export class WindowPicks {
  readonly #replicas: readonly Coverage[];
  readonly #resolutionMs: number;
  readonly #shown: ShownAggregate | undefined;
  readonly #starts = new Set<number>();

  /** `replicas` in the order of preference. */
  constructor(replicas: readonly Coverage[], resolutionMs: number, shown?: ShownAggregate) {
    this.#shown = shown;
    this.#replicas = replicas;
    this.#resolutionMs = resolutionMs;
    for (const { downsampled } of replicas) for (const ms of downsampled) this.#starts.add(ms);
  }

  isDownsampled(timeMs: number): boolean {
    return this.#starts.has(windowStart(timeMs, this.#resolutionMs));
  }

  /** When a replica was scraped for floats: `times`, but evenly spread over the span of each downsampled window that is wanted. */
  scrapeTimes(
    replica: number,
    times: Float64Array,
    isWanted: (startMs: number) => boolean,
  ): Float64Array {
    const { spans, downsampled } = this.#replicas[replica]!;
    const starts = new Set([...downsampled].filter(isWanted));
    const isSpread = (ms: number): boolean => starts.has(windowStart(ms, this.#resolutionMs));
    const scrapes = [...times.filter((ms) => !isSpread(ms))];
    for (const { firstMs, lastMs, count } of spans) {
      if (!isSpread(firstMs)) continue;
      const spaces = Math.min(count - 1, lastMs - firstMs);
      for (let i = 0; i < spaces; i++) scrapes.push(firstMs + (i * (lastMs - firstMs)) / spaces);
      scrapes.push(lastMs);
    }
    return Float64Array.from(scrapes).sort();
  }

  /**
   * The factor for the floats at a time, where histograms were chosen too. A window cannot be cut, so its count and sum shrink
   * to the share of its scrapes that were chosen. 0: none were, and it is left out.
   */
  weights(histograms: Picks, floats: Picks): (timeMs: number) => number {
    const countIn = ({ times, count }: Picks, startMs: number): number => {
      const picked = times.subarray(0, count);
      return countBefore(picked, startMs + this.#resolutionMs) - countBefore(picked, startMs);
    };
    const isAdded = this.#shown === "count" || this.#shown === "sum";
    const weights = new Map<number, number>();
    for (const { firstMs, count } of this.#replicas.flatMap(({ spans }) => spans)) {
      const startMs = windowStart(firstMs, this.#resolutionMs);
      if (!this.#starts.has(startMs) || countIn(histograms, startMs) === 0) continue;
      const share = countIn(floats, startMs) / count;
      const weight = isAdded || share === 0 ? share : 1;
      weights.set(startMs, Math.min(weight, weights.get(startMs) ?? 1));
    }
    const at = (ms: number): number => weights.get(windowStart(ms, this.#resolutionMs)) ?? 1;
    // A counter's line has a point where a range ends, which belongs to the window before it.
    return (ms) => (at(ms - 1) === 0 && this.isDownsampled(ms) ? 0 : at(ms));
  }

  /** Replaces the picks in every window that is downsampled in some replica. */
  revise(raw: Picks, tracks: readonly Track[]): Picks {
    const picks = new Picks(tracks.reduce((sum, { times }) => sum + times.length, 0));
    let at = 0;
    const keepBefore = (timeMs: number): void => {
      for (; at < raw.count && raw.times[at]! < timeMs; at++) {
        if (this.isDownsampled(raw.times[at]!)) continue;
        picks.add(raw.times[at]!, raw.replicas[at]!, raw.places[at]!);
      }
    };
    const places = this.#replicas.map(() => 0);
    for (const startMs of Float64Array.from(this.#starts).sort()) {
      keepBefore(startMs);
      const endMs = startMs + this.#resolutionMs;
      const views = this.#replicas.map(({ spans }, replica): View => {
        while ((spans[places[replica]!]?.firstMs ?? Infinity) < startMs) places[replica]!++;
        const place = places[replica]!;
        const span = (spans[place]?.firstMs ?? Infinity) < endMs ? spans[place] : undefined;
        const afterMs = spans[span === undefined ? place : place + 1]?.firstMs ?? Infinity;
        return { replica, span, beforeMs: spans[place - 1]?.lastMs ?? -Infinity, afterMs };
      });
      if (this.#shown === "min" || this.#shown === "max") {
        addExtremes(picks, views, tracks, [startMs, endMs], this.#shown === "min" ? 1 : -1);
        continue;
      }
      for (const { replica, from, to } of runsOf(views, tracks, startMs, endMs)) {
        for (let i = from; i < to; i++) picks.add(tracks[replica]!.times[i]!, replica, i);
      }
    }
    keepBefore(Infinity);
    return picks;
  }
}

/** Of all replicas that raw samples would be taken from. At one time, the value that `order` sorts first. */
function addExtremes(
  picks: Picks,
  views: readonly View[],
  tracks: readonly Track[],
  [startMs, endMs]: readonly [number, number],
  order: 1 | -1,
): void {
  const samples = ranked(views, intervalOf(views)).flatMap(({ replica }) => {
    const { times, values } = tracks[replica]!;
    const from = countBefore(times, startMs);
    return Array.from(times.subarray(from, countBefore(times, endMs)), (timeMs, i) => {
      return { timeMs, replica, place: from + i, value: values[from + i]! };
    });
  });
  samples.sort((a, b) => a.timeMs - b.timeMs || order * (a.value - b.value));
  for (const [i, { timeMs, replica, place }] of samples.entries()) {
    if (timeMs !== samples[i - 1]?.timeMs) picks.add(timeMs, replica, place);
  }
}

/** Places [from, to) of a track. */
interface Run {
  readonly replica: number;
  readonly from: number;
  readonly to: number;
}

/** The best replica's samples. Where it begins or ends inside the window, the next ones supply the rest. */
function runsOf(
  views: readonly View[],
  tracks: readonly Track[],
  startMs: number,
  endMs: number,
): Run[] {
  const intervalMs = intervalOf(views);
  const runs: Run[] = [];
  let [firstMs, lastMs] = [Infinity, -Infinity];
  for (const { replica, span } of ranked(views, intervalMs)) {
    const { times } = tracks[replica]!;
    const [from, to] = [countBefore(times, startMs), countBefore(times, endMs)];
    if (runs.length === 0) runs.push({ replica, from, to });
    else {
      // Less than an interval more is only another phase of the same scrapes.
      if (span.firstMs < firstMs - intervalMs) {
        runs.unshift({ replica, from, to: countBefore(times, firstMs) });
      }
      if (span.lastMs > lastMs + intervalMs) {
        runs.push({ replica, from: countBefore(times, lastMs + 1), to });
      }
    }
    firstMs = Math.min(firstMs, span.firstMs, from < to ? times[from]! : Infinity);
    lastMs = Math.max(lastMs, span.lastMs, from < to ? times[to - 1]! : -Infinity);
  }
  return runs;
}

/**
 * The fullest first. Replicas after one without a hole are left out: they can have a sample more only because they
 * scrape at other moments.
 */
function ranked(views: readonly View[], intervalMs: number): Present[] {
  const found: Present[] = [];
  const absent: View[] = [];
  const countMax = maxOf(views.map(({ span }) => span?.count ?? 0));
  const latestMs = maxOf(views.map(latestOf));
  for (const view of views) {
    const { span } = view;
    // Estimated spans do not show a hole inside a window, but their counts do.
    const hasHole =
      (span?.count ?? 0) < countMax - 1 ||
      longestGapMs(view, latestMs) > HOLE_INTERVALS * intervalMs;
    if (span === undefined) absent.push(view);
    else if (!absent.some((other) => hasSameScrape(other, span, intervalMs))) {
      // It wins a tie, since a counter that comes out of a hole brings the growth of all of it.
      if (hasHole) found.push({ ...view, span });
      else found.unshift({ ...view, span });
    }
    if (!hasHole) break;
  }
  return found.sort((left, right) => right.span.count - left.span.count);
}

/** The span is only a scrape that this replica has in a neighbouring window. */
function hasSameScrape({ beforeMs, afterMs }: View, span: Span, intervalMs: number): boolean {
  return Math.min(span.lastMs - beforeMs, afterMs - span.firstMs) < intervalMs / 2;
}

function latestOf({ span, beforeMs, afterMs }: View): number {
  return afterMs < Infinity ? afterMs : (span?.lastMs ?? beforeMs);
}

/** After a replica's last sample, the gap lasts as far as another one is known to go on. */
function longestGapMs({ span, beforeMs, afterMs }: View, latestMs: number): number {
  const nextMs = Math.min(afterMs, latestMs);
  if (span === undefined) return nextMs - beforeMs;
  return Math.max(span.firstMs - beforeMs, span.intervalMaxMs, nextMs - span.lastMs);
}

/** That of the replica where it is least, so that holes do not lengthen it. */
function intervalOf(views: readonly View[]): number {
  let leastMs = Infinity;
  for (const { span, beforeMs, afterMs } of views) {
    if (span === undefined) continue;
    const { count, firstMs, lastMs } = span;
    const ownMs =
      count > 1 ? (lastMs - firstMs) / (count - 1) : Math.min(firstMs - beforeMs, afterMs - lastMs);
    leastMs = Math.min(leastMs, ownMs);
  }
  return leastMs === Infinity ? UNKNOWN_INTERVAL_MS : leastMs;
}
