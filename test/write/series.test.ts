import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { Registry } from "prom-client";
import { defaultConfig } from "../../src/config/defaults.ts";
import { collectGarbage } from "../../src/sys/collect-garbage.ts";
import { encodeHistogram } from "../../src/wire/histogram.ts";
import type { Appender } from "../../src/write/appender.ts";
import type { WriteBatch } from "../../src/write/batch.ts";
import { LocalAppender } from "../../src/write/local-appender.ts";
import { newAppenderMetrics } from "../../src/write/metrics.ts";
import { SeriesAppender, type TypedSeries } from "../../src/write/series.ts";
import { IngesterFixture } from "../ingester/ingester-fixture.ts";
import { LIMITS, NOW, newKernel, rowsOf } from "../kernel/intake-fixture.ts";
import { histogram, samplesOf } from "../testkit/histograms.ts";
import { namedSeries, writeBody } from "../testkit/remote-write.ts";
import { labelsOf } from "../testkit/series-batch.ts";

const { limits } = defaultConfig();

async function batchOf(...series: readonly TypedSeries[]): Promise<WriteBatch> {
  const batches: WriteBatch[] = [];
  const appender: Appender = {
    append: async (batch) => {
      batches.push(batch);
      return [];
    },
  };
  await new SeriesAppender(appender).append("t", series, limits);
  assert.equal(batches.length, 1);
  return batches[0] as WriteBatch;
}

test("a typed series gets the id, token and labels that remote write gives it", async () => {
  // The last two names sort differently in UTF-16 and in UTF-8.
  const labels = { long: "x".repeat(300), empty: "", "\u{1f600}": "a", "\uffee": "b" };
  const body = writeBody(namedSeries("m", labels, [[NOW, 1.5]]));
  const pushed = rowsOf(newKernel().decode("t", body, { ...LIMITS, utf8Names: true }));
  const typed = await batchOf({
    labels: labelsOf({ __name__: "m", ...labels }),
    samples: [{ timestampMs: NOW, value: 1.5 }],
  });
  for (const column of ["ids", "tokens", "sampleOffsets", "timestampsMs", "values"] as const) {
    assert.deepEqual(typed[column], pushed[column], column);
  }
  assert.deepEqual(typed.labelsOf(Uint32Array.of(0)), pushed.labels);
});

test("so do unsorted labels of any length and alphabet, as the hasher's buffer fills", async () => {
  for (const value of ["x".repeat(127), "x".repeat(128), "x\u0080", `${"x".repeat(100)}é`]) {
    const labels = Object.fromEntries(Array.from({ length: 40 }, (_, at) => [`l${at}`, value]));
    const body = writeBody(namedSeries("m", labels, [[NOW, 1]]));
    const pushed = rowsOf(newKernel().decode("t", body, { ...LIMITS, labelsMax: 50 }));
    const typed = await batchOf({
      labels: labelsOf({ __name__: "m", ...labels }).toReversed(),
      samples: [{ timestampMs: NOW, value: 1 }],
    });
    assert.deepEqual(typed.ids, pushed.ids);
    assert.deepEqual(typed.labelsOf(Uint32Array.of(0)), pushed.labels);
  }
});

test("histograms and staleness markers keep their form", async () => {
  const value = histogram();
  const batch = await batchOf({
    labels: labelsOf({ __name__: "m" }),
    samples: [value, "stale" as const].map((one, at) => ({ timestampMs: NOW + at, value: one })),
  });
  assert.deepEqual([...(batch.histograms?.bytes ?? [])], [...encodeHistogram(value)]);
  assert.equal(samplesOf(batch).length, 2);
  assert.equal(batch.values[0], value.sum);
  assert.equal(new BigUint64Array(batch.values.buffer)[1], 0x7ff0000000000002n);
});

test("many series are stored in bounded batches, and a rejection names its series", async () => {
  const fixture = await IngesterFixture.start({ limits: { outOfOrderTimeWindowMs: 0 } });
  const { clock, ingester } = fixture;
  const metrics = newAppenderMetrics(new Registry());
  const local = new LocalAppender({ ingester, clock, metrics, remoteTimeoutMs: 2000 });
  const sizes: number[] = [];
  const appender = new SeriesAppender({
    append: (batch) => {
      sizes.push(batch.seriesCount);
      return local.append(batch);
    },
  });
  const nowMs = clock.nowMs();
  const append = (timeOf: (at: number) => number) => {
    const series = Array.from({ length: 400 }, (_, at) => ({
      labels: labelsOf({ __name__: `m${at}`, pad: "x".repeat(1000) }),
      samples: [{ timestampMs: timeOf(at), value: at }],
    }));
    return appender.append("t", series, limits);
  };
  assert.deepEqual(await append(() => nowMs), []);
  assert.equal(sizes.length, 4);
  const rejected = await append((at) => nowMs + (at === 333 ? -1 : 1));
  assert.deepEqual(
    rejected.map(({ reason, seriesIndex, count }) => [reason, seriesIndex, count]),
    [["sample-out-of-order", 333, 1]],
  );
  assert.equal(Object.keys(await fixture.read("t")).length, 400);
  await fixture.during(ingester.stop({ flush: false }));
});

test("the labels of a known series do not keep a slab of Node's buffer pool", async () => {
  const nextSlab = (): WeakRef<ArrayBufferLike> => {
    const { buffer } = Buffer.allocUnsafe(1);
    for (;;) {
      const next = Buffer.allocUnsafe(64).buffer;
      if (next !== buffer) return new WeakRef(next);
    }
  };
  const texts: string[] = [];
  const appender = new SeriesAppender({
    append: async ({ labelsOf }) => {
      texts.push(new TextDecoder().decode(labelsOf(Uint32Array.of(0)).bytes));
      return [];
    },
  });
  const series = [
    { labels: labelsOf({ __name__: "m" }), samples: [{ timestampMs: NOW, value: 1 }] },
  ];
  const slab = nextSlab();
  await appender.append("t", series, limits);
  nextSlab();
  await setImmediate();
  collectGarbage("regular");
  assert.ok(slab.deref() === undefined, "the slab is freed");
  await appender.append("t", series, limits);
  assert.equal(texts[1], texts[0]);
});

test("label names that no block could hold never reach an ingester", async () => {
  const samples = [{ timestampMs: NOW, value: 1 }];
  for (const names of [["a", "a"], [""], ["\udcfe", "\udcff"]]) {
    const labels = names.map((name) => ({ name, value: "x" }));
    await assert.rejects(batchOf({ labels, samples }), /label name/, JSON.stringify(names));
  }
});
