import assert from "node:assert/strict";
import { test } from "node:test";
import { type Histogram, RESET_HINT } from "../../src/model/histogram.ts";
import { decodeLastSamples } from "../../src/rpc/last-samples.ts";
import { decodeHistogram, encodeHistogram } from "../../src/wire/histogram.ts";
import { encodePushFrame } from "../../src/wire/push-frame.ts";
import { histogramFixtures } from "../testkit/histogram-fixtures.ts";
import { histogram, type MixedSample, STALE_HISTOGRAM } from "../testkit/histograms.ts";
import { TestClock } from "../testkit/test-clock.ts";
import {
  decodeStored,
  meanings,
  mixedBatch,
  pushMixed,
  readChunks,
  readMixed,
} from "./histogram-fixture.ts";
import { type FixtureOptions, IngesterFixture } from "./ingester-fixture.ts";

const CONFLICT = ["sample-duplicate-timestamp 1"];
const counts = (...positiveBuckets: number[]): Histogram => histogram({ positiveBuckets, sum: 7 });
const restart = (fixture: IngesterFixture, options: FixtureOptions = {}) =>
  IngesterFixture.start({ ...options, files: fixture.files.copy(), seed: 2 });

test("a repeated histogram is silent and a different one is refused: last, in the open chunk, or out of order [slow]", async () => {
  const fixture = await IngesterFixture.start();
  const h: MixedSample[] = [
    [1000, counts(1)],
    [3000, counts(1, 2)],
    [4000, counts(2, 2, 1)],
    [2000, counts(1, 1)],
  ];
  assert.deepEqual(await pushMixed(fixture, { h }), []);
  const chunks = await readChunks(fixture);
  assert.deepEqual(await pushMixed(fixture, { h }), []);
  for (const [timeMs, value] of h) {
    const one = value as Histogram;
    const moved = { ...one, positiveSpans: [{ offset: 1, length: one.positiveBuckets.length }] };
    for (const other of [
      moved,
      { ...one, schema: 1 },
      { ...one, isFloat: true },
      STALE_HISTOGRAM,
      one.sum,
    ]) {
      assert.deepEqual(await pushMixed(fixture, { h: [[timeMs, other]] }), CONFLICT);
    }
  }
  assert.deepEqual(await readChunks(fixture), chunks);
});

test("a histogram does not repeat a float that equals its sum", async () => {
  const fixture = await IngesterFixture.start();
  await pushMixed(fixture, {
    m: [
      [1000, 7],
      [3000, 7],
      [2000, 7],
    ],
  });
  for (const timeMs of [1000, 2000, 3000]) {
    assert.deepEqual(await pushMixed(fixture, { m: [[timeMs, counts(1)]] }), CONFLICT);
  }
});

test("the last histogram is recognised after its chunk has closed, and after a checkpoint", async () => {
  const ingester = { checkpointBytes: 1, chunkIdleTimeoutMs: 60_000 };
  const fixture = await IngesterFixture.start({ ingester, clock: new TestClock(600_000) });
  await pushMixed(fixture, { h: [[1000, counts(1, 2)]], other: [[600_000, 1]] });
  await fixture.maintain();
  assert.deepEqual(await fixture.files.list("/data/tsdb/t/chunks_head"), ["000001"]);
  for (const one of [fixture, await restart(fixture)]) {
    assert.deepEqual(await pushMixed(one, { h: [[1000, counts(1, 2)]] }), []);
    assert.deepEqual(await pushMixed(one, { h: [[1000, counts(2, 1)]] }), CONFLICT);
  }
});

test("without an out-of-order window an older histogram is refused", async () => {
  const fixture = await IngesterFixture.start({ limits: { outOfOrderTimeWindowMs: 0 } });
  const refused = await pushMixed(fixture, {
    h: [
      [2000, counts(2)],
      [1000, counts(1)],
    ],
  });
  assert.deepEqual(refused, ["sample-out-of-order 1"]);
});

test("a float staleness marker keeps the type of a histogram series; other floats change it", async () => {
  const fixture = await IngesterFixture.start();
  const float = { ...counts(1), isFloat: true };
  const values = [counts(1), Number.NaN, float, Number.NaN, 5, Number.NaN, counts(1)];
  await pushMixed(fixture, { m: values.map((value, i) => [1000 * i, value]) });
  for (const one of [fixture, await restart(fixture)]) {
    const chunks = (await readChunks(one))["m"]!;
    assert.deepEqual(
      chunks.map(({ encoding, bytes }) => [encoding, bytes[1]]),
      [
        [2, 2],
        [3, 2],
        [1, 2],
        [2, 1],
      ],
    );
  }
});

test("a read of the newest sample gives the histogram, not its sum", async () => {
  const fixture = await IngesterFixture.start();
  const newest = async () => {
    const chunks = (await readChunks(fixture, { minTimeMs: 0, maxTimeMs: 5000 }, true))["h"]!;
    return meanings({ h: chunks.flatMap(decodeStored) });
  };
  const before: MixedSample = [1000, counts(5)];
  const reset: MixedSample = [2000, counts(1)];
  const after: MixedSample = [3000, counts(2)];
  // The reset begins a chunk, and shows as one only beside the chunk before.
  await pushMixed(fixture, { h: [before, reset] });
  assert.deepEqual(await newest(), meanings({ h: [before, reset] }));
  // Otherwise the open chunk is enough.
  await pushMixed(fixture, { h: [after] });
  assert.deepEqual(await newest(), meanings({ h: [reset, after] }));
});

test("after an HA failover the overlap is dropped, but not a gauge's fall or a later reset", async () => {
  const fixture = await IngesterFixture.start();
  const gauge = (count: number): Histogram => ({ ...counts(count), resetHint: RESET_HINT.gauge });
  const before = (make: (count: number) => Histogram): MixedSample[] => [
    [15_000, make(10)],
    [30_000, make(20)],
  ];
  await pushMixed(fixture, { c: before(counts), g: before(gauge), f: before(counts) });
  const c: MixedSample[] = [
    [16_000, counts(9)],
    [31_000, counts(19)],
    [46_000, counts(1)],
  ];
  assert.deepEqual(
    await pushMixed(fixture, { c, g: [[31_000, gauge(19)]], f: [[31_000, 1]] }, true),
    [],
  );
  const expected = {
    c: [...before(counts), c[2]!],
    g: [...before(gauge), [31_000, gauge(19)] as const],
    f: [...before(counts), [31_000, 1] as const],
  };
  assert.deepEqual(await readMixed(fixture), meanings(expected));
});

test("after an HA failover a histogram in a gap is refused", async () => {
  const fixture = await IngesterFixture.start();
  const had = [15, 30, 45, 120, 135].map((seconds): MixedSample => [1000 * seconds, counts(1)]);
  await pushMixed(fixture, { h: had });
  const late = [37, 80].map((seconds): MixedSample => [1000 * seconds, counts(1)]);
  assert.deepEqual(await pushMixed(fixture, { h: late }, true), ["sample-out-of-order 1"]);
  assert.deepEqual(await readMixed(fixture), meanings({ h: had }));
});

test("after an HA failover gaps in a closed and in the open chunk are refused together", async () => {
  const fixture = await IngesterFixture.start();
  const at = (seconds: number[], value: number | Histogram) =>
    seconds.map((one): MixedSample => [1000 * one, value]);
  // The change of type closes the first chunk.
  const had = [...at([15, 30, 45, 120, 135], counts(1)), ...at([150, 165, 180, 195, 270], 1)];
  await pushMixed(fixture, { h: had });
  const late = at([37, 80, 157, 230], counts(1));
  assert.deepEqual(await pushMixed(fixture, { h: late }, true), ["sample-out-of-order 2"]);
  assert.deepEqual(await readMixed(fixture), meanings({ h: had }));
});

test("the sum of a histogram is not reported as a last float sample, but with its message", async () => {
  const fixture = await IngesterFixture.start();
  const series = {
    h: [
      [1000, 1],
      [2000, counts(1)],
    ],
    f: [
      [1000, counts(1)],
      [2000, 0],
    ],
  } as const;
  await pushMixed(fixture, series);
  const next = encodePushFrame(mixedBatch({ h: [[3000, 1]], f: [[3000, 1]] }));
  const last = await fixture.ingester.lastSamples("t", next);
  assert.deepEqual([...last.subarray(0, 4)], [-(2n ** 63n), 0n, 2000n, 0n]);
  const [h, f] = decodeLastSamples(last, 2)!;
  assert.deepEqual(
    [h!.time, decodeHistogram(h!.message!).histogram, f!.message],
    [2000n, decodeHistogram(encodeHistogram(counts(1))).histogram, undefined],
  );
  for (let words = 5; words < last.length; words++)
    assert.equal(decodeLastSamples(last.subarray(0, words), 2), undefined);
});

test("a batch with an invalid histogram is refused as a whole", async () => {
  const fixture = await IngesterFixture.start();
  const invalid = { ...counts(1), positiveSpans: [{ offset: 0, length: 2 }] };
  await assert.rejects(
    pushMixed(fixture, { f: [[1000, 1]], h: [[1000, invalid]] }),
    /invalid histogram/,
  );
  assert.deepEqual(await readMixed(fixture), {});
});

test("chunks larger than 64 KiB are read, replayed, checkpointed and written to a block [slow]", async () => {
  const ingester = { checkpointBytes: 1 };
  const fixture = await IngesterFixture.start({ ingester, clock: new TestClock(0) });
  const wide = (i: number): MixedSample => [
    1000 * i,
    histogram({
      isFloat: true,
      schema: 8,
      positiveBuckets: Array.from({ length: 9000 }, (_, k) => (i * (k + 1)) / 7),
    }),
  ];
  const h = [1, 2, 4, 5, 6, 7, 3].map(wide);
  await pushMixed(fixture, { h });
  const expected = meanings({ h });
  assert.ok((await readChunks(fixture))["h"]![0]!.bytes.length > 4 * 65_536);
  assert.deepEqual(await readMixed(await restart(fixture)), expected);
  await fixture.maintain();
  const restarted = await restart(fixture);
  await restarted.flush();
  assert.deepEqual(await readMixed(restarted), expected);
});

test("a head that histograms fill refuses the push, and holds nothing that its WAL lacks [slow]", async () => {
  const ingester = { headMemoryBytesMax: 2 * 2 ** 20 };
  const fixture = await IngesterFixture.start({ ingester });
  const wide = counts(...Array.from({ length: 500 }, () => 1));
  const series = (from: number) =>
    Object.fromEntries(
      Array.from({ length: 50 }, (_, i) => [`h${from + i}`, [[1000, wide] as const]]),
    );
  let count = 0;
  await assert.rejects(
    async () => {
      for (; count < 1000; count += 50) await pushMixed(fixture, series(count));
    },
    { code: "head-full" },
  );
  const stored = await readChunks(fixture);
  assert.ok(count > 0 && Object.keys(stored).length >= count);
  assert.ok(fixture.ingester.status.tenants[0]!.memoryBytes < 3 * 2 ** 20);
  assert.deepEqual(await readChunks(await restart(fixture, { ingester })), stored);
  await fixture.flush();
  assert.deepEqual(await pushMixed(fixture, series(count)), []);
});

test("histograms count towards what one write of the WAL can take", async () => {
  const fixture = await IngesterFixture.start({ wal: { pendingBytesMax: 100_000 } });
  const wide = histogram({
    isFloat: true,
    positiveBuckets: Array.from({ length: 20_000 }, () => 1),
  });
  await assert.rejects(pushMixed(fixture, { h: [[1000, wide]] }), {
    code: "push-too-large",
    message: /bytes of histograms/,
  });
  assert.deepEqual(await readMixed(fixture), {});
});

test("active histogram series and their buckets are reported", async () => {
  const fixture = await IngesterFixture.start({ clock: new TestClock(1000) });
  await pushMixed(fixture, { a: [[1000, counts(1, 2)]], b: [[1000, counts(1)]], f: [[1000, 1]] });
  await fixture.maintain();
  const metrics = await fixture.registry.metrics();
  assert.match(metrics, /^cortex_ingester_active_native_histogram_series\{user="t"\} 2$/m);
  assert.match(metrics, /^cortex_ingester_active_native_histogram_buckets\{user="t"\} 3$/m);
});

test("the head makes Prometheus' chunks bit for bit, also across checkpoints and restarts [slow]", async () => {
  const fixtures = histogramFixtures();
  const options = { ingester: { checkpointBytes: 1 } };
  let fixture = await IngesterFixture.start(options);
  for (let from = 0; from < 200; from += 25) {
    const rows = fixtures.map(({ messages }, n) => {
      const samples = messages.slice(from, from + 25).map((message) => decodeHistogram(message));
      return [
        `h${n}`,
        samples.map((one): MixedSample => [one.timestampMs, one.histogram]),
      ] as const;
    });
    assert.deepEqual(await pushMixed(fixture, Object.fromEntries(rows)), []);
    if (from % 50 === 0) await fixture.maintain();
    fixture = await restart(fixture, options);
  }
  const stored = await readChunks(fixture);
  for (const [n, { chunks }] of fixtures.entries())
    assert.deepEqual(stored[`h${n}`], chunks, `series ${n}`);
});

test("a frame with histograms is stored, and refused as a whole if one is invalid", async () => {
  const fixture = await IngesterFixture.start();
  const push = (h: Histogram) =>
    fixture.ingester.pushFrame(
      "t",
      encodePushFrame(mixedBatch({ f: [[1000, 1]], h: [[1000, h]] })),
    );
  await assert.rejects(push({ ...counts(1), schema: 99 }), {
    code: "push-frame-malformed",
    message: /a histogram is invalid/,
  });
  assert.deepEqual(await readMixed(fixture), {});
  await push(counts(1));
  assert.deepEqual(await readMixed(fixture), meanings({ f: [[1000, 1]], h: [[1000, counts(1)]] }));
});

test("after an HA failover, a sample just after a closed chunk of late samples is overlap", async () => {
  const fixture = await IngesterFixture.start({
    limits: { outOfOrderTimeWindowMs: 3 * 3_600_000 },
  });
  await pushMixed(fixture, { newest: [[7_200_000, 1]] });
  const late = Array.from({ length: 120 }, (_, i): MixedSample => [15_000 * (i + 1), i + 1]);
  // One more closes the full chunk.
  const first: MixedSample = [1000, 0.5];
  await pushMixed(fixture, { c: [...late, first] });
  const next: MixedSample = [1_815_100, 121];
  assert.deepEqual(await pushMixed(fixture, { c: [[1_800_100, 119.5], next] }, true), []);
  const stored = await readMixed(fixture);
  assert.deepEqual(stored["c"], meanings({ c: [first, ...late, next] })["c"]);
});
