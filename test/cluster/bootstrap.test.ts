import assert from "node:assert/strict";
import { test } from "node:test";
import { type Decision, decide, type Round } from "../../src/cluster/bootstrap.ts";

const ROUND: Round = {
  elapsedMs: 0,
  hasSyncedPeer: false,
  joined: 2,
  failures: 0,
  missing: 0,
  isIngester: true,
};

const CASES: readonly [string, Partial<Round>, Decision][] = [
  ["a synced member has sent its state", { hasSyncedPeer: true, failures: 5 }, "synced"],
  ["there is no other member", { joined: 0 }, "new-cluster"],
  ["all are new, and others may still appear", { elapsedMs: 1_999 }, "retry"],
  ["all are new", { elapsedMs: 2_000 }, "new-cluster"],
  ["a seed does not respond", { elapsedMs: 9_999, failures: 1 }, "retry"],
  ["a seed does not respond for long", { elapsedMs: 10_000, failures: 1 }, "first-member"],
  [
    "a stateless process finds no member for long",
    { elapsedMs: 10_000, failures: 1, isIngester: false },
    "unsynced",
  ],
  ["there is no other seed, but the ring has an ingester", { joined: 0, missing: 1 }, "retry"],
  ["an ingester with data is missing", { elapsedMs: 29_999, missing: 1 }, "retry"],
  ["an ingester with data is missing for long", { elapsedMs: 30_000, missing: 1 }, "unsynced"],
];

for (const [what, changes, decision] of CASES) {
  test(`${what}: ${decision}`, () => {
    assert.equal(decide({ ...ROUND, ...changes }), decision);
  });
}
