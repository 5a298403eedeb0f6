import assert from "node:assert/strict";

interface ResultSeries {
  readonly metric: unknown;
  readonly value?: readonly [number, string];
  readonly values?: readonly (readonly [number, string])[];
}

/** Compares the `data` of two API responses: the same series and points, and values within 1 %. */
export function assertWithinOnePercent(json: string, rawJson: string, message: string): void {
  if (json === rawJson) return;
  const [found, raw] = [pointsOf(json), pointsOf(rawJson)];
  assert.deepEqual([...found.keys()], [...raw.keys()], message);
  for (const [point, expected] of raw) {
    const value = found.get(point);
    const isNear = Math.abs(Number(value) / Number(expected) - 1) <= 0.01;
    assert.ok(value === expected || isNear, `${message}: ${point} is ${value}, not ${expected}`);
  }
}

function pointsOf(json: string): Map<string, string> {
  const { result } = JSON.parse(json) as { result: ResultSeries[] };
  return new Map(
    result.flatMap(({ metric, value, values }) =>
      (values ?? [value!]).map(
        ([time, text]) => [`${JSON.stringify(metric)} at ${time}`, text] as const,
      ),
    ),
  );
}
