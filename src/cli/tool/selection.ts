/** The flags that select series and a time range. */
import { parseDurationMs } from "../../base/duration.ts";
import { errorMessage } from "../../base/errors.ts";
import type { TimeRange } from "../../base/time-range.ts";
import { parseTimeMs } from "../../http/time-parameter.ts";
import type { Matcher } from "../../model/matchers.ts";
import { parseAnySelector } from "../../promql/syntax/series-selector.ts";
import { CommandError } from "../command.ts";

export const SELECTION_FLAGS = {
  match: { type: "string", multiple: true },
  start: { type: "string" },
  end: { type: "string" },
} as const;

export interface SelectionValues {
  readonly match?: readonly string[] | undefined;
  readonly start?: string | undefined;
  readonly end?: string | undefined;
}

export function selectionOf(
  values: SelectionValues,
  nowMs: number,
): { readonly range: TimeRange; readonly matchers: readonly Matcher[] } {
  const range = {
    minTimeMs: timeOf("--start", values.start, nowMs) ?? -Infinity,
    maxTimeMs: (timeOf("--end", values.end, nowMs) ?? Infinity) - 1,
  };
  if (range.minTimeMs > range.maxTimeMs) throw new CommandError("--end is not after --start");
  return { range, matchers: matchersOf(values.match ?? []) };
}

function timeOf(flag: string, text: string | undefined, nowMs: number): number | undefined {
  if (text === undefined) return undefined;
  const timeMs = parseTimeMs(text) ?? nowMs - (parseDurationMs(text) ?? Number.NaN);
  if (!Number.isNaN(timeMs)) return timeMs;
  throw new CommandError(
    `${flag}=${text}: give a time such as 2026-01-31T00:00:00Z, Unix seconds, or a duration before now such as 7d`,
  );
}

/** A tool reads all series by default, so a selector may also only exclude some. */
export function matchersOf([selector, second]: readonly string[]): readonly Matcher[] {
  if (second !== undefined) {
    throw new CommandError("--match takes one selector: run the command once for each");
  }
  try {
    return selector === undefined ? [] : parseAnySelector(selector, (why) => new Error(why));
  } catch (error) {
    throw new CommandError(`--match=${selector}: ${errorMessage(error)}`);
  }
}
