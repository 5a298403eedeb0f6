import assert from "node:assert/strict";
import { test } from "node:test";
import { membersLacking, OWN_CAPABILITIES } from "../../src/replication/capabilities.ts";
import { stateOf } from "../../src/replication/state.ts";
import { alive, instance, viewOf } from "../ring/fixture.ts";

const PREVIOUS =
  "announces,deltas,downsampled-v2,exemplars,ha-failover,histograms,intervals,joined,last-other,repair,repair-v2,rule-results,sidecars,starts";

test("an entry lists every capability that release 0.4.0 looks for", () => {
  const { capabilities = [] } = stateOf({ metadata: OWN_CAPABILITIES });
  assert.deepEqual(
    PREVIOUS.split(",").filter((name) => !capabilities.includes(name)),
    [],
  );
});

test("a member of 0.4.0 lacks a newer capability until it is forgotten, even if it is unhealthy", () => {
  const old = { metadata: { capability_list: PREVIOUS } };
  const current = instance("new", { metadata: OWN_CAPABILITIES });
  const dead = { instance: instance("dead", old), isAlive: false };
  const gone = instance("gone", { ...old, state: "LEFT" });
  const rings = [
    { name: "ingester", view: viewOf([...alive(current), dead]) },
    { name: "querier", view: viewOf(alive(gone, instance("old", old))) },
  ];
  assert.deepEqual(membersLacking(rings, "suspend"), ["ingester dead", "querier old"]);
});
