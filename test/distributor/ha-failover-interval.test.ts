/** An HA failover while a series' open chunk has few samples. Times are in seconds from the old replica's last sample. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { encodeHistogram } from "../../src/wire/histogram.ts";
import { readMixed } from "../ingester/histogram-fixture.ts";
import { alive, grow, NOW_MS, viewOf } from "../ring/fixture.ts";
import { histogram } from "../testkit/histograms.ts";
import { namedSeries } from "../testkit/remote-write.ts";
import { RealReplicas } from "./real-replicas.ts";

/** Some of these series have just begun a chunk. */
const LENGTHS = Array.from({ length: 250 }, (_, at) => at + 3);
const upTo = (last: number, step: number, length: number) =>
  Array.from({ length }, (_, at) => last - step * (length - 1 - at));

async function newCluster() {
  const cluster = new RealReplicas();
  const instances = grow({ count: 3, tokenCount: 8 });
  await cluster.setRing(viewOf(alive(...instances)));
  return cluster;
}

/** The series that do not store `expected` of the new replica's times. All values fall. */
async function differing(
  old: (length: number) => number[],
  times: number[],
  expected: number[],
  isFlushed: boolean,
) {
  await using cluster = await newCluster();
  const push = async (replica: string, timesOf: typeof old) => {
    const series = LENGTHS.map((length) =>
      namedSeries(
        "m",
        { cluster: "c", __replica__: replica, length: `${length}` },
        timesOf(length).map((time) => [NOW_MS + time * 1000, 100 - time]),
      ),
    );
    assert.equal((await cluster.push(series)).status, 200);
  };
  await push("a", old);
  await cluster.clock.advance(31_000);
  if (isFlushed) for (const one of cluster.ingesters.values()) await one.flush();
  await push("b", () => times);
  const read = await cluster.ingester("i-000").read("t", { name: "__name__", value: "m" });
  assert.equal(Object.keys(read).length, LENGTHS.length);
  return Object.entries(read).flatMap(([key, samples]) => {
    const kept = samples.map(([timeMs]) => (timeMs - NOW_MS) / 1000).filter((time) => time > 0);
    return kept.join() === expected.join() ? [] : key;
  });
}

for (const isFlushed of [false, true]) {
  const where = isFlushed ? "in a block" : "in the head";
  test(`a gap before the last sample ${where} is not taken for the interval [slow]`, async () => {
    const times = upTo(12, 2, 6);
    const old = (length: number) => [...upTo(-30, 2, length - 1), 0];
    assert.deepEqual(await differing(old, times, times, isFlushed), []);
  });

  test(`the same scrape, 2 s after the last sample ${where}, is overlap [slow]`, async () => {
    const old = (length: number) => upTo(0, 5, length);
    assert.deepEqual(await differing(old, [2, 7, 12], [7, 12], isFlushed), []);
  });
}

test("the same scrape is overlap after a reset of a histogram, which begins a chunk [slow]", async () => {
  await using cluster = await newCluster();
  const push = async (replica: string, ...counts: [number, number][]) => {
    const histograms = counts.map(([time, count]) =>
      encodeHistogram(histogram({ positiveBuckets: [count] }), NOW_MS + time * 1000),
    );
    const series = namedSeries("m", { cluster: "c", __replica__: replica }, []);
    assert.equal((await cluster.push([{ ...series, histograms }])).status, 200);
  };
  await push("a", [-30, 100], [-15, 110], [0, 10]);
  await cluster.clock.advance(31_000);
  await push("b", [2, 9], [17, 19]);
  const stored = Object.values(await readMixed(cluster.ingester("i-000"))).flat();
  assert.deepEqual(
    stored.map((text) => (Number.parseInt(text, 10) - NOW_MS) / 1000),
    [-30, -15, 0, 17],
  );
});

test("the push shows the interval of a series with too few samples [slow]", async () => {
  assert.deepEqual(await differing(() => [0], [2, 17, 32], [17, 32], false), []);
  assert.deepEqual(await differing(() => [-60, -30, 0], [2, 4, 6], [2, 4, 6], false), []);
});

test("a replica's samples never overlap its own, whatever the interval was", async (t) => {
  await using cluster = await newCluster();
  const push = async (replica: string, times: number[]) => {
    const labels = { cluster: "c", __replica__: replica };
    const series = namedSeries(
      "m",
      labels,
      times.map((time) => [NOW_MS + time * 1000, 100 - time]),
    );
    assert.equal((await cluster.push([series])).status, 200);
  };
  await push("a", upTo(0, 60, 20));
  await cluster.clock.advance(31_000);
  await push("b", [12, 14]);
  // This one is forwarded the sample.
  const { ingester } = cluster.ingester("i-002");
  t.mock.method(ingester, "pushFrame", () => Promise.reject(new Error("down")), { times: 1 });
  for (const time of [16, 18, 18.5]) await push("b", [time]);
  await cluster.clock.advance(31_000);
  await push("a", [20, 60]);
  for (const one of cluster.ingesters.values()) {
    const samples = Object.values(await one.read("t"))
      .flat()
      .slice(20);
    assert.deepEqual(
      samples.map(([timeMs]) => (timeMs - NOW_MS) / 1000),
      [12, 14, 16, 18, 18.5, 60],
    );
  }
});

test("a row's replica does not depend on the other pairs of its request", async () => {
  await using cluster = await newCluster();
  const push = async (replica: string, pairs: string[], times: number[]) => {
    const series = pairs.map((pair) =>
      namedSeries(
        "m",
        { cluster: pair, __replica__: pair + replica },
        times.map((time) => [NOW_MS + time * 1000, 100 - time]),
      ),
    );
    assert.equal((await cluster.push(series)).status, 200);
  };
  await push("a", ["x", "y"], upTo(0, 60, 20));
  await cluster.clock.advance(31_000);
  await push("b", ["x", "y"], [12]);
  await push("b", ["y"], [14]);
  await push("b", ["y", "x"], [16]);
  const stored = Object.values(await cluster.ingester("i-000").read("t"));
  assert.deepEqual(
    stored.map(({ length }) => length),
    [22, 23],
  );
});
