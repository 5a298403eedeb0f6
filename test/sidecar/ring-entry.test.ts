import assert from "node:assert/strict";
import { test } from "node:test";
import { Rings } from "../../src/cluster/rings.ts";
import { sourceOf } from "../../src/replication/sidecar-state.ts";
import { labelSetId, type SidecarSource } from "../../src/rpc/sidecar.ts";
import { RingEntry } from "../../src/sidecar/ring-entry.ts";
import { Processes } from "../cluster/processes.ts";

function source(cluster: string, changes: Partial<SidecarSource> = {}): SidecarSource {
  const labels = { cluster };
  const standing = { claimedAtMs: 1, isRefused: false, dataSinceMs: 0 };
  return {
    tenant: "t",
    sourceId: "a",
    labels,
    labelSet: labelSetId(labels),
    ...standing,
    ...changes,
  };
}

function newFixture() {
  const processes = new Processes();
  const { clock } = processes;
  const context = processes.contextAt(1, {}, []);
  const rings = new Rings(context, processes.at(1, {}, []));
  void rings.start();
  const newEntry = (address: string): RingEntry =>
    new RingEntry({
      ring: rings.sidecar,
      newMember: (id, state) => rings.serviceMember("sidecar", { id, state }),
      address: () => address,
      clock,
    });
  const entries = (): string[] =>
    rings.sidecar.view.members
      .map(({ instance }) => {
        const { sourceId, labels, isRefused } = sourceOf(instance);
        return `${sourceId} ${labels["cluster"]} ${isRefused ? "refused" : instance.state}`;
      })
      .sort();
  const standings = (): number[][] =>
    rings.sidecar.view.members
      .map(({ instance }) => sourceOf(instance))
      .map(({ claimedAtMs, dataSinceMs }) => [claimedAtMs, dataSinceMs]);
  return { clock, newEntry, entries, standings };
}

test("new labels replace a sidecar's entry, also across a restart at another address", async () => {
  const { newEntry, entries } = newFixture();
  const entry = newEntry("10.0.0.1:9095");
  await entry.publish(source("eu"));
  await entry.publish(source("us"));
  assert.deepEqual(entries(), ["a us ACTIVE"]);
  await entry.leave();
  await newEntry("10.0.0.2:9095").publish(source("asia"));
  assert.deepEqual(entries(), ["a asia ACTIVE"]);
});

test("a stopped sidecar stays in the ring, beside the one that takes over its labels", async () => {
  const { clock, newEntry, entries } = newFixture();
  const [old, next] = [newEntry("10.0.0.1:9095"), newEntry("10.0.0.2:9095")];
  await old.publish(source("eu"));
  await next.publish(source("eu", { sourceId: "b", isRefused: true, claimedAtMs: 0 }));
  await old.leave();
  await clock.advance(11 * 60_000);
  assert.deepEqual(entries(), ["a eu LEAVING", "b eu refused"]);
  await next.publish(source("eu", { sourceId: "b", claimedAtMs: 2 }));
  assert.deepEqual(entries(), ["a eu LEAVING", "b eu ACTIVE"]);
});

test("a sidecar that restarts while the bucket is down keeps what its entry said", async () => {
  const { newEntry, standings } = newFixture();
  const [before, after] = [newEntry("10.0.0.1:9095"), newEntry("10.0.0.1:9095")];
  await before.publish(source("eu", { claimedAtMs: 5, dataSinceMs: 7 }));
  await before.leave();
  for (let renewal = 0; renewal < 2; renewal++) {
    await after.publish(source("eu", { claimedAtMs: 0 }));
    assert.deepEqual(standings(), [[5, 7]]);
  }
  await after.publish(source("us", { claimedAtMs: 0 }));
  assert.deepEqual(standings(), [[0, 7]]);
  await after.publish(source("us", { claimedAtMs: 9, dataSinceMs: 3 }));
  assert.deepEqual(standings(), [[9, 3]]);
});

test("a sidecar without the bucket does not follow the uploads of a clone of its data directory", async () => {
  const { newEntry, standings } = newFixture();
  const [clone, before] = [newEntry("10.0.0.2:9095"), newEntry("10.0.0.1:9095")];
  const dataSinces = (): Set<number | undefined> => new Set(standings().map((one) => one[1]));
  await clone.publish(source("us", { dataSinceMs: 100 }));
  await before.publish(source("eu", { claimedAtMs: 0 }));
  assert.deepEqual(dataSinces(), new Set([0, 100]));
  await before.publish(source("eu", { dataSinceMs: 7 }));
  await before.leave();
  await clone.leave();
  await newEntry("10.0.0.1:9095").publish(source("eu", { claimedAtMs: 0 }));
  assert.ok(dataSinces().has(7));
});

test("a clone that has run beside a sidecar stays in the ring when it stops", async () => {
  const { clock, newEntry, entries } = newFixture();
  const [clone, original] = [newEntry("10.0.0.2:9095"), newEntry("10.0.0.1:9095")];
  await clone.publish(source("us"));
  await original.publish(source("eu"));
  await clock.advance(30_000);
  await original.publish(source("eu"));
  await clone.leave();
  await original.publish(source("eu"));
  assert.deepEqual(entries(), ["a eu ACTIVE", "a us LEAVING"]);
});

test("an earlier entry that still looked alive at the start is not taken for a clone", async () => {
  const { newEntry, entries } = newFixture();
  const [before, after] = [newEntry("10.0.0.2:9095"), newEntry("10.0.0.1:9095")];
  await before.publish(source("us"));
  await after.publish(source("eu"));
  await after.publish(source("eu"));
  await before.leave();
  await after.publish(source("eu"));
  assert.deepEqual(entries(), ["a eu ACTIVE"]);
});

test("a sidecar without the bucket does not follow a clone that stops beside it", async () => {
  const { clock, newEntry, standings } = newFixture();
  const [clone, original] = [newEntry("10.0.0.2:9095"), newEntry("10.0.0.1:9095")];
  const unclaimed = source("eu", { claimedAtMs: 0 });
  await clone.publish(source("us", { dataSinceMs: 100 }));
  await original.publish(unclaimed);
  await clock.advance(30_000);
  await original.publish(unclaimed);
  await clone.leave();
  await original.publish(unclaimed);
  assert.deepEqual(new Set(standings().map((one) => one[1])), new Set([0, 100]));
});
