/** Samples that a comparison could take for known or deleted. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { OpError } from "../../src/base/errors.ts";
import { changeDeletions, finishDeletions } from "../../src/blocks/deletions/deletions-store.ts";
import { tenantDeletionMark } from "../../src/blocks/layout.ts";
import type { RingDescriptor } from "../../src/ring/descriptor.ts";
import { HOUR_MS, RepairCluster, samples } from "./repair-fixture.ts";

const NOW = 1_700_000_000_000;
const AHEAD_MS = 12 * 60_000;
const DELETION = {
  ...{ id: "01ARZ3NDEKTSV4RRFFQ69G5FAV", selectors: ["m"] },
  ...{ requestedAtMs: NOW, minTimeMs: 0, maxTimeMs: NOW },
};

async function replaceDisks(cluster: RepairCluster, ids: string): Promise<void> {
  for (const id of ids) {
    await cluster.replaceDisk(id);
    await cluster.clock.advance(1000);
    await cluster.untilSafe();
  }
}

const OTHERS = Array.from({ length: 300 }, (_, index) => ({
  ...DELETION,
  id: `01ARZ3NDEKTSV4RRFFQ69G5${String(index).padStart(3, "0")}`,
  selectors: ["other"],
}));

for (const [place, batches] of [
  ["last", [OTHERS, [DELETION]]],
  ["first", [[DELETION], OTHERS]],
] as const) {
  test(`a backfill after the ${place} of many deletions survives the replacement of each disk [slow]`, async () => {
    const cluster = await RepairCluster.start();
    for (const batch of batches) await finishDeletions(cluster.bucket, "t", batch, NOW);
    await cluster.push("abc", "t", samples("m", 5, [NOW - 1000]));
    const pushed = await cluster.read("a", "t");
    await replaceDisks(cluster, "abc");
    for (const id of "abc") assert.deepEqual(await cluster.read(id, "t"), pushed);
  });
}

test("a backfill right after the deletion's end is copied", async () => {
  const cluster = await RepairCluster.start();
  await changeDeletions(cluster.bucket, "t", () => [DELETION]);
  await cluster.push("abc", "t", samples("other", 1, [NOW]));
  await cluster.clock.advance(1000);
  await finishDeletions(cluster.bucket, "t", [DELETION], cluster.clock.nowMs());
  await cluster.push("abc", "t", samples("m", 5, [NOW - 1000]));
  await replaceDisks(cluster, "a");
  assert.deepEqual(await cluster.read("a", "t"), await cluster.read("b", "t"));
});

test("an ingester does not take its deleted samples for those that were written again", async () => {
  const cluster = await RepairCluster.start();
  await cluster.push("a", "t", samples("m", 1, [NOW - 1000]));
  await cluster.node("a").fixture.flush();
  await cluster.crash("a");
  await cluster.clock.advance(1000);
  await finishDeletions(cluster.bucket, "t", [DELETION], cluster.clock.nowMs());
  const again = { labels: { __name__: "m", index: "0" }, samples: [[NOW - 1000, -1]] } as const;
  await cluster.push("bc", "t", [again]);
  await cluster.start("a");
  await cluster.untilSafe();
  assert.deepEqual(Object.values(await cluster.read("a", "t")), [[[NOW - 1000, "-1"]]]);
});

test("copies of a backfill stay although the clock dates them before the deletion's end", async () => {
  const cluster = await RepairCluster.start();
  await finishDeletions(cluster.bucket, "t", [DELETION], NOW + HOUR_MS);
  await cluster.push("abc", "t", samples("m", 5, [NOW - 1000]));
  await replaceDisks(cluster, "a");
  assert.deepEqual(await cluster.read("a", "t"), await cluster.read("b", "t"));
});

const MIDDLE = { ...DELETION, minTimeMs: NOW - 2500, maxTimeMs: NOW - 1500 };

async function timesOn(cluster: RepairCluster, id: string): Promise<number[]> {
  const [points = []] = Object.values(await cluster.read(id, "t"));
  return points.map(([timeMs]) => timeMs - NOW);
}

for (const [isFinal, copied] of [
  [false, [-3000, -2000, -1000]],
  [true, [-3000, -1000]],
] as const) {
  test(`the samples of a pending deletion are ${isFinal ? "left out once it is final" : "copied while it can be abandoned"}`, async () => {
    const cluster = await RepairCluster.start();
    await cluster.push("c", "t", samples("m", 1, [NOW - 3000, NOW - 2000, NOW - 1000]));
    await changeDeletions(cluster.bucket, "t", () => [{ ...MIDDLE, isFinal }]);
    await replaceDisks(cluster, "a");
    assert.deepEqual(await timesOn(cluster, "a"), copied);
  });
}

test("a page that was fetched before a deletion finished is not stored", async (t) => {
  const cluster = await RepairCluster.start();
  await cluster.push("c", "t", samples("m", 1, [NOW - 3000, NOW - 2000, NOW - 1000]));
  const { source, fixture } = cluster.node("c");
  const page = source.page.bind(source);
  const finishing = t.mock.method(source, "page", async (...request: Parameters<typeof page>) => {
    finishing.mock.restore();
    const fetched = await page(...request);
    await changeDeletions(cluster.bucket, "t", () => [{ ...MIDDLE, isFinal: true }]);
    await fixture.ingester.localData.shipping!.confirmDeletions(
      "t",
      [MIDDLE.id],
      new AbortController().signal,
    );
    await finishDeletions(cluster.bucket, "t", [MIDDLE], cluster.clock.nowMs());
    return fetched;
  });
  await replaceDisks(cluster, "a");
  assert.deepEqual(await timesOn(cluster, "a"), [-3000, -1000]);
});

/** "a" compares, the clocks are corrected, and it misses a push. */
async function assertCatchesUp(cluster: RepairCluster, correct: () => void, downMs: number) {
  await cluster.crash("a");
  await cluster.start("a");
  await cluster.untilSafe();
  await cluster.crash("a");
  correct();
  await cluster.push("bc", "t", samples("m", 5, [cluster.clock.nowMs()]));
  await cluster.clock.advance(downMs);
  await cluster.start("a");
  await cluster.untilSafe();
  assert.deepEqual(await cluster.read("a", "t"), await cluster.read("b", "t"));
}

test("an ingester catches up after all clocks have stepped back", async (t) => {
  const cluster = await RepairCluster.start();
  const nowMs = cluster.clock.nowMs.bind(cluster.clock);
  const wrong = t.mock.method(cluster.clock, "nowMs", () => nowMs() + AHEAD_MS);
  await assertCatchesUp(cluster, () => wrong.mock.restore(), 0);
});

test("and after its peers' clocks have, even if they have passed that time again [slow]", async (t) => {
  const cluster = await RepairCluster.start();
  for (const { source } of [cluster.node("b"), cluster.node("c")]) {
    const plan = source.plan.bind(source);
    t.mock.method(source, "plan", async (request: Parameters<typeof plan>[0]) => ({
      ...(await plan(request)),
      nowMs: cluster.clock.nowMs() + AHEAD_MS,
    }));
  }
  await assertCatchesUp(cluster, () => t.mock.restoreAll(), AHEAD_MS);
});

for (const isRestarted of [false, true]) {
  test(`and after it was down for longer than the step, peers restarted ${isRestarted} [slow]`, async (t) => {
    const cluster = await RepairCluster.start();
    const { clock } = cluster;
    const nowMs = clock.nowMs.bind(clock);
    const wrong = t.mock.method(clock, "nowMs", () => nowMs() + 2 * AHEAD_MS);
    const restart = async (id: string): Promise<void> => {
      await cluster.crash(id);
      await cluster.start(id);
      await cluster.untilSafe();
    };
    await restart("a");
    for (const id of isRestarted ? "abc" : "a") await cluster.crash(id);
    wrong.mock.restore();
    for (const id of isRestarted ? "bc" : "") await cluster.start(id);
    await cluster.push("bc", "t", samples("m", 5, [clock.nowMs()]));
    for (const id of "bc") await cluster.node(id).fixture.flush();
    await clock.advance(1000);
    t.mock.method(clock, "nowMs", () => nowMs() + 3 * AHEAD_MS);
    for (const id of isRestarted ? "bc" : "") {
      await cluster.crash(id);
      await cluster.start(id);
    }
    await cluster.start("a");
    await cluster.untilSafe();
    assert.deepEqual(await cluster.read("a", "t"), await cluster.read("b", "t"));

    await clock.advance(31_000);
    await restart("b");
    await restart("a");
    assert.equal(await cluster.counted("a", "receivedBytes"), 0, "a step counts once");
  });
}

test("a corrupt list of one tenant's deletions does not hold up the repair of another", async () => {
  const cluster = await RepairCluster.start();
  for (const tenant of "tu") await cluster.push("abc", tenant, samples("m", 5, [NOW - 1000]));
  await cluster.bucket.put("t/series-deletions-finished.json", Buffer.from("{"));
  await cluster.replaceDisk("a");
  await cluster.clock.advance(10_000);
  assert.equal(cluster.safety.verdict, "wait");
  assert.deepEqual(await cluster.read("a", "u"), await cluster.read("b", "u"));
});

test("a deleted tenant that a peer still has does not hold up the repair of another", async () => {
  const cluster = await RepairCluster.start();
  await cluster.push("abc", "u", samples("m", 5, [NOW - 1000]));
  // As after an outage of its bucket, b has data that is dated after the deletion.
  await cluster.bucket.put(`__mimir_cluster/muninn-deleted-tenants/t@${NOW}`, new Uint8Array(0));
  await cluster.node("b").deletedTenants.refresh();
  await cluster.push("b", "t", samples("m", 5, [NOW - 1000]));
  await cluster.bucket.put(tenantDeletionMark("t"), new Uint8Array(0));
  await cluster.replaceDisk("a");
  await cluster.clock.advance(10_000);
  assert.match(cluster.safety.reasons.join(), /a cannot catch up yet: a peer still has tenant t/);
  assert.deepEqual(await cluster.read("a", "u"), await cluster.read("b", "u"));
});

test("while a tenant waits on every peer, one that was copied before it is compared again [slow]", async () => {
  const cluster = await RepairCluster.start();
  await cluster.push("abc", "s", samples("m", 5, [NOW - 2000]));
  await cluster.bucket.put(`__mimir_cluster/muninn-deleted-tenants/t@${NOW}`, new Uint8Array(0));
  for (const id of "bc") await cluster.node(id).deletedTenants.refresh();
  await cluster.push("bc", "t", samples("m", 5, [NOW - 1000]));
  await cluster.bucket.put(tenantDeletionMark("t"), new Uint8Array(0));
  await cluster.replaceDisk("a");
  await cluster.clock.advance(10_000);
  assert.deepEqual(await cluster.read("a", "s"), await cluster.read("b", "s"));
  await cluster.push("bc", "s", samples("m", 5, [NOW - 1000]));
  await cluster.clock.advance(30_000);
  assert.match(cluster.safety.reasons.join(), /a cannot catch up yet: a peer still has tenant t/);
  assert.deepEqual(await cluster.read("a", "s"), await cluster.read("b", "s"));
});

test("exemplars that must wait do not hold up those of another tenant", async () => {
  const restored = new Set<string>();
  let held = "";
  const cluster = await RepairCluster.start({
    exemplarsOf: (id) => ({
      tenantNames: () => ["t", "u"],
      repairPage: () => ({ createdAtMs: 0, records: [] }),
      restore: async (tenant) => {
        if (tenant === held) throw new OpError("unavailable", `tenant ${tenant} is on hold`);
        restored.add(`${id} ${tenant}`);
      },
    }),
  });
  restored.clear();
  held = "t";
  await cluster.replaceDisk("a");
  await cluster.clock.advance(10_000);
  assert.match(cluster.safety.reasons.join(), /a cannot catch up yet: tenant t is on hold/);
  assert.ok(restored.has("a u"));
  held = "";
  await cluster.untilSafe();
  assert.ok(restored.has("a t"));
});

test("an ingester whose clock is hours ahead of a peer's closes no loss [slow]", async (t) => {
  const cluster = await RepairCluster.start();
  await cluster.push("abc", "t", samples("m", 5, [NOW - 1000]));
  const update = cluster.ring.update.bind(cluster.ring);
  const behind = t.mock.method(cluster.ring, "update", (ring: RingDescriptor, nowMs: number) => {
    const heartbeatMs = nowMs - 14 * HOUR_MS;
    update(new Map([...ring].map(([id, one]) => [id, { ...one, heartbeatMs }])), nowMs);
  });
  await cluster.replaceDisk("a");
  await cluster.clock.advance(30_000);
  assert.equal(cluster.ring.view.losses.length, 1);
  behind.mock.restore();
  cluster.change("a", {});
  await cluster.untilSafe();
  assert.equal(cluster.ring.view.losses.length, 0);
});
