/** Rule results never make a sender's samples too old. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Registry } from "prom-client";
import { SeededRandom } from "../../src/base/random.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { ReplicatedAppender } from "../../src/replication/push/replicated-appender.ts";
import { decode, encode } from "../../src/tsdb/head/sender-time.ts";
import { forRuleResults } from "../../src/write/appender.ts";
import { newAppenderMetrics } from "../../src/write/metrics.ts";
import { SeriesAppender } from "../../src/write/series.ts";
import { counted, storedIn } from "../distributor/start-fixture.ts";
import { alive, grow, viewOf } from "../ring/fixture.ts";
import { labelsOf, seriesBatch } from "../testkit/series-batch.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { openHead, RANGE } from "../tsdb/head/head-fixture.ts";
import { meanings, mixedBatch, pushMixed, readMixed } from "./histogram-fixture.ts";
import { type FixtureOptions, IngesterFixture } from "./ingester-fixture.ts";
import { RepairCluster, samples } from "./repair-fixture.ts";

const MINUTE = 60_000;
const NOW = 1_700_000_000_000;
const TOO_OLD = ["sample-timestamp-too-old 1"];

/** Minutes before now. */
const ago = (minutes: number): number => NOW - minutes * MINUTE;

const send = (fixture: IngesterFixture, minutes: number, name = "sent") =>
  pushMixed(fixture, { [name]: [[ago(minutes), 1]] });

async function record(fixture: IngesterFixture, timeMs = NOW): Promise<void> {
  const batch = { ...mixedBatch({ rule: [[timeMs, 1]] }), isRuleResult: true };
  assert.deepEqual((await fixture.ingester.push("t", batch)).rejected, []);
}

function restart(fixture: IngesterFixture, options: FixtureOptions, seed = 2) {
  const files = fixture.files.crash(new SeededRandom(seed));
  return IngesterFixture.start({ ...options, files, seed });
}

test("a sender's samples are judged as if there were no rule results", async () => {
  for (const outOfOrderTimeWindowMs of [0, 30 * MINUTE, 120 * MINUTE]) {
    const outcomes = async (hasRule: boolean) => {
      const fixture = await IngesterFixture.start({ limits: { outOfOrderTimeWindowMs } });
      const all = [];
      for (const [at, minutes] of [300, 299, 299, 310, 350, 370, 430, 200, 290, 0, 70].entries()) {
        if (hasRule) await record(fixture, NOW + at);
        all.push(await send(fixture, minutes), await send(fixture, minutes, `new_${at}`));
      }
      return all;
    };
    const expected = await outcomes(false);
    assert.ok(expected.flat().includes("sample-timestamp-too-old 1"));
    assert.deepEqual(await outcomes(true), expected);
  }
});

for (const [source, checkpointBytes] of [
  ["rows", 2 ** 30],
  ["a checkpoint", 1],
] as const) {
  const options = { ingester: { checkpointBytes }, limits: { outOfOrderTimeWindowMs: 0 } };

  test(`a backlog is stored across head cuts and restarts from ${source} [slow]`, async () => {
    let fixture = await IngesterFixture.start(options);
    const minutes = Array.from({ length: 13 }, (_, at) => 600 - 50 * at);
    for (const [at, one] of minutes.entries()) {
      const rows = { f: [[ago(one), at]], h: [[ago(one), counted(at + 1)]] } as const;
      assert.deepEqual(await pushMixed(fixture, rows), []);
      await record(fixture, NOW + at);
      await fixture.maintain();
      if (at === 6) await fixture.flush();
      await record(fixture, NOW + at);
      if (at % 2 === 1) fixture = await restart(fixture, options, at + 1);
    }
    const stored = await storedIn([fixture]);
    assert.deepEqual(
      stored["f"]?.map(([, value]) => value),
      minutes.map((_, at) => at),
    );
    assert.deepEqual(
      stored["h"]?.map(([, value]) => value),
      minutes.map((_, at) => `h${at + 1}`),
    );
  });

  test(`a restart from ${source} keeps the floor, before and after the sender has caught up`, async () => {
    const first = await IngesterFixture.start(options);
    await send(first, 100);
    await record(first);
    await first.maintain();
    const second = await restart(first, options);
    assert.deepEqual(await send(second, 161, "other"), TOO_OLD);
    assert.deepEqual(await send(second, 160, "other"), []);
    await send(second, 0);
    await second.maintain();
    assert.deepEqual(await send(await restart(second, options, 3), 61, "other"), TOO_OLD);
  });

  test(`a head with only rule results has no floor after a restart from ${source}`, async () => {
    const first = await IngesterFixture.start(options);
    await record(first);
    await first.maintain();
    assert.deepEqual(await send(await restart(first, options), 10_000), []);
  });
}

test("a backlog is appended in order, so its counters get their zeros", async () => {
  const fixture = await IngesterFixture.start();
  await send(fixture, 100);
  await record(fixture);
  const batch = { ...mixedBatch({ c: [[ago(99), 5]] }), startAgesMs: Uint32Array.of(10) };
  await fixture.ingester.push("t", batch);
  const expected = meanings({
    c: [
      [ago(99) - 10, 0],
      [ago(99), 5],
    ],
  });
  assert.deepEqual((await readMixed(fixture))["c"], expected["c"]);
});

test("a rebuilt head keeps the sender time, also one that changes during the rebuild [slow]", async () => {
  for (const movesOn of [false, true]) {
    const { head, push, truncate } = await openHead();
    const at = (name: string, timeMs: number) => samples(name, 1, [timeMs]);
    push(samples("ended", 1000, [0]));
    push(samples("live", 2000, [2 * RANGE]));
    const limits = { seriesMax: 0, outOfOrderWindowMs: 0, isRuleResult: true };
    head.append(seriesBatch(at("rule", 100 * RANGE), true), limits);
    const before = head.scan.reader;
    let sentMs = 2 * RANGE;
    await truncate(RANGE, () => {
      if (movesOn) push(at("sent", ++sentMs));
    });
    assert.notEqual(head.scan.reader, before);
    assert.equal(push(at("other", sentMs - RANGE - 1)).acceptedSamples, 0);
    assert.equal(push(at("other", sentMs - RANGE)).acceptedSamples, 1);
  }
});

test("the bytes of the sender time in the WAL", () => {
  for (const [timeMs, hex] of [
    [3000, "05b80b0000000000000101"],
    [Infinity, "05ffffffffffffff7f0101"],
    [-Infinity, "0500000000000000800101"],
  ] as const) {
    assert.equal(Buffer.from(encode(timeMs)).toString("hex"), hex);
    assert.equal(decode(Buffer.from(hex, "hex")), timeMs);
  }
  for (const cut of ["05b80b0000000000000102", "0500000000000000000000"]) {
    assert.equal(decode(Buffer.from(cut, "hex")), undefined);
  }
});

test("nothing more is logged while rule results are behind the senders", async () => {
  const { head, push } = await openHead();
  const limits = { seriesMax: 0, outOfOrderWindowMs: 0, isRuleResult: true };
  const rule = (timeMs: number) =>
    head.append(seriesBatch(samples("rule", 1, [timeMs]), true), limits).senderTime;
  const sender = (timeMs: number) => push(samples("sent", 1, [timeMs])).senderTime;
  assert.deepEqual([sender(10), rule(5), rule(10)], [undefined, undefined, undefined]);
  assert.deepEqual([rule(20), rule(30)], [{ entries: encode(10), isBeforeRows: true }, undefined]);
  assert.deepEqual(sender(20), { entries: encode(20), isBeforeRows: false });
  assert.deepEqual(sender(30), { entries: encode(Infinity), isBeforeRows: false });
});

test("in a cluster, rule results are marked for the ingesters", async (t) => {
  const clock = new TestClock(NOW);
  const instances = grow({ count: 3, tokenCount: 4 });
  const view = viewOf(alive(...instances), { replicationFactor: 3 });
  const fixtures = await Promise.all(instances.map(() => IngesterFixture.start({ clock })));
  const spies = fixtures.map(({ ingester }) => t.mock.method(ingester, "pushFrame"));
  const replicated = new ReplicatedAppender({
    ring: { shard: () => view, changed: async () => false },
    clientFor: ({ instance }) =>
      (fixtures[instances.findIndex(({ id }) => id === instance.id)] as IngesterFixture).ingester,
    clock,
    metrics: newAppenderMetrics(new Registry()),
    remoteTimeoutMs: 2000,
  });
  const append = (name: string, timestampMs: number) =>
    new SeriesAppender(name === "sent" ? replicated : forRuleResults(replicated)).append(
      "t",
      [{ labels: labelsOf({ __name__: name }), samples: [{ timestampMs, value: 1 }] }],
      defaultConfig().limits,
    );
  // Pushes at the same time are joined.
  for (const minutes of [100, 99, 98]) {
    const all = Promise.all([
      append("sent", ago(minutes)),
      ...["a", "b", "c"].map((name) => append(name, NOW - minutes)),
      append("sent", ago(minutes) + 1),
    ]);
    await clock.advance(500);
    assert.deepEqual((await all).flat(), []);
  }
  for (const fixture of fixtures) {
    assert.equal((await storedIn([fixture]))["sent"]?.length, 6);
    assert.deepEqual(await send(fixture, 159, "other"), TOO_OLD);
  }
  const flags = spies.map(({ mock }) => mock.calls.map(({ arguments: [, frame] }) => frame));
  assert.ok(
    flags[0]?.some((frame) => frame[6] === 0x89),
    "rule results are joined",
  );
});

test("an ingester that missed rule results and part of a backlog repairs both, and takes the rest [slow]", async () => {
  const cluster = await RepairCluster.start();
  await cluster.push("abc", "t", samples("m", 3, [ago(100)]));
  for (const id of "abc") await record(cluster.node(id).fixture, NOW - 1);
  await cluster.crash("a");
  for (const id of "bc") await record(cluster.node(id).fixture);
  await cluster.push("bc", "t", samples("m", 3, [ago(99)]));
  await cluster.start("a");
  await cluster.untilSafe();
  await cluster.push("abc", "t", samples("m", 3, [ago(98)]));
  const expected = await cluster.read("b", "t");
  assert.deepEqual(
    Object.values(expected)
      .map(({ length }) => length)
      .sort((a, b) => a - b),
    [2, 3, 3, 3],
  );
  assert.deepEqual(await cluster.read("a", "t"), expected);
});
