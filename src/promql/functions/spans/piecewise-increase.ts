/**
 * The joint `increase` of a series' sources over any range. A long range is added up from pieces between fixed times, so that the
 * steps of a query share all but the first and the last piece, and each value still depends only on its own range.
 */
import { lowerBound } from "../../../base/arrays.ts";
import { increaseOf, JointIncrease, type Piece } from "./joint-increase.ts";
import { type Replicas, sourcesIn } from "./range-layers.ts";
import type { SeriesSpans } from "./read-spans.ts";

const HOUR_MS = 3_600_000;

/** A multiple of every resolution, so no window lies across a seam. */
const PIECE_MS = 12 * HOUR_MS;

/** Read beyond a seam, so that the pieces on both sides divide the growth across it alike. */
const OVERLAP_MS = 2 * HOUR_MS;

/** Spans on each side of a piece that help to tell whether its sources count from the same value. */
const NEIGHBOURS = 6;

/** The first time from `timeMs` on at which ranges of this length may be divided. Raw spans must end there. */
export function nextSeamMs(timeMs: number, rangeMs: number): number {
  return rangeMs < 2 * PIECE_MS ? Infinity : Math.ceil(timeMs / PIECE_MS) * PIECE_MS;
}

export class PiecewiseIncrease {
  readonly #replicas: Replicas;
  /** The pieces between two seams, by their times. */
  readonly #inner = new Map<string, Piece | undefined>();

  /** Without NaN samples. */
  constructor(replicas: Replicas) {
    this.#replicas = replicas;
  }

  /** Over (beginMs, endMs]. Undefined if the values cannot be added up; see `JointIncrease.of`. */
  over(beginMs: number, endMs: number): { readonly value: number | undefined } | undefined {
    const bounds = [beginMs, ...this.#seams(beginMs, endMs), endMs];
    const pieces = bounds.slice(1).map((toMs, i) => {
      const fromMs = bounds[i]!;
      const [readFromMs, readToMs] = [
        Math.max(beginMs, fromMs - OVERLAP_MS),
        Math.min(endMs, toMs + OVERLAP_MS),
      ];
      const join = (): Piece | undefined =>
        JointIncrease.of(
          sourcesIn(this.#replicas, readFromMs, readToMs),
          sourcesIn(this.#replicas, readFromMs, readToMs, NEIGHBOURS),
        )?.piece(readFromMs, readToMs, fromMs, toMs);
      if (fromMs === beginMs || toMs === endMs) return join();
      const key = `${fromMs} ${toMs}`;
      if (!this.#inner.has(key)) this.#inner.set(key, join());
      return this.#inner.get(key);
    });
    const canAdd = pieces.every((piece) => piece !== undefined);
    return canAdd ? { value: increaseOf(pieces, beginMs, endMs) } : undefined;
  }

  #seams(beginMs: number, endMs: number): number[] {
    const firstMs = nextSeamMs(beginMs + OVERLAP_MS, endMs - beginMs);
    if (firstMs === Infinity) return [];
    const sources = sourcesIn(this.#replicas, beginMs, endMs);
    const seams: number[] = [];
    for (let timeMs = firstMs; timeMs + OVERLAP_MS <= endMs; timeMs += PIECE_MS) {
      if (canDivide(sources, timeMs)) seams.push(timeMs);
    }
    return seams;
  }
}

/** Some source goes on across the time, and none has a hole there whose growth the pieces would miss. */
function canDivide(sources: readonly SeriesSpans[], timeMs: number): boolean {
  const areNear = sources.flatMap(({ spans }) => {
    const next = lowerBound(spans, ({ firstMs }) => firstMs <= timeMs);
    const before = spans[next - 1];
    const after = before !== undefined && before.lastMs > timeMs ? before : spans[next];
    if (before === undefined || after === undefined) return [];
    return before.lastMs > timeMs - OVERLAP_MS && after.firstMs <= timeMs + OVERLAP_MS;
  });
  return areNear.length > 0 && !areNear.includes(false);
}
