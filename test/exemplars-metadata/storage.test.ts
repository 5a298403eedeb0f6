/** What one ingester keeps, for how long, and across restarts. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { OpError } from "../../src/base/errors.ts";
import { SeededRandom } from "../../src/base/random.ts";
import { DeletedTenants } from "../../src/blocks/deleted-tenants.ts";
import { changeDeletions, finishDeletions } from "../../src/blocks/deletions/deletions-store.ts";
import { tenantDeletionMark } from "../../src/blocks/layout.ts";
import { DEFAULT_WAL_OPTIONS } from "../../src/tsdb/wal/options.ts";
import { SILENT } from "../testkit/loggers.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import {
  DIRECTORY,
  ExemplarMetadataFixture,
  exemplar,
  MINUTE,
  metadata,
  NOW_MS,
} from "./fixture.ts";

const at = (metric: string, offsetMs: number) => exemplar(metric, NOW_MS + offsetMs);
const shown = (metric: string, offsetMs: number): string => `${metric} ${offsetMs} {trace_id="t"}`;

test("exemplars are returned in order, once, by selector and inclusive time range", async () => {
  const fixture = await ExemplarMetadataFixture.start();
  const pushed = [at("b", 3), at("b", 1), at("a", 2), at("b", 2), at("b", 1)];
  for (const _retry of [0, 1]) {
    const outcome = await fixture.push("t", pushed);
    assert.deepEqual([outcome.exemplarsWritten, outcome.refusals], [5, []]);
  }
  const all = [shown("a", 2), shown("b", 1), shown("b", 2), shown("b", 3)];
  assert.deepEqual(await fixture.exemplars("t"), all);
  assert.equal(await fixture.gauge("cortex_ingester_tsdb_exemplar_exemplars_in_storage"), 4);
  const range = { startMs: NOW_MS + 2, endMs: NOW_MS + 3 };
  assert.deepEqual(await fixture.exemplars("t", "b", range), all.slice(2));
  assert.deepEqual(await fixture.exemplars("t", '{__name__=~"a|c"}'), [shown("a", 2)]);
  assert.deepEqual(await fixture.exemplars("t", 'a{job="x"}'), []);
  assert.deepEqual(await fixture.exemplars("other"), []);
});

test("the newest exemplars survive any mix of pushes, checkpoints and power cuts [slow]", async () => {
  const step = fc.oneof(
    { weight: 5, arbitrary: fc.array(fc.nat(3), { minLength: 1, maxLength: 6 }) },
    fc.constant("crash" as const),
  );
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 60, size: "max" }), fc.nat(), async (steps, seed) => {
      const limits = { maxGlobalExemplarsPerUser: 5 };
      const fixture = await ExemplarMetadataFixture.start(1, limits, { checkpointBytes: 1 });
      const model: string[] = [];
      for (const one of steps) {
        await fixture.clock.advance(1);
        if (one === "crash") {
          await fixture.restart(fixture.node, fixture.node.files.crash(new SeededRandom(seed)));
        } else {
          // Timestamps fall, so eviction is not by time.
          const pushed = one.map((series, index) => [`m${series}`, -model.length - index] as const);
          for (const [metric, offsetMs] of pushed) model.push(shown(metric, offsetMs));
          await fixture.push(
            "t",
            pushed.map(([metric, offsetMs]) => at(metric, offsetMs)),
          );
        }
        assert.deepEqual((await fixture.exemplars("t")).sort(), model.slice(-5).sort());
      }
      assert.ok((await fixture.logged()).length < 3000, "checkpoints keep the WAL short");
    }),
    { numRuns: 15 },
  );
});

test("expired exemplars and metadata leave a WAL that does not grow [slow]", async () => {
  const fixture = await ExemplarMetadataFixture.start();
  await fixture.push("t", [at("signups", 1)], [metadata("signups")]);
  assert.ok((await fixture.logged()).includes("signups"));
  await fixture.clock.advance(5 * 60 * MINUTE);
  assert.ok(!(await fixture.logged()).includes("signups"));
});

test("a push fails while the disk is full, and its retry is durable", async () => {
  const fixture = await ExemplarMetadataFixture.start();
  const push = () => fixture.push("t", [at("a", 1)], [metadata("a")]);
  const restore = fixture.node.files.failWrites(() => ({ code: "ENOSPC" }));
  await assert.rejects(push(), { code: "wal-blocked" });
  restore();
  await fixture.clock.advance(2000);
  await push();
  await fixture.restart();
  assert.deepEqual(await fixture.exemplars("t"), [shown("a", 1)]);
  assert.deepEqual(await fixture.metadata("t"), ["a: Help."]);
});

test("a copy that repair repeats after a full disk is durable", async () => {
  const [peer, fixture] = [
    await ExemplarMetadataFixture.start(),
    await ExemplarMetadataFixture.start(),
  ];
  await peer.push("t", [at("a", 1)]);
  const owner = { ownsSeries: () => true, ownsMetric: () => true };
  const copy = () =>
    fixture.node.store.restore("t", peer.node.store.repairPage("t", { afterMs: 0 }), owner);
  const restore = fixture.node.files.failWrites(() => ({ code: "ENOSPC" }));
  await assert.rejects(copy());
  restore();
  await fixture.clock.advance(2000);
  await copy();
  await fixture.restart();
  assert.deepEqual(await fixture.exemplars("t"), [shown("a", 1)]);
});

test("metadata lasts while it is pushed, also across a restart, and then expires", async () => {
  const fixture = await ExemplarMetadataFixture.start();
  await fixture.push("t", [at("a", 1)], [metadata("once")]);
  for (let minute = 0; minute < 18; minute++) {
    await fixture.clock.advance(MINUTE);
    await fixture.push("t", [], [metadata("often")]);
  }
  await fixture.clock.advance(9 * MINUTE);
  await fixture.restart();
  assert.deepEqual(await fixture.metadata("t"), ["often: Help."]);
  assert.deepEqual(await fixture.exemplars("t"), [shown("a", 1)]);
  await fixture.clock.advance(34 * MINUTE);
  assert.deepEqual([await fixture.metadata("t"), await fixture.exemplars("t")], [[], []]);
  assert.equal(await fixture.gauge("muninn_ingester_metadata_size_bytes"), 0);
  assert.equal(await fixture.gauge("muninn_ingester_exemplars_size_bytes"), 0);
});

test("a clock that jumps ahead for a moment expires nothing", async () => {
  const fixture = await ExemplarMetadataFixture.start(1, {}, { checkpointBytes: 1 });
  await fixture.push("t", [at("a", 1)], [metadata("a")]);
  const { clock } = fixture;
  const nowMs = clock.nowMs.bind(clock);
  clock.nowMs = () => nowMs() + 365 * 24 * 60 * MINUTE;
  await clock.advance(2 * MINUTE);
  clock.nowMs = nowMs;
  assert.deepEqual(await fixture.exemplars("t"), [shown("a", 1)]);
  assert.deepEqual(await fixture.metadata("t"), ["a: Help."]);
});

test("at the ingester's size limit the largest tenant loses its oldest exemplars", async () => {
  const fixture = await ExemplarMetadataFixture.start(1, {}, { exemplarsMaxBytes: 10_000 });
  await fixture.push("small", [at("a", 1), at("a", 2)]);
  for (let i = 0; i < 100; i++) await fixture.push("large", [at("a", i)]);
  assert.equal((await fixture.exemplars("small")).length, 2);
  const kept = await fixture.exemplars("large");
  assert.ok(kept.length > 30 && kept.length < 50, `${kept.length} kept`);
  assert.equal(kept.at(-1), shown("a", 99));
});

test("a deleted tenant loses its data, on disk too, and starts empty", async () => {
  const fixture = await ExemplarMetadataFixture.start();
  await fixture.push("gone", [at("secret", 1)], [metadata("secret")]);
  await fixture.push("kept", [at("a", 1)]);
  const beforeDeletion = fixture.node.files.copy();
  await fixture.bucket.put(tenantDeletionMark("gone"), Buffer.from("{}"));
  await fixture.deletedTenants.record("gone", NOW_MS);
  await fixture.node.store.maintain();
  assert.ok(!(await fixture.logged()).includes("secret"));
  await assert.rejects(fixture.push("gone", [at("b", 1)]), { code: "tenant-deleted" });
  await fixture.bucket.delete(tenantDeletionMark("gone"));

  // An ingester that was down during the whole deletion.
  await fixture.restart(fixture.node, beforeDeletion);
  await fixture.push("gone", [at("new", 1)]);
  await fixture.restart();
  assert.deepEqual(await fixture.exemplars("gone"), [shown("new", 1)]);
  assert.deepEqual(await fixture.metadata("gone"), []);
  assert.deepEqual(await fixture.exemplars("kept"), [shown("a", 1)]);
  assert.ok(!(await fixture.logged()).includes("secret"));
});

for (const [pushedAfterMs, losses] of [
  [0, 0],
  [MINUTE, 1],
] as const)
  test(`metadata that is pushed ${pushedAfterMs} ms after a deletion that the ingester missed is ${losses} losses`, async () => {
    const fixture = await ExemplarMetadataFixture.start();
    const { bucket, clock, deletedTenants } = fixture;
    await fixture.push("gone", [], [metadata("old")]);
    await clock.advance(pushedAfterMs);
    await fixture.push("gone", [], [metadata("new")]);
    await new DeletedTenants({ bucket, clock, logger: SILENT }).record("gone", NOW_MS);
    await deletedTenants.refresh();
    await clock.advance(0);
    assert.deepEqual([await fixture.metadata("gone"), fixture.node.reportedLosses], [[], losses]);
  });

function failRequests({ bucket }: ExemplarMetadataFixture, prefix: string): void {
  bucket.before = ({ key }) => {
    if (key.startsWith(prefix)) throw new OpError("object-storage-unavailable", "no answer");
  };
}

for (const [when, secondMs, survives] of [
  ["before", NOW_MS - MINUTE, true],
  ["after", NOW_MS + MINUTE, false],
] as const) {
  test(`exemplars and metadata from a bucket outage ${survives ? "survive" : "go with"} a second deletion ${when} them`, async () => {
    const fixture = await ExemplarMetadataFixture.start();
    const { bucket, deletedTenants } = fixture;
    await deletedTenants.record("gone", NOW_MS - 60 * MINUTE);
    assert.equal(await deletedTenants.isDeleting("gone"), false);
    failRequests(fixture, "");
    await deletedTenants.refresh();
    await fixture.push("gone", [at("a", 1)], [metadata("a")]);
    await fixture.restart();
    bucket.before = () => undefined;
    await new DeletedTenants({ bucket, clock: fixture.clock, logger: SILENT }).record(
      "gone",
      secondMs,
    );
    await deletedTenants.refresh();
    assert.deepEqual(await fixture.exemplars("gone"), survives ? [shown("a", 1)] : []);
    assert.deepEqual(await fixture.metadata("gone"), survives ? ["a: Help."] : []);
  });
}

test("one tenant's unreadable mark does not keep the exemplars and metadata of another", async () => {
  const fixture = await ExemplarMetadataFixture.start();
  const { bucket, deletedTenants } = fixture;
  failRequests(fixture, "");
  await deletedTenants.refresh();
  // Dated after both deletions, so that only the marks decide.
  for (const tenant of ["a", "gone"]) await fixture.push(tenant, [at("m", 1)], [metadata("m")]);
  bucket.before = () => undefined;
  const other = new DeletedTenants({ bucket, clock: fixture.clock, logger: SILENT });
  await bucket.put(tenantDeletionMark("gone"), Buffer.from("{}"));
  for (const tenant of ["a", "gone"]) await other.record(tenant, NOW_MS - MINUTE);
  failRequests(fixture, "a/");
  await deletedTenants.refresh();
  assert.ok(deletedTenants.isCurrent);
  bucket.before = () => undefined;
  await bucket.delete(tenantDeletionMark("gone"));
  assert.deepEqual(fixture.node.store.tenantNames(), ["a"]);
  assert.deepEqual(await fixture.exemplars("a"), [shown("m", 1)]);
  assert.deepEqual(await fixture.metadata("a"), ["m: Help."]);
});

test("a series deletion hides exemplars, also after the compactor has finished it", async () => {
  const fixture = await ExemplarMetadataFixture.start(1, { adminApiEnabled: true });
  await fixture.push("t", [at("a", 1), at("a", 2), at("a", 3), at("b", 2)]);
  const times = { minTimeMs: 0, maxTimeMs: NOW_MS + 2, requestedAtMs: NOW_MS };
  const deletion = { id: "01ARZ3NDEKTSV4RRFFQ69G5FAV", selectors: ["a"], ...times };
  await changeDeletions(fixture.bucket, "t", () => [deletion]);
  assert.deepEqual(await fixture.exemplars("t"), [shown("a", 3), shown("b", 2)]);
  await finishDeletions(fixture.bucket, "t", [deletion], NOW_MS + 10);
  await fixture.clock.advance(2 * MINUTE);
  assert.deepEqual(await fixture.exemplars("t"), [shown("a", 3), shown("b", 2)]);
});

test("exemplars that a pending or finished series deletion would hide are refused", async () => {
  const fixture = await ExemplarMetadataFixture.start(1, { adminApiEnabled: true });
  const times = { minTimeMs: NOW_MS + 2, maxTimeMs: NOW_MS + 3, requestedAtMs: NOW_MS };
  const deletion = { id: "01ARZ3NDEKTSV4RRFFQ69G5FAV", selectors: ["a"], ...times };
  await changeDeletions(fixture.bucket, "t", () => [deletion]);
  for (const isFinished of [false, true]) {
    if (isFinished) await finishDeletions(fixture.bucket, "t", [deletion], NOW_MS + 10);
    await fixture.clock.advance(2 * MINUTE);
    const pushed = [at("a", 1), at("a", 2), at("a", 3), at("a", 4), at("b", 2)];
    const { refusals, exemplarsWritten } = await fixture.push("t", pushed);
    assert.match(refusals[0]?.text ?? "", /^rejected 2 exemplars.*exemplar-in-deleted-range/);
    assert.equal(exemplarsWritten, 3);
    assert.deepEqual(await fixture.exemplars("t"), [shown("a", 1), shown("a", 4), shown("b", 2)]);
  }
});

/** The format of docs/internals/formats/exemplars-metadata.md. */
const SEGMENT = [
  "4d554e494e57414c010000000100000000000000fd3ff2a2",
  "7e9a372f05000000000000000157414c0100000074",
  "2a0ce40a48000000010000001057414c",
  "0080d095ffbc310b085f5f6e616d655f5f016182a0abfef962000000000000f83f0b0874726163655f69640174",
  "0084a0abfef962000000000000f83f0b0874726163655f69640174",
  "18ac9f1b19000000010000001157414c",
  "0080d095ffbc31016107636f756e7465720548656c702e0173",
].join("");

test("golden bytes of a segment", async () => {
  const fixture = await ExemplarMetadataFixture.start();
  await fixture.push("t", [at("a", 1), at("a", 2)]);
  await fixture.push("t", [], [metadata("a", "Help.", "s")]);
  assert.equal((await fixture.logged()).toString("hex"), SEGMENT);

  const files = new MemoryFileSystem();
  await files.makeDirectory(DIRECTORY);
  await files.writeFileAtomic(`${DIRECTORY}/00000001`, Buffer.from(SEGMENT, "hex"));
  await fixture.restart(fixture.node, files);
  assert.deepEqual(await fixture.exemplars("t"), [shown("a", 1), shown("a", 2)]);
  assert.deepEqual(await fixture.metadata("t"), ["a: Help."]);
});

test("a quarantined segment is reported as a loss", async () => {
  const wal = { ...DEFAULT_WAL_OPTIONS, directory: DIRECTORY, onCorruption: "quarantine" } as const;
  const fixture = await ExemplarMetadataFixture.start(1, {}, { wal });
  await fixture.push("t", [at("a", 1)]);
  await fixture.restart();
  await fixture.push("t", [at("a", 2)]);
  assert.equal(fixture.node.reportedLosses, 0);
  const files = fixture.node.files.copy();
  const bytes = Buffer.from(await files.readFile(`${DIRECTORY}/00000001`));
  bytes[bytes.indexOf("trace_id")]! ^= 0xff;
  await files.writeFileAtomic(`${DIRECTORY}/00000001`, bytes);
  await fixture.restart(fixture.node, files);
  assert.equal(fixture.node.reportedLosses, 1);
  // Under its first name, it would excuse a segment that goes missing later.
  assert.ok((await fixture.node.files.list(DIRECTORY)).includes("00000001.corrupt.1"));
});

test("metadata and exemplars of a deleted tenant warn while an ingester is cut off", async () => {
  const fixture = await ExemplarMetadataFixture.start();
  await fixture.deletedTenants.record("gone", NOW_MS);
  fixture.cutOff = ["ingester-1"];
  for (const read of ["metadata", "exemplars"] as const) {
    await fixture[read]("gone");
    assert.match(fixture.warnings.join("|"), /^deleted series may be included: ingester-1 [^|]+$/);
    await fixture[read]("kept");
    assert.deepEqual(fixture.warnings, []);
  }
});

test("repair leaves out the exemplars of a deleted tenant that a peer has yet to drop", async () => {
  const [peer, fixture] = [
    await ExemplarMetadataFixture.start(),
    await ExemplarMetadataFixture.start(),
  ];
  await peer.push("t", [at("a", 1)]);
  await fixture.bucket.put(tenantDeletionMark("t"), Buffer.from("{}"));
  await fixture.deletedTenants.record("t", NOW_MS);
  const owner = { ownsSeries: () => true, ownsMetric: () => true };
  await fixture.node.store.restore("t", peer.node.store.repairPage("t", { afterMs: 0 }), owner);
  assert.deepEqual(fixture.node.store.tenantNames(), []);
});
