/** The steps of a row that hold native histograms. */
import { type HistogramRow, recordAt, rowOfRecords } from "../../kernel/host/histogram-row.ts";
import type { Row } from "./rows.ts";

export function isHistogramAt({ present, histograms }: Row, step: number): boolean {
  return histograms !== undefined && present[step] === 1 && histograms.offsets[step] !== 0;
}

/** 1 where the row has a histogram, and 1 where it has a float. */
export function stepsByType(row: Row): { histogramSteps: Uint8Array; floatSteps: Uint8Array } {
  const floatSteps = row.present.slice();
  const histogramSteps = new Uint8Array(floatSteps.length);
  for (let s = 0; s < floatSteps.length; s++) {
    if (!isHistogramAt(row, s)) continue;
    histogramSteps[s] = 1;
    floatSteps[s] = 0;
  }
  return { histogramSteps, floatSteps };
}

/** Undefined if the row has no float. `onHistograms` is told the steps that are left out, if there are any. */
export function floatsOf<Some extends Row>(
  row: Some,
  onHistograms?: (steps: Uint8Array) => void,
): Some | undefined {
  if (row.histograms === undefined) return row;
  const { histogramSteps, floatSteps } = stepsByType(row);
  if (histogramSteps.includes(1)) onHistograms?.(histogramSteps);
  return floatSteps.includes(1)
    ? { ...row, present: floatSteps, histograms: undefined }
    : undefined;
}

/** The histograms of `top` where it has any value, and elsewhere those of `base`. */
export function overlaidHistograms(base: Row, top: Row): HistogramRow | undefined {
  if (base.histograms === undefined && top.histograms === undefined) return undefined;
  return rowOfRecords(
    Array.from(base.present, (isPresent, s) => {
      if (top.present[s] === 1) return recordAt(top.histograms, s);
      return isPresent === 1 ? recordAt(base.histograms, s) : undefined;
    }),
  );
}

/** The histogram of a row's first step, at each of `steps`. */
export function repeatedHistogram({ histograms }: Row, steps: number): HistogramRow | undefined {
  const record = recordAt(histograms, 0);
  return record && rowOfRecords(Array.from({ length: steps }, () => record));
}
