import type { CutSeries } from "../../kernel/host/cut-columns.ts";
import type { CutLabels } from "./cut-labels.ts";

/** The series of a cut in one table; labels as places in the order of `CutLabels`. */
export interface CutTable {
  readonly seriesCount: number;
  /** SeriesIds, four words each. */
  readonly ids: Uint32Array;
  readonly labelOffsets: Uint32Array;
  readonly labels: Uint32Array;
  readonly chunkOffsets: Uint32Array;
  readonly chunkMinTimesMs: Float64Array;
  readonly chunkFiles: Uint32Array;
  readonly chunkByteOffsets: Uint32Array;
  readonly chunkByteLengths: Uint32Array;
}

export function joinSlices(slices: readonly CutSeries[], { placeOfPair }: CutLabels): CutTable {
  const labels = join(slices, "pairIds", Uint32Array);
  for (let i = 0; i < labels.length; i++) labels[i] = placeOfPair[labels[i] as number] as number;
  const table = {
    seriesCount: slices.reduce((sum, slice) => sum + slice.seriesCount, 0),
    ids: join(slices, "ids", Uint32Array),
    labelOffsets: joinOffsets(slices, "pairOffsets"),
    labels,
    chunkOffsets: joinOffsets(slices, "chunkOffsets"),
    chunkMinTimesMs: join(slices, "chunkMinTimesMs", Float64Array),
    chunkFiles: join(slices, "chunkFiles", Uint32Array),
    chunkByteOffsets: join(slices, "chunkByteOffsets", Uint32Array),
    chunkByteLengths: join(slices, "chunkByteLengths", Uint32Array),
  };
  return table;
}

type Column = Exclude<keyof CutSeries, "seriesCount">;

function join<Values extends Uint32Array | Float64Array>(
  slices: readonly CutSeries[],
  column: Column,
  Type: new (length: number) => Values,
): Values {
  const joined = new Type(slices.reduce((sum, slice) => sum + slice[column].length, 0));
  let at = 0;
  for (const slice of slices) {
    joined.set(slice[column], at);
    at += slice[column].length;
  }
  return joined;
}

/** Each slice counts from 0. */
function joinOffsets(
  slices: readonly CutSeries[],
  column: "pairOffsets" | "chunkOffsets",
): Uint32Array {
  const joined = new Uint32Array(slices.reduce((sum, slice) => sum + slice.seriesCount, 1));
  let at = 0;
  for (const { [column]: offsets, seriesCount } of slices) {
    const base = joined[at] as number;
    for (let i = 1; i <= seriesCount; i++) joined[at + i] = base + (offsets[i] as number);
    at += seriesCount;
  }
  return joined;
}

/** Numbers of the series given, in the order of a block: labels compared one by one, the shorter list first. */
export function sortSeries({ labelOffsets, labels }: CutTable, series: Uint32Array): Uint32Array {
  return series.sort((left, right) => {
    let a = labelOffsets[left] as number;
    let b = labelOffsets[right] as number;
    const aEnd = labelOffsets[left + 1] as number;
    const bEnd = labelOffsets[right + 1] as number;
    for (; a < aEnd && b < bEnd; a++, b++) {
      const order = (labels[a] as number) - (labels[b] as number);
      if (order !== 0) return order;
    }
    return aEnd - a - (bEnd - b);
  });
}
