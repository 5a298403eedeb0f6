/** Series of a range query as columns over one time axis, which is what the graph is drawn from. */
import type { MatrixSeries } from "./answers.ts";
import { parseValue } from "./numbers.ts";
import { pointIndex, pointTimes, type QueryWindow } from "./time-range.ts";

export interface GraphData {
  /** Seconds. */
  readonly times: readonly number[];
  /** By series, then time; null where there is no sample. NaN and infinities are in here, but cannot be drawn. */
  readonly values: readonly (readonly (number | null)[])[];
}

export function graphData(series: readonly MatrixSeries[], window: QueryWindow): GraphData {
  const times = pointTimes(window);
  const { length } = times;
  const values = series.map(({ values: samples = [] }) => {
    const column = new Array<number | null>(length).fill(null);
    for (const [timeS, text] of samples) {
      const index = pointIndex(window, timeS);
      if (index >= 0 && index < length) column[index] = parseValue(text);
    }
    return column;
  });
  return { times, values };
}

/** A gap stays a gap, and so does what has no place on an axis. */
export function drawable(column: readonly (number | null)[]): (number | null)[] {
  return column.map((value) => (value !== null && Number.isFinite(value) ? value : null));
}

/** Samples between two gaps, which a line cannot show. */
export function lonePoints(column: readonly (number | null)[]): number[] {
  const hasValue = (index: number): boolean => (column[index] ?? null) !== null;
  return [...column.keys()].filter(
    (index) => hasValue(index) && !hasValue(index - 1) && !hasValue(index + 1),
  );
}
