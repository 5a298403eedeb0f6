import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { finish, type Work } from "../../src/base/work.ts";
import { compareLabels } from "../../src/model/labels.ts";
import { LabelTable } from "../../src/promql/engine/label-table.ts";
import { resultJson } from "../../src/promql/engine/result-json.ts";
import * as inSteps from "../../src/query-frontend/split/matrix-text.ts";
import { CountingBudget } from "../testkit/count-steps.ts";
import { labelsOf } from "../testkit/memory-queryable.ts";

const atOnce =
  <Arguments extends unknown[], Result>(work: (...all: Arguments) => Work<Result>) =>
  (...all: Arguments): Result =>
    finish(work(...all));
const clipMatrix = atOnce(inSteps.clipMatrix);
const joinMatrices = atOnce(inSteps.joinMatrices);
const readMatrix = atOnce(inSteps.readMatrix);
const writeMatrix = atOnce(inSteps.writeMatrix);

const COUNT = 12;
const value = fc.oneof(fc.double(), fc.constantFrom(0, -0, 1e21, 1e-7, Infinity, -Infinity));
/** Names and values that look like the text around them, and names that objects put first. */
const text = fc.oneof(
  fc.string({ unit: "binary", maxLength: 4 }),
  fc.constantFrom('},"values":[', "]}", '"', "\\", "7", "10", "__proto__", "\u{1f600}"),
);
const series = fc.record({
  labels: fc
    .dictionary(text, text, { maxKeys: 3, noNullPrototype: true })
    .map((labels) => labelsOf(labels)),
  values: fc.array(fc.option(value), { minLength: COUNT, maxLength: COUNT }),
});
const grids = fc.record({
  startMs: fc.constantFrom(0, 999_000, 1_700_000_000_123),
  stepMs: fc.constantFrom(1, 77, 1000, 60_000),
  all: fc.uniqueArray(series, { selector: ({ labels }) => JSON.stringify(labels), maxLength: 6 }),
});

/** The answer of an engine for the steps from `from` on, before `to`. */
function answer(
  { startMs, stepMs, all }: typeof grids extends fc.Arbitrary<infer Value> ? Value : never,
  from = 0,
  to = COUNT,
): Uint8Array {
  const present = all
    .map(({ labels, values }) => {
      const steps = values.flatMap((one, step) =>
        one !== null && step >= from && step < to ? [step] : [],
      );
      const numbers = steps.map((step) => values[step] as number);
      const shifted = Uint32Array.from(steps, (step) => step - from);
      return { labels, steps: shifted, values: Float64Array.from(numbers) };
    })
    .filter(({ steps }) => steps.length > 0)
    .sort((left, right) => compareLabels(left.labels, right.labels));
  const grid = { startMs: startMs + from * stepMs, stepMs, count: to - from };
  const table = new LabelTable();
  const interned = present.map((one) => ({ ...one, labels: table.of(one.labels) }));
  return resultJson({ kind: "grid", table, grid, series: interned });
}

const plain = (bytes: Uint8Array): string => new TextDecoder().decode(bytes);

test("pieces make the bytes of the whole", async () => {
  const cuts = fc.uniqueArray(fc.integer({ min: 1, max: COUNT - 1 }), { maxLength: 3 });
  await fc.assert(
    fc.property(grids, cuts, (grid, at) => {
      const bounds = [0, ...at.sort((left, right) => left - right), COUNT];
      const pieces = bounds.slice(1).map((to, i) => readMatrix(answer(grid, bounds[i], to)));
      assert.equal(plain(writeMatrix(joinMatrices(pieces))), plain(answer(grid)));
    }),
  );
});

test("clipped to some of its steps, an answer is that of those steps", async () => {
  await fc.assert(
    fc.property(grids, fc.nat(COUNT - 1), fc.nat(COUNT - 1), (grid, one, other) => {
      const [from, last] = [Math.min(one, other), Math.max(one, other)];
      const window = {
        startMs: grid.startMs + from * grid.stepMs,
        endMs: grid.startMs + last * grid.stepMs,
      };
      const clipped = clipMatrix(readMatrix(answer(grid)), window);
      assert.equal(plain(writeMatrix(clipped)), plain(answer(grid, from, last + 1)));
    }),
  );
});

const histogramValue = fc.constantFrom(
  { count: "0", sum: "NaN" },
  { count: "1", sum: "1", buckets: [[0, "1", "2", "1"]] },
  {
    count: "3",
    sum: "-4",
    buckets: [
      [1, "-2", "-1", "1"],
      [3, "-0.1", "0.1", "2"],
    ],
  },
);
const mixedSeries = fc.record({
  job: fc.oneof(text, fc.constantFrom("},", '},"histograms":[', "}]]")),
  values: fc.array(fc.oneof(fc.constantFrom(null, "1.5"), histogramValue), {
    minLength: COUNT,
    maxLength: COUNT,
  }),
});
type MixedSeries = typeof mixedSeries extends fc.Arbitrary<infer Value> ? Value : never;

function mixedAnswer(all: readonly MixedSeries[], from = 0, to = COUNT): Buffer {
  const result = all.flatMap(({ job, values }, i) => {
    const points = values.map((one, step) => [step * 10, one]).slice(from, to);
    const floats = points.filter(([, one]) => typeof one === "string");
    const histograms = points.filter(([, one]) => typeof one === "object" && one !== null);
    if (floats.length + histograms.length === 0) return [];
    return {
      metric: { i: `${i}`, job },
      ...(floats.length > 0 && { values: floats }),
      ...(histograms.length > 0 && { histograms }),
    };
  });
  return Buffer.from(JSON.stringify({ resultType: "matrix", result }));
}

test("series of histograms, and those that change type, are joined and clipped", async () => {
  const step = fc.nat(COUNT - 1);
  await fc.assert(
    fc.property(fc.array(mixedSeries, { maxLength: 4 }), step, step, (all, one, other) => {
      const [from, to] = [Math.min(one, other), Math.max(one, other) + 1];
      const pieces = [mixedAnswer(all, 0, from), mixedAnswer(all, from, to), mixedAnswer(all, to)];
      const joined = joinMatrices(pieces.map(readMatrix));
      assert.equal(plain(writeMatrix(joined)), plain(mixedAnswer(all)));
      const window = { startMs: from * 10_000, endMs: (to - 1) * 10_000 };
      for (const whole of [joined, readMatrix(mixedAnswer(all))]) {
        assert.equal(plain(writeMatrix(clipMatrix(whole, window))), plain(pieces[1]!));
      }
    }),
  );
});

test("a result with many series is read, joined, clipped and written in steps [slow]", () => {
  const all = Array.from({ length: 3000 }, (_, i) => ({
    labels: labelsOf({ id: `${(i * 7919) % 3000}` }),
    values: i % 2 === 0 ? [i, null] : [null, i],
  }));
  const grid = { startMs: 0, stepMs: 1000, all } as const;
  const stepped = <Result>(work: Work<Result>): Result => {
    for (let steps = 0; ; steps++) {
      const step = work.next();
      if (step.done !== true) continue;
      assert.ok(steps >= 10, `${steps} steps`);
      return step.value;
    }
  };
  const pieces = [0, 1].map((at) => stepped(inSteps.readMatrix(answer(grid, at, at + 1))));
  const joined = stepped(inSteps.joinMatrices(pieces));
  assert.equal(plain(stepped(inSteps.writeMatrix(joined))), plain(answer(grid, 0, 2)));
  assert.deepEqual(stepped(inSteps.clipMatrix(joined, { startMs: 0, endMs: 0 })), pieces[0]);
});

test("a few long series are read and written in steps too [slow]", async () => {
  const values = Array.from({ length: 11_000 }, (_, at) => [at, "0.12345678901234567"]);
  const result = Array.from({ length: 40 }, (_, i) => ({ metric: { i: String(i) }, values }));
  const json = Buffer.from(JSON.stringify({ resultType: "matrix", result }));
  const [reading, writing] = [new CountingBudget(), new CountingBudget()];
  assert.ok(
    json.equals(
      await writing.run(inSteps.writeMatrix(await reading.run(inSteps.readMatrix(json)))),
    ),
  );
  assert.ok(reading.steps >= 10 && writing.steps >= 10);
});
