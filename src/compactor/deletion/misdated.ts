/** Series deletions that a wrong clock dated in the future (docs/deletion.md#deleting-series). */
import { STEP_BACK_MS } from "../../blocks/bucket-time.ts";
import {
  MISDATED_MS,
  misdated,
  misdatedText,
  type SeriesDeletion,
} from "../../blocks/deletions/series-deletions.ts";
import type { Times } from "./clock-check.ts";

export function misdatedDoubt(
  deletions: readonly SeriesDeletion[],
  times: Times,
): string | undefined {
  const [first] = misdated(deletions, latestMs(times));
  return first && misdatedText(first);
}

/** Those that have yet to be recorded as misdated. */
export function newlyMisdated(
  deletions: readonly SeriesDeletion[],
  times: Times,
): SeriesDeletion[] {
  return misdated(deletions, latestMs(times)).filter((one) => one.requestedAtMs < MISDATED_MS);
}

function latestMs({ bucketNowMs }: Times): number {
  return bucketNowMs === undefined ? MISDATED_MS - 1 : bucketNowMs + STEP_BACK_MS;
}
