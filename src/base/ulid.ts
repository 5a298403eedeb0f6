import type { Random } from "./random.ts";

/** Crockford's base 32: without I, L, O and U. */
const DIGITS = "0123456789ABCDEFGHJKMNPQRSTVWXYZ";
const TIME_DIGITS = 10;
const CHANCE_DIGITS = 16;

/**
 * A name for something made at `timeMs`: 48 bits of time and 80 of chance in 26 characters, which sort by time.
 * https://github.com/ulid/spec
 */
export function newUlid(timeMs: number, random: Pick<Random, "uint32">): string {
  let text = "";
  for (let time = timeMs, i = 0; i < TIME_DIGITS; i++, time = Math.floor(time / 32)) {
    text = `${DIGITS[time % 32]}${text}`;
  }
  for (let i = 0; i < CHANCE_DIGITS; i++) text += DIGITS[random.uint32() >>> 27];
  return text;
}

/** When the bearer of a name was made. */
export function ulidTimeMs(ulid: string): number {
  let timeMs = 0;
  for (const digit of ulid.slice(0, TIME_DIGITS)) timeMs = timeMs * 32 + DIGITS.indexOf(digit);
  return timeMs;
}
