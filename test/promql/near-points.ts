/** Compares results that may have native histograms, whose sums depend on the order of their terms. */
import assert from "node:assert/strict";
import { parseFloatGo } from "../../src/promql/syntax/go-text.ts";
import { shownNumbers } from "./script-histograms.ts";
import { type Answer, labelText, pointsOf } from "./script-runner.ts";

/** By series and time: a float, or the numbers of a histogram. */
export type NumberedPoints = ReadonlyMap<string, readonly number[]>;

const TOLERANCE = 1e-9;

/** Leaves out buckets that hold only a rounding error. */
export function numberedPoints({ resultType, result }: Answer["data"]): NumberedPoints {
  assert.ok(resultType === "vector" || resultType === "matrix");
  const points = result.flatMap((series) =>
    pointsOf(series).map(([seconds, value]): [string, number[]] => {
      const key = `${labelText(series.metric)} ${seconds}`;
      if (typeof value === "string") return [key, [parseFloatGo(value)!]];
      const buckets = (value.buckets ?? []).filter(
        (one) => !(Math.abs(Number(one[3])) < TOLERANCE),
      );
      return [key, shownNumbers({ ...value, buckets })];
    }),
  );
  return new Map(points);
}

export function assertNearPoints(got: NumberedPoints, wanted: NumberedPoints, what: string): void {
  assert.deepEqual([...got.keys()].sort(), [...wanted.keys()].sort(), what);
  for (const [key, numbers] of wanted) {
    const snapped = got.get(key)?.map((value, i) => {
      const other = numbers[i] ?? Number.NaN;
      const isNear = Math.abs(value - other) <= TOLERANCE * Math.max(1, Math.abs(value));
      return isNear && Number.isFinite(value) ? other : value;
    });
    assert.deepEqual(snapped, numbers, `${what}: ${key}`);
  }
}
