/** Warnings that describe the stored data. Unlike the others, they do not mean that samples may be missing. */

export const MERGED_SERIES = "series that differ only in a label that external labels";

export const TIED_VALUES =
  "replicas have different values for one timestamp of a series, and none is known to have a majority, so the result may have a rejected one; check that no two senders write the same series";

export const UNAPPLIED_REVISIONS =
  "corrections of recorded series cannot be applied to windows that were downsampled without them; use max_source_resolution=0 where raw samples are left";

export function isAboutStoredData(warning: string): boolean {
  return [MERGED_SERIES, TIED_VALUES, UNAPPLIED_REVISIONS].some((text) => warning.includes(text));
}
