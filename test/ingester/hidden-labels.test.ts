import assert from "node:assert/strict";
import { test } from "node:test";
import type { Matcher } from "../../src/model/matchers.ts";
import { seriesBatch } from "../testkit/series-batch.ts";
import { type FixtureOptions, IngesterFixture } from "./ingester-fixture.ts";
import { RepairCluster, samples } from "./repair-fixture.ts";

const T0 = 1_700_000_000_000;

const LIMITS: Readonly<Record<string, FixtureOptions>> = {
  "max-series-per-user": { limits: { maxGlobalSeriesPerUser: 2 } },
  "max-series-per-metric": { deps: { perMetric: () => ({ seriesMax: 2, exempt: [] }) } },
};

function partsOf(pod: string, ...parts: string[]) {
  return parts.map((part) => ({
    labels: { __name__: "m", [/\d/.test(part) ? "__revision__" : "__otlp__"]: part, pod },
    samples: [[T0, 1]] as [number, number][],
  }));
}

function plain(pod: string, timeMs = T0) {
  return { labels: { __name__: "m", pod }, samples: [[timeMs, 1]] as [number, number][] };
}

for (const [limit, options] of Object.entries(LIMITS)) {
  test(`revisions and starts take no place within ${limit}, also after a restart`, async () => {
    const first = await IngesterFixture.start(options);
    const stored = await first.push("t", partsOf("a", "delta-starts", "deltas", "1", "2"));
    assert.deepEqual(stored.rejected, []);
    await first.ingester.stop();
    const { files, clock } = first;
    const fixture = await IngesterFixture.start({ ...options, files, clock, seed: 2 });
    const { rejected } = await fixture.push("t", [
      ...partsOf("b", "shared", "shared-starts", "1"),
      ...partsOf("c", "deltas", "delta-starts"),
    ]);
    assert.deepEqual(
      rejected.map(({ reason, seriesIndex, count }) => [reason, seriesIndex, count]),
      [[limit, 3, 2]],
    );
    assert.equal(fixture.ingester.status.tenants[0]?.seriesCount, 2);
    assert.equal((await fixture.ingester.allUserStats())[0]?.seriesCount, 2);
  });

  test(`a series in several forms takes one place within ${limit}`, async () => {
    const first = await IngesterFixture.start(options);
    const accepted = [
      [plain("a"), ...partsOf("a", "deltas", "shared"), ...partsOf("b", "shared")],
      // The limit is reached by now.
      [...partsOf("b", "delta-starts", "deltas"), plain("b")],
    ];
    for (const series of accepted) assert.deepEqual((await first.push("t", series)).rejected, []);
    await first.ingester.stop();
    const { files, clock } = first;
    const fixture = await IngesterFixture.start({ ...options, files, clock, seed: 2 });
    assert.equal(fixture.ingester.status.tenants[0]?.seriesCount, 2);
    assert.equal((await fixture.push("t", [plain("c")])).rejected[0]?.reason, limit);
  });
}

test("label statistics count each series once, and have no hidden label", async () => {
  const fixture = await IngesterFixture.start();
  await fixture.push("t", [
    ...partsOf("a", "deltas", "delta-starts", "1"),
    ...partsOf("b", "shared"),
  ]);
  const counts = async (matchers: Matcher[], activeSinceMs?: number): Promise<unknown> => {
    const request = { matchers, names: [], valuesMax: 0, sizeMaxBytes: 0, activeSinceMs };
    const { seriesCount, labels } = await fixture.ingester.labelStatistics("t", request);
    return [seriesCount, ...labels.map((label) => `${label.name} ${label.seriesCount}`)];
  };
  const all = [2, "__name__ 2", "pod 2"];
  assert.deepEqual(await counts([]), all);
  assert.deepEqual(await counts([], T0), all);
  assert.deepEqual(await counts([{ name: "__otlp__", type: "=", value: "" }]), all);
  assert.deepEqual(await counts([{ name: "__otlp__", type: "=", value: "deltas" }]), [2]);
});

test("a series counts once while its plain form ends and leaves the head", async () => {
  const fixture = await IngesterFixture.start();
  const { ingester } = fixture;
  const counts = async (activeSinceMs?: number): Promise<unknown> => {
    const request = { matchers: [], names: ["A"], valuesMax: 0, sizeMaxBytes: 0, activeSinceMs };
    const { seriesCount, labels } = await ingester.labelStatistics("t", request);
    return [seriesCount, labels[0]?.seriesCount, ingester.status.tenants[0]?.seriesCount];
  };
  const labels = { A: "first", __name__: "m", job: "shop" };
  const oldMs = T0 - 4 * 3_600_000;
  await fixture.push("t", [{ labels, samples: [[oldMs, 1]] }]);
  await fixture.push("t", [{ labels: { ...labels, __otlp__: "deltas" }, samples: [[T0, 1]] }]);
  for (const sinceMs of [undefined, oldMs, T0]) assert.deepEqual(await counts(sinceMs), [1, 1, 1]);
  await fixture.maintain();
  assert.equal(ingester.status.tenants[0]?.minTimeMs, T0);
  assert.deepEqual(await counts(), [1, 1, 1]);
});

test("the start of a point does not count as a stored sample", async () => {
  const fixture = await IngesterFixture.start();
  const claim = { ...seriesBatch(partsOf("a", "delta-starts"), true), isClaim: true };
  assert.deepEqual((await fixture.ingester.push("t", claim)).rejected, []);
  await fixture.push("t", partsOf("a", "deltas"));
  assert.equal(Object.keys(await fixture.read("t")).length, 2);
  assert.equal(fixture.ingester.status.tenants[0]?.storedSamples, 1);
});

test("repair copies the parts of a series to the same ingesters, from a head and from a block [slow]", async () => {
  const cluster = await RepairCluster.start({ count: 5 });
  const withRevisions = (name: string, timeMs: number) =>
    samples(name, 30, [timeMs]).flatMap((one) => [
      one,
      { ...one, labels: { ...one.labels, __revision__: "1" } },
    ]);
  await cluster.push("a", "t", withRevisions("m", T0 - 3 * 3_600_000));
  await cluster.node("a").fixture.flush();
  await cluster.push("a", "t", withRevisions("n", T0));
  await cluster.replaceDisk("e");
  await cluster.untilSafe();
  const names = Object.keys(await cluster.read("e", "t"));
  const bySeries = Map.groupBy(names, (name) => name.replace(/__revision__[^,]*, ?/, ""));
  assert.ok(bySeries.size > 10 && bySeries.size < 60, `e has ${bySeries.size} series`);
  assert.deepEqual(new Set(bySeries.values().map(({ length }) => length)), new Set([2]));
});
