import assert from "node:assert/strict";
import { test } from "node:test";
import type { ExemplarMetadataOutcome } from "../../src/distributor/exemplars-metadata/sink.ts";
import type { ExemplarPageRequest } from "../../src/rpc/repair.ts";
import { ExemplarMetadataFixture, exemplar, MINUTE, metadata, NOW_MS } from "./fixture.ts";

function ids({ refusals }: ExemplarMetadataOutcome): string[] {
  for (const { id, text } of refusals) assert.ok(text.includes(`(err-mimir-${id})`), text);
  return refusals.map(({ id }) => id);
}

test("invalid exemplars are named and counted, and the others are stored", async () => {
  const limits = {
    pastGracePeriodMs: MINUTE,
    outOfOrderTimeWindowMs: 0,
    maxExemplarsPerSeriesPerRequest: 2,
  };
  const fixture = await ExemplarMetadataFixture.start(1, limits);
  const twice = [
    { name: "a", value: "1" },
    { name: "a", value: "2" },
  ];
  const outcome = await fixture.push("t", [
    exemplar("long", NOW_MS, { a: "x".repeat(128) }),
    exemplar("long", NOW_MS, { a: "😀".repeat(128) }),
    exemplar("fits", NOW_MS, { a: "😀".repeat(127) }),
    exemplar("bare", NOW_MS, {}),
    exemplar("unnamed", NOW_MS, { "": "x" }),
    { ...exemplar("twice", NOW_MS), labels: twice },
    exemplar("zero", 0),
    exemplar("future", NOW_MS + 10 * MINUTE + 1),
    exemplar("past", NOW_MS - MINUTE - 1),
    ...[1, 2, 3].map((offsetMs) => exemplar("many", NOW_MS + offsetMs, { z: "1", b: "2" })),
  ]);
  assert.deepEqual(ids(outcome), [
    "exemplar-labels-too-long",
    "exemplar-labels-invalid",
    "exemplar-timestamp-invalid",
    "exemplar-too-far-in-future",
    "exemplar-too-far-in-past",
    "max-exemplars-per-series-per-request",
  ]);
  assert.deepEqual(
    outcome.discarded.map(({ count }) => count),
    [2, 2, 1, 1, 1, 1],
  );
  assert.match(outcome.refusals[3]?.text ?? "", /series: future .*-validation.create-grace-period/);
  assert.equal(outcome.exemplarsWritten, 4);
  assert.deepEqual(await fixture.exemplars("t"), [
    "bare 0 {}",
    `fits 0 {a="${"😀".repeat(127)}"}`,
    'many 1 {b="2", z="1"}',
    'many 2 {b="2", z="1"}',
  ]);
});

test("a limit of 0 discards exemplars without an error, and frees those that are stored", async () => {
  const fixture = await ExemplarMetadataFixture.start();
  await fixture.push("t", [exemplar("a", NOW_MS)]);
  fixture.limits = { ...fixture.limits, maxGlobalExemplarsPerUser: 0 };
  assert.deepEqual(await fixture.push("t", [exemplar("b", NOW_MS)]), {
    exemplarsWritten: 0,
    metadataWritten: 0,
    refusals: [],
    discarded: [{ kind: "exemplars", reason: "exemplars_disabled", count: 1 }],
  });
  await fixture.clock.advance(MINUTE);
  assert.deepEqual(await fixture.exemplars("t"), []);
});

test("metadata is validated, truncated and limited", async () => {
  const limits = {
    maxMetadataLength: 5,
    maxGlobalMetadataPerUser: 2,
    maxGlobalMetadataPerMetric: 2,
  };
  const fixture = await ExemplarMetadataFixture.start(3, limits);
  const entries = [
    metadata(""),
    metadata("too_long"),
    metadata("a", "", "ééé"),
    metadata("a", "éééé"),
    ...["1", "2", "3"].map((help) => metadata("b", help)),
    metadata("c"),
  ];
  for (const _again of [0, 1]) {
    const outcome = await fixture.push("t", [], entries);
    assert.deepEqual(ids(outcome), [
      "metadata-missing-metric-name",
      "metric-name-too-long",
      "unit-too-long",
      "max-metadata-per-metric",
      "max-metadata-per-user",
    ]);
    assert.equal(outcome.metadataWritten, 3);
  }
  assert.deepEqual(await fixture.metadata("t"), ["a: éé", "b: 1", "b: 2"]);
  assert.deepEqual(await fixture.metadata("t", "a"), ["a: éé"]);
});

test("metadata beyond the ingester's size limit is rejected", async () => {
  const fixture = await ExemplarMetadataFixture.start(1, {}, { metadataMaxBytes: 600 });
  await fixture.push("t", [], [metadata("a")]);
  const outcome = await fixture.push("u", [], [metadata("a"), metadata("b")]);
  assert.deepEqual(ids(outcome), ["ingester-max-metadata-size"]);
  assert.deepEqual(await fixture.metadata("u"), ["a: Help."]);
});

test("one tenant's metadata leaves room for that of others", async () => {
  const fixture = await ExemplarMetadataFixture.start(1, {}, { metadataMaxBytes: 10_000 });
  const many = Array.from({ length: 100 }, (_, index) => metadata(`m${index}`));
  assert.deepEqual(ids(await fixture.push("t", [], many)), ["ingester-max-metadata-size"]);
  assert.deepEqual(ids(await fixture.push("u", [], many.slice(0, 3))), []);
});

test("a large push is stored whole, and a query over the limit fails [slow]", async () => {
  const fixture = await ExemplarMetadataFixture.start(4, { maxFetchedExemplarsPerQuery: 4500 });
  const names = Array.from({ length: 4500 }, (_, index) => `m${index}`);
  const exemplars = names.map((name) => exemplar(name, NOW_MS, {}));
  await fixture.push(
    "t",
    exemplars,
    names.map((name) => metadata(name)),
  );
  names.sort();
  assert.deepEqual(
    await fixture.exemplars("t"),
    names.map((name) => `${name} 0 {}`),
  );
  assert.deepEqual(
    await fixture.metadata("t"),
    names.map((name) => `${name}: Help.`),
  );
  await fixture.push("t", [exemplar("one_more", NOW_MS)]);
  await assert.rejects(fixture.exemplars("t"), { code: "max-exemplars-per-query" });
});

test("a smaller share of the ring evicts no exemplar, and repair copies metadata beyond it", async () => {
  const limits = { maxGlobalExemplarsPerUser: 4, maxGlobalMetadataPerUser: 4 };
  const [old, added] = [
    await ExemplarMetadataFixture.start(1, limits),
    await ExemplarMetadataFixture.start(1, limits),
  ];
  const names = ["a", "b", "c", "d"];
  await old.push(
    "t",
    names.map((name) => exemplar(name, NOW_MS)),
    names.map((name) => metadata(name)),
  );
  old.share = added.share = 0.5;
  await old.node.store.maintain();
  const owner = { ownsSeries: () => true, ownsMetric: () => true };
  for (let next: ExemplarPageRequest | undefined = { afterMs: 0 }; next;) {
    const page = old.node.store.repairPage("t", next);
    await added.node.store.restore("t", page, owner);
    next = page.next;
  }
  for (const one of [old, added])
    assert.deepEqual([(await one.exemplars("t")).length, (await one.metadata("t")).length], [4, 4]);
});

test("the exemplars of an OTLP part belong to its series, and no selector sees the hidden label", async () => {
  const fixture = await ExemplarMetadataFixture.start(1);
  await fixture.push("t", [exemplar("m", NOW_MS, {}, { __otlp__: "deltas" })]);
  assert.deepEqual(await fixture.exemplars("t", 'm{__otlp__=""}'), ["m 0 {}"]);
  assert.deepEqual(await fixture.exemplars("t", '{__otlp__="deltas"}'), []);
});
