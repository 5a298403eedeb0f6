/** Where Muninn follows a later Prometheus, and so differs from the recorded answers of 3.5. */
import assert from "node:assert/strict";

type Renaming = readonly [why: string, recorded: RegExp, now: string];

/** By recording. */
const RENAMINGS: Readonly<Record<string, readonly Renaming[]>> = {
  "names-suffixes": [
    ["no unit twice", /^a\.seconds_seconds/, "a.seconds"],
    ["no unknown unit twice", /^a\.b_a\.b_per_/, "a.b_per_"],
    ["per second once, after the unit", /^a_per_second(_bytes)?_per_second/, "a$1_per_second"],
    ["no ratio twice", /^a\.ratio_ratio$/, "a_ratio"],
    ["total once, at the end", /^a__b\.total(.*)_total$/, "a__b$1_total"],
    ["unit and total once", /^a_bytes_total(?:_bytes)?(.*)_total$/, "a_bytes$1_total"],
  ],
};

/** Fails if an exception applies to no line. */
export function withLaterFixes(recording: string, recorded: readonly string[]): string[] {
  let lines = [...recorded];
  for (const [why, pattern, now] of RENAMINGS[recording] ?? []) {
    const renamed = lines.map((line) =>
      line.replace(/(?<="__name__":")[^"]*/, (name) => name.replace(pattern, now)),
    );
    assert.notDeepEqual(renamed, lines, why);
    lines = renamed;
  }
  return lines.sort();
}
