/** Prometheus' functions that make numbers readable. */
import { formatShort, parseFloatGo, quoteGo } from "../../promql/syntax/go-text.ts";
import { TemplateError } from "./budget.ts";
import { formatG4 } from "./format.ts";
import { timeString } from "./time.ts";
import { DURATION, typeName, type Value } from "./value.ts";

const LARGE = ["k", "M", "G", "T", "P", "E", "Z", "Y"];
const SMALL = ["m", "u", "n", "p", "f", "a", "z", "y"];
const BINARY = ["ki", "Mi", "Gi", "Ti", "Pi", "Ei", "Zi", "Yi"];
/** `parseFloatGo` takes quadratic time on a long run of digits that is not a number. */
const NUMBER_LENGTH_MAX = 400;

export function toFloat(value: Value): number {
  if (typeof value === "number") return value;
  if (typeof value === "bigint") return Number(value);
  if (typeof value === "string") {
    const parsed = value.length > NUMBER_LENGTH_MAX ? undefined : parseFloatGo(value);
    if (parsed !== undefined) return parsed;
    throw new TemplateError(`strconv.ParseFloat: parsing ${quoteGo(value)}: invalid syntax`);
  }
  if (typeof value === "object" && value.kind === "integer") {
    if (value.type === "int64") return Number(value.value);
    if (value.type === DURATION) return Number(value.value) / 1e9;
  }
  throw new TemplateError(`can't convert ${typeName(value)} to float`);
}

function scaledDown(value: number, base: number, prefixes: readonly string[]): string {
  let [scaled, count] = [value, 0];
  for (; count < prefixes.length && Math.abs(scaled) >= base; count++) scaled /= base;
  return formatG4(scaled) + (prefixes[count - 1] ?? "");
}

export function humanize(value: number): string {
  if (value === 0 || !Number.isFinite(value)) return formatG4(value);
  if (Math.abs(value) >= 1) return scaledDown(value, 1000, LARGE);
  let [scaled, count] = [value, 0];
  for (; count < SMALL.length && Math.abs(scaled) < 1; count++) scaled *= 1000;
  return formatG4(scaled) + (SMALL[count - 1] ?? "");
}

export function humanize1024(value: number): string {
  return Number.isFinite(value) ? scaledDown(value, 1024, BINARY) : formatG4(value);
}

export function humanizeDuration(seconds: number): string {
  if (!Number.isFinite(seconds)) return formatG4(seconds);
  if (Math.abs(seconds) < 60) return `${humanize(seconds)}s`;
  const whole = toInt64(Math.abs(seconds));
  const parts = [
    [whole / 86_400n, "d"],
    [(whole / 3_600n) % 24n, "h"],
    [(whole / 60n) % 60n, "m"],
    [whole % 60n, "s"],
  ] as const;
  const shown = parts.slice(parts.findIndex(([count]) => count !== 0n));
  return (seconds < 0 ? "-" : "") + shown.map(([count, unit]) => `${count}${unit}`).join(" ");
}

export function humanizeTimestamp(seconds: number): string {
  return Number.isFinite(seconds) ? timeString(timeOf(seconds)) : formatG4(seconds);
}

/** Nanoseconds, cut to whole milliseconds as Prometheus' timestamps are. */
export function timeOf(seconds: number): bigint {
  if (!Number.isFinite(seconds)) throw new TemplateError("value is NaN or Inf");
  if (Math.abs(seconds * 1e9) > 2 ** 63) {
    throw new TemplateError(
      `${formatShort(seconds)} cannot be represented as a nanoseconds timestamp since it overflows int64`,
    );
  }
  return (toInt64(seconds * 1e9) / 1_000_000n) * 1_000_000n;
}

/** Go's conversion on amd64, where a value that does not fit becomes the smallest integer. */
export function toInt64(value: number): bigint {
  return Math.abs(value) < 2 ** 63 ? BigInt(Math.trunc(value)) : -(2n ** 63n);
}
