/** Series deletions that a wrong clock dated in the future (docs/deletion.md#deleting-series). */
import { STEP_BACK_MS } from "../../blocks/bucket-time.ts";
import {
  MISDATED_MS,
  misdated,
  misdatedText,
  type SeriesDeletion,
} from "../../blocks/deletions/series-deletions.ts";
import { CLOCK_TOLERANCE_MS, type Times } from "./clock-check.ts";

export function misdatedDoubt(
  deletions: readonly SeriesDeletion[],
  times: Times,
): string | undefined {
  const [first] = misdated(deletions, latestMs(times));
  return first && misdatedText(first);
}

/** Those to record as misdated. With a clock in doubt, only those whose end may come before it is trusted. */
export function newlyMisdated(
  deletions: readonly SeriesDeletion[],
  times: Times,
  isClockSure: boolean,
): SeriesDeletion[] {
  const untilMs = isClockSure ? Infinity : times.nowMs + 2 * CLOCK_TOLERANCE_MS;
  return misdated(deletions, latestMs(times)).filter(
    ({ requestedAtMs, maxTimeMs }) => requestedAtMs < MISDATED_MS && maxTimeMs < untilMs,
  );
}

function latestMs({ bucketNowMs }: Times): number {
  return bucketNowMs === undefined ? Infinity : bucketNowMs + STEP_BACK_MS;
}
