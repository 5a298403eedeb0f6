/** What queries count on after the replication factor, the zones, a shard or a name has changed. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { reasonToKeep } from "../../src/replication/auto-forget.ts";
import { planReads, ReadQuorum } from "../../src/replication/completeness.ts";
import { entryOf } from "../../src/replication/identity.ts";
import {
  bucketChangesOf,
  flushedLosses,
  lossesOf,
  lossMark,
} from "../../src/replication/losses.ts";
import { RingCatchUp, ringDigest } from "../../src/replication/ring-digest.ts";
import { REPLICA_RULES } from "../../src/replication/rules.ts";
import { replacedBy } from "../../src/replication/succession.ts";
import { mayHoldTenant, tenantFilter } from "../../src/replication/tenant-filter.ts";
import { ringOf, tombstone } from "../../src/ring/descriptor.ts";
import type { Instance } from "../../src/ring/instance.ts";
import type { Member, RingView } from "../../src/ring/ring-view.ts";
import { shuffleShard } from "../../src/ring/shuffle-shard.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { alive, grow, ids, instance, NOW_MS, viewOf } from "./fixture.ts";

function told(one: Instance, metadata: Instance["metadata"]): Instance {
  return { ...one, metadata: { ...one.metadata, ...metadata } };
}

/** The verdict and the doubt when these have answered and those have failed. */
function outcome(view: RingView, answered: number[], failed: number[] = [], sinceMs = 0): string {
  const quorum = new ReadQuorum(planReads(view, sinceMs));
  for (const at of answered) quorum.answered(view.members[at] as Member);
  for (const at of failed) quorum.failed(view.members[at] as Member);
  return quorum.verdict === "enough" && quorum.warning !== undefined ? "doubt" : quorum.verdict;
}

test("the only copy of a former single process is waited for, until it is old", () => {
  const [single, ...others] = grow({ count: 3, tokenCount: 4 }) as [Instance, ...Instance[]];
  const view = viewOf(alive(told(single, { write_quorums: `1/1@${NOW_MS}` }), ...others));
  assert.equal(outcome(view, [1, 2]), "pending");
  assert.equal(outcome(view, [1, 2], [0]), "doubt");
  assert.equal(outcome(view, [0, 1]), "enough", "another one may still be left out");
  assert.equal(outcome(view, [1, 2], [], NOW_MS), "enough");
  assert.match(reasonToKeep(view, view.members[0] as Member) ?? "", /replication factor/);
  assert.equal(reasonToKeep(view, view.members[0] as Member, NOW_MS), undefined);
});

test("a former single process that joins days late is waited for", () => {
  const [single, ...others] = grow({ count: 3, tokenCount: 4 }) as [Instance, ...Instance[]];
  const stoppedMs = NOW_MS - 3 * 86_400_000;
  const persisted = { tokens: single.tokens, registeredAtMs: 1, quorums: `1/1@${stoppedMs}` };
  const arrival = { address: "a:1", persisted, quorum: { copies: 2, zones: 1 }, seeds: [] };
  const { metadata } = entryOf(ringOf(others), single, NOW_MS, arrival).instance;
  const view = viewOf(alive(told(single, metadata), ...others));
  assert.equal(outcome(view, [1, 2], [], NOW_MS - 13 * 3_600_000), "pending");
});

test("the bucket is listed when a former single process joins, and when its blocks are moved", () => {
  const [single, ...others] = grow({ count: 3, tokenCount: 4 }) as [Instance, ...Instance[]];
  const changes = (facts: Instance["metadata"]): string =>
    bucketChangesOf(viewOf(alive(told(single, facts), ...others)), NOW_MS + 2 * 86_400_000);
  const moved = { write_quorums: `1/1@${NOW_MS},2/1@${NOW_MS}` };
  assert.equal(changes({ write_quorums: `2/1@${NOW_MS}` }), "");
  assert.notEqual(changes(moved), "");
  assert.notEqual(changes(moved), changes({ ...moved, local_blocks: `${NOW_MS} *` }));
});

test("a member of release 06bb0de with a lower replication factor is waited for", () => {
  const [old, ...others] = grow({ count: 3, tokenCount: 4 }) as [Instance, ...Instance[]];
  const view = viewOf(alive(told(old, { replication_factor: "1" }), ...others));
  assert.equal(outcome(view, [1, 2]), "pending");
});

test("after a third zone was added, an old zone is not left out as a whole", () => {
  const six = grow({ count: 6, zones: ["a", "b", "c"], tokenCount: 4 }).map((one) =>
    told(one, { write_quorums: one.zone === "c" ? `2/2@${NOW_MS}` : `2/1@${NOW_MS}` }),
  );
  const view = viewOf(alive(...six), { zoneAware: true });
  assert.equal(outcome(view, [1, 2, 4, 5]), "pending");
  assert.equal(outcome(view, [1, 2, 4, 5], [0, 3]), "doubt");
  assert.equal(outcome(view, [1, 2, 3, 4, 5], [0]), "enough");
  assert.equal(outcome(view, [0, 1, 3, 4]), "enough", "the new zone has no such samples");
});

test("after a shard was made smaller, queries ask all that have the tenant, and no others", () => {
  const eight = grow({ count: 8, tokenCount: 4 });
  const large = ids(
    shuffleShard(viewOf(alive(...eight)), { tenant: "t", size: 6 }, REPLICA_RULES).members,
  );
  const holding = eight.map((one) =>
    told(one, {
      tenant_filter: tenantFilter(new Set(large.includes(one.id) ? ["t", "u"] : ["u"])),
    }),
  );
  const view = viewOf(alive(...holding));
  const lookBack = { nowMs: NOW_MS, lookBackMs: 1000 };
  assert.deepEqual(
    ids(shuffleShard(view, { tenant: "t", size: 3, lookBack }, REPLICA_RULES).members),
    [...large.slice(0, 3), ...large.slice(3).sort()],
  );
  assert.equal(shuffleShard(view, { tenant: "t", size: 3 }, REPLICA_RULES).members.length, 3);
});

test("a tenant filter has all its tenants at any size, few others, and fits into a heartbeat", () => {
  for (const count of [1, 250, 10_000]) {
    const tenants = Array.from({ length: count }, (_, at) => `tenant-${at}`);
    const filter = tenantFilter(new Set(tenants));
    assert.ok(filter.length <= 683);
    assert.ok(tenants.every((tenant) => mayHoldTenant(filter, tenant)));
    const strangers = Array.from({ length: 1000 }, (_, at) => mayHoldTenant(filter, `x-${at}`));
    if (count <= 250) assert.ok(strangers.filter(Boolean).length < 20);
  }
});

test("a replaced name is a loss only as long as its successor is unknown", () => {
  const old = replacedBy("new", instance("old"), NOW_MS + 5);
  assert.equal(old.lostDataAtMs, 0, "release 06bb0de reads this");
  assert.equal(lossesOf(ringOf([old])).length, 1);
  assert.equal(lossesOf(ringOf([old, instance("new")])).length, 1, "an earlier use of the name");
  assert.deepEqual(lossesOf(ringOf([old, instance("new", { heartbeatMs: NOW_MS + 5 })])), []);
});

test("a name that comes back with another ingester's disk has lost its own", () => {
  const known = instance("a", { tokens: Uint32Array.of(1) });
  const persisted = { tokens: Uint32Array.of(2), registeredAtMs: known.registeredAtMs - 50_000 };
  const entry = entryOf(ringOf([known]), known, NOW_MS + 10, {
    address: "h:1",
    persisted,
  }).instance;
  assert.equal(entry.lostDataAtMs, NOW_MS + 10);
  assert.notEqual(entry.registeredAtMs, known.registeredAtMs);
});

test("what was flushed is looked for in the bucket, also after repair and under a reused name", () => {
  const member = instance("a", { firstDataAtMs: NOW_MS - 1_000_000 });
  const left = told(tombstone(member, NOW_MS + 1), { left_gone_ms: "0" });
  const mark = lossMark({ ...left, lostDataAtMs: NOW_MS + 1 });
  const repaired = ringOf([left, instance("b", { metadata: { repair_closed: mark } })]);
  assert.deepEqual(
    flushedLosses(lossesOf(repaired)).map(({ id, lostDataAtMs }) => [id, lostDataAtMs]),
    [["a", NOW_MS + 1]],
  );

  const again = entryOf(ringOf([left]), member, NOW_MS + 10, { address: "h:1" }).instance;
  assert.equal(lossesOf(ringOf([again]))[0]?.goneBeforeMs, 0);
  const forgotten = tombstone({ ...again, hasData: true }, NOW_MS + 20);
  assert.equal(lossesOf(ringOf([forgotten]))[0]?.goneBeforeMs, NOW_MS + 20);
});

test("a querier whose digest differs fetches the ring once, and says when it cannot", async () => {
  const four = grow({ count: 4, tokenCount: 4 });
  const ring = { view: viewOf(alive(...four.slice(0, 3))) };
  const theirs = viewOf(alive(...four));
  let [fetches, isReachable] = [0, false];
  const fetchFrom = async (): Promise<boolean> => {
    fetches++;
    if (isReachable) ring.view = theirs;
    return isReachable;
  };
  const catchUp = new RingCatchUp({ ring, fetchFrom, clock: new TestClock() });
  assert.equal(await catchUp.with("i-000"), true, "release 06bb0de sends no digest");
  catchUp.heard("i-000", ringDigest(theirs));
  assert.equal(await catchUp.with("i-000"), false);
  isReachable = true;
  assert.deepEqual(await Promise.all([catchUp.with("i-000"), catchUp.with("i-000")]), [true, true]);
  assert.equal(await catchUp.with("i-000"), true);
  assert.equal(fetches, 2);
});

test("an empty disk under a forgotten name is a new loss only if the old one was not repaired", () => {
  const [old, ...others] = grow({ count: 3, tokenCount: 4 }) as [Instance, ...Instance[]];
  const forgotten = tombstone({ ...old, firstDataAtMs: old.registeredAtMs }, NOW_MS + 1);
  const goneAfter = (rest: readonly Instance[]): number[] => {
    const ring = ringOf([forgotten, ...rest]);
    const entry = entryOf(ring, old, NOW_MS + 60_000, { address: "new:9095" }).instance;
    const losses = lossesOf(ringOf([...ring.values(), entry]));
    return losses.map(({ lostDataAtMs, goneBeforeMs = lostDataAtMs }) => goneBeforeMs);
  };
  assert.deepEqual(goneAfter(others), [NOW_MS + 60_000]);
  const repaired = others.map((one) => told(one, { repair_closed: lossMark(forgotten) }));
  assert.deepEqual(goneAfter(repaired), [0]);
});

test("a disk that takes a departed name inherits the bucket of that name's flush", () => {
  const member = instance("a", { firstDataAtMs: NOW_MS - 1_000_000 });
  const left = told(tombstone(member, NOW_MS + 1), { left_gone_ms: "0", bucket_id: "wrong" });
  const predecessor = instance("b", { metadata: { bucket_id: "right" } });
  const arrival = { address: "h:1", predecessor, quorum: { copies: 2, zones: 1 } };
  const entry = entryOf(ringOf([left, predecessor]), member, NOW_MS + 10, arrival);
  assert.equal(entry.instance.metadata["bucket_id"], "wrong");
});
