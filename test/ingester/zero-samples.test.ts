/** A zero at a start timestamp yields to the real sample of that time, whenever and from wherever that arrives. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { SeededRandom } from "../../src/base/random.ts";
import type { SeriesBatch } from "../../src/rpc/ingester.ts";
import { decodeLastSamples, encodeLastSamples } from "../../src/rpc/last-samples.ts";
import { encodePushFrame } from "../../src/wire/push-frame.ts";
import { counted, storedIn, T } from "../distributor/start-fixture.ts";
import { type MixedSeries, mixedBatch, pushMixed } from "./histogram-fixture.ts";
import { IngesterFixture } from "./ingester-fixture.ts";
import { RepairCluster } from "./repair-fixture.ts";

const FIRST: MixedSeries = { f: [[T, 1000]], h: [[T, counted(1000)]] };
const SECOND: MixedSeries = { f: [[T + 15, 1015]], h: [[T + 15, counted(1015)]] };
const BOTH = {
  f: [
    [0, 1000],
    [15, 1015],
  ],
  h: [
    [0, "h1000"],
    [15, "h1015"],
  ],
};

/** Its start is the time of FIRST. */
async function pushSecond(fixture: IngesterFixture): Promise<void> {
  await pushChecked(fixture, { ...mixedBatch(SECOND), startAgesMs: Uint32Array.of(15, 15) });
}

for (const [source, checkpointBytes] of [
  ["rows", 2 ** 30],
  ["a checkpoint", 1],
] as const) {
  test(`after a restart from ${source}, a late sample replaces a zero but no real 0`, async () => {
    const ingester = { checkpointBytes };
    const before = await IngesterFixture.start({ ingester });
    await pushSecond(before);
    await pushMixed(before, {
      real: [
        [T, 0],
        [T + 15, 3],
      ],
    });
    await before.maintain();
    const files = before.files.crash(new SeededRandom(1));
    const after = await IngesterFixture.start({ files, ingester, seed: 2 });
    assert.deepEqual(await pushMixed(after, FIRST), []);
    assert.equal((await pushMixed(after, { real: [[T, 1]] })).length, 1);
    assert.deepEqual(await storedIn([after]), {
      ...BOTH,
      real: [
        [0, 0],
        [15, 3],
      ],
    });
  });
}

for (const [what, place] of [
  ["zero", "head"],
  ["zero", "block"],
  ["stale marker", "head"],
  ["stale marker", "block"],
]) {
  test(`repair replaces a ${what} in a ${place} with the sample that the replica missed [slow]`, async () => {
    const cluster = await RepairCluster.start();
    const fixtureOf = (id: string): IngesterFixture => cluster.node(id).fixture;
    for (const id of "bc") await pushMixed(fixtureOf(id), FIRST);
    if (what !== "zero") await pushMixed(fixtureOf("a"), { f: [[T, NaN]], h: [[T, NaN]] });
    for (const id of "abc") await pushSecond(fixtureOf(id));
    if (place === "block") await fixtureOf("a").flush();
    for (let restart = 0; restart < 2; restart++) {
      await cluster.crash("a");
      await cluster.start("a");
      await cluster.untilSafe();
      assert.deepEqual(await storedIn([fixtureOf("a")]), BOTH);
      assert.equal(await cluster.counted("a", "samples"), restart === 0 ? 2 : 0);
    }
  });
}

test("a new disk gets the real sample although one peer has a zero there [slow]", async () => {
  for (const [whole, behind] of ["bc", "cb"]) {
    const cluster = await RepairCluster.start({ repair: { blockBytes: 1 } });
    const fixtureOf = (id = ""): IngesterFixture => cluster.node(id).fixture;
    for (const id of ["a", whole]) await pushMixed(fixtureOf(id), FIRST);
    for (const id of ["a", whole, behind]) await pushSecond(fixtureOf(id));
    await cluster.replaceDisk("a");
    await cluster.untilSafe();
    assert.deepEqual(await storedIn([fixtureOf("a")]), BOTH);
  }
});

test("a head puts no zero among samples that have left it for a block", async () => {
  const before = await IngesterFixture.start();
  // The process restarted, and its clock is behind: its start is before its predecessor's last sample.
  await pushMixed(before, { f: [[T + 5, 1000]], h: [[T + 5, counted(1000)]] });
  await before.flush();
  const files = before.files.crash(new SeededRandom(1));
  for (const fixture of [before, await IngesterFixture.start({ files, seed: 2 })]) {
    const batch = mixedBatch({ ...SECOND, later: [[T + 15, 1]] });
    await fixture.ingester.push("t", { ...batch, startAgesMs: Uint32Array.of(15, 15, 9) });
    assert.deepEqual(await storedIn([fixture]), {
      f: [
        [5, 1000],
        [15, 1015],
      ],
      h: [
        [5, "h1000"],
        [15, "h1015"],
      ],
      later: [
        [6, 0],
        [15, 1],
      ],
    });
  }
});

/** A counter's samples after a reset: its start is 2 s before LAST, the last sample of its predecessor. */
const RESET: MixedSeries = { f: [[T + 30_000, 5]] };
const LAST: MixedSeries = { f: [[T + 15_000, 1_200_000]] };

const WITHOUT_ZERO = [
  [15_000, 1_200_000],
  [30_000, 5],
];

async function pushAged(cluster: RepairCluster, id: string, series: MixedSeries): Promise<void> {
  const batch = { ...mixedBatch(series), startAgesMs: Uint32Array.of(17_000) };
  await pushChecked(cluster.node(id).fixture, batch);
}

/** The read of the peers needs the clock to run. */
async function pushChecked(fixture: IngesterFixture, batch: SeriesBatch): Promise<void> {
  const pushed = fixture.ingester.push("t", batch);
  await fixture.during(pushed.then(({ rejected }) => assert.deepEqual(rejected, [])));
}

const ABSENCES: Record<string, (cluster: RepairCluster) => Promise<void>> = {
  "missed one push": async () => {},
  "was down": async (cluster) => {
    await cluster.crash("a");
    await cluster.start("a");
  },
  "has a new disk": (cluster) => cluster.replaceDisk("a"),
  "has repair turned off": async (cluster) => {
    await cluster.crash("a");
    await cluster.start("a", { enabled: false });
    await cluster.clock.advance(60_000);
  },
  "was cut off": async (cluster) => {
    cluster.unreachable = new Set("bc");
    await cluster.clock.advance(1000);
    cluster.unreachable = new Set();
  },
  "takes over from a read-only one": async (cluster) => {
    cluster.change("d", { readOnly: true });
    await cluster.clock.advance(1000);
  },
};

for (const [how, miss] of Object.entries(ABSENCES)) {
  test(`an ingester that ${how} puts no zero among the samples that it lacks`, async () => {
    const cluster = await RepairCluster.start({ count: 4 });
    await cluster.clock.advance(Math.max(0, T + 30_000 - cluster.clock.nowMs()));
    for (const id of "bc") await pushMixed(cluster.node(id).fixture, LAST);
    await miss(cluster);
    for (const id of "abc") await pushAged(cluster, id, RESET);
    assert.deepEqual(await storedIn(Array.from("abc", (id) => cluster.node(id).fixture)), {
      f: WITHOUT_ZERO,
    });
  });
}

const PRESENCES: Record<string, (cluster: RepairCluster) => Promise<void>> = {
  "it has caught up": async (cluster) => {
    for (const id of "abcde") {
      const names = Array.from({ length: 20 }, (_, at) => [`other_${at}`, [[T, 1]]]);
      await pushMixed(cluster.node(id).fixture, Object.fromEntries(names));
    }
    await cluster.replaceDisk("a");
    await cluster.untilSafe();
  },
  "only a peer has restarted": async (cluster) => {
    await cluster.crash("b");
    await cluster.clock.advance(1000);
    await cluster.start("b");
  },
  "one peer is unreachable": async (cluster) => {
    cluster.unreachable = new Set("b");
    await cluster.clock.advance(1000);
  },
  "the whole cluster has restarted": async (cluster) => {
    for (const id of "abcde") await cluster.crash(id);
    for (const id of "bcda") await cluster.start(id);
  },
  "its peers had no samples of the tenant": async (cluster) => {
    await cluster.crash("a");
    for (const id of "bcde") cluster.member(id).setState({ tenantFilter: "" });
    await cluster.start("a");
  },
};

for (const [when, prepare] of Object.entries(PRESENCES)) {
  test(`an ingester stores zeros if ${when}`, async () => {
    const cluster = await RepairCluster.start({ count: 5 });
    await prepare(cluster);
    await pushAged(cluster, "a", RESET);
    assert.deepEqual((await storedIn([cluster.node("a").fixture]))["f"], [
      [13_000, 0],
      [30_000, 5],
    ]);
  });
}

test("an ingester that a new shard gives the series puts no zero among the old shard's samples", async () => {
  const cluster = await RepairCluster.start({ count: 6, limits: { ingestionTenantShardSize: 3 } });
  const shard = cluster.ring.shard({ tenant: "t", size: 3 }).members.map((one) => one.instance.id);
  const former = Array.from("abcdef").filter((id) => !shard.includes(id));
  for (const id of former) await pushMixed(cluster.node(id).fixture, LAST);
  for (const id of shard) await pushAged(cluster, id, RESET);
  const all = Array.from("abcdef", (id) => cluster.node(id).fixture);
  assert.deepEqual(await storedIn(all), { f: WITHOUT_ZERO });
});

test("every replica stores a zero that is due, also just after a rolling restart", async () => {
  const cluster = await RepairCluster.start();
  await cluster.clock.advance(Math.max(0, T + 30_000 - cluster.clock.nowMs()));
  for (const id of "abc") {
    await cluster.crash(id);
    await cluster.start(id);
  }
  const f = [
    [T + 30_000, 5],
    [T + 60_000, 2],
  ] as const;
  const h = f.map(([timeMs, value]) => [timeMs, counted(value)] as const);
  const batch = { ...mixedBatch({ f, h }), startAgesMs: new Uint32Array(4).fill(17_000) };
  for (const id of "abc") {
    const { fixture } = cluster.node(id);
    await pushChecked(fixture, batch);
    const expected = [
      [13_000, 0],
      [30_000, 5],
      [43_000, 0],
      [60_000, 2],
    ];
    assert.deepEqual(await storedIn([fixture]), {
      f: expected,
      h: expected.map(([atMs, value]) => [atMs, `h${value}`]),
    });
  }
});

test("if peers hang, samples are stored in order and without a zero", async (t) => {
  const cluster = await RepairCluster.start();
  for (const id of "bc") {
    t.mock.method(cluster.node(id).fixture.ingester, "lastSamples", () => new Promise(() => {}));
  }
  const { fixture } = cluster.node("a");
  await pushMixed(fixture, { f: [[T, 1]] });
  const first = fixture.ingester.push("t", {
    ...mixedBatch(RESET),
    startAgesMs: Uint32Array.of(17_000),
  });
  const second = fixture.ingester.push("t", mixedBatch({ f: [[T + 45_000, 6]] }));
  await cluster.clock.advance(1000);
  await first;
  assert.deepEqual((await second).rejected, []);
  assert.deepEqual((await storedIn([fixture]))["f"], [
    [0, 1],
    [30_000, 5],
    [45_000, 6],
  ]);
});

test("a replica stores the zero although its peers have appended the next push already", async () => {
  const cluster = await RepairCluster.start();
  const next = { f: [[T + 45_000, 6]], h: [[T + 45_000, counted(6)]] } as const;
  const pushes = [
    { ...mixedBatch({ ...RESET, h: [[T + 30_000, counted(5)]] }), ageMs: 17_000 },
    { ...mixedBatch(next), ageMs: 32_000 },
  ].map((batch) => ({ ...batch, startAgesMs: new Uint32Array(2).fill(batch.ageMs) }));
  for (const id of "abc") {
    const { fixture } = cluster.node(id);
    for (const batch of pushes) await pushChecked(fixture, batch);
    const expected = [
      [13_000, 0],
      [30_000, 5],
      [45_000, 6],
    ];
    assert.deepEqual(await storedIn([fixture]), {
      f: expected,
      h: expected.map(([atMs, value]) => [atMs, `h${value}`]),
    });
  }
});

test("a peer's later sample does not hide the one that rules out the zero", async () => {
  const cluster = await RepairCluster.start();
  for (const id of "bc") {
    await pushMixed(cluster.node(id).fixture, LAST);
    await pushMixed(cluster.node(id).fixture, { f: [[T + 45_000, 6]] });
  }
  await pushAged(cluster, "a", RESET);
  assert.deepEqual(await storedIn([cluster.node("a").fixture]), { f: [[30_000, 5]] });
});

for (const [type, valueOf] of [
  ["float", (count: number) => count],
  ["histogram", counted],
] as const) {
  test(`a peer's ${type} in a closed out-of-order chunk rules out the zero [slow]`, async () => {
    const cluster = await RepairCluster.start({ limits: { outOfOrderTimeWindowMs: 10_800_000 } });
    // A backlog that fills whole chunks, and one older sample after it.
    const timesMs = [...Array.from({ length: 480 }, (_, at) => T + 14_521 + at), T + 1];
    for (const id of "bc") {
      const { fixture } = cluster.node(id);
      await pushMixed(fixture, { f: [[T, valueOf(1)]], ahead: [[T + 7_200_000, 1]] });
      for (const timeMs of timesMs) {
        assert.deepEqual(await pushMixed(fixture, { f: [[timeMs, valueOf(2)]] }), []);
      }
    }
    await pushAged(cluster, "a", { f: [[T + 30_000, valueOf(5)]] });
    const { f } = await storedIn([cluster.node("a").fixture]);
    assert.deepEqual(
      f?.map(([atMs]) => atMs),
      [30_000],
    );
    // The read before an HA failover finds it too.
    const { fixture } = cluster.node("b");
    const frame = encodePushFrame(mixedBatch(RESET));
    const response = fixture.ingester.lastSamples("t", frame);
    await fixture.during(response.then(() => undefined));
    assert.equal(decodeLastSamples(await response, 1)?.[0]?.time, BigInt(T + 15_000));
  });
}

test("a peer finds the time before any given one, wherever its samples are [slow]", async () => {
  const random = new SeededRandom(1);
  const below = (end: number): number => random.uint32() % end;
  const fixture = await IngesterFixture.start({ limits: { outOfOrderTimeWindowMs: 3_600_000 } });
  const stored = new Map(["f", "h", "mixed", "late"].map((name) => [name, new Set<number>()]));
  for (let step = 0; step < 400; step++) {
    if (step === 300) await fixture.flush();
    for (const [name, timesMs] of stored) {
      const timeMs = T + 10 * step - (name === "late" && below(2) === 0 ? 10 * below(50) + 5 : 0);
      const isHistogram = name === "h" || (name === "mixed" && step % 14 < 7);
      await pushMixed(fixture, { [name]: [[timeMs, isHistogram ? counted(1) : 1]] });
      timesMs.add(timeMs);
      const askedMs = T + 10 * step + 10 - 5 * below(step % 2 === 0 ? 6 : 100);
      const batch = { ...mixedBatch({ [name]: [[askedMs, 0]] }), startAgesMs: Uint32Array.of(30) };
      const response = fixture.ingester.lastSamples("t", encodePushFrame(batch));
      await fixture.during(response.then(() => undefined));
      const [found] = decodeLastSamples(await response, 1) ?? [];
      // Times up to the start need not be exact.
      const expected = Math.max(askedMs - 30, ...[...timesMs].filter((one) => one < askedMs));
      assert.equal(Math.max(askedMs - 30, Number(found?.time ?? 0)), expected, `${name} ${step}`);
    }
  }
});

test("a burst of pushes shares one read of the peers, and each gets its own result", async (t) => {
  const cluster = await RepairCluster.start();
  for (const id of "bc") await pushMixed(cluster.node(id).fixture, { f7: [[T + 15_000, 9]] });
  const reads = t.mock.method(cluster.node("b").fixture.ingester, "lastSamples");
  const names = Array.from({ length: 300 }, (_, at) => `f${at}`);
  const { fixture } = cluster.node("a");
  const pushes = names.map((name) => {
    const batch = mixedBatch({ [name]: [[T + 30_000, 5]] });
    return fixture.ingester.push("t", { ...batch, startAgesMs: Uint32Array.of(17_000) });
  });
  await fixture.during(Promise.all(pushes).then(() => undefined));
  const stored = await storedIn([fixture]);
  assert.deepEqual(
    names.filter((name) => stored[name]?.length !== 2),
    ["f7"],
  );
  assert.equal(reads.mock.callCount(), 1);
});

test("a push that waits for the peers is not acknowledged after the flush on shutdown", async (t) => {
  const cluster = await RepairCluster.start();
  const { fixture } = cluster.node("a");
  await pushMixed(fixture, { f: [[T, 1]] });
  const response = Promise.withResolvers<BigInt64Array>();
  for (const id of "bc") {
    t.mock.method(cluster.node(id).fixture.ingester, "lastSamples", () => response.promise);
  }
  const batch = { ...mixedBatch(RESET), startAgesMs: Uint32Array.of(17_000) };
  const refused = assert.rejects(fixture.ingester.push("t", batch), { code: "stopping" });
  await cluster.clock.advance(1);
  // The peers respond when the head has been cut, and the WAL is still open.
  const flush = fixture.ingester.flush.bind(fixture.ingester);
  t.mock.method(fixture.ingester, "flush", async () => {
    await flush();
    response.resolve(encodeLastSamples([undefined]));
    await refused.catch(() => undefined);
  });
  await fixture.during(fixture.ingester.stop({ flush: true }));
  await refused;
});
