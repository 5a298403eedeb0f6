import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { PointsJson } from "../../src/kernel/host/points-json.ts";
import { formatSample, formatTimestamp } from "../../src/promql/engine/result-json.ts";

const points = new PointsJson();

function written(
  stepCount: number,
  steps: readonly number[],
  values: readonly number[],
  startMs = 0,
) {
  points.setSteps(startMs, 1000, stepCount);
  const pieces = points.write(Uint32Array.from(steps), Float64Array.from(values));
  return Array.from(pieces, (piece) => Buffer.from(piece).toString("latin1")).join("");
}

/** The plain twin: what JavaScript prints, with Go's exponents. */
function textOf(value: number): string {
  return written(1, [0], [value]).slice(4, -2);
}

/** Any bits: most are numbers with 17 digits and great exponents. */
const anyBits = fc
  .bigInt({ min: 0n, max: 2n ** 64n - 1n })
  .map((bits) => new Float64Array(BigUint64Array.of(bits).buffer)[0] as number);
const ordinary = fc
  .tuple(fc.integer(), fc.integer({ min: -12, max: 12 }))
  .map(([digits, exponent]) => digits * 10 ** exponent);

test("numbers are written as JavaScript writes them, with exponents as Go has them [slow]", async () => {
  const value = fc.oneof(anyBits, ordinary, fc.double(), fc.maxSafeInteger());
  await fc.assert(
    fc.property(value, (number) => assert.equal(textOf(number), formatSample(number))),
    { numRuns: 20_000 },
  );
});

test("numbers at the borders of formats and of binary exponents", () => {
  const borders = [0, -0, Number.NaN, Infinity, -Infinity, 1e21, 1e-6, 1e-7, 123456789012345680000];
  for (let power = -1074; power < 1024; power++) borders.push(2 ** power);
  for (let power = -323; power <= 308; power++) borders.push(Number(`1e${power}`));
  for (const border of borders) {
    const [bits = 0n] = new BigUint64Array(Float64Array.of(border).buffer);
    const neighbours = BigUint64Array.of(BigInt.asUintN(64, bits - 1n), bits, bits + 1n);
    for (const value of new Float64Array(neighbours.buffer)) {
      assert.equal(textOf(value), formatSample(value));
    }
  }
});

test("points stand behind the beginning of their step, in as many pieces as it takes", () => {
  const steps = Array.from({ length: 10_000 }, (_, step) => step).filter((step) => step % 3 !== 1);
  const expected = steps.map((step) => `[${step},"${step / 8}"]`).join(",");
  assert.equal(
    written(
      10_000,
      steps,
      steps.map((step) => step / 8),
    ),
    expected,
  );
  assert.equal(written(10_000, [], []), "");
});

test("times have no or three decimals", () => {
  for (const timeMs of [0, 7, -7, 70, -1000, 1_435_781_430_781, 2 ** 53, 1 - 2 ** 53])
    assert.equal(written(1, [0], [1], timeMs), `[${formatTimestamp(timeMs)},"1"]`);
});
