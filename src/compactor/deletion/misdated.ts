/** Series deletions that a wrong clock dated in the future (docs/operate/retention.md#when-deletion-pauses). */
import { STEP_BACK_MS } from "../../blocks/bucket-time.ts";
import {
  MISDATED_MS,
  misdated,
  misdatedText,
  type SeriesDeletion,
} from "../../blocks/deletions/series-deletions.ts";
import { CLOCK_TOLERANCE_MS, type Times } from "./clock-check.ts";

export function misdatedPauseReason(
  tenant: string,
  deletions: readonly SeriesDeletion[],
  times: Times,
): string | undefined {
  const [first] = misdated(deletions, latestMs(times));
  return first && misdatedText(tenant, first);
}

/** Those to date again. While the clock is not trusted, only those whose end may come before it is trusted. */
export function newlyMisdated(
  deletions: readonly SeriesDeletion[],
  times: Times,
  isClockSure: boolean,
): SeriesDeletion[] {
  const sinceMs = latestMs(times);
  const isNear = (endMs: number): boolean =>
    endMs > sinceMs && endMs < sinceMs + 2 * CLOCK_TOLERANCE_MS;
  return deletions.filter(
    ({ requestedAtMs, maxTimeMs }) =>
      requestedAtMs > sinceMs && requestedAtMs < MISDATED_MS && (isClockSure || isNear(maxTimeMs)),
  );
}

/** One whose end is in the future goes on hold. Another would only stay active, and delete backfills, until its date. */
export function redated(deletion: SeriesDeletion, bucketNowMs: number): SeriesDeletion {
  const sinceMs = bucketNowMs + STEP_BACK_MS;
  if (deletion.requestedAtMs <= sinceMs) return deletion;
  const isHeld = misdated([deletion], sinceMs).length > 0;
  return { ...deletion, requestedAtMs: isHeld ? MISDATED_MS : Math.floor(bucketNowMs) };
}

function latestMs({ bucketNowMs }: Times): number {
  return bucketNowMs === undefined ? Infinity : bucketNowMs + STEP_BACK_MS;
}
