import assert from "node:assert/strict";
import { test } from "node:test";
import { announcedDeletions, deletionState } from "../../src/replication/deletion-state.ts";
import { type ReplicaState, softwareVersions, withState } from "../../src/replication/state.ts";
import { alive, instance, viewOf } from "../ring/fixture.ts";

function ringOf(...states: ReplicaState[]) {
  const all = states.map((state, at) => instance(`i-${at}`, { metadata: withState({}, state) }));
  return viewOf(alive(...all));
}

function knowing(latestMs: number, ...tenants: string[]): ReplicaState {
  const listing = { isCutOff: false, latestMs, tenants: () => new Set(tenants) };
  return deletionState(listing);
}

test("the announcement changes with each deletion, and not as other members learn of it", () => {
  const states = [knowing(-1), knowing(5, "a"), knowing(6, "a"), knowing(6, "a", "b")];
  const texts = states.map((state) => announcedDeletions(ringOf(state), ringOf()));
  assert.equal(new Set([undefined, ...texts]).size, 5);
  const known = knowing(5, "a");
  assert.equal(announcedDeletions(ringOf(known, known), ringOf(known, {})), texts[1]);
});

test("a flag of release 0.3.0 is not shown as a software version", () => {
  const metadata = { muninn: "0.3.0", bucket_unregistered: "true" };
  assert.deepEqual([...softwareVersions({ metadata })], [["muninn", "0.3.0"]]);
});
