/** The annotation of a result for which raw samples were lacking. */
export const COARSER =
  "this is approximate, finer data is no longer stored for some of the time: downsampled data is used";

export function isApproximateNote(text: string): boolean {
  return text.includes(COARSER);
}
