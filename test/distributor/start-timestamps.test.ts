import assert from "node:assert/strict";
import { test } from "node:test";
import { CUMULATIVE, nanos } from "../../e2e/harness/otlp.ts";
import { OpError } from "../../src/base/errors.ts";
import { SeededRandom } from "../../src/base/random.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { CUSTOM_BUCKETS_SCHEMA, RESET_HINT } from "../../src/model/histogram.ts";
import { decodeStored, readChunks } from "../ingester/histogram-fixture.ts";
import { IngesterFixture } from "../ingester/ingester-fixture.ts";
import { histogram, meaningOf, STALE_HISTOGRAM } from "../testkit/histograms.ts";
import { bodyV1, METRIC_TYPE, type SentSeries } from "../testkit/remote-write-v2.ts";
import { counted, StartCluster, storedIn, T } from "./start-fixture.ts";

const NO_WINDOW = { outOfOrderTimeWindowMs: 0 };

/** Times are since T. A name that begins with "h" is a histogram. */
function row(name: string, atMs: number, value: number, startMs?: number, labels = {}): SentSeries {
  return {
    labels: { __name__: name, ...labels },
    samples: [[T + atMs, name.startsWith("h") ? counted(value) : value]],
    ...(startMs !== undefined && { created: T + startMs }),
  };
}

const both = (atMs: number, value: number, startMs?: number): SentSeries[] =>
  ["f", "h"].map((name) => row(name, atMs, value, startMs));

function inBoth(...samples: [number, number][]) {
  return { f: samples, h: samples.map(([atMs, value]) => [atMs, `h${value}`]) };
}

type Point = readonly [atMs: number, value: number, startMs: number];

function otlpMetrics(points: readonly Point[]): object[] {
  const data = (fields: (value: number) => object): object => ({
    aggregationTemporality: CUMULATIVE,
    dataPoints: points.map(([atMs, value, startMs]) => ({
      timeUnixNano: nanos(T + atMs),
      startTimeUnixNano: nanos(T + startMs),
      ...fields(value),
    })),
  });
  const buckets = (count: number): object => ({
    count,
    sum: 1,
    positive: { bucketCounts: [count] },
  });
  return [
    { name: "f", sum: { ...data((asDouble) => ({ asDouble })), isMonotonic: true } },
    { name: "h", exponentialHistogram: data(buckets) },
  ];
}

const CATCH_UPS: Record<string, Point[]> = {
  "a counter whose first sample is at its start": [
    [0, 1_000_000, 0],
    [15_000, 1_000_015, 0],
  ],
  "values that each start at the sample before": [0, 1, 2, 3, 4].map((n) => [
    15_000 * n,
    3,
    15_000 * Math.max(0, n - 1),
  ]),
};

for (const [name, points] of Object.entries(CATCH_UPS)) {
  for (const protocol of ["remote write 2.0", "OTLP"]) {
    test(`one request of ${protocol} keeps ${name} [slow]`, async () => {
      for (const limits of [{}, NO_WINDOW]) {
        await using cluster = await StartCluster.of(3, limits);
        const status = await (protocol === "OTLP"
          ? cluster.sendOtlp(...otlpMetrics(points))
          : cluster.send(...points.flatMap((point) => both(...point))));
        assert.equal(status, 200);
        const expected = inBoth(...points.map(([atMs, value]): [number, number] => [atMs, value]));
        for (const one of cluster.ingesters.values())
          assert.deepEqual(await storedIn([one]), expected);
      }
    });
  }
}

test("only counters, histograms, and the sum and count of a summary get a zero", async () => {
  await using cluster = await StartCluster.of(1);
  const typed = (name: string, type: number, labels = {}): SentSeries => ({
    ...row(name, 10, 1, 0, labels),
    metadata: { type, help: "", unit: "" },
  });
  const status = await cluster.send(
    typed("counter", METRIC_TYPE.counter, { quantile: "x" }),
    typed("bucket", METRIC_TYPE.histogram),
    typed("summary_count", METRIC_TYPE.summary),
    row("untyped", 10, 1, 0),
    typed("gauge", METRIC_TYPE.gauge),
    ...[4, 6, 7].map((type) => typed(`gauge_kind_${type}`, type)),
    typed("quantile", METRIC_TYPE.summary, { quantile: "0.5" }),
    row("untyped_quantile", 10, 1, 0, { quantile: "0.5" }),
    {
      ...row("h_gauge", 10, 1, 0),
      samples: [[T + 10, { ...counted(1), resetHint: RESET_HINT.gauge }]],
    },
    { ...row("h_stale", 10, 1, 0), samples: [[T + 10, STALE_HISTOGRAM]] },
    row("not_before", 10, 1, 10),
    row("too_old", 10, 1, -3_600_000),
  );
  assert.equal(status, 200);
  await cluster.distributor.push("t", bodyV1(row("version_1", 10, 1, 0)));
  cluster.setDistributorLimits({ createdTimestampZeroIngestionEnabled: false });
  await cluster.send(row("off", 10, 1, 0));
  const stored = Object.entries(await cluster.stored());
  assert.equal(stored.length, 16);
  assert.deepEqual(stored.flatMap(([name, samples]) => (samples.length > 1 ? name : [])).sort(), [
    "bucket",
    "counter",
    "summary_count",
    "untyped",
  ]);
});

test("the zero of a histogram has its type, schema and bounds, also after a crash", async () => {
  await using cluster = await StartCluster.of(1);
  const layouts = [
    { schema: 3, zeroThreshold: 0.5 },
    { schema: CUSTOM_BUCKETS_SCHEMA, customValues: [1, 2], isFloat: true },
  ];
  for (const [at, layout] of layouts.entries()) {
    const value = histogram({ ...layout, positiveBuckets: [1, 2], sum: 3 });
    await cluster.send({ ...row(`h${at}`, 10, 1, 0), samples: [[T + 10, value]] });
  }
  for (const one of await withRestarted(cluster)) {
    const zeros = Object.values(await readChunks(one)).map(
      (chunks) => chunks.flatMap(decodeStored)[0],
    );
    assert.deepEqual(
      zeros.map((zero) => [zero?.[0], typeof zero?.[1] === "object" && meaningOf(zero[1])]),
      layouts.map((layout) => [T, meaningOf(histogram(layout))]),
    );
  }
});

/** The only ingester, and one that has replayed its WAL. */
async function withRestarted(cluster: StartCluster): Promise<IngesterFixture[]> {
  const [first] = cluster.ingesters.values();
  assert.ok(first);
  return [
    first,
    await IngesterFixture.start({ files: first.files.crash(new SeededRandom(1)), seed: 2 }),
  ];
}

test("a late sample takes the place of a zero, also after a crash, but not of a real 0", async () => {
  await using cluster = await StartCluster.of(1);
  assert.equal(await cluster.send(...both(20, 3, 10)), 200);
  for (let i = 0; i < 2; i++) assert.equal(await cluster.send(...both(10, 4)), 200);
  assert.equal(await cluster.send(...both(10, 5)), 400);
  await cluster.send(row("real", 10, 0), row("real", 20, 3));
  assert.equal(await cluster.send(row("real", 10, 4)), 400);
  for (const one of await withRestarted(cluster)) {
    assert.deepEqual(await storedIn([one]), {
      ...inBoth([10, 4], [20, 3]),
      real: [
        [10, 0],
        [20, 3],
      ],
    });
  }
});

test("the zero of a replica that missed a sample loses to that sample", async () => {
  await using cluster = await StartCluster.of(1);
  await cluster.send(...both(0, 1000, 0));
  await cluster.resize(3);
  await cluster.send(...both(15, 1015, 0));
  const all = [...cluster.ingesters.values()];
  assert.deepEqual(await storedIn(all.slice(1)), inBoth([0, 0], [15, 1015]));
  for (const order of [all, all.toReversed()]) {
    assert.deepEqual(await storedIn(order), inBoth([0, 1000], [15, 1015]));
  }
});

test("a replica that missed a sample puts no zero before it, and only a new start costs a read", async (t) => {
  await using cluster = await StartCluster.of(3);
  const [first, second] = Array.from(cluster.ingesters.values(), ({ ingester }) => ingester);
  assert.ok(first && second);
  await cluster.send(...both(0, 1000));
  const missed = t.mock.method(first, "pushFrame", () =>
    Promise.reject(new OpError("unavailable", "down")),
  );
  assert.equal(await cluster.send(...both(15, 1015)), 200);
  missed.mock.restore();
  const reads = t.mock.method(second, "lastSamples");
  await cluster.send(...both(30, 5, 13));
  await cluster.send(...both(45, 7, 13));
  assert.deepEqual(await cluster.stored(), inBoth([0, 1000], [15, 1015], [30, 5], [45, 7]));
  assert.equal(reads.mock.callCount(), 1);
});

test("a zero does not make the older samples of other series in its request too old", async () => {
  await using cluster = await StartCluster.of(1, NO_WINDOW);
  assert.equal(await cluster.send(row("new", 10, 1, 0), row("old", -7_200_000, 1)), 200);
});

test("a row that is dropped or refused changes no later push [slow]", async (t) => {
  const pair = (replica: string) => ({ cluster: "c", __replica__: replica });
  const lost = (): SentSeries => row("f", 30, 7, 20, pair("a"));
  const losses: Record<string, (cluster: StartCluster) => Promise<void>> = {
    async "rate limit"(cluster) {
      const { ingestionBurstSize } = defaultConfig().limits;
      cluster.setDistributorLimits({ ingestionBurstSize: 0 });
      assert.equal(await cluster.send(lost(), lost()), 429);
      cluster.setDistributorLimits({ ingestionBurstSize });
    },
    async validation(cluster) {
      const samples = [[T + 30, 7] as const, [T + 86_400_000, 1] as const];
      assert.equal(await cluster.send({ ...lost(), samples }), 400);
    },
    async relabelling(cluster) {
      cluster.setDistributorLimits({ metricRelabelConfigs: [{ action: "drop" }] });
      await cluster.send(lost());
      cluster.setDistributorLimits({ metricRelabelConfigs: [] });
    },
    async "failed write"(cluster) {
      const mocks = Array.from(cluster.ingesters.values(), ({ ingester }) =>
        t.mock.method(ingester, "pushFrame", () =>
          Promise.reject(new OpError("unavailable", "down")),
        ),
      );
      assert.equal(await cluster.send(lost()), 503);
      for (const { mock } of mocks) mock.restore();
    },
  };
  for (const [name, lose] of Object.entries(losses)) {
    await using cluster = await StartCluster.of(3, NO_WINDOW);
    await cluster.send(row("elect", 0, 1, undefined, pair("a")));
    await lose(cluster);
    // In another order the labels are new to the distributor, so only the second row has them.
    const { labels, ...reordered } = lost();
    const second = { ...reordered, labels: Object.fromEntries(Object.entries(labels).reverse()) };
    assert.equal(await cluster.send(row("f", 10, 9, undefined, pair("a")), second), 200, name);
    assert.deepEqual(
      (await cluster.stored())["f"],
      [
        [10, 9],
        [20, 0],
        [30, 7],
      ],
      name,
    );
  }
});

test("a standby's row does not cost it the zero when it takes over", async () => {
  await using cluster = await StartCluster.of(3);
  const from = (replica: string, name: string, atMs: number): SentSeries =>
    row(name, atMs, 7, 0, { cluster: "c", __replica__: replica });
  await cluster.send(row("f", -15_000, 9, undefined, { cluster: "c", __replica__: "a" }));
  assert.equal(await cluster.send(from("b", "f", 10)), 202);
  await cluster.clock.advance(60_000);
  assert.equal(await cluster.send(from("b", "f", 60_000)), 200);
  assert.deepEqual((await cluster.stored())["f"], [
    [-15_000, 9],
    [0, 0],
    [10, 7],
    [60_000, 7],
  ]);
});

test("after a failover, a retry keeps the samples before a zero that its first attempt stored", async (t) => {
  await using cluster = await StartCluster.of(3);
  const from = (replica: string, atMs: number, value: number, startMs: number): SentSeries[] =>
    both(atMs, value, startMs).map((one) => ({
      ...one,
      labels: { ...one.labels, cluster: "c", __replica__: replica },
    }));
  await cluster.send(...from("a", 15_000, 10, 0), ...from("a", 30_000, 20, 0));
  await cluster.clock.advance(60_000);
  const push = [
    ...from("b", 45_000, 30, 0),
    ...from("b", 60_000, 2, 50_000),
    ...from("b", 75_000, 1, 70_000),
  ];
  const down = (): Promise<never> => Promise.reject(new OpError("unavailable", "down"));
  const [second, third] = [cluster.ingester("i-001"), cluster.ingester("i-002")];
  const { mock } = t.mock.method(second.ingester, "pushFrame", down);
  t.mock.method(third.ingester, "pushFrame", down);
  t.mock.method(third.ingester, "lastSamples", down);
  assert.ok((await cluster.send(...push)) >= 500);
  await cluster.clock.advance(100);
  mock.restore();
  assert.equal(await cluster.send(...push), 200);
  const expected = inBoth(
    [0, 0],
    [15_000, 10],
    [30_000, 20],
    [45_000, 30],
    [50_000, 0],
    [60_000, 2],
    [70_000, 0],
    [75_000, 1],
  );
  assert.deepEqual(await storedIn([second]), expected);
});

test("after a failover, a retry keeps a negative value just after its zero", async (t) => {
  await using cluster = await StartCluster.of(3);
  const from = (replica: string, atMs: number, value: number, startMs: number): SentSeries => {
    const one = row("f", atMs, value, startMs);
    return { ...one, labels: { ...one.labels, cluster: "c", __replica__: replica } };
  };
  await cluster.send(from("a", 15_000, -10, 0), from("a", 30_000, -20, 0));
  await cluster.clock.advance(60_000);
  const push = from("b", 60_000, -22, 59_500);
  const down = (): Promise<never> => Promise.reject(new OpError("unavailable", "down"));
  const [second, third] = [cluster.ingester("i-001"), cluster.ingester("i-002")];
  const { mock } = t.mock.method(second.ingester, "pushFrame", down);
  t.mock.method(third.ingester, "pushFrame", down);
  t.mock.method(third.ingester, "lastSamples", down);
  assert.ok((await cluster.send(push)) >= 500);
  await cluster.clock.advance(100);
  mock.restore();
  assert.equal(await cluster.send(push), 200);
  const expected = inBoth([0, 0], [15_000, -10], [30_000, -20], [59_500, 0], [60_000, -22]);
  assert.deepEqual((await storedIn([second]))["f"], expected["f"]);
});
