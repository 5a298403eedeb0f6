/** A zero at a start timestamp yields to the real sample of that time, whenever and from wherever that arrives. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { SeededRandom } from "../../src/base/random.ts";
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
async function pushSecond({ ingester }: IngesterFixture): Promise<void> {
  const batch = { ...mixedBatch(SECOND), startAgesMs: Uint32Array.of(15, 15) };
  assert.deepEqual((await ingester.push("t", batch)).rejected, []);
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

for (const place of ["head", "block"] as const) {
  test(`repair replaces a zero in a ${place} with the sample that the replica missed`, async () => {
    const cluster = await RepairCluster.start();
    const fixtureOf = (id: string): IngesterFixture => cluster.node(id).fixture;
    for (const id of "bc") await pushMixed(fixtureOf(id), FIRST);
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

test("a new disk gets the real sample although one peer has a zero there", async () => {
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

async function pushAged(cluster: RepairCluster, id: string, series: MixedSeries): Promise<void> {
  const batch = { ...mixedBatch(series), startAgesMs: Uint32Array.of(17_000) };
  assert.deepEqual((await cluster.node(id).fixture.ingester.push("t", batch)).rejected, []);
}

const ABSENCES: Record<string, (cluster: RepairCluster) => Promise<void>> = {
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
      f: [
        [15_000, 1_200_000],
        [30_000, 5],
      ],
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
  "a minority of its peers is silent": async (cluster) => {
    cluster.unreachable = new Set("bc");
    await cluster.clock.advance(1000);
  },
  "the whole cluster has restarted": async (cluster) => {
    for (const id of "abcde") await cluster.crash(id);
    for (const id of "ba") await cluster.start(id);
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

/** The ingesters that store the zero of RESET, among five. */
async function storingZeros(cluster: RepairCluster): Promise<string[]> {
  const ids = [];
  for (const id of "abcde") {
    await pushAged(cluster, id, RESET);
    if ((await storedIn([cluster.node(id).fixture]))["f"]?.length === 2) ids.push(id);
  }
  return ids;
}

for (const [what, from, to, sizeStoring] of [
  ["a larger shard: only its former members", 3, 4, 3],
  ["no shard any more: only its former members", 4, 0, 4],
  ["a smaller shard: no ingester, as each has new series", 0, 3, undefined],
  ["a shard of the same members: all", 0, 5, 0],
  ["a change that ingesters have not read yet: only the members they know", 3, 3, 3],
] as const) {
  test(`who stores a zero from before ${what}`, async () => {
    const limits = { ingestionTenantShardSize: from };
    const cluster = await RepairCluster.start({ count: 5, limits });
    await cluster.clock.advance(Math.max(0, T + 30_000 - cluster.clock.nowMs()));
    cluster.resizeShard("t", to);
    const members =
      sizeStoring === undefined
        ? []
        : cluster.ring.shard({ tenant: "t", size: sizeStoring }).members;
    assert.deepEqual(
      await storingZeros(cluster),
      members.map(({ instance }) => instance.id).toSorted(),
    );
  });
}

test("a shard size that is set before a tenant's first push costs no zero", async () => {
  const cluster = await RepairCluster.start({ count: 5 });
  await cluster.clock.advance(Math.max(0, T + 30_000 - cluster.clock.nowMs()));
  for (const id of "abcde") cluster.member(id).setState({ tenantFilter: "" });
  cluster.resizeShard("t", 3);
  assert.equal((await storingZeros(cluster)).length, 3);
});

test("a counter that starts after a change of the shard size gets its zero", async () => {
  const cluster = await RepairCluster.start({ count: 5 });
  cluster.resizeShard("t", 3);
  await cluster.clock.advance(60_000);
  const id = cluster.ring.shard({ tenant: "t", size: 3 }).members[0]?.instance.id ?? "";
  const nowMs = cluster.clock.nowMs();
  await pushAged(cluster, id, { f: [[nowMs, 5]] });
  assert.deepEqual((await storedIn([cluster.node(id).fixture]))["f"], [
    [nowMs - 17_000 - T, 0],
    [nowMs - T, 5],
  ]);
});
