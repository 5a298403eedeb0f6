import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { test } from "node:test";
import { planSidecars } from "../../src/querier/sources/sidecars/sidecar-plan.ts";
import { sidecarState, sourceOf } from "../../src/replication/sidecar-state.ts";
import { withState } from "../../src/replication/state.ts";
import { type KnownSidecar, labelSetId, sidecarId } from "../../src/rpc/sidecar.ts";
import { DIRECTORY, HOUR_MS, newFixture } from "./fixture.ts";

test("blocks go up with the external labels, once, and the list is that of Thanos", async () => {
  const { clock, files, prometheus, newSidecar, cut, uploaded, metaOf } = newFixture();
  const first = await cut();
  const sidecar = newSidecar();
  await sidecar.start();
  await clock.advance(1);
  assert.deepEqual(await uploaded(), [first]);
  const { thanos } = await metaOf(first);
  assert.deepEqual([thanos?.labels, thanos?.source], [{ replica: "1", site: "north" }, "sidecar"]);
  const second = await cut();
  prometheus.yaml = "global:\n  external_labels:\n    site: south\n";
  await clock.advance(30_000);
  assert.deepEqual(await uploaded(), [first, second]);
  assert.deepEqual((await metaOf(second)).thanos?.labels, { site: "south" });
  const list = new TextDecoder().decode(await files.readFile(`${DIRECTORY}/thanos.shipper.json`));
  assert.deepEqual(JSON.parse(list), { version: 1, uploaded: [first, second] });
  assert.equal(prometheus.asked[0], "http://localhost:9090/prom/api/v1/status/config");
  await sidecar.stop();
  assert.equal(clock.timersWaiting, 0);
});

test("what Prometheus has compacted goes up only if something in it has not", async () => {
  const { newSidecar, files, cut, uploaded } = newFixture();
  const shipped = [await cut(), await cut()];
  await newSidecar().ship();
  const late = await cut();
  for (const ulid of [...shipped, late]) await files.removeDirectory(`${DIRECTORY}/${ulid}`);
  await cut(shipped);
  const withLate = await cut([...shipped, late]);
  await newSidecar().ship();
  assert.deepEqual(await uploaded(), [...shipped, withLate]);
});

test("before Prometheus has said its labels nothing goes up; after that it may be down", async () => {
  const { prometheus, newSidecar, cut, uploaded } = newFixture();
  const first = await cut();
  prometheus.isUp = false;
  const sidecar = newSidecar();
  await assert.rejects(sidecar.ship(), { code: "prometheus-unavailable", message: /ECONNREFUSED/ });
  prometheus.isUp = true;
  await sidecar.ship();
  prometheus.isUp = false;
  const second = await cut();
  await sidecar.ship();
  assert.deepEqual(await uploaded(), [first, second]);
});

test("a Prometheus without external labels gets a warning, and an answer that is none is not", async () => {
  const { prometheus, logger, newSidecar, cut, metaOf } = newFixture();
  const first = await cut();
  for (const yaml of ["- a list", "global: 7", "global: {external_labels: [a]}"]) {
    prometheus.yaml = yaml;
    await assert.rejects(newSidecar().ship(), { code: "prometheus-unavailable" });
  }
  prometheus.yaml = "scrape_configs: []\n";
  await newSidecar().ship();
  assert.deepEqual((await metaOf(first)).thanos?.labels, {});
  const warnings = logger.lines.filter(({ level }) => level === "warn");
  assert.match(warnings.map(({ message }) => message).join(), /no external labels/);
});

const LEASE_MS = 120_000;

for (const yaml of ["scrape_configs: []", "global: {external_labels: {site: north}}"]) {
  test(`a second Prometheus with the same labels is refused, also when the first is gone: ${yaml}`, async () => {
    const first = newFixture();
    const second = newFixture(first);
    first.prometheus.yaml = yaml;
    second.prometheus.yaml = yaml;
    const ulid = await first.cut();
    const waiting = await second.cut();
    await first.newSidecar().ship();
    const sidecar = second.newSidecar();
    await assert.rejects(sidecar.ship(), { code: "sidecar-duplicate", message: /not expired/ });
    assert.equal(second.published.at(-1)?.isRefused, true);
    await first.clock.advance(10 * LEASE_MS);
    await assert.rejects(sidecar.ship(), { code: "sidecar-duplicate", message: /overlap/ });
    await first.newSidecar().ship();
    assert.deepEqual(await first.uploaded(), [ulid]);

    second.prometheus.yaml = "global: {external_labels: {site: south}}";
    await sidecar.ship();
    assert.deepEqual(await first.uploaded(), [ulid, waiting]);
    assert.equal(sidecar.refusal, undefined);
  });
}

test("of two sidecars on copies of one directory, one is refused; a restart is not", async () => {
  const { clock, published, newSidecar, cut, uploaded } = newFixture();
  const first = await cut();
  const [original, copy] = [newSidecar(), newSidecar()];
  await original.ship();
  await copy.ship();
  const ulid = await cut();
  await assert.rejects(original.ship(), { code: "sidecar-duplicate", message: /or a copy of it/ });
  const refused = published.at(-1) ?? assert.fail();
  assert.deepEqual([refused.isRefused, await uploaded()], [true, [first]]);
  await clock.advance(30_000);
  await copy.ship();
  assert.notEqual(sidecarId(published.at(-1) ?? assert.fail()), sidecarId(refused));
  await assert.rejects(original.ship(), { code: "sidecar-duplicate" });
  await newSidecar().ship();
  assert.deepEqual(await uploaded(), [first, ulid]);
});

test("of two that start at the same moment, one is refused", async () => {
  const first = newFixture();
  const both = [first, newFixture(first)];
  for (const { cut } of both) await cut();
  const ends = await Promise.allSettled(both.map(({ newSidecar }) => newSidecar().ship()));
  assert.deepEqual(ends.map(({ status }) => status).sort(), ["fulfilled", "rejected"]);
  assert.equal((await first.uploaded()).length, 1);
});

test("a Prometheus with a new disk takes over after the lease, and the old one is refused from then on", async () => {
  const old = newFixture();
  await old.cut();
  const oldSidecar = old.newSidecar();
  await oldSidecar.ship();
  const next = newFixture(old);
  next.prometheus.sinceMs = 3 * HOUR_MS;
  await next.cut([], 6);
  const sidecar = next.newSidecar();
  await assert.rejects(sidecar.ship(), { code: "sidecar-duplicate" });
  await old.clock.advance(LEASE_MS);
  await sidecar.ship();
  assert.ok(Number(next.published.at(-1)?.claimedAtMs) > Number(old.published.at(-1)?.claimedAtMs));
  await old.cut([], 4);
  await assert.rejects(oldSidecar.ship(), { code: "sidecar-duplicate" });
  assert.equal((await old.uploaded()).length, 2);
});

test("with a claim that cannot be read, Prometheus is queried and nothing goes up", async () => {
  const { bucket, published, newSidecar, cut, uploaded } = newFixture();
  const key = `team-a/sidecar-${labelSetId({ replica: "1", site: "north" })}.json`;
  await bucket.put(key, new TextEncoder().encode('{"version":2}'));
  await cut();
  await assert.rejects(newSidecar().ship(), /sidecar-\w+\.json in .* cannot be read/);
  assert.deepEqual(await uploaded(), []);
  assert.deepEqual(
    published.map(({ isRefused, claimedAtMs }) => [isRefused, claimedAtMs]),
    [[false, 0]],
  );
});

test("blocks go up in the order of their samples, and new labels begin where the old ones end", async () => {
  const { bucket, prometheus, published, newSidecar, cut, uploaded } = newFixture();
  const later = await cut([], 8);
  const earlier = await cut([], 6);
  bucket.before = ({ key }) => {
    if (key.includes(later)) throw new Error("no answer");
  };
  const sidecar = newSidecar();
  await assert.rejects(sidecar.ship(), /no answer/);
  assert.deepEqual(await uploaded(), [earlier]);
  bucket.before = () => undefined;
  prometheus.yaml = "global: {external_labels: {site: south}}";
  await sidecar.ship();
  assert.deepEqual(
    published.map(({ dataSinceMs, shippedUntilMs }) => [dataSinceMs, shippedUntilMs]),
    [
      [0, 0],
      [6 * HOUR_MS, 6 * HOUR_MS],
      [6 * HOUR_MS, 8 * HOUR_MS],
    ],
  );
});

test("it publishes the last uploads under other labels, also when labels come back", async () => {
  const { prometheus, published, newSidecar, cut } = newFixture();
  for (const [site, uploadsUntil, earlier, until] of [
    ["a", 2, undefined, 0],
    ["b", 4, "a", 2],
    ["c", 0, "b", 4],
    ["a", 6, "b", 4],
    ["a", 8, "b", 4],
  ] as const) {
    prometheus.yaml = `global: {external_labels: {site: ${site}}}`;
    if (uploadsUntil > 0) await cut([], uploadsUntil);
    await newSidecar().ship();
    assert.deepEqual(
      published.at(-1)?.earlier,
      earlier && { labelSet: labelSetId({ site: earlier }), untilMs: until * HOUR_MS },
    );
  }
});

test("a change of labels ends the uploads under the old ones, and counts the one in flight", async () => {
  const { clock, bucket, prometheus, published, newSidecar, cut, metaOf } = newFixture();
  const [first, second] = [await cut([], 2), await cut([], 4)];
  const slow = Promise.withResolvers<void>();
  const put = bucket.put.bind(bucket);
  bucket.put = async (key, ...rest) => {
    if (key.endsWith(`${first}/meta.json`)) await slow.promise;
    await put(key, ...rest);
  };
  prometheus.yaml = "global: {external_labels: {site: a}}";
  const sidecar = newSidecar();
  await sidecar.start();
  await clock.advance(1000);
  prometheus.yaml = "global: {external_labels: {site: b}}";
  await clock.advance(30_000);
  const earlier = { labelSet: labelSetId({ site: "a" }), untilMs: 2 * HOUR_MS };
  assert.deepEqual(published.at(-1)?.earlier, earlier);
  slow.resolve();
  await sidecar.ship();
  assert.deepEqual((await metaOf(second)).thanos?.labels, { site: "b" });
  assert.deepEqual(published.at(-1)?.earlier, earlier);
  await sidecar.stop();
});

test("uploads of an earlier release before a change of labels count as under unknown ones", async () => {
  const { files, prometheus, published, newSidecar, cut } = newFixture();
  await cut([], 2);
  await newSidecar().ship();
  await files.remove(`${DIRECTORY}/muninn.labels.json`);
  prometheus.yaml = "global: {external_labels: {site: b}}";
  await cut([], 4);
  for (const sidecar of [newSidecar(), newSidecar()]) {
    await sidecar.ship();
    assert.deepEqual(published.at(-1)?.earlier, { labelSet: "", untilMs: 2 * HOUR_MS });
  }
});

test("a change of labels counts uploads with a slow clock, and backfills", async (t) => {
  const { clock, prometheus, published, newSidecar, cut } = newFixture();
  const shipAs = async (site: string, hours?: number) => {
    prometheus.yaml = `global: {external_labels: {site: ${site}}}`;
    if (hours !== undefined) await cut([], hours);
    await newSidecar().ship();
    return published.at(-1)?.earlier;
  };
  await shipAs("a", 4);
  await cut([], 6);
  const slow = t.mock.method(clock, "nowMs", () => 5 * HOUR_MS);
  await shipAs("a");
  slow.mock.restore();
  const earlier = { labelSet: labelSetId({ site: "a" }), untilMs: 6 * HOUR_MS };
  assert.deepEqual(await shipAs("b", 2), earlier);
  const backfilled = { ...earlier, labelSet: labelSetId({ site: "b" }) };
  assert.deepEqual(await shipAs("a"), backfilled);
  const future = Math.ceil(clock.nowMs() / HOUR_MS) + 1;
  await shipAs("a", future);
  assert.equal((await shipAs("b"))?.untilMs, future * HOUR_MS);
});

test("a compacted block that has uploads under other labels is logged", async () => {
  const { files, logger, prometheus, newSidecar, cut } = newFixture();
  const first = await cut([], 2);
  await newSidecar().ship();
  const second = await cut([], 4);
  await cut([first, second], 4);
  for (const ulid of [first, second]) await files.removeDirectory(`${DIRECTORY}/${ulid}`);
  prometheus.yaml = "global: {external_labels: {site: b}}";
  await newSidecar().ship();
  assert.match(JSON.stringify(logger.lines), /uploaded under other external labels/);
});

test("after a restore of the bucket, what it has lost is still read from Prometheus", async () => {
  const { bucket, published, newSidecar, cut } = newFixture();
  await cut([], 2);
  await newSidecar().ship();
  const key = `team-a/sidecar-${published.at(-1)?.labelSet}.json`;
  const backup = (await bucket.get(key, 1 << 20)) as Uint8Array;
  await cut([], 4);
  await newSidecar().ship();
  await bucket.put(key, backup);
  await newSidecar().ship();
  assert.deepEqual([published.at(-1)?.dataSinceMs, published.at(-1)?.earlier], [0, undefined]);
});

test("empty and reserved external labels are no part of the label set", async () => {
  const { prometheus, published, newSidecar, cut } = newFixture();
  await cut();
  prometheus.yaml = 'global: {external_labels: {site: a, replica: "", __org_id__: x}}';
  await newSidecar().ship();
  assert.equal(published.at(-1)?.labelSet, labelSetId({ site: "a" }));
});

test("a block that cannot be read holds up later ones, so that queries have no gap", async (t) => {
  const { files, newSidecar, cut, uploaded } = newFixture();
  const [denied, later] = [await cut([], 2), await cut([], 4)];
  const readFile = files.readFile.bind(files);
  const fault = t.mock.method(files, "readFile", (path: string) =>
    path.includes(denied) ? Promise.reject(new Error("EACCES")) : readFile(path),
  );
  await assert.rejects(newSidecar().ship(), /EACCES/);
  assert.deepEqual(await uploaded(), []);
  fault.mock.restore();
  await newSidecar().ship();
  assert.deepEqual(await uploaded(), [denied, later]);
});

test("neither time nor a wrong clock changes what is published of its uploads", async (t) => {
  const { clock, published, newSidecar, cut } = newFixture();
  await cut([], 6);
  await newSidecar().ship();
  published.length = 0;
  for (const nowMs of [0, clock.nowMs() + 48 * HOUR_MS, HOUR_MS]) {
    const wrong = t.mock.method(clock, "nowMs", () => nowMs);
    await newSidecar().ship();
    wrong.mock.restore();
  }
  assert.deepEqual(
    published.map(({ dataSinceMs, shippedUntilMs }) => [dataSinceMs, shippedUntilMs]),
    new Array(3).fill([0, 6 * HOUR_MS]),
  );
});

test("a corrupt meta.json of an uploaded block does not stop later uploads", async () => {
  const { clock, files, newSidecar, cut, uploaded } = newFixture();
  const first = await cut();
  await newSidecar().ship();
  await files.writeFileAtomic(`${DIRECTORY}/${first}/meta.json`, new Uint8Array(0));
  await clock.advance(5 * HOUR_MS);
  const second = await cut([], 4);
  await newSidecar().ship();
  assert.deepEqual(await uploaded(), [first, second]);
});

test("a block that ends in the future does not count as progress", async () => {
  const { clock, published, newSidecar, cut } = newFixture();
  await cut([], 6);
  await cut([], Math.ceil(clock.nowMs() / HOUR_MS) + 1000);
  await newSidecar().ship();
  assert.equal(published.at(-1)?.shippedUntilMs, 6 * HOUR_MS);
});

test("the claim and the name of a data directory of format version 1 are read", async () => {
  const { bucket, files, published, newSidecar } = newFixture();
  const fixture = (name: string) => readFile(new URL(`testdata/${name}`, import.meta.url));
  await files.makeDirectory(DIRECTORY);
  await files.writeFileAtomic(`${DIRECTORY}/muninn.sidecar.json`, await fixture("source-v1.json"));
  await bucket.put(
    "team-a/sidecar-a307f24b3e49c76b5714280f91a2f254.json",
    await fixture("claim-v1.json"),
  );
  await newSidecar().ship();
  assert.deepEqual(
    published.map(({ claimedAtMs, dataSinceMs }) => [claimedAtMs, dataSinceMs]),
    [[1_700_000_000_000, 7_200_000]],
  );
});

test("the record of label sets of format version 1 is read", async () => {
  const { files, published, newSidecar, cut } = newFixture();
  await cut([], 4);
  await newSidecar().ship();
  const fixture = await readFile(new URL("testdata/labels-v1.json", import.meta.url));
  await files.writeFileAtomic(`${DIRECTORY}/muninn.labels.json`, fixture);
  await newSidecar().ship();
  assert.deepEqual(published.at(-1)?.earlier, { labelSet: "0".repeat(32), untilMs: 7_200_000 });
});

test("queriers skip a sidecar only by labels that none of its series has", async () => {
  const { clock, prometheus, newSidecar, published } = newFixture();
  const sidecar = newSidecar();
  await sidecar.start();
  const isRead = (name: string): boolean => {
    const metadata = withState({}, sidecarState(published.at(-1) ?? assert.fail()));
    const known = { source: sourceOf({ id: "s", metadata }) } as KnownSidecar;
    const matcherSets = [[{ type: "=", name, value: "other" } as const]];
    return planSidecars([known], { matcherSets, minTimeMs: 0, maxTimeMs: 1 }).reads.length > 0;
  };
  assert.deepEqual([isRead("site"), isRead("replica")], [false, false]);
  prometheus.labelNames = ["__name__", "site"];
  await clock.advance(30_000);
  assert.deepEqual([isRead("site"), isRead("replica")], [true, false]);
  prometheus.isUp = false;
  await clock.advance(30_000);
  assert.deepEqual([isRead("site"), isRead("replica")], [true, false]);
  await sidecar.stop();
});

test("the ring learns within two seconds that a series has a label with an external name", async () => {
  const { newSidecar, prometheus, published, clock } = newFixture();
  const sidecar = newSidecar();
  await sidecar.start();
  await clock.advance(5_000);
  const count = published.length;
  await clock.advance(10_000);
  assert.equal(published.length, count);
  assert.equal(published.at(-1)?.sharedNames, undefined);
  prometheus.labelNames = ["__name__", "site"];
  await clock.advance(2_000);
  assert.deepEqual(published.at(-1)?.sharedNames, ["site"]);
  await sidecar.stop();
});
