/** A few runs, and proof that the simulator replays and that it notices. `npm run sim` does many. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { LocalBlocks } from "../../src/ingester/local-blocks.ts";
import { Shipping } from "../../src/ingester/shipping.ts";
import { RingMember } from "../../src/replication/ring-member.ts";
import { SILENT } from "../testkit/loggers.ts";
import { planDeletionRun, runDeletion } from "./deletion-run.ts";
import { planFaults, planRun, type RunPlan } from "./plan.ts";
import { run, runPlan } from "./run.ts";
import { PEACE } from "./scenario.ts";

for (const seed of [8, 23, 40]) {
  test(`seed ${seed}: nothing acknowledged is lost, the cluster finds itself again${seed === 8 ? "" : " [slow]"}`, async () => {
    const { faults, acknowledged } = await runPlan(planFaults(seed), SILENT);
    assert.deepEqual(faults, []);
    assert.ok(acknowledged > 0);
  });
}

for (const seed of [3, 6, 7, 498]) {
  const plan = planDeletionRun(seed);
  test(`a series deletion ends, and nothing returns: ${plan.hazard}, seed ${seed} [slow]`, async () => {
    assert.deepEqual(await runDeletion(plan, SILENT), []);
  });
}

test("a deletion that no ingester applies is noticed [slow]", async (t) => {
  t.mock.method(LocalBlocks.prototype, "addTombstones", async () => undefined);
  assert.match((await runDeletion(planDeletionRun(3), SILENT)).join(), /has the deleted sample/);
});

test("a confirmation that does not wait for a running upload is noticed [slow]", async (t) => {
  function confirm(this: Shipping, tenant: string, ids: readonly string[], signal: AbortSignal) {
    return this.deletions.confirm(tenant, ids, signal);
  }
  t.mock.method(Shipping.prototype, "confirmDeletions", confirm);
  assert.match((await runDeletion(planDeletionRun(2), SILENT)).join(), /has the deleted sample/);
});

test("a seed replays exactly [slow]", async () => {
  const first = await run(11, SILENT);
  const second = await run(11, SILENT);
  assert.deepEqual(second, first);
});

test("in peace no push fails and no query is refused [slow]", async () => {
  const report = await runPlan(PEACE, SILENT);
  assert.deepEqual(report.faults, []);
  assert.equal(report.failedPushes, 0);
  assert.equal(report.failedReads, 0);
});

test("a rolling restart fails no push and no query [slow]", async () => {
  const faults = [{ atMs: 2_000, kind: "rolling-restart", pauseMs: 0 }] as const;
  const report = await runPlan({ ...PEACE, faults }, SILENT);
  assert.deepEqual(report.faults, []);
  assert.equal(report.failedPushes, 0);
  assert.equal(report.failedReads, 0);
});

test("all processes go down, one loses its disk and is back first: no query lacks anything [slow]", async () => {
  // Others did not hear of some of the samples.
  const faults = [
    { atMs: 1_000, kind: "partition", nodes: [2], oneWay: false, forMs: 8_000 },
    { atMs: 12_000, kind: "blackout", backAfterMs: [100, 3_000, 4_000, 100, 100], emptyDisk: 0 },
  ] as const;
  const report = await runPlan({ ...PEACE, faults }, SILENT);
  assert.deepEqual(report.faults, []);
  assert.ok(report.reads > report.failedReads);
});

test("a distributor that has not heard of the tokens of two zones yet puts no two copies into the third [slow]", async () => {
  // Packets are lost while the ring comes about; later a query leaves out the zone that had both.
  const { faults, acknowledged } = await runPlan(planFaults(100_088), SILENT);
  assert.deepEqual(faults, []);
  assert.ok(acknowledged > 0);
});

test("a silent loss is noticed: the simulator can fail [slow]", async (t) => {
  // The third misses some samples, and the first loses them without telling anybody.
  t.mock.method(RingMember.prototype, "reportLoss", async () => {});
  const faults = [
    { atMs: 1_000, kind: "partition", nodes: [2], oneWay: false, forMs: 8_000 },
    { atMs: 10_000, kind: "wal-damage", node: 0, backAfterMs: 100 },
    { atMs: 14_000, kind: "restart", node: 1, backAfterMs: 5_000 },
  ] as const;
  const report = await runPlan({ ...PEACE, faults }, SILENT);
  assert.match(report.faults.join("\n"), /was acknowledged and is missing/);
  t.mock.restoreAll();
  assert.deepEqual((await runPlan({ ...PEACE, faults }, SILENT)).faults, []);
});

test("two new members warn until the former single process has joined, and no longer [slow]", async () => {
  const single = { isFlushed: false, isOldRelease: true, joinsLast: true };
  const report = await runPlan({ ...PEACE, chaosMs: 6_000, single }, SILENT);
  assert.deepEqual(report.faults, []);
  assert.deepEqual([report.failedReads, report.warnedReads], [0, 1]);
});

test("an ingester that starts during a partition takes no writes that the other side would miss [slow]", async () => {
  // The querier is with two of the three ingesters, the distributor with the third and the new one.
  const faults = [
    { atMs: 1_000, kind: "partition", nodes: [0, 3, 6], oneWay: false, forMs: 15_000 },
  ] as const;
  const operations = [{ kind: "scale-up", zones: [0], pauseMs: 500 }] as const;
  const report = await runPlan({ ...PEACE, isAged: true, faults, operations }, SILENT);
  assert.deepEqual(report.faults, []);
  assert.ok(report.reads > report.warnedReads);
});

for (const kind of ["bucket-errors", "bucket-slow", "bucket-silent"] as const) {
  test(`${kind}: a rolling restart and pushes go on [slow]`, async () => {
    const faults = [
      { atMs: 1_000, kind, byMs: 2_000, forMs: 40_000 },
      { atMs: 2_000, kind: "rolling-restart", pauseMs: 0 },
    ] as const;
    const report = await runPlan({ ...PEACE, faults }, SILENT);
    assert.deepEqual(report.faults, []);
    assert.equal(report.failedPushes, 0);
  });
}

const CHANGES: Readonly<Record<string, Partial<RunPlan>>> = {
  "a single process starts with two new members": {
    single: { isFlushed: false, isOldRelease: true, joinsLast: false },
  },
  "every ingester is replaced": {
    operations: [{ kind: "replace-all", how: "prepare-shutdown", pauseMs: 1_000 }],
  },
  "three ingesters become seven while the querier is cut off": {
    operations: [{ kind: "scale-up", zones: [0, 0, 0, 0], pauseMs: 1_000, cutsQuerier: true }],
  },
  "a shard of all becomes one of three": {
    ingesters: 6,
    operations: [{ kind: "shard-size", to: 3, first: 0, lagMs: 0, pauseMs: 2_000 }],
  },
};

for (const [name, changes] of Object.entries(CHANGES)) {
  test(`${name}: every query has every sample, without a warning [slow]`, async () => {
    const report = await runPlan({ ...PEACE, isAged: true, chaosMs: 6_000, ...changes }, SILENT);
    assert.deepEqual(report.faults, []);
    assert.deepEqual([report.failedReads, report.warnedReads], [0, 0]);
    assert.ok(report.reads > 0);
  });
}

test("plans of a seed are the same, and of other seeds others", () => {
  assert.deepEqual(planRun(5), planRun(5));
  assert.notDeepEqual(planRun(5), planRun(6));
});
