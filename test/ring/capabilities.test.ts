import assert from "node:assert/strict";
import { test } from "node:test";
import {
  CAPABILITIES,
  hasCapability,
  membersLacking,
  OWN_CAPABILITIES,
} from "../../src/replication/capabilities.ts";
import { ringOf } from "../../src/ring/descriptor.ts";
import { Ring } from "../../src/ring/ring.ts";
import { RING_VALUE } from "../../src/ring/ring-value.ts";
import { alive, instance, NOW_MS, viewOf } from "./fixture.ts";

const NEW = { metadata: OWN_CAPABILITIES };

test("capabilities: every one of this build survives the ring codec", () => {
  const peer = RING_VALUE.decode(RING_VALUE.encode(ringOf([instance("a", NEW)]))).get("a");
  assert.ok(peer);
  for (const capability of CAPABILITIES) assert.ok(hasCapability(peer, capability), capability);
});

test("capabilities: only whole names count, and unknown ones are ignored", () => {
  const has = (list: string): boolean =>
    hasCapability({ metadata: { capability_list: list } }, "downsampled-v2");
  assert.equal(has("later,downsampled-v2"), true);
  assert.equal(has("downsampled-v22"), false);
  assert.equal(hasCapability({ metadata: { muninn: "0.1.0" } }, "downsampled-v2"), false);
});

test("capabilities: an unhealthy old member counts, a forgotten one does not", () => {
  const dead = { instance: instance("dead"), isAlive: false };
  const rings = [
    { name: "ingester", view: viewOf([...alive(instance("new", NEW)), dead]) },
    { name: "querier", view: viewOf(alive(instance("gone", { state: "LEFT" }), instance("old"))) },
  ];
  assert.deepEqual(membersLacking(rings, "downsampled-v2"), ["ingester dead", "querier old"]);
});

test("capabilities: a rollback is seen even if the restart was missed", () => {
  const ring = new Ring({
    replicationFactor: 3,
    zoneAware: false,
    heartbeatTimeoutMs: 60_000,
    shardsMax: 1,
  });
  ring.update(ringOf([instance("a", NEW)]), NOW_MS);
  const view = ring.update(ringOf([instance("a", { heartbeatMs: NOW_MS + 1 })]), NOW_MS + 1);
  assert.deepEqual(membersLacking([{ name: "ingester", view }], "downsampled-v2"), ["ingester a"]);
});
