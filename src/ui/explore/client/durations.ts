import { parseDurationMs } from "../../../base/duration.ts";

/** "1h30m", or plain seconds ("15"). Undefined if it is neither, or zero. */
export function parseDuration(text: string): number | undefined {
  const durationMs = Math.round(parseDurationMs(text.trim()) ?? Number(text) * 1000);
  return durationMs > 0 && durationMs < Number.MAX_SAFE_INTEGER ? durationMs : undefined;
}
