import { quoteGo } from "./go-text.ts";

/** Literals as the lexer gives them. A string says, in Go's words, why one has no value. */

const INT64_MAX = 2n ** 63n - 1n;

export function readNumber(literal: string): number | string {
  const text = literal.toLowerCase();
  if (text === "inf") return Number.POSITIVE_INFINITY;
  if (text === "nan") return Number.NaN;
  // The lexer lets no underscore but the last stand where none may.
  const plain = text.endsWith("_") ? text : text.replaceAll("_", "");
  const isInteger = /^(?:0x_?[\da-f]+(?:_[\da-f]+)*|0(?:_?[0-7]+)*|[1-9]\d*(?:_\d+)*)$/.test(text);
  if (isInteger) {
    const value = BigInt(/^0\d/.test(plain) ? `0o${plain.slice(1)}` : plain);
    if (value <= INT64_MAX) return Number(value);
  }
  const isFloat = /^(?:\d+\.?\d*|\.\d+)(?:e[+-]?\d+)?$/.test(plain);
  const value = isFloat ? Number(plain) : Number.NaN;
  if (Number.isFinite(value)) return value;
  const why = Number.isNaN(value) ? "invalid syntax" : "value out of range";
  return `error parsing number: strconv.ParseFloat: parsing ${quoteGo(literal)}: ${why}`;
}

/** From the greatest unit to the smallest: so they have to follow each other, each once. */
const UNITS_MS = new Map([
  ["y", 31_536_000_000],
  ["w", 604_800_000],
  ["d", 86_400_000],
  ["h", 3_600_000],
  ["m", 60_000],
  ["s", 1000],
  ["ms", 1],
]);

/** int64 nanoseconds, about 292 years. */
export const DURATION_MS_MAX = 2 ** 63 / 1e6;

/** In seconds. */
export function readDuration(literal: string): number | string {
  const totalMs = readDurationMs(literal);
  // The rest is added as Go adds it, to the last bit.
  return typeof totalMs === "string"
    ? totalMs
    : Math.trunc(totalMs / 1000) + (totalMs % 1000) / 1000;
}

/** `literal` alternates between digits and units. */
export function readDurationMs(literal: string): number | string {
  if (literal.startsWith(".")) return `not a valid duration string: ${quoteGo(literal)}`;
  let totalMs = 0;
  let smallestMs = Number.POSITIVE_INFINITY;
  for (const [, digits = "", unit = ""] of literal.matchAll(/(\d+)(\D+)/g)) {
    const unitMs = UNITS_MS.get(unit);
    if (unitMs === undefined) {
      return `unknown unit ${quoteGo(unit)} in duration ${quoteGo(literal)}`;
    }
    if (unitMs >= smallestMs || BigInt(digits) >= 2n ** 64n) {
      return `not a valid duration string: ${quoteGo(literal)}`;
    }
    smallestMs = unitMs;
    totalMs += Number(digits) * unitMs;
    if (totalMs >= DURATION_MS_MAX) return "duration out of range";
  }
  return totalMs;
}
