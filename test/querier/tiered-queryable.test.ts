/** Ingesters and bucket as one store: who is asked for what, and what is said when something is missing. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { OpError } from "../../src/base/errors.ts";
import { SeededRandom } from "../../src/base/random.ts";
import { newUlid } from "../../src/base/ulid.ts";
import { MemoryQueryable, type TestSeries, testSeries } from "../testkit/memory-queryable.ts";
import { indexed, samplesOf, TieredFixture } from "./blocks/fixture.ts";
import { LABELS_ALL, SELECT_ALL } from "./ring-fixture.ts";

/** Series "m" with a sample each 10 ms. */
const samples = (fromMs: number, toMs: number): TestSeries[] => [
  testSeries(
    { __name__: "m" },
    fromMs,
    10,
    Array.from({ length: (toMs - fromMs) / 10 }, () => 1),
  ),
];
const times = (fromMs: number, toMs: number): number[] =>
  Array.from({ length: (toMs - fromMs) / 10 }, (_, i) => fromMs + i * 10);

/** Blocks for [0, 100) and [100, 200), ingesters from 150 on. */
function fixture(): { store: TieredFixture; ingester: MemoryQueryable } {
  const ingester = new MemoryQueryable({ t: samples(150, 300) });
  const store = new TieredFixture([ingester]);
  store.completeSinceMs = 160;
  store.add(indexed("old", 0, 100), samples(0, 100));
  store.add(indexed("new", 100, 200), samples(100, 200));
  return { store, ingester };
}

const range = (minTimeMs: number, maxTimeMs: number) => ({ ...SELECT_ALL, minTimeMs, maxTimeMs });

test("the bucket is read up to where ingesters have everything, each block once", async () => {
  const { store } = fixture();
  const set = await store.queryable.select("t", range(0, 1000));
  assert.deepEqual(samplesOf(set), new Map([["m", times(0, 300)]]));
  assert.deepEqual(store.gateways.flatMap(({ asked }) => asked).sort(), ["new", "old"]);
});

test("what ingesters have is not asked of the bucket", async () => {
  const { store } = fixture();
  store.indexFailure = new OpError("object-storage-unavailable", "down");
  const set = await store.queryable.select("t", range(160, 1000));
  assert.equal(samplesOf(set).get("m")?.at(-1), 290);
});

test("without a bucket the last hours are answered with a warning, and what is older is not", async () => {
  const { store } = fixture();
  store.indexFailure = new OpError("object-storage-unavailable", "down");
  store.retainedSinceMs = 100;
  const { warnings } = await store.queryable.select("t", range(100, 1000));
  assert.match(warnings?.join() ?? "", /^samples .* may be missing: down$/);
  await assert.rejects(store.queryable.select("t", range(99, 1000)), { message: "down" });
});

test("a gateway that fails or lacks a block is replaced by another", async () => {
  const { store } = fixture();
  store.gateways[0].blocks.delete("old");
  const lacking = await store.queryable.select("t", range(0, 1000));
  assert.deepEqual(samplesOf(lacking).get("m"), times(0, 300));
  store.gateways[0].failure = new OpError("unavailable", "connection refused");
  const failing = await store.queryable.select("t", range(0, 1000));
  assert.deepEqual(samplesOf(failing).get("m"), times(0, 300));
});

test("a query that was given up asks nobody else", async () => {
  const { store } = fixture();
  const [first, second] = store.gateways;
  first.failure = new OpError("canceled", "the client has gone");
  await assert.rejects(store.queryable.select("t", range(0, 1000)), { code: "canceled" });
  assert.deepEqual(second.asked, []);
});

test("a block that nobody can read: an error that names it, or a warning with the time that is missing", async () => {
  const { store } = fixture();
  store.gateways[0].damaged.set("old", "index: the checksum is wrong");
  await assert.rejects(
    store.queryable.select("t", range(0, 1000)),
    (error) =>
      error instanceof OpError &&
      error.code === "store-consistency-check-failed" &&
      error.message.includes("block old (gateway-1: index: the checksum is wrong)"),
  );
  const partial = await store.queryable.select("t", { ...range(0, 1000), partial: "accepted" });
  assert.deepEqual(samplesOf(partial).get("m"), times(100, 300));
  assert.deepEqual(partial.warnings, [
    "samples from 1970-01-01T00:00:00.000Z to 1970-01-01T00:00:00.099Z may be missing: block old (gateway-1: index: the checksum is wrong)",
  ]);
  const warnings: string[] = [];
  const warn = (text: string): void => void warnings.push(text);
  await store.queryable.labelNames("t", { ...LABELS_ALL, partial: "accepted", warn });
  assert.equal(warnings.length, 1);
});

test("a block of which nobody can tell the time is named in each answer that it may belong to", async () => {
  const { store } = fixture();
  const ulid = newUlid(120, new SeededRandom(1));
  store.index = { ...store.index, damagedBlocks: [{ ulid, message: "meta.json is no JSON" }] };
  const set = await store.queryable.select("t", range(0, 1000));
  assert.deepEqual(samplesOf(set).get("m"), times(0, 300));
  assert.deepEqual(set.warnings, [`samples of block ${ulid} may be missing: meta.json is no JSON`]);
  assert.deepEqual((await store.queryable.select("t", range(130, 1000))).warnings, set.warnings);
});

test("blocks that were compacted and deleted since the index was read are read in their new shape", async () => {
  const { store } = fixture();
  const merged = indexed("merged", 0, 200, { compactionLevel: 2 });
  store.newIndex = { blocks: [merged], deletionMarks: [], updatedAtMs: 1 };
  for (const { blocks } of store.gateways) {
    blocks.clear();
    blocks.set("merged", samples(0, 200));
  }
  const set = await store.queryable.select("t", range(0, 1000));
  assert.deepEqual(samplesOf(set).get("m"), times(0, 300));
  assert.equal(set.warnings, undefined);
});

test("samples count once where some blocks are gone, and the others have coarser successors now", async () => {
  const { store } = fixture();
  const coarse = indexed("coarse", 0, 200, { resolutionMs: 60 });
  store.newIndex = { blocks: [coarse], deletionMarks: [], updatedAtMs: 1 };
  for (const { blocks } of store.gateways) {
    blocks.delete("old");
    blocks.set("coarse", [testSeries({ __name__: "m" }, 59, 60, [6, 6, 6])]);
  }
  const set = await store.queryable.select("t", range(0, 140));
  assert.deepEqual(samplesOf(set).get("m"), [59, 119, 179]);
});

test("an expired block leaves no hole while it is deleted: its coarser copy is read once it is gone", async () => {
  const { store } = fixture();
  const coarse = indexed("coarse", 0, 100, { resolutionMs: 50 });
  store.add(coarse, [testSeries({ __name__: "m" }, 49, 50, [5, 5])]);
  store.mark("old");
  for (const { blocks } of store.gateways) blocks.delete("old");
  const set = await store.queryable.select("t", range(0, 1000));
  assert.deepEqual(samplesOf(set).get("m"), [49, 99, ...times(100, 300)]);
});

test("a marked block is not read beside its successor, and nobody misses it", async () => {
  const { store } = fixture();
  store.add(indexed("merged", 0, 200, { compactionLevel: 2 }), samples(0, 200));
  store.add(indexed("expired", -100, 0), []);
  for (const ulid of ["old", "new"]) store.mark(ulid, ["merged"]);
  store.mark("expired");
  for (const { blocks } of store.gateways) blocks.delete("expired");
  const set = await store.queryable.select("t", range(-100, 1000));
  assert.deepEqual(samplesOf(set).get("m"), times(0, 300));
  const asked = new Set(store.gateways.flatMap((gateway) => gateway.asked));
  assert.deepEqual([...asked].sort(), ["expired", "merged"]);
});

test("old data does not depend on ingesters, but the doubt is told", async () => {
  const failing = new MemoryQueryable({});
  failing.select = () =>
    Promise.reject(new OpError("too-many-unhealthy-instances", "two are dead"));
  const store = new TieredFixture([failing]);
  store.completeSinceMs = 160;
  store.add(indexed("old", 0, 100), samples(0, 100));
  const set = await store.queryable.select("t", range(0, 99));
  assert.deepEqual(samplesOf(set).get("m"), times(0, 100));
  assert.match(set.warnings?.[0] ?? "", /not uploaded yet may be missing: two are dead/);
  await assert.rejects(store.queryable.select("t", range(0, 200)), /two are dead/);
});

test("a query of the present fails without ingesters, also while the ring is new", async () => {
  const failing = new MemoryQueryable({});
  failing.select = () =>
    Promise.reject(new OpError("too-many-unhealthy-instances", "two are dead"));
  const store = new TieredFixture([failing]);
  [store.freshSinceMs, store.completeSinceMs] = [150, 1000];
  store.add(indexed("old", 0, 100), samples(0, 100));
  await assert.rejects(store.queryable.select("t", range(0, 200)), /two are dead/);
  assert.equal((await store.queryable.select("t", range(0, 149))).warnings?.length, 1);
});

test("statistics say what came from where", async () => {
  const { store } = fixture();
  const reads: unknown[] = [];
  await store.queryable.select("t", { ...range(0, 1000), observe: (read) => reads.push(read) });
  assert.deepEqual(
    new Set(reads),
    new Set([
      {
        source: "ingesters",
        series: 1,
        chunks: 1,
        chunkBytes: 240,
        blocks: [],
        resolutionsMs: [],
        bucketRequests: 0,
        bucketBytes: 0,
      },
      {
        source: "blocks",
        series: 1,
        chunks: 2,
        chunkBytes: 320,
        blocks: ["old", "new"],
        resolutionsMs: [0],
        bucketRequests: 2,
        bucketBytes: 10,
      },
    ]),
  );
});

test("blocks without a series of the shard are not read", async () => {
  const store = new TieredFixture([new MemoryQueryable({})]);
  store.completeSinceMs = 1000;
  for (const index of [1, 2, 3, 4]) {
    store.add(indexed(`${index}`, 0, 100, { compactorShardId: `${index}_of_4` }), []);
  }
  store.add(indexed("unsplit", 0, 100), []);
  const labels = { replica: "a" };
  store.add(indexed("external", 0, 100, { compactorShardId: "1_of_4", labels }), []);
  await store.queryable.select("t", { ...range(0, 100), shard: { index: 1, count: 2 } });
  const asked = store.gateways.flatMap((gateway) => gateway.asked).sort();
  assert.deepEqual(asked, ["2", "4", "external", "unsplit"]);
});

/** One uploaded block, [0, 100), of which the ingester skips its copy if it is listed. It also has `late`. */
function withUpload(late: readonly TestSeries[] = []) {
  const [head, whole] = [late, [...samples(0, 100), ...late]].map(
    (series) => new MemoryQueryable({ t: series }),
  ) as [MemoryQueryable, MemoryQueryable];
  const listed: string[] = [];
  const select: MemoryQueryable["select"] = (tenant, request) => {
    const ulids = request.hints?.listedBlocks?.ulids.join() ?? "";
    listed.push(ulids);
    return (ulids === "" ? whole : head).select(tenant, request);
  };
  const store = new TieredFixture([Object.assign(new MemoryQueryable({}), { select })]);
  store.completeSinceMs = 2000;
  store.add(indexed("up", 0, 100, { isIngested: true }), samples(0, 100));
  return { store, listed };
}

test("ingesters skip the uploaded blocks that the plan covers, and still give late samples", async () => {
  const late = [testSeries({ __name__: "late" }, 5, 10, [1])];
  const { store, listed } = withUpload(late);
  const expected = new Map([
    ["late", [5]],
    ["m", times(0, 100)],
  ]);
  assert.deepEqual(samplesOf(await store.queryable.select("t", range(0, 1000))), expected);
  store.add(indexed("merged", 0, 200, { compactionLevel: 2 }), samples(0, 100));
  store.mark("up", ["merged"]);
  assert.deepEqual(samplesOf(await store.queryable.select("t", range(0, 1000))), expected);
  assert.deepEqual(listed, ["up", "up"]);
});

test("an ingester's copy is read where the bucket's is leaving, damaged or not in the plan", async () => {
  const changes: ((store: TieredFixture) => void)[] = [
    (store) => store.mark("up"),
    (store) => (store.index = { ...store.index, damagedBlocks: [{ ulid: "x", message: "lost" }] }),
    (store) => {
      store.add(indexed("half", 0, 50, { compactionLevel: 2 }), samples(0, 50));
      store.mark("up", ["half"]);
    },
  ];
  for (const change of changes) {
    const { store, listed } = withUpload();
    change(store);
    const set = await store.queryable.select("t", range(0, 1000));
    assert.deepEqual([listed, samplesOf(set).get("m")], [[""], times(0, 100)]);
  }
});

test("ingesters are asked again if a listed block turns out to be missing", async () => {
  const { store, listed } = withUpload();
  store.add(indexed("other", 100, 200), samples(100, 200));
  for (const { blocks } of store.gateways) blocks.delete("up");
  const request = { ...range(0, 1000), partial: "accepted", labelsWanted: [] } as const;
  const set = await store.queryable.select("t", request);
  assert.deepEqual([listed, samplesOf(set)], [["up", ""], new Map([["m", times(0, 200)]])]);
});
