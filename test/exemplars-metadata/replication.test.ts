import assert from "node:assert/strict";
import { test } from "node:test";
import { ExemplarMetadataFixture, exemplar, metadata, NOW_MS, type Node } from "./fixture.ts";

const A = exemplar("a", NOW_MS, {});

async function three(): Promise<[ExemplarMetadataFixture, Node, Node, Node]> {
  const fixture = await ExemplarMetadataFixture.start(3);
  return [fixture, ...(fixture.nodes as [Node, Node, Node])];
}

test("writes and reads need two of three replicas", async () => {
  const [fixture, first, second, third] = await three();
  first.isDown = true;
  await fixture.push("t", [A], [metadata("a")]);
  [first.isDown, second.isDown] = [false, true];
  assert.deepEqual(await fixture.exemplars("t"), ["a 0 {}"]);
  assert.deepEqual(await fixture.metadata("t"), ["a: Help."]);
  assert.match(fixture.warnings.join(), /^exemplars or metadata may be missing: i-001 [^;]*$/);
  third.isDown = true;
  await assert.rejects(fixture.exemplars("t"), { code: "too-many-unhealthy-instances" });
  await assert.rejects(fixture.metadata("t"), { code: "too-many-unhealthy-instances" });
  await assert.rejects(fixture.push("t", [A]), { code: "ingester-unreachable" });
  for (const _retry of [0, 1]) {
    await assert.rejects(fixture.push("t", [], [metadata("b")]), { code: "ingester-unreachable" });
  }
});

test("a read does not wait long for an ingester beyond the quorum", async () => {
  const [fixture, first] = await three();
  await fixture.push("t", [A]);
  first.store.exemplars = (_tenant, { signal }) =>
    new Promise((_, reject) =>
      signal?.addEventListener("abort", () => reject(signal.reason as Error)),
    );
  const [found] = await Promise.all([fixture.exemplars("t"), fixture.clock.advance(1000)]);
  assert.deepEqual(found, ["a 0 {}"]);
});

test("each item has three copies in a larger ring", async () => {
  const fixture = await ExemplarMetadataFixture.start(6);
  const names = Array.from({ length: 60 }, (_, index) => `m${index}`);
  await fixture.push(
    "t",
    names.map((name) => exemplar(name, NOW_MS)),
    names.map((name) => metadata(name)),
  );
  for (const name of [
    "cortex_ingester_tsdb_exemplar_exemplars_in_storage",
    "cortex_ingester_memory_metadata",
  ]) {
    const counts = await Promise.all(
      fixture.nodes.map(async (node) => (await fixture.gauge(name, node)) ?? 0),
    );
    assert.equal(
      counts.reduce((sum, count) => sum + count),
      180,
    );
    assert.ok(
      counts.every((count) => count > 0 && count < 60),
      counts.join(),
    );
  }
});

test("metadata that was just stored is not sent again", async () => {
  const fixture = await ExemplarMetadataFixture.start();
  const { clock, node } = fixture;
  await fixture.push("t", [], [metadata("a")]);
  await fixture.push("t", [], [metadata("a")]);
  assert.equal(node.pushes, 1);
  await fixture.push("t", [], [metadata("a", "Changed.")]);
  assert.equal(node.pushes, 2);
  await clock.advance(30_000);
  await fixture.push("t", [], [metadata("a")]);
  assert.equal(node.pushes, 3);
});

test("an ingester that left or lost its disk is named, since only its samples were saved", async () => {
  const [fixture] = await three();
  fixture.losses = [{ id: "i-009", zone: "", lostDataAtMs: NOW_MS, goneBeforeMs: 0 }];
  await fixture.exemplars("t");
  assert.deepEqual(fixture.warnings, [
    "exemplars or metadata may be missing: i-009 left the ring or lost its disk",
  ]);
  fixture.losses = [{ id: "i-008", zone: "", lostDataAtMs: NOW_MS - 599_999 }];
  await fixture.metadata("t");
  assert.match(fixture.warnings.join(), /i-008 left the ring/);
  await fixture.clock.advance(1);
  await fixture.metadata("t");
  assert.deepEqual(fixture.warnings, [], "the lost metadata would have expired");
});

test("an outdated ring is refreshed and read again, or named in a warning", async () => {
  const fixture = await ExemplarMetadataFixture.start(7);
  const entries = Array.from({ length: 100 }, (_, index) => metadata(`m${index}`));
  await fixture.push("t", [], entries);
  for (const node of fixture.nodes.slice(3)) node.isKnown = false;
  fixture.catchUp = () => false;
  assert.ok((await fixture.metadata("t")).length < 100);
  assert.match(fixture.warnings.join(), /view of the ring is older/);
  fixture.catchUp = () => {
    for (const node of fixture.nodes) node.isKnown = true;
    return true;
  };
  assert.deepEqual([(await fixture.metadata("t")).length, fixture.warnings], [100, []]);
});

test("federated requests label exemplars by tenant and merge metadata", async () => {
  const fixture = await ExemplarMetadataFixture.start();
  await fixture.push("x", [A], [metadata("a"), metadata("b")]);
  await fixture.push("y", [A], [metadata("a"), metadata("a", "Other.")]);
  const [x, y] = ["x", "y"].map((tenant) => `a{__tenant_id__="${tenant}"} 0 {}`);
  assert.deepEqual(await fixture.exemplars("x|y"), [x, y]);
  assert.deepEqual(await fixture.exemplars("x|y", '{__tenant_id__="y"}'), [y]);
  assert.deepEqual(await fixture.metadata("x|y"), ["a: Help.", "a: Other.", "b: Help."]);
});

test("a stored __tenant_id__ is kept as in queries", async () => {
  const fixture = await ExemplarMetadataFixture.start();
  await fixture.push(
    "x",
    ["p", "q"].map((id) => exemplar("a", NOW_MS, {}, { __tenant_id__: id })),
  );
  const [p, q] = ["p", "q"].map(
    (id) => `a{__tenant_id__="x", original___tenant_id__="${id}"} 0 {}`,
  );
  assert.deepEqual(await fixture.exemplars("x|y"), [p, q]);
  assert.deepEqual(await fixture.exemplars("x|y", '{original___tenant_id__="q"}'), [q]);
});

test("replica labels and max_query_lookback apply as to samples", async () => {
  const fixture = await ExemplarMetadataFixture.start(1, {
    queryReplicaLabels: ["replica"],
    maxQueryLookbackMs: 1000,
  });
  const pair = ["1", "2"].map((replica) => exemplar("a", NOW_MS, {}, { replica }));
  await fixture.push("t", [...pair, exemplar("old", NOW_MS - 1001)]);
  assert.deepEqual(await fixture.exemplars("t"), ["a 0 {}"]);
  assert.equal((await fixture.exemplars("t", "a", { replicaLabels: [] })).length, 2);
});
