import assert from "node:assert/strict";
import test from "node:test";
import * as fc from "fast-check";
import { ByteWriter } from "../../../src/base/byte-writer.ts";
import { writeAggregates } from "../../../src/tsdb/downsample/aggregate-chunk.ts";
import { WindowCutter } from "../../../src/tsdb/downsample/cut-windows.ts";
import { seriesSet } from "../../testkit/series-set.ts";
import { columnsOf, encodeXor } from "../../testkit/xor.ts";
import { downsampled, pointsOf, type Sample, setOf } from "./fixtures.ts";

const WINDOW_MS = 100;

test("what is left are the windows whose samples all lie in the time, as if there had never been others [slow]", async () => {
  const time = fc.integer({ min: 0, max: 2000 });
  await fc.assert(
    fc.property(
      fc.uniqueArray(time, { minLength: 1, maxLength: 60 }),
      time,
      time,
      async (times, from, to) => {
        const span = { minTimeMs: Math.min(from, to), maxTimeMs: Math.max(from, to) };
        const samples = times.sort((a, b) => a - b).map((at): Sample => [at, at % 7]);
        const options = { fromMs: 0, toMs: WINDOW_MS };
        const whole = await downsampled(setOf([samples]), options);
        const firstMs = times[0]!;
        const isLeft = (at: number): boolean =>
          times
            .filter((other) => Math.floor(other / WINDOW_MS) === Math.floor(at / WINDOW_MS))
            .every((other) => other >= span.minTimeMs && other <= span.maxTimeMs);
        const left = samples.filter(([at]) => isLeft(at));
        const cut = new WindowCutter(WINDOW_MS).cut(whole, 0, span);
        if (left.length === 0) return assert.equal(cut, undefined);
        assert.ok(cut !== undefined);
        const [found] = pointsOf({ ...cut, chunkOffsets: Uint32Array.of(0, 1) });
        const [expected] = pointsOf(await downsampled(setOf([left]), options));
        for (const name of ["count", "sum", "min", "max"] as const) {
          const values = (points = expected!.parts[name]) => points!.map(([, value]) => value);
          assert.deepEqual(values(found!.parts[name]), values());
        }
        const counter = found!.parts.counter!;
        assert.equal(counter.at(-1)![0], counter.at(-2)![0], "a counter ends twice");
        assert.ok(found!.minTimeMs >= Math.min(span.minTimeMs, firstMs));
        assert.ok(found!.maxTimeMs <= span.maxTimeMs);
      },
    ),
  );
});

test("a chunk with more than 255 windows keeps all that are not cut", () => {
  const points = Array.from({ length: 700 }, (_, i): Sample => [(i + 1) * WINDOW_MS - 1, i]);
  const columns = columnsOf(points);
  const writer = new ByteWriter();
  writeAggregates(writer, { count: encodeXor(columns), sum: encodeXor(columns) });
  const set = seriesSet([
    { labels: {}, chunks: [{ columns, encoding: 255, bytes: writer.written }] },
  ]);
  const span = { minTimeMs: 10 * WINDOW_MS, maxTimeMs: 690 * WINDOW_MS };
  const pieces = [...new WindowCutter(WINDOW_MS).cutAll(set, 0, span)];
  assert.deepEqual(
    pieces.flatMap((piece) => pointsOf(piece)[0]?.parts.sum),
    points.slice(10, 690),
  );
});

test("the counter of a cut chunk has no trace of deleted resets, and ends with its real value", async () => {
  const options = { fromMs: 0, toMs: WINDOW_MS };
  const values = [900, 910, 1, 2, 3, 1e6, 5, 6, 0, 1, 2, 3];
  for (const stepMs of [50, 70, 100]) {
    const samples = values.map((value, i): Sample => [i * stepMs, value]);
    const whole = await downsampled(setOf([samples]), options);
    for (let from = 0; from < 600; from += WINDOW_MS) {
      for (let to = from + WINDOW_MS; to <= 600; to += WINDOW_MS) {
        const cut = new WindowCutter(WINDOW_MS).cut(whole, 0, {
          minTimeMs: from,
          maxTimeMs: to - 1,
        });
        const left = samples.filter(([at]) => at >= from && at < to);
        const [expected] = pointsOf(await downsampled(setOf([left]), options));
        assert.deepEqual(pointsOf(cut!)[0]?.parts, expected?.parts);
      }
    }
  }
});

test("a cut between a chunk's last sample and its last point keeps that window in every part", async () => {
  const samples = [5, 105, 205].map((at): Sample => [at, at]);
  const fine = await downsampled(setOf([samples]), { fromMs: 0, toMs: 20 });
  const whole = await downsampled(fine, { fromMs: 20, toMs: WINDOW_MS }, 2);
  assert.equal(whole.chunkMaxTimesMs[0], 119);
  const cutter = new WindowCutter(WINDOW_MS);
  const cut = cutter.cut(whole, 0, { minTimeMs: 100, maxTimeMs: 110 });
  const [expected] = pointsOf(
    await downsampled(setOf([[[105, 105]]]), { fromMs: 0, toMs: WINDOW_MS }),
  );
  assert.deepEqual(pointsOf({ ...cut!, chunkOffsets: Uint32Array.of(0, 1) })[0], expected);
  assert.equal(cutter.cut(whole, 0, { minTimeMs: 0, maxTimeMs: 110 })?.chunkMaxTimesMs[0], 105);
  assert.equal(cutter.cut(whole, 0, { minTimeMs: 0, maxTimeMs: 104 })?.chunkMaxTimesMs[0], 5);
});
