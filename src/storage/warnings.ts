/** Warnings that describe the stored data. Unlike the others, they do not mean that samples may be missing. */

export const MERGED_SERIES = "series that differ only in a label that external labels";

export const TIED_VALUES =
  "replicas have different values for one timestamp of a series, and none is known to have a majority, so the result may have a rejected one; check that no two senders write the same series";

export function isAboutStoredData(warning: string): boolean {
  return warning.includes(MERGED_SERIES) || warning.includes(TIED_VALUES);
}
