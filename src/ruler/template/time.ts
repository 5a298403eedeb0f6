/** Go's time.Time, always in UTC, and time.Duration as text. Both are nanoseconds. */
import { checkLength } from "./budget.ts";

export const SECOND_NS = 1_000_000_000n;
export const MONTHS: readonly string[] =
  "January February March April May June July August September October November December".split(
    " ",
  );
export const WEEKDAYS: readonly string[] =
  "Sunday Monday Tuesday Wednesday Thursday Friday Saturday".split(" ");

export function floorMod(value: bigint, divisor: bigint): bigint {
  return ((value % divisor) + divisor) % divisor;
}

/** Without the fraction of a second. */
export function dateOf(ns: bigint): Date {
  return new Date(Number((ns - floorMod(ns, SECOND_NS)) / 1_000_000n));
}

export function yearDay(date: Date): number {
  const start = new Date(date);
  start.setUTCMonth(0, 1);
  return (date.getTime() - start.getTime()) / 86_400_000 + 1;
}

export function timeString(ns: bigint): string {
  return formatTime(ns, "2006-01-02 15:04:05.999999999 -0700 MST");
}

export function timeGoString(ns: bigint): string {
  const date = dateOf(ns);
  const day = `${date.getUTCFullYear()}, time.${formatTime(ns, "January, 2")}`;
  const clock = `${date.getUTCHours()}, ${formatTime(ns, "4, 5")}, ${floorMod(ns, SECOND_NS)}`;
  return `time.Date(${day}, ${clock}, time.UTC)`;
}

/** The parts of Go's reference time. `_2006` is an underscore and a year. */
const LAYOUT =
  /January|Jan(?![a-z])|Monday|Mon(?![a-z])|MST|0[1-6]|002|15|2006|_2(?!006)|__2|[1-5]|PM|pm|[-Z]07(?:0000|:00:00|00|:00)?|[.,](?:0+|9+)(?!\d)/g;

export function formatTime(ns: bigint, layout: string): string {
  checkLength(layout.length);
  const date = dateOf(ns);
  const padded = (value: number, width = 2, fill = "0"): string =>
    String(value).padStart(width, fill);
  const [year, month, day] = [date.getUTCFullYear(), date.getUTCMonth() + 1, date.getUTCDate()];
  const [hour, minute, second] = [date.getUTCHours(), date.getUTCMinutes(), date.getUTCSeconds()];
  const monthName = MONTHS[month - 1] ?? "";
  const weekday = WEEKDAYS[date.getUTCDay()] ?? "";
  const parts: Readonly<Record<string, string | number>> = {
    January: monthName,
    Jan: monthName.slice(0, 3),
    Monday: weekday,
    Mon: weekday.slice(0, 3),
    MST: "UTC",
    "2006": padded(year, 4),
    "06": padded(year % 100),
    "1": month,
    "01": padded(month),
    "2": day,
    "02": padded(day),
    _2: padded(day, 2, " "),
    "002": padded(yearDay(date), 3),
    __2: padded(yearDay(date), 3, " "),
    "15": padded(hour),
    "3": hour % 12 || 12,
    "03": padded(hour % 12 || 12),
    "4": minute,
    "04": padded(minute),
    "5": second,
    "05": padded(second),
    PM: hour < 12 ? "AM" : "PM",
    pm: hour < 12 ? "am" : "pm",
  };
  return layout.replaceAll(LAYOUT, (part) => {
    if (part.startsWith("Z")) return "Z";
    if (part.startsWith("-")) return `+00${part.slice(3)}`;
    if (!/^[.,]/.test(part)) return String(parts[part]);
    const digits = padded(Number(floorMod(ns, SECOND_NS)), 9).slice(0, part.length - 1);
    const fraction = part.charAt(0) + digits;
    return part[1] === "0" ? fraction : fraction.replace(/[.,]?0*$/, "");
  });
}

export function durationString(ns: bigint): string {
  if (ns < 0n) return `-${durationString(-ns)}`;
  if (ns === 0n) return "0s";
  const decimal = (value: bigint, places: number): string => {
    const digits = String(value).padStart(places + 1, "0");
    return `${digits.slice(0, -places)}.${digits.slice(-places)}`.replace(/\.?0*$/, "");
  };
  if (ns < 1_000n) return `${ns}ns`;
  if (ns < 1_000_000n) return `${decimal(ns, 3)}µs`;
  if (ns < SECOND_NS) return `${decimal(ns, 6)}ms`;
  const minutes = ns / (60n * SECOND_NS);
  const seconds = `${decimal(ns % (60n * SECOND_NS), 9)}s`;
  if (minutes === 0n) return seconds;
  return minutes < 60n ? `${minutes}m${seconds}` : `${minutes / 60n}h${minutes % 60n}m${seconds}`;
}
