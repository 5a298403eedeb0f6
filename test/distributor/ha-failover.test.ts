import assert from "node:assert/strict";
import { test } from "node:test";
import type { Ingester } from "../../src/ingester/ingester.ts";
import type { Limits } from "../../src/model/limits.ts";
import { encodeHistogram } from "../../src/wire/histogram.ts";
import { meanings, readMixed } from "../ingester/histogram-fixture.ts";
import { alive, grow, NOW_MS, viewOf } from "../ring/fixture.ts";
import { histogram } from "../testkit/histograms.ts";
import { namedSeries } from "../testkit/remote-write.ts";
import type { TimeSeries } from "../testkit/write-request.ts";
import { RealReplicas } from "./real-replicas.ts";

const STEP_MS = 15_000;
type Sample = [timeMs: number, value: number];

/** Scrapes `from` to `to` of a counter; scrape 10 is now. Replica b is 100 ms later and reads 1 less. */
function scrapes(replica: "a" | "b", from: number, to: number): Sample[] {
  const [lateMs, less] = replica === "b" ? [100, 1] : [0, 0];
  return Array.from({ length: to - from + 1 }, (_, at): Sample => {
    return [NOW_MS + (from + at - 10) * STEP_MS + lateMs, 1000 + 15 * (from + at) - less];
  });
}

function sent(replica: string, name: string, samples: readonly Sample[]): TimeSeries {
  return namedSeries(name, { cluster: "c", __replica__: replica }, samples);
}

/** Replica a sent `ahead` up to now and `behind` up to a minute ago, and has been silent for the failover timeout. */
async function afterOutage(limits: Partial<Limits> = {}): Promise<RealReplicas> {
  const cluster = new RealReplicas(limits);
  const instances = grow({ count: 3, tokenCount: 8 });
  await cluster.setRing(viewOf(alive(...instances)));
  await cluster.push([
    sent("a", "ahead", scrapes("a", 0, 10)),
    sent("a", "behind", scrapes("a", 0, 6)),
  ]);
  await cluster.clock.advance(31_000);
  return cluster;
}

async function stored(cluster: RealReplicas, name: string, id = "i-002"): Promise<Sample[]> {
  const read = await cluster.ingester(id).read("t", { name: "__name__", value: name });
  return Object.values(read).flatMap((samples) => samples.map(([t, v]): Sample => [t, Number(v)]));
}

test("a lagging replica continues each series where the old one stopped, also when it retries", async () => {
  await using cluster = await afterOutage();
  const push = ["ahead", "behind", "fresh"].map((name) => sent("b", name, scrapes("b", 6, 12)));
  for (let attempt = 0; attempt < 2; attempt++) {
    assert.equal((await cluster.push(push)).status, 200);
    assert.deepEqual(await stored(cluster, "ahead"), [
      ...scrapes("a", 0, 10),
      ...scrapes("b", 11, 12),
    ]);
    assert.deepEqual(await stored(cluster, "behind"), [
      ...scrapes("a", 0, 6),
      ...scrapes("b", 7, 12),
    ]);
    assert.deepEqual(await stored(cluster, "fresh"), scrapes("b", 6, 12));
  }
});

test("a real counter reset at the next scrape after a failover is kept", async () => {
  await using cluster = await afterOutage();
  const reset: Sample = [NOW_MS + STEP_MS - 5000, 0];
  await cluster.push([sent("b", "ahead", [reset])]);
  assert.deepEqual(await stored(cluster, "ahead"), [...scrapes("a", 0, 10), reset]);
});

test("late samples of other senders, and those from after the failover, are stored", async () => {
  await using cluster = await afterOutage();
  await cluster.push([
    namedSeries("plain", {}, scrapes("a", 9, 10)),
    sent("b", "late", scrapes("b", 20, 20)),
  ]);
  const { status } = await cluster.push([
    sent("b", "late", scrapes("b", 19, 19)),
    sent("b", "ahead", scrapes("b", 9, 9)),
    namedSeries("plain", {}, scrapes("a", 8, 8)),
  ]);
  assert.equal(status, 200);
  assert.deepEqual(await stored(cluster, "late"), scrapes("b", 19, 20));
  assert.deepEqual(await stored(cluster, "plain"), scrapes("a", 8, 10));
  assert.deepEqual(await stored(cluster, "ahead"), scrapes("a", 0, 10));
});

test("a backfill is stored once the new replica has long caught up", async () => {
  await using cluster = await afterOutage();
  await cluster.push([sent("b", "gaps", [...scrapes("b", 2, 2), ...scrapes("b", 14, 14)])]);
  await cluster.clock.advance(11 * 60_000);
  assert.equal((await cluster.push([sent("b", "gaps", scrapes("b", 3, 13))])).status, 200);
  assert.deepEqual(await stored(cluster, "gaps"), scrapes("b", 2, 14));
});

async function assertFilled(cluster: RealReplicas, samples: readonly Sample[]): Promise<void> {
  const before = await stored(cluster, "gaps");
  assert.equal((await cluster.push([sent("b", "gaps", samples)])).status, 200);
  const all = [...before, ...samples].sort(([left], [right]) => Number(left) - Number(right));
  assert.deepEqual(await stored(cluster, "gaps"), all);
}

test("a row that is only partly in a gap is refused, not discarded", async () => {
  await using cluster = await afterOutage();
  const had = [...scrapes("b", 0, 4), ...scrapes("b", 9, 12)];
  await cluster.push([sent("b", "gaps", had)]);
  const outcome = await cluster.push([sent("b", "gaps", scrapes("b", 4, 7))]);
  assert.equal(outcome.status, 400);
  assert.match(outcome.message, /HA failover.*without the replica label.*request: 3 sample/);
  assert.deepEqual(await stored(cluster, "gaps"), had);
});

for (const [where, had, backfill] of [
  ["before the series' first sample", scrapes("b", 8, 12), scrapes("b", 1, 6)],
  ["in a gap", [...scrapes("b", 0, 4), ...scrapes("b", 9, 12)], scrapes("b", 5, 7)],
  [
    "between two distant samples",
    [...scrapes("b", 0, 0), ...scrapes("b", 14, 14)],
    scrapes("b", 3, 9),
  ],
  [
    "in a gap of a closed chunk",
    [...scrapes("b", -100, -80), ...scrapes("b", -70, 40)],
    scrapes("b", -78, -72),
  ],
  [
    "in a gap of a chunk that has just closed",
    [...scrapes("b", -70, -54), ...scrapes("b", -47, -42)],
    scrapes("b", -52, -49),
  ],
  [
    "in a gap of a closed chunk that spans 120 scrapes",
    [...scrapes("b", -163, -100), ...scrapes("b", -90, 12)],
    scrapes("b", -98, -92),
  ],
] as const) {
  for (const after of ["a failover", "a restart"]) {
    test(`after ${after}, a backfill ${where} is stored`, async () => {
      await using cluster = await afterOutage();
      if (after === "a restart") cluster.restartDistributor();
      assert.equal((await cluster.push([sent("b", "gaps", had)])).status, 200);
      await assertFilled(cluster, backfill);
    });
  }
}

// A two-hour range ends after scrape -44, and the next chunk is full with scrape 76.
for (const [chunk, first, from, last] of [
  ["a full chunk", -43, 20, 90],
  ["a chunk that has just ended with its range", -60, -48, -43],
  ["a chunk that ended with its range ten minutes ago", -60, -55, -4],
] as const) {
  test(`a replica that lags into ${chunk} is not refused [slow]`, async () => {
    await using cluster = await afterOutage();
    await cluster.clock.advance(20 * 60_000);
    await cluster.push([sent("a", "long", scrapes("a", first, last))]);
    await cluster.clock.advance(31_000);
    const { status } = await cluster.push([sent("b", "long", scrapes("b", from, last + 2))]);
    assert.equal(status, 200);
    const read = await stored(cluster, "long");
    assert.deepEqual(read.slice(0, last - first + 1), scrapes("a", first, last));
    assert.deepEqual(read.slice(-2), scrapes("b", last + 1, last + 2));
  });
}

const IDS = ["i-000", "i-001", "i-002"];
const fails = (): Promise<never> => Promise.reject(new Error("down"));
const hangs = (): Promise<never> => new Promise(() => undefined);

/** Replaces calls of these ingesters until it is disposed. */
function replace(
  cluster: RealReplicas,
  ids: readonly string[],
  calls: Partial<Pick<Ingester, "pushFrame" | "lastSamples">>,
): Disposable {
  const ingesters = ids.map((id) => Object.assign(cluster.ingester(id).ingester, calls));
  return {
    [Symbol.dispose]() {
      for (const one of ingesters) {
        for (const name of Object.keys(calls)) Reflect.deleteProperty(one, name);
      }
    },
  };
}

/** Then i-002 missed scrapes 7 to 10 of `behind`, and all of `unseen`. */
async function afterMissedPush(): Promise<RealReplicas> {
  const cluster = await afterOutage();
  using _ = replace(cluster, ["i-002"], { pushFrame: fails });
  const push = ["behind", "unseen"].map((name) => sent("a", name, scrapes("a", 7, 10)));
  assert.equal((await cluster.push(push)).status, 200);
  await cluster.clock.advance(31_000);
  return cluster;
}

const LAGGING = ["ahead", "behind", "unseen"].map((name) => sent("b", name, scrapes("b", 6, 12)));
const CONTINUED = [...scrapes("a", 10, 10), ...scrapes("b", 11, 12)];

test("an ingester that missed the old replica's last samples drops the overlap too [slow]", async () => {
  await using cluster = await afterMissedPush();
  assert.equal((await cluster.push(LAGGING)).status, 200);
  assert.deepEqual(await stored(cluster, "behind"), [...scrapes("a", 0, 6), ...CONTINUED]);
  assert.deepEqual(await stored(cluster, "unseen"), CONTINUED);
  assert.deepEqual(await stored(cluster, "ahead"), [...scrapes("a", 0, 9), ...CONTINUED]);
});

for (const [does, lastSamples] of Object.entries({ fails, hangs })) {
  test(`an ingester whose lookup ${does} is sent the newest sample anyway`, async () => {
    await using cluster = await afterMissedPush();
    using _ = replace(cluster, ["i-002"], { lastSamples });
    assert.equal((await cluster.push(LAGGING)).status, 200);
    await cluster.clock.advance(2100);
    assert.deepEqual(await stored(cluster, "behind"), [...scrapes("a", 0, 6), ...CONTINUED]);
  });

  test(`a push is to be retried if the lookup ${does} on two of three`, async () => {
    await using cluster = await afterMissedPush();
    {
      using _ = replace(cluster, ["i-000", "i-001"], { lastSamples });
      assert.ok((await cluster.push(LAGGING, 4000)).status >= 500);
    }
    assert.equal((await cluster.push(LAGGING)).status, 200);
    assert.deepEqual(await stored(cluster, "behind"), [...scrapes("a", 0, 6), ...CONTINUED]);
  });
}

test("an ingester that could not be sent the newest sample does not get the push", async (t) => {
  await using cluster = await afterMissedPush();
  const { mock } = t.mock.method(cluster.ingester("i-002").ingester, "pushFrame");
  mock.mockImplementationOnce(fails);
  assert.equal((await cluster.push(LAGGING)).status, 200);
  assert.deepEqual(await stored(cluster, "behind"), scrapes("a", 0, 6));
});

test("a failed forwarding is repeated if the quorum needs that ingester", async (t) => {
  await using cluster = await afterMissedPush();
  using _ = replace(cluster, ["i-000"], { pushFrame: fails, lastSamples: fails });
  const { mock } = t.mock.method(cluster.ingester("i-002").ingester, "pushFrame");
  mock.mockImplementationOnce(fails);
  assert.equal((await cluster.push(LAGGING)).status, 200);
  assert.deepEqual(await stored(cluster, "behind"), [...scrapes("a", 0, 6), ...CONTINUED]);
});

for (const missing of [["i-002"], ["i-001", "i-002"]]) {
  test(`a retry leaves no overlap where the first attempt missed ${missing.join(" and ")}`, async () => {
    await using cluster = await afterMissedPush();
    {
      using _ = replace(cluster, missing, { pushFrame: fails });
      await cluster.push(LAGGING);
    }
    assert.equal((await cluster.push(LAGGING)).status, 200);
    assert.deepEqual(await stored(cluster, "behind"), [...scrapes("a", 0, 6), ...CONTINUED]);
  });
}

/** i-002 misses `old`. Only i-000 stores the first attempt at `lagging`, and i-001 stays down for the retry. */
async function retryWithoutPeer(
  cluster: RealReplicas,
  old: readonly TimeSeries[],
  lagging: readonly TimeSeries[],
): Promise<void> {
  const down = { pushFrame: fails, lastSamples: fails };
  {
    using _ = replace(cluster, ["i-002"], down);
    assert.equal((await cluster.push(old)).status, 200);
    await cluster.clock.advance(31_000);
    using _second = replace(cluster, ["i-001"], { pushFrame: fails });
    assert.ok((await cluster.push(lagging)).status >= 500);
  }
  using _ = replace(cluster, ["i-001"], down);
  assert.equal((await cluster.push(lagging)).status, 200);
}

for (const [shape, rows] of Object.entries({
  "one row": [scrapes("b", 6, 12)],
  "a row per sample": scrapes("b", 6, 12).map((sample) => [sample]),
})) {
  test(`a retry leaves no overlap when the only peer has stored the push: ${shape}`, async () => {
    await using cluster = await afterOutage();
    const lagging = rows.map((samples) => sent("b", "behind", samples));
    await retryWithoutPeer(cluster, [sent("a", "behind", scrapes("a", 7, 10))], lagging);
    assert.deepEqual(await stored(cluster, "behind"), [...scrapes("a", 0, 6), ...CONTINUED]);
  });
}

test("a retry of many series finds the old replica's last samples in closed chunks [slow]", async () => {
  await using cluster = await afterOutage();
  const names = Array.from({ length: 600 }, (_, at) => `m${at}`);
  const all = (replica: "a" | "b", from: number, to: number) =>
    names.map((name) => sent(replica, name, scrapes(replica, from, to)));
  await retryWithoutPeer(cluster, all("a", -50, -46), all("b", -49, -40));
  for (const name of ["m0", "m255", "m256", "m599"]) {
    const expected = [...scrapes("a", -46, -46), ...scrapes("b", -45, -40)];
    assert.deepEqual(await stored(cluster, name), expected);
  }
});

test("the overlap is dropped after a restart that forgot the election", async () => {
  await using cluster = await afterOutage();
  cluster.restartDistributor();
  assert.equal((await cluster.push(LAGGING)).status, 200);
  assert.deepEqual(await stored(cluster, "ahead"), [...scrapes("a", 0, 9), ...CONTINUED]);
});

test("after a restart, a backfill that never catches up is stored ten minutes later", async () => {
  await using cluster = await afterOutage();
  cluster.restartDistributor();
  await cluster.push([sent("b", "gaps", [...scrapes("b", 2, 2), ...scrapes("b", 6, 6)])]);
  await cluster.clock.advance(11 * 60_000);
  assert.equal((await cluster.push([sent("b", "gaps", scrapes("b", 3, 5))])).status, 200);
  assert.deepEqual(await stored(cluster, "gaps"), scrapes("b", 2, 6));
});

test("the first election in a new store drops no late sample", async () => {
  await using cluster = new RealReplicas();
  await cluster.setRing(viewOf(alive(...grow({ count: 3, tokenCount: 8 }))));
  for (const at of [9, 8]) await cluster.push([sent("a", "late", scrapes("a", at, at))]);
  assert.deepEqual(await stored(cluster, "late"), scrapes("a", 8, 9));
});

test("a dead ingester does not delay a push after a failover", async () => {
  await using cluster = await afterMissedPush();
  using _ = replace(cluster, ["i-000"], { pushFrame: hangs, lastSamples: hangs });
  assert.equal((await cluster.push(LAGGING)).status, 200);
  assert.deepEqual(await stored(cluster, "behind"), [...scrapes("a", 0, 6), ...CONTINUED]);
});

for (const [shape, rows] of Object.entries({
  "one row": [scrapes("b", 7, 9)],
  "a row per sample": scrapes("b", 7, 9).map((sample) => [sample]),
})) {
  test(`a retry of a push that one ingester stored reaches the others whole: ${shape}`, async () => {
    await using cluster = await afterOutage();
    const push = rows.map((samples) => sent("b", "behind", samples));
    {
      using _ = replace(cluster, ["i-001", "i-002"], { pushFrame: fails });
      assert.ok((await cluster.push(push)).status >= 500);
    }
    assert.equal((await cluster.push(push)).status, 200);
    const all = [...scrapes("a", 0, 6), ...scrapes("b", 7, 9)];
    for (const id of IDS) assert.deepEqual(await stored(cluster, "behind", id), all);
  });
}

test("only a failover costs a lookup on every ingester, and those that agree get no extra push", async (t) => {
  await using cluster = await afterOutage();
  const spies = (["lastSamples", "pushFrame"] as const).map((method) =>
    IDS.map((id) => t.mock.method(cluster.ingester(id).ingester, method)),
  );
  const calls = (): number[] =>
    spies.map((all) => all.reduce((sum, { mock }) => sum + mock.callCount(), 0));
  await cluster.push([sent("b", "ahead", scrapes("b", 9, 11))]);
  assert.deepEqual(calls(), [3, 3]);
  await cluster.push([sent("b", "ahead", scrapes("b", 20, 20))]);
  assert.deepEqual(calls(), [4, 6]);
});

function asHistograms(samples: readonly Sample[]) {
  return samples.map(
    ([timeMs, count]) => [timeMs, histogram({ positiveBuckets: [count], sum: count })] as const,
  );
}

function histogramSeries(replica: "a" | "b", from: number, to: number): TimeSeries {
  const samples = asHistograms(scrapes(replica, from, to));
  const histograms = samples.map(([timeMs, one]) => encodeHistogram(one, timeMs));
  return { ...sent(replica, "h", []), histograms };
}

async function assertHistogramsContinued(cluster: RealReplicas): Promise<void> {
  assert.deepEqual(
    (await readMixed(cluster.ingester("i-002")))["h"],
    meanings({ h: asHistograms(CONTINUED) })["h"],
  );
}

test("an ingester that missed the old replica's last histogram is sent that histogram", async () => {
  await using cluster = await afterOutage();
  {
    using _ = replace(cluster, ["i-002"], { pushFrame: fails });
    assert.equal((await cluster.push([histogramSeries("a", 7, 10)])).status, 200);
  }
  await cluster.clock.advance(31_000);
  assert.equal((await cluster.push([histogramSeries("b", 6, 12)])).status, 200);
  await assertHistogramsContinued(cluster);
});

test("a retry of histograms leaves no overlap when the only peer has stored the push [slow]", async () => {
  await using cluster = await afterOutage();
  await retryWithoutPeer(cluster, [histogramSeries("a", 7, 10)], [histogramSeries("b", 6, 12)]);
  await assertHistogramsContinued(cluster);
});

async function flushAll(cluster: RealReplicas): Promise<void> {
  for (const id of IDS) await cluster.ingester(id).flush();
}

for (const [shape, pushes] of Object.entries({
  "in one push": [[scrapes("b", 6, 12)]],
  "a row per sample": [scrapes("b", 6, 12).map((sample) => [sample])],
  "a push per sample": scrapes("b", 6, 12).map((sample) => [[sample]]),
  "from the old replica's last scrape": [[scrapes("b", 10, 12)]],
})) {
  test(`a failover just after a flush leaves no overlap: ${shape}`, async () => {
    await using cluster = await afterOutage();
    await flushAll(cluster);
    for (const rows of pushes) {
      const push = ["ahead", "fresh"].flatMap((name) => rows.map((row) => sent("b", name, row)));
      assert.equal((await cluster.push(push)).status, 200);
    }
    for (const id of IDS) {
      assert.deepEqual(await distinct(cluster, "ahead", id), [...scrapes("a", 0, 9), ...CONTINUED]);
      assert.deepEqual(await distinct(cluster, "fresh", id), pushes.flat(2));
    }
  });
}

/** The head may repeat samples of a block. */
async function distinct(cluster: RealReplicas, name: string, id?: string): Promise<Sample[]> {
  return [...new Map(await stored(cluster, name, id))].sort(([a], [b]) => a - b);
}

test("after a flush, a series continues where it stopped, not where the others did", async () => {
  await using cluster = await afterOutage();
  await flushAll(cluster);
  assert.equal((await cluster.push(LAGGING)).status, 200);
  const expected = [...scrapes("a", 0, 6), ...scrapes("b", 7, 12)];
  assert.deepEqual(await distinct(cluster, "behind"), expected);
});

test("last samples that the peers have flushed reach an ingester that missed them", async () => {
  await using cluster = await afterMissedPush();
  await flushAll(cluster);
  assert.equal((await cluster.push(LAGGING)).status, 200);
  assert.deepEqual(await distinct(cluster, "behind"), [...scrapes("a", 0, 6), ...CONTINUED]);
  assert.deepEqual(await distinct(cluster, "unseen"), CONTINUED);
});

for (const last of [9, 12]) {
  test(`after a flush, a backfill into a gap of a block up to scrape ${last} is stored`, async () => {
    await using cluster = await afterOutage();
    await cluster.push([sent("b", "gaps", [...scrapes("b", 0, 4), ...scrapes("b", 9, last)])]);
    await flushAll(cluster);
    await assertFilled(cluster, scrapes("b", 5, 7));
  });
}

/** Replica a's samples up to scrape 10 are over an hour behind the head, so they are stored as late ones. */
async function duringBacklog(old: TimeSeries): Promise<RealReplicas> {
  const cluster = await afterOutage({ outOfOrderTimeWindowMs: 4 * 3_600_000 });
  await cluster.clock.advance(90 * 60_000);
  await cluster.push([namedSeries("other", {}, [[cluster.clock.nowMs(), 1]])]);
  {
    using _ = replace(cluster, ["i-002"], { pushFrame: fails });
    assert.equal((await cluster.push([old])).status, 200);
  }
  await cluster.clock.advance(31_000);
  return cluster;
}

for (const isFlushed of [false, true]) {
  const when = `in a backlog of late samples${isFlushed ? ", after a flush" : ""}`;
  test(`a failover ${when} leaves no overlap [slow]`, async () => {
    await using cluster = await duringBacklog(sent("a", "behind", scrapes("a", 7, 10)));
    if (isFlushed) await flushAll(cluster);
    assert.equal((await cluster.push([sent("b", "behind", scrapes("b", 6, 12))])).status, 200);
    assert.deepEqual(await distinct(cluster, "behind"), [...scrapes("a", 0, 6), ...CONTINUED]);
    const all = [...scrapes("a", 0, 9), ...CONTINUED];
    assert.deepEqual(await distinct(cluster, "behind", "i-000"), all);
  });

  test(`a failover of histograms ${when} leaves no overlap [slow]`, async () => {
    await using cluster = await duringBacklog(histogramSeries("a", 6, 10));
    if (isFlushed) await flushAll(cluster);
    assert.equal((await cluster.push([histogramSeries("b", 6, 12)])).status, 200);
    await assertHistogramsContinued(cluster);
  });
}
