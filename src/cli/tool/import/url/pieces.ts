/** Divides a day into requests that stay within the source's limits: first by metric name, then by time. */
import type { TimeRange } from "../../../../base/time-range.ts";
import type { Matcher } from "../../../../model/matchers.ts";
import type { ReadQuestion } from "../../../../wire/remote-read.ts";

export const DAY_MS = 86_400_000;
const SPAN_MS_MIN = 5 * 60_000;
/** A pattern nests one group for each character. */
const PIVOT_LENGTH_MAX = 200;

/** Unlike `=~".+"`, it also selects series without a name. */
const EVERY_SERIES: Matcher = { type: "!=", name: "__name__", value: "__no_such_metric__" };

/** Each pair is half-open. The pieces of a day cover all names, also those that the source did not list. */
export interface Piece {
  readonly fromName: string | undefined;
  readonly toName: string | undefined;
  /** Since midnight. */
  readonly fromMs: number;
  readonly toMs: number;
}

export const WHOLE_DAY: Piece = { fromName: undefined, toName: undefined, fromMs: 0, toMs: DAY_MS };

export function everyName(matchers: readonly Matcher[]): Matcher[] {
  return matchers.length > 0 ? [...matchers] : [EVERY_SERIES];
}

/** `range` lies within one day. Undefined: the piece is outside of it. */
export function questionOf(
  { fromName, toName, fromMs, toMs }: Piece,
  range: TimeRange,
  selected: readonly Matcher[],
): ReadQuestion | undefined {
  const midnightMs = Math.floor(range.minTimeMs / DAY_MS) * DAY_MS;
  const minTimeMs = Math.max(range.minTimeMs, midnightMs + fromMs);
  const maxTimeMs = Math.min(range.maxTimeMs, midnightMs + toMs - 1);
  const matchers = everyName(selected);
  const name = "__name__";
  if (fromName !== undefined) matchers.push({ type: "!~", name, value: before(fromName) });
  if (toName !== undefined) matchers.push({ type: "=~", name, value: before(toName) });
  return minTimeMs > maxTimeMs ? undefined : { minTimeMs, maxTimeMs, matchers };
}

/** Undefined: it is as small as a piece gets. */
export function halvesOf(piece: Piece, names: readonly string[]): [Piece, Piece] | undefined {
  const { fromName, toName, fromMs, toMs } = piece;
  // JavaScript orders ASCII as the pattern does.
  const inside = names
    .filter((name) => name.length <= PIVOT_LENGTH_MAX && /^[ -~]+$/.test(name))
    .filter((name) => name >= (fromName ?? "") && (toName === undefined || name < toName));
  const distinct = [...new Set(inside)].sort();
  if (distinct.length > 1) {
    const pivot = distinct[distinct.length >> 1];
    return [
      { ...piece, toName: pivot },
      { ...piece, fromName: pivot },
    ];
  }
  if (toMs - fromMs < 2 * SPAN_MS_MIN) return undefined;
  const middleMs = Math.floor((fromMs + toMs) / 2);
  return [
    { ...piece, toMs: middleMs },
    { ...piece, fromMs: middleMs },
  ];
}

/** Matches the texts that sort before `name`. It is short, whereas a list of names could exceed the source's limit on queries. */
function before(name: string): string {
  let pattern = "";
  for (let i = name.length - 1; i >= 0; i--) {
    const hex = (code: number): string => `\\x${code.toString(16).padStart(2, "0")}`;
    const code = name.charCodeAt(i);
    const same = pattern === "" ? "" : `|${hex(code)}${pattern}`;
    pattern = `(?:[\\x00-${hex(code - 1)}].*${same})?`;
  }
  return `(?s:${pattern})`;
}
