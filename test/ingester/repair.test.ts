import assert from "node:assert/strict";
import { test } from "node:test";
import { OpError } from "../../src/base/errors.ts";
import { DeletedTenants } from "../../src/blocks/deleted-tenants.ts";
import { changeDeletions } from "../../src/blocks/deletions/deletions-store.ts";
import { tenantDeletionMark } from "../../src/blocks/layout.ts";
import { incompleteness, planReads } from "../../src/replication/completeness.ts";
import { confirmerOf } from "../../src/replication/deletion-confirmations.ts";
import { exemplarLosses } from "../../src/replication/losses.ts";
import { RepairStateFile } from "../../src/replication/repair/repair-state.ts";
import { histogram } from "../testkit/histograms.ts";
import { MemoryLogger } from "../testkit/loggers.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { meanings, pushMixed, readMixed } from "./histogram-fixture.ts";
import { HOUR_MS, RepairCluster, samples } from "./repair-fixture.ts";

const NOW = 1_700_000_000_000;

async function assertSame(cluster: RepairCluster, id: string, other: string, tenant = "t") {
  const expected = await cluster.read(other, tenant);
  assert.notDeepEqual(expected, {});
  assert.deepEqual(await cluster.read(id, tenant), expected);
}

test("an ingester that was down copies exactly what it missed, with no out-of-order window [slow]", async () => {
  const cluster = await RepairCluster.start();
  await cluster.push("abc", "t", samples("m", 100, [NOW - 3000]));
  await cluster.crash("a");
  await cluster.push("bc", "t", samples("m", 120, [NOW - 2000, NOW - 1000]));
  await cluster.push("b", "t", samples("only_b", 1, [NOW]));
  await cluster.push("c", "new", samples("only_c", 1, [NOW + 300_000]));
  await cluster.start("a");
  await cluster.push("abc", "t", samples("m", 120, [NOW]));
  assert.deepEqual(cluster.safety, { verdict: "wait", reasons: ["a is catching up (0%)"] });
  await cluster.untilSafe();
  await assertSame(cluster, "a", "b");
  await assertSame(cluster, "a", "c", "new");
  assert.equal(await cluster.counted("a", "samples"), 242);

  await cluster.crash("a");
  await cluster.start("a");
  await cluster.untilSafe();
  await assertSame(cluster, "a", "b");
  assert.equal(await cluster.counted("a", "blocks"), 0, "nothing is copied twice");
});

test("after a crash, queries wait for all ingesters until it has caught up", async () => {
  const cluster = await RepairCluster.start();
  await cluster.crash("a");
  await cluster.push("b", "t", samples("m", 1, [NOW]));
  await cluster.start("a");
  const { metadata } = cluster.member("a").instance!;
  cluster.change("a", { metadata: { ...metadata, unverified_ms: String(NOW) } });
  assert.equal(planReads(cluster.ring.view).gaps[0]?.cause, "unverified");
  await cluster.until(() => planReads(cluster.ring.view).gaps.length === 0);
  await assertSame(cluster, "a", "b");
});

test("missed histograms are copied from a block and from a head, and only once", async () => {
  const cluster = await RepairCluster.start();
  const h = Array.from({ length: 8 }, (_, i) => {
    const value = i === 3 ? 0.5 : histogram({ isFloat: i > 5, positiveBuckets: [1 + (i % 5)] });
    return [NOW - 8000 + 1000 * i, value] as const;
  });
  const push = async (ids: string, from: number, to: number) => {
    for (const id of ids) {
      assert.deepEqual(await pushMixed(cluster.node(id).fixture, { h: h.slice(from, to) }), []);
    }
  };
  await push("abc", 0, 2);
  await cluster.crash("a");
  await push("bc", 2, 5);
  for (const id of "bc") await cluster.node(id).fixture.flush();
  await push("bc", 5, 8);
  for (const copied of [6, 0]) {
    await cluster.start("a");
    await cluster.untilSafe();
    assert.deepEqual(await readMixed(cluster.node("a").fixture), meanings({ h }));
    assert.equal(await cluster.counted("a", "samples"), copied);
    await cluster.crash("a");
  }
});

test("a lost disk is refilled from heads and blocks past all limits, and then is no loss [slow]", async () => {
  const limits = { maxGlobalSeriesPerUser: 0, outOfOrderTimeWindowMs: 400 * 24 * HOUR_MS };
  let instanceLimits = {};
  const cluster = await RepairCluster.start({ limits, instanceLimits: () => instanceLimits });
  await cluster.push("abc", "t", samples("m", 70, [NOW - 9 * HOUR_MS, NOW - 5 * HOUR_MS]));
  await cluster.push("ab", "t", samples("not_on_c", 3, [NOW - 5 * HOUR_MS]));
  await cluster.node("a").fixture.flush();
  await cluster.push("abc", "t", samples("m", 70, [NOW, NOW - 300 * 24 * HOUR_MS]));
  await cluster.push("abc", "u", samples("m", 5, [NOW]));
  instanceLimits = { maxSeries: 1, maxTenants: 1 };
  await cluster.replaceDisk("b");
  assert.equal(cluster.ring.view.losses.length, 1);
  await cluster.untilSafe();
  for (const id of "bc") await assertSame(cluster, id, "a");
  await assertSame(cluster, "b", "a", "u");
  assert.deepEqual(cluster.ring.view.losses, []);

  await cluster.replaceDisk("c");
  assert.deepEqual(
    cluster.ring.view.losses.map(({ id }) => id),
    ["c"],
  );
});

test("two disks lost together are refilled, but stay losses", async () => {
  const cluster = await RepairCluster.start();
  await cluster.push("abc", "t", samples("m", 3, [NOW]));
  await cluster.replaceDisk("b");
  await cluster.replaceDisk("c");
  await cluster.untilSafe();
  for (const id of "bc") await assertSame(cluster, id, "a");
  assert.equal(cluster.ring.view.losses.length, 2);
});

for (const isRestored of [true, false]) {
  test(`a loss stays open until peers that ${isRestored ? "were" : "were not"} restored have read the bucket`, async () => {
    const cluster = await RepairCluster.start();
    const warning = () => incompleteness(planReads(cluster.ring.view), []) ?? "";
    for (const id of "bc") cluster.member(id).setState({ recordsUnreadSinceMs: NOW });
    cluster.change("a", { lostDataAtMs: cluster.clock.nowMs() });
    for (const id of "bc") {
      await cluster.clock.advance(5000);
      assert.match(warning(), /may be missing: a.* lost the disk/);
      assert.equal(cluster.safety.verdict, "wait");
      if (isRestored) cluster.change(id, { lostDataAtMs: cluster.clock.nowMs() });
      cluster.member(id).setState({ recordsUnreadSinceMs: undefined });
    }
    await cluster.untilSafe();
    assert.match(warning(), isRestored ? /a, b, c left the ring or lost the disk/ : /^$/);
  });
}

test("flushed members that find their restore in turn do not pass for having all exemplars", async () => {
  const cluster = await RepairCluster.start();
  for (const id of "abc") cluster.member(id).setState({ recordsUnreadSinceMs: NOW });
  for (const id of "abc") {
    cluster.member(id).setState({ goneBeforeMs: 0, recordsUnreadSinceMs: undefined });
    cluster.change(id, { lostDataAtMs: cluster.clock.nowMs() });
    await cluster.clock.advance(5000);
  }
  await cluster.untilSafe();
  assert.equal(incompleteness(planReads(cluster.ring.view), []), undefined);
  assert.ok(exemplarLosses(cluster.ring.descriptor).length >= 2, "a write quorum is still named");
});

test("a lost disk is repaired while no ingester can read the bucket", async () => {
  const cluster = await RepairCluster.start();
  await cluster.replaceDisk("a");
  for (const id of "ab") cluster.member(id).setState({ recordsUnreadSinceMs: NOW });
  assert.equal(incompleteness(planReads(cluster.ring.view), []), undefined);
  await cluster.untilSafe();
  assert.deepEqual(cluster.ring.view.losses, []);
});

for (const [copies, losses] of [
  [2, 2],
  [3, 0],
] as const) {
  test(`at replication factor 5, two lost disks with writes to ${copies} leave ${losses} losses`, async () => {
    const cluster = await RepairCluster.start({ count: 5, replicationFactor: 5 });
    for (const id of "bc") {
      await cluster.replaceDisk(id);
      cluster.member(id).setState({ quorums: [{ copies, zones: 1, untilMs: NOW }] });
    }
    await cluster.untilSafe();
    assert.equal(cluster.ring.view.losses.length, losses);
  });
}

test("only owned series are copied: each ends up on three of five ingesters [slow]", async () => {
  const cluster = await RepairCluster.start({ count: 5 });
  await cluster.push("a", "t", samples("m", 200, [NOW - 3 * HOUR_MS]));
  await cluster.node("a").fixture.flush();
  await cluster.push("a", "t", samples("n", 200, [NOW]));
  await cluster.replaceDisk("e");
  await cluster.untilSafe();
  const copies = new Map<string, number>();
  for (const id of "bcde") {
    const names = Object.keys(await cluster.read(id, "t"));
    assert.ok(names.length > 120 && names.length < 360, `${id} has ${names.length}`);
    for (const name of names) copies.set(name, (copies.get(name) ?? 0) + 1);
  }
  assert.equal(copies.size, 400);
  assert.deepEqual(new Set(copies.values()), new Set([2, 3]));
});

test("a crash at any page loses nothing, and finished tenants are not fetched again [slow]", async () => {
  for (const crashAtPage of [1, 3, 8, 11, 15]) {
    const cluster = await RepairCluster.start({ repair: { blockBytes: 4000 } });
    for (const tenant of "tu") {
      await cluster.push("bc", tenant, samples("m", 150, [NOW - HOUR_MS / 6]));
    }
    await cluster.crash("a");
    const pages: string[] = [];
    const reached = Promise.withResolvers<void>();
    cluster.onPage = async (_from, _to, tenant) => {
      if (pages.push(tenant) === crashAtPage) await reached.promise;
    };
    await cluster.start("a");
    await cluster.until(() => pages.length >= crashAtPage || cluster.safety.verdict === "safe");
    const wasPastFirst = pages.includes("u");
    const crashed = cluster.crash("a");
    reached.resolve();
    await crashed;
    const resumed: string[] = [];
    cluster.onPage = (_from, _to, tenant) => resumed.push(tenant);
    await cluster.start("a");
    await cluster.untilSafe();
    for (const tenant of "tu") await assertSame(cluster, "a", "b", tenant);
    if (crashAtPage === 8) assert.deepEqual([wasPastFirst, resumed[0]], [true, "u"]);
  }
});

test("a peer that cuts its head, or fails, between two pages hides nothing [slow]", async () => {
  const cluster = await RepairCluster.start();
  await cluster.crash("a");
  await cluster.push("b", "t", samples("m", 300, [NOW]));
  await cluster.push("c", "t", samples("n", 300, [NOW]));
  const pages = { b: 0, c: 0 };
  cluster.onPage = async (from) => {
    if (from === "b" && ++pages.b === 2) await cluster.node("b").fixture.ingester.flush();
    if (from === "c" && ++pages.c === 2) throw new OpError("ingester-timeout", "c is slow");
  };
  await cluster.start("a");
  await cluster.until(() => cluster.stateOf("a")?.phase === "waiting");
  assert.deepEqual(cluster.safety.reasons, ["a cannot catch up yet: c is slow"]);
  await cluster.untilSafe();
  assert.equal(Object.keys(await cluster.read("a", "t")).length, 600);
  assert.equal(await cluster.counted("a", "samples"), 600);
});

test("series of a final deletion are not copied from peers that have yet to confirm it [slow]", async () => {
  const cluster = await RepairCluster.start();
  const times = [NOW - 3000, NOW - 2000, NOW - 1000];
  await cluster.push("bc", "t", [...samples("gone", 2, times), ...samples("part", 1, times)]);
  for (const id of "bc") await cluster.node(id).fixture.flush();
  await cluster.clock.advance(1);
  const common = {
    isFinal: true,
    requestedAtMs: NOW,
    maxTimeMs: NOW - 2000,
    minTimeMs: NOW - 2000,
  };
  const part = { ...common, id: "01ARZ3NDEKTSV4RRFFQ69G5FAV", selectors: ["part"] };
  const gone = { ...common, id: "01ARZ3NDEKTSV4RRFFQ69G5FAW", selectors: ["gone"] };
  await changeDeletions(cluster.bucket, "t", () => [
    part,
    { ...gone, minTimeMs: 0, maxTimeMs: NOW },
  ]);
  await cluster.push("bc", "t", samples("gone", 1, [NOW + 60_000]));
  await cluster.replaceDisk("a");
  await cluster.untilSafe();
  const copied = Object.values(await cluster.read("a", "t"));
  assert.deepEqual(
    copied.map((points) => points.map(([timeMs]) => timeMs - NOW)),
    [[60_000], [-3000, -1000]],
  );
  assert.equal(await cluster.counted("a", "samples"), 3, "they are not in the chunks either");
});

const DELETION = {
  ...{ id: "01ARZ3NDEKTSV4RRFFQ69G5FAV", selectors: ["gone"] },
  ...{ requestedAtMs: NOW, minTimeMs: 0, maxTimeMs: NOW },
};

async function withPendingDeletion(): Promise<RepairCluster> {
  const cluster = await RepairCluster.start();
  await cluster.push("bc", "t", [...samples("gone", 1, [NOW]), ...samples("kept", 1, [NOW])]);
  await changeDeletions(cluster.bucket, "t", () => [DELETION]);
  for (const id of "bc") await cluster.node(id).fixture.flush();
  await cluster.replaceDisk("a");
  return cluster;
}

test("series of a pending deletion are copied, since it may be abandoned", async () => {
  const cluster = await withPendingDeletion();
  await cluster.untilSafe();
  await assertSame(cluster, "a", "b");
});

for (const when of ["while their block is written", "right after they are stored"]) {
  test(`repaired samples go if their deletion is confirmed ${when} [slow]`, async () => {
    const cluster = await withPendingDeletion();
    const finish = async (): Promise<void> => {
      await changeDeletions(cluster.bucket, "t", () => [{ ...DELETION, isFinal: true }]);
      const confirmer = confirmerOf(cluster.node("a").fixture.ingester.localData);
      const { signal } = new AbortController();
      assert.deepEqual(await confirmer.confirmDeletions("t", [DELETION.id], signal), [DELETION.id]);
    };
    if (when === "while their block is written") cluster.onWrite = finish;
    await cluster.untilSafe();
    if (when === "right after they are stored") await cluster.node("a").fixture.during(finish());
    assert.match(Object.keys(await cluster.read("a", "t")).join("\n"), /^.*kept.*$/);
  });
}

test("a tenant is copied once its deletion, which no peer has acted on, is taken back [slow]", async () => {
  const cluster = await RepairCluster.start();
  const { bucket, clock } = cluster;
  await new DeletedTenants({ bucket, clock, logger: new MemoryLogger() }).record("t", 1);
  for (const id of "bc") await cluster.node(id).deletedTenants.refresh();
  await cluster.push("bc", "t", samples("m", 2, [NOW]));
  await bucket.put(tenantDeletionMark("t"), new Uint8Array(0));
  await cluster.replaceDisk("a");
  await clock.advance(5000);
  assert.deepEqual(await cluster.read("a", "t"), {});
  await bucket.delete(tenantDeletionMark("t"));
  await cluster.untilSafe();
  await assertSame(cluster, "a", "b");
});

test("a deleted tenant is not copied from a peer that has not heard of the deletion", async () => {
  const cluster = await RepairCluster.start();
  await cluster.push("b", "t", samples("before", 2, [NOW]));
  await cluster.crash("a");
  const { bucket, clock } = cluster;
  await new DeletedTenants({ bucket, clock, logger: new MemoryLogger() }).record("t", NOW);
  await cluster.node("c").deletedTenants.refresh();
  await cluster.push("c", "t", samples("after", 2, [NOW]));
  await cluster.start("a");
  await cluster.untilSafe();
  assert.equal(Object.keys(await cluster.read("b", "t")).length, 2, "b still has it");
  await assertSame(cluster, "a", "c");
});

test("nothing is stored while the bucket cannot say what is deleted", async () => {
  const cluster = await RepairCluster.start();
  await cluster.crash("a");
  await cluster.push("bc", "t", samples("m", 2, [NOW]));
  await cluster.start("a");
  cluster.bucket.before = () => {
    throw new OpError("object-storage-unavailable", "down");
  };
  await cluster.until(() => cluster.stateOf("a")?.phase === "waiting");
  assert.match(cluster.safety.reasons.join(), /cannot check the bucket for series deletions: down/);
  assert.deepEqual(await cluster.read("a", "t"), {});
  cluster.bucket.before = () => undefined;
  await cluster.untilSafe();
  await assertSame(cluster, "a", "b");
});

test("old samples that were missed are found by routine, and reported to the results cache [slow]", async () => {
  const cluster = await RepairCluster.start({ repair: { intervalMs: 10_000 } });
  await cluster.push("bc", "t", samples("import", 2, [NOW - 6 * HOUR_MS]));
  await cluster.clock.advance(12_000);
  await assertSame(cluster, "a", "b");
  const { hours } = await cluster.node("a").fixture.ingester.lateSamples("t");
  assert.deepEqual(
    hours.map(({ startMs }) => startMs),
    [Math.floor(NOW / HOUR_MS - 6) * HOUR_MS],
  );
  await cluster.clock.advance(150_000);
  const bytes = await cluster.counted("a", "receivedBytes");
  await cluster.clock.advance(12_000);
  assert.equal(await cluster.counted("a", "receivedBytes"), bytes, "it is not compared for ever");
});

test("a block of copies does not delay the next cut of the head", async () => {
  const cluster = await RepairCluster.start();
  await cluster.crash("a");
  await cluster.push("bc", "t", samples("m", 1, [NOW]));
  await cluster.start("a");
  await cluster.untilSafe();
  await cluster.push("a", "t", samples("n", 1, [NOW - 4 * HOUR_MS, NOW]));
  await cluster.node("a").fixture.maintain();
  assert.equal(
    cluster.node("a").fixture.ingester.localData.tenants.getLive("t")?.blocks.metas.length,
    2,
  );
});

test("the byte rate is kept [slow]", async () => {
  const cluster = await RepairCluster.start({ repair: { bytesPerSecondMax: 5000 } });
  await cluster.crash("a");
  await cluster.push("bc", "t", samples("m", 400, [NOW]));
  await cluster.start("a");
  const startMs = cluster.clock.nowMs();
  await cluster.until(() => (cluster.stateOf("a")?.percent ?? 0) > 0);
  assert.equal(cluster.stateOf("a")?.phase, "running");
  await cluster.until(() => cluster.safety.verdict === "safe");
  const bytes = await cluster.counted("a", "receivedBytes");
  assert.ok(bytes > 40_000 && bytes / ((cluster.clock.nowMs() - startMs) / 1000) <= 5000);
});

test("it copies from the peers that can serve, and names the one that it waits for", async () => {
  const cluster = await RepairCluster.start();
  await cluster.push("bc", "t", samples("m", 2, [NOW]));
  await cluster.crash("c");
  cluster.onPage = (from) => assert.notEqual(from, "c");
  await cluster.replaceDisk("a");
  await cluster.until(() => cluster.stateOf("a")?.detail === "c does not respond");
  await assertSame(cluster, "a", "b");
  assert.equal(cluster.ring.view.losses.length, 1);
});

test("a damaged state file only repeats the comparison", async () => {
  const cluster = await RepairCluster.start();
  await cluster.push("bc", "t", samples("m", 2, [NOW]));
  const { files } = cluster.node("a").fixture;
  await files.writeFileAtomic("/data/tsdb/~repair/state.json", Buffer.from('{"version":7}'));
  await cluster.crash("a");
  await cluster.start("a");
  await cluster.untilSafe();
  await assertSame(cluster, "a", "b");
});

test("gaps between the samples of a local block are filled, and its own values stay [slow]", async () => {
  const cluster = await RepairCluster.start();
  const [early, missed, late] = [NOW - 3000, NOW - 2000, NOW - 1000];
  await cluster.push("a", "t", [
    ...samples("m", 3000, [early, late]),
    { labels: { __name__: "n" }, samples: [[early, 1]] },
  ]);
  await cluster.node("a").fixture.flush();
  const gaps = samples("m", 3000, [early, missed, late]).filter((_, index) => index % 900 === 0);
  await cluster.push("bc", "t", [
    ...gaps,
    {
      labels: { __name__: "n" },
      samples: [
        [early, 2],
        [late, Number.NaN],
      ],
    },
  ]);
  await cluster.crash("a");
  await cluster.start("a");
  await cluster.untilSafe();
  assert.equal(await cluster.counted("a", "samples"), gaps.length + 1);
  const read = await cluster.node("a").fixture.read("t", { name: "__name__", value: "n" });
  assert.deepEqual(Object.values(read), [
    [
      [early, "1"],
      [late, "NaN"],
    ],
  ]);
});

test("an ingester that was cut off catches up when its peers are heard again", async () => {
  const cluster = await RepairCluster.start();
  cluster.unreachable = new Set(["b", "c"]);
  await cluster.clock.advance(1000);
  await cluster.push("bc", "t", samples("m", 2, [NOW]));
  cluster.unreachable = new Set();
  await cluster.clock.advance(500);
  assert.equal(cluster.safety.verdict, "wait");
  await cluster.untilSafe();
  await assertSame(cluster, "a", "b");
});

test("a state file of version 1 is read, and written again the same", async () => {
  const text =
    '{"version":1,"peers":[["b",1700000001000]],"losses":["1x2y3z"],"closed":[],"resume":{"tenant":"t","start_ms":1699999200000,"peers":[["b",1700000009000]]}}';
  const files = new MemoryFileSystem();
  await files.makeDirectory("/r");
  await files.writeFileAtomic("/r/state.json", Buffer.from(text));
  const state = new RepairStateFile("/r", files, new MemoryLogger());
  await state.load();
  assert.equal(state.comparedUntilMs.get("b"), 1_700_000_001_000);
  await state.save();
  assert.equal(Buffer.from(await files.readFile("/r/state.json")).toString(), text);
});

for (const [limit, tenant, id] of [
  [{ maxSeries: 3 }, "t", "ingester-max-series"],
  [{ maxTenants: 1 }, "u", "ingester-max-tenants"],
  [{ maxIngestionRate: 0.001 }, "t", "ingester-max-ingestion-rate"],
] as const) {
  test(`a restart is not safe while an ingester rejects pushes with ${id} [slow]`, async () => {
    let instanceLimits = {};
    const cluster = await RepairCluster.start({ instanceLimits: () => instanceLimits });
    await cluster.push("abc", "t", samples("m", 3, [NOW]));
    const more = samples("more", 2, [NOW + 1000]);
    await cluster.push("bc", tenant, more);
    await cluster.clock.advance(1000);
    instanceLimits = limit;
    await Promise.allSettled([cluster.node("a").fixture.push(tenant, more)]);
    instanceLimits = {};
    await cluster.clock.advance(100_000);
    assert.deepEqual(cluster.safety, {
      verdict: "wait",
      reasons: [`a has rejected pushes at a limit (${id})`],
    });
    await cluster.untilSafe();
    await assertSame(cluster, "a", "b", tenant);
  });
}

test("a loss is repaired while an ingester is at a limit", async () => {
  const cluster = await RepairCluster.start({ instanceLimits: () => ({ maxSeries: 3 }) });
  await cluster.push("abc", "t", samples("m", 3, [NOW]));
  await cluster.node("a").fixture.push("t", samples("more", 1, [NOW]));
  await cluster.replaceDisk("b");
  await cluster.clock.advance(30_000);
  assert.deepEqual([cluster.ring.view.losses, cluster.safety.verdict], [[], "wait"]);
});
