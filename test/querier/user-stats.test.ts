import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { OpError } from "../../src/base/errors.ts";
import {
  allUserStats,
  type RingUserStats,
} from "../../src/querier/sources/ingesters/user-stats.ts";
import { withState } from "../../src/replication/state.ts";
import { RingView } from "../../src/ring/ring-view.ts";
import type { UserStats } from "../../src/storage/label-statistics.ts";
import { alive, grow, NOW_MS, viewOf } from "../ring/fixture.ts";
import { type RingFixture, ringFixture, type TestMember } from "./ring-fixture.ts";

function stats(tenant: string, seriesCount: number, samplesPerSecond: number): UserStats {
  return { tenant, seriesCount, samplesPerSecond };
}

function ringOf(...members: readonly Partial<TestMember>[]): RingFixture {
  return ringFixture(members.map((member, i) => ({ id: `i-${i}`, ...member })));
}

function statsOf(ring: RingFixture, signal?: AbortSignal): Promise<RingUserStats> {
  return allUserStats({ view: () => ring.view, clock: ring.clock }, ring.clientFor, signal);
}

const FAILS = { behaviour: { kind: "fails", afterMs: 0 } } as const;

/** Each member reports this many series of tenant "a". */
function holding(seriesCount: number, ...members: readonly Partial<TestMember>[]): RingFixture {
  const ring = ringOf(...members);
  for (const i of members.keys()) ring.ingester(`i-${i}`).userStats = [stats("a", seriesCount, 0)];
  return ring;
}

test("sums over all ingesters, each series and sample once", async () => {
  const ring = ringOf({}, {}, {}, {});
  ring.ingester("i-0").userStats = [stats("b", 10, 5), stats("a", 1, 1)];
  ring.ingester("i-1").userStats = [stats("b", 9, 4)];
  ring.ingester("i-3").userStats = [stats("a", 1, 1), stats("b", 11, 6)];
  assert.deepEqual(await statsOf(ring), {
    // i-3 alone has 11 series of "b".
    stats: [stats("a", 1, 2 / 3), stats("b", 11, 5)],
    warnings: [],
  });
});

test("fewer ingesters than replicas hold fewer copies", async () => {
  const ring = ringOf({}, {});
  for (const id of ["i-0", "i-1"]) ring.ingester(id).userStats = [stats("a", 7, 1)];
  assert.deepEqual(await statsOf(ring), {
    stats: [stats("a", 7, 1)],
    warnings: [],
  });
});

test("an empty ring has no tenants", async () => {
  const ring = ringOf();
  assert.deepEqual((await statsOf(ring)).stats, []);
});

test("with one ingester missing the figures are estimates that name it", async () => {
  for (const [ring, fault] of [
    [holding(100, {}, FAILS, {}), "ACTIVE): connection refused"],
    [holding(100, {}, { isAlive: false }, {}), "UNHEALTHY): not queried"],
    // Of four, each holds three quarters until the ring knows, and then all.
    [holding(75, {}, FAILS, {}, {}), "ACTIVE): connection refused"],
    [holding(100, {}, { isAlive: false }, {}, {}), "UNHEALTHY): not queried"],
  ] as const) {
    const found = await statsOf(ring);
    assert.deepEqual(found.stats, [stats("a", 100, 0)]);
    assert.deepEqual(found.warnings, [
      `these figures are estimates, not every ingester responded - i-1 (i-1.example:9095, ${fault}`,
    ]);
  }
});

test("an estimate counts the copies in the tenant's own shard", async () => {
  const ring = ringOf({}, {}, { isAlive: false }, {}, {}, {});
  for (const id of ["i-0", "i-1"]) ring.ingester(id).userStats = [stats("a", 100, 0)];
  for (const id of ["i-3", "i-4", "i-5"]) ring.ingester(id).userStats = [stats("b", 100, 0)];
  const { members } = ring.view;
  const shards = new Map([
    ["a", ring.view.subset(members.slice(0, 3))],
    ["b", ring.view.subset(members.slice(3))],
  ]);
  const view = (tenant = ""): RingView => shards.get(tenant) ?? ring.view;
  const found = await allUserStats({ view, clock: ring.clock }, ring.clientFor);
  assert.deepEqual(found.stats, [stats("a", 100, 0), stats("b", 100, 0)]);
});

test("an ingester that hangs is given up a few seconds after the others answered", async () => {
  const ring = holding(100, {}, { behaviour: { kind: "hangs" } }, {});
  const asked = statsOf(ring);
  await setImmediate();
  await ring.clock.advance(3000);
  assert.match((await asked).warnings.join(), /i-1 .*request timed out/);
  assert.equal(ring.runningCount(), 0);
});

test("two missing ingesters fail it, by name", async () => {
  await assert.rejects(statsOf(ringOf({}, FAILS, { isAlive: false })), {
    code: "too-many-unhealthy-instances",
    message: /i-1 \(.*ACTIVE\): connection refused; i-2 \(.*UNHEALTHY\): not queried$/,
  });
  await assert.rejects(statsOf(ringOf(FAILS)), { code: "too-many-unhealthy-instances" });
});

test("whoever goes away is not waited for", async () => {
  const ring = ringOf({ behaviour: { kind: "hangs" } }, {});
  const client = new AbortController();
  const gone = new OpError("canceled", "gone");
  const asked = statsOf(ring, client.signal);
  client.abort(gone);
  await assert.rejects(asked, (error) => error === gone);
  assert.equal(ring.runningCount(), 0);
});

test("two lost disks are named until the loss is past the ingesters' retention", async () => {
  const { members, options } = viewOf(alive(...grow({ count: 3, tokenCount: 4 })));
  const losses = ["i-000", "i-001"].map((id) => ({ id, zone: "", lostDataAtMs: NOW_MS }));
  const view = new RingView(members, options, { losses });
  const warning = async (sinceMs: number): Promise<string> => {
    const ring = { view: () => view, clock: ringOf().clock, retainedSinceMs: () => sinceMs };
    return (await allUserStats(ring, () => ({ allUserStats: async () => [] }))).warnings.join();
  };
  assert.match(await warning(NOW_MS - 1), /i-000, i-001 left the ring or lost the disk/);
  assert.equal(await warning(NOW_MS), "");
});

test("one lost disk makes the figures estimates", async () => {
  const ring = holding(100, {}, { changes: { lostDataAtMs: NOW_MS } }, {});
  assert.match((await statsOf(ring)).warnings.join(), /estimates.* i-1 /);
});

test("an outdated ring is refreshed and read again, or named in a warning", async () => {
  const { view: whole, clock, clientFor } = holding(50, {}, {}, {}, {}, {}, {});
  let view = whole.subset(whole.members.slice(0, 3));
  const read = (catchUpWith: () => Promise<boolean>): Promise<RingUserStats> =>
    allUserStats({ view: () => view, clock, catchUpWith }, clientFor);
  assert.match((await read(async () => false)).warnings.join(), /view of the ring is older/);
  const found = await read(async () => ((view = whole), true));
  assert.deepEqual([found.stats, found.warnings], [[stats("a", 100, 0)], []]);
});

test("with more ingesters than replicas, any gap or spill-over makes the figures estimates", async () => {
  const flushed = { lostDataAtMs: NOW_MS, metadata: withState({}, { goneBeforeMs: 0 }) };
  const unverified = { metadata: withState({}, { unverifiedMs: NOW_MS }) };
  for (const changes of [flushed, unverified, { readOnly: true }, { state: "LEAVING" } as const]) {
    const warning = async (...others: Partial<TestMember>[]): Promise<string> =>
      (await statsOf(holding(75, { changes }, ...others))).warnings.join();
    assert.match(await warning({}, {}, {}), /estimates.* i-0 /, JSON.stringify(changes));
    // Each of three has every series, and no count is below that of one ingester.
    assert.equal(await warning({}, {}), "");
  }
});

test("with more ingesters than replicas, a repaired loss leaves estimates for the look-back", async () => {
  const warnings = async (ring: RingFixture, sinceMs: number): Promise<string> => {
    const losses = () => [{ id: "i-0", zone: "", lostDataAtMs: 100 }];
    const deps = {
      view: () => ring.view,
      clock: ring.clock,
      losses,
      retainedSinceMs: () => sinceMs,
    };
    return (await allUserStats(deps, ring.clientFor)).warnings.join();
  };
  assert.match(await warnings(ringOf({}, {}, {}, {}), 99), /estimates and may be too low: .* i-0/);
  assert.equal(await warnings(ringOf({}, {}, {}, {}), 100), "");
  assert.equal(await warnings(ringOf({}, {}, {}), 99), "");
});
