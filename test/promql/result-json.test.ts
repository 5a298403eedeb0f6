import assert from "node:assert/strict";
import test from "node:test";
import * as fc from "fast-check";
import type { Labels } from "../../src/model/labels.ts";
import { LabelTable, NO_LABELS } from "../../src/promql/engine/label-table.ts";
import { formatSample, formatTimestamp, resultJson } from "../../src/promql/engine/result-json.ts";
import { formatFloat } from "../../src/promql/syntax/go-text.ts";

function text(data: Parameters<typeof resultJson>[0]): string {
  return Buffer.from(resultJson(data)).toString("utf8");
}

const table = new LabelTable();

function vectorText(timeMs: number, samples: readonly { labels: Labels; value: number }[]): string {
  const labels = samples.map((sample) => table.of(sample.labels));
  const values = Float64Array.from(samples, ({ value }) => value);
  return text({ kind: "vector", table, timeMs, labels, values, histograms: new Map() });
}

test("numbers as Prometheus prints them", () => {
  const check = (value: number, sample: string, float = sample) => {
    assert.equal(formatSample(value), sample);
    assert.equal(formatFloat(value), float);
  };
  check(1, "1");
  check(-0.5, "-0.5");
  check(-0, "-0");
  check(Number.NaN, "NaN");
  check(Number.POSITIVE_INFINITY, "+Inf");
  check(Number.NEGATIVE_INFINITY, "-Inf");
  check(1e20, "100000000000000000000");
  check(1e21, "1e+21", "1000000000000000000000");
  check(1.5e-7, "1.5e-07", "0.00000015");
  check(-1.25e300, "-1.25e+300", `-125${"0".repeat(298)}`);
  check(0.1 + 0.2, "0.30000000000000004");
});

test("timestamps have no or three decimals", () => {
  assert.equal(formatTimestamp(1_435_781_430_781), "1435781430.781");
  assert.equal(formatTimestamp(1000), "1");
  assert.equal(formatTimestamp(1500), "1.500");
  assert.equal(formatTimestamp(7), "0.007");
  assert.equal(formatTimestamp(-1500), "-1.500");
});

test("bytes that are no UTF-8 are replaced", () => {
  const string = text({ kind: "string", timeMs: 0, value: "a\udcff" });
  assert.equal(string, '{"resultType":"string","result":[0,"a\ufffd"]}');
  const samples = [{ labels: [{ name: "a", value: "\udcff" }], value: 1 }];
  assert.match(vectorText(0, samples), /\{"a":"\ufffd"\}/);
});

test("each kind of result", () => {
  assert.equal(
    text({ kind: "scalar", timeMs: 1500, value: 2 }),
    '{"resultType":"scalar","result":[1.5,"2"]}',
  );
  assert.equal(
    text({ kind: "string", timeMs: 0, value: 'a"\n' }),
    String.raw`{"resultType":"string","result":[0,"a\"\n"]}`,
  );
  assert.equal(
    vectorText(1000, [{ labels: [{ name: "é", value: '"' }], value: 1 }]),
    String.raw`{"resultType":"vector","result":[{"metric":{"é":"\""},"value":[1,"1"]}]}`,
  );
  assert.equal(vectorText(1, []), '{"resultType":"vector","result":[]}');
  assert.equal(
    text({
      kind: "matrix",
      table,
      series: [
        { labels: NO_LABELS, timesMs: Float64Array.of(1, 2000), values: Float64Array.of(0.5, 7) },
      ],
    }),
    '{"resultType":"matrix","result":[{"metric":{},"values":[[0.001,"0.5"],[2,"7"]]}]}',
  );
});

test("a grid of any values reads back", async () => {
  const value = fc.oneof(fc.double(), fc.integer(), fc.integer({ min: -1000, max: 1000 }));
  const row = fc.array(fc.tuple(value, fc.boolean()), { minLength: 3, maxLength: 3 });
  const timestamp = fc.integer({ min: -(2 ** 45), max: 2 ** 45 });
  await fc.assert(
    fc.property(
      fc.array(row, { maxLength: 4 }),
      timestamp,
      fc.integer({ min: 1, max: 1e9 }),
      (rows, startMs, stepMs) => {
        const series = rows.map((points, i) => ({
          labels: table.of([{ name: "i", value: String(i) }]),
          steps: Uint32Array.from(points.flatMap(([, here], step) => (here ? [step] : []))),
          values: Float64Array.from(points.flatMap(([point, here]) => (here ? [point] : []))),
        }));
        const data = JSON.parse(
          text({ kind: "grid", table, grid: { startMs, stepMs, count: 3 }, series }),
        ) as {
          result: { metric: object; values: [number, string][] }[];
        };
        const wanted = rows.map((points, i) => ({
          metric: { i: String(i) },
          values: points.flatMap(([point, here], step) =>
            here
              ? [[Number(((startMs + step * stepMs) / 1000).toFixed(3)), formatSample(point)]]
              : [],
          ),
        }));
        assert.deepEqual(data.result, wanted);
      },
    ),
  );
});

test("a vector of any labels and values reads back [slow]", async () => {
  const labelSet = fc.uniqueArray(
    fc.record({ name: fc.string({ unit: "binary" }), value: fc.string({ maxLength: 40 }) }),
    { selector: ({ name }) => name, maxLength: 4 },
  );
  const sample = fc.record({ labels: labelSet, value: fc.oneof(fc.double(), fc.integer()) });
  await fc.assert(
    fc.property(fc.array(sample, { maxLength: 60, size: "max" }), (samples) => {
      const result = samples.map(({ labels, value }) => ({
        metric: Object.fromEntries(labels.map((label) => [label.name, label.value])),
        value: [1.5, formatSample(value)],
      }));
      assert.deepEqual(JSON.parse(vectorText(1500, samples)), { resultType: "vector", result });
    }),
  );
});

test("a large grid reads back however its size is spread over its series [slow]", () => {
  const grid = { startMs: 0, stepMs: 1000, count: 200 };
  const steps = Uint32Array.from({ length: grid.count }, (_, step) => step);
  for (const isLong of [() => true, (i: number) => i < 60, (i: number) => i > 300]) {
    const series = Array.from({ length: 400 }, (_, i) => ({
      labels: table.of([{ name: "i", value: isLong(i) ? "x".repeat(5000) : "x" }]),
      steps,
      values: new Float64Array(grid.count).fill(isLong(i) ? 1 / 3 : 1),
    }));
    let checkedBytes = 0;
    const json = resultJson(
      { kind: "grid", table, grid, series },
      (bytes) => (checkedBytes = bytes),
    );
    const result = series.map(({ labels, values }) => ({
      metric: { i: table.value(labels, "i") },
      values: Array.from(values, (value, step) => [step, String(value)]),
    }));
    assert.ok(Buffer.from(json).toString() === JSON.stringify({ resultType: "matrix", result }));
    assert.ok(
      checkedBytes >= json.length && checkedBytes <= 2 * json.length,
      "the size is checked",
    );
    assert.ok(json.buffer.byteLength <= 1.125 * json.length, "little of the buffer is unused");
  }
});
