/**
 * Durations as Go and Prometheus write them: "1h30m", "1.5s", "300ms", and also "2d", "1w", "1y".
 * Inside the program a duration is whole milliseconds; shorter units are read (Mimir's files have them)
 * and must amount to whole milliseconds.
 */
import { parseDurationMs } from "../duration.ts";
import { bad, good, type Parsed } from "./parsed.ts";

export function parseDuration(text: string): Parsed<number> {
  const trimmed = text.trim();
  const sign = trimmed.startsWith("-") ? -1 : 1;
  const body = trimmed.replace(/^[-+]/, "");
  if (body === "0") return good(0);
  const ms = parseDurationMs(body);
  if (ms === undefined) return bad(`"${text}" is not a duration (write it like 30s, 5m or 1h30m)`);
  const whole = Math.round(ms);
  if (Math.abs(ms - whole) > 1e-6 || !Number.isSafeInteger(whole)) {
    return bad(`"${text}" is not a whole number of milliseconds`);
  }
  return good(whole === 0 ? 0 : sign * whole);
}
