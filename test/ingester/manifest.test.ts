import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import * as z from "zod";
import { DiskState } from "../../src/ingester/disk-state.ts";
import { appliedDeletions } from "../../src/ingester/local-deletions.ts";
import { diskSection } from "../../src/replication/disk-records.ts";
import { Manifest } from "../../src/tsdb/manifest.ts";
import { DEFAULT_WAL_OPTIONS } from "../../src/tsdb/wal/options.ts";
import { SILENT } from "../testkit/loggers.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { IngesterFixture } from "./ingester-fixture.ts";
import { withRestored } from "./restored.ts";

const NOW_MS = 1_700_000_000_000;
const HOUR_MS = 3_600_000;
const MANIFEST = "/data/tsdb/~manifest";
const SERIES = [{ labels: { __name__: "m" }, samples: [[NOW_MS, 1] as [number, number]] }];

async function diskState(files: MemoryFileSystem) {
  const manifest = new Manifest("/data/tsdb", { files, logger: SILENT });
  const options = {
    tsdbDirectory: "/data/tsdb",
    wal: { ...DEFAULT_WAL_OPTIONS, directory: "/data/wal" },
  };
  const disk = new DiskState(options, { files, logger: SILENT, manifest });
  await disk.load();
  return { manifest, disk };
}

async function lossesAtStart(files: MemoryFileSystem): Promise<number> {
  let losses = 0;
  const deps = {
    onDataLoss: async () => {
      losses++;
    },
  };
  await IngesterFixture.start({ files, clock: new TestClock(NOW_MS), deps, seed: 2 });
  return losses;
}

test("golden bytes of the manifest and the WAL's sequence file", async () => {
  const files = new MemoryFileSystem();
  await files.makeDirectory("/data/wal");
  const { disk } = await diskState(files);
  const [ulid, id] = ["01HF7YAT000000000000000000", "01ARZ3NDEKTSV4RRFFQ69G5FAV"];
  const blocks = { [`a/${ulid}`]: { min: 1699999200000, max: NOW_MS, uploaded: true } };
  disk.sections.blocks.stage(blocks);
  disk.sections.dropped.stage("1699950000000");
  disk.sections.applied.stage({
    complete: true,
    tenants: [{ tenant: "a", finished: [[id, disk.raise()]] }],
  });
  await disk.finishRecovery([
    ["a", 0],
    ["gone", NOW_MS + 1],
  ]);
  for (const [path, name] of [
    [MANIFEST, "manifest"],
    ["/data/wal/~sequence.tmp", "sequence"],
  ] as const) {
    const golden = readFileSync(new URL(`testdata/${name}-v1.txt`, import.meta.url), "utf8");
    assert.equal(new TextDecoder().decode(await files.readFile(path)), golden);
  }
  const again = await diskState(files);
  assert.deepEqual(again.disk.sections.blocks.value, blocks);
  assert.deepEqual([again.disk.dateOf("a"), again.disk.dateOf("gone")], [0, NOW_MS + 1]);
  assert.deepEqual([...appliedDeletions(again.manifest)], [id]);
});

test("a manifest of 0.5.0 opens, with its writer record's name and its section of senders", async () => {
  const files = new MemoryFileSystem();
  await files.makeDirectory("/data/tsdb");
  const golden = readFileSync(new URL("testdata/manifest-v1-senders.txt", import.meta.url));
  await files.writeFileAtomic(MANIFEST, golden);
  const { manifest } = await diskState(files);
  assert.equal(manifest.section("disk", diskSection).value?.writer_record, String(NOW_MS));
});

test("another owner's writes do not hide a restored blocks directory, and are kept", async () => {
  const fixture = await IngesterFixture.start({ clock: new TestClock(NOW_MS) });
  await fixture.push("t", SERIES);
  const snapshot = fixture.files.copy();
  await fixture.flush();
  const files = await withRestored(fixture.files, snapshot, "/data/tsdb");
  const manifest = new Manifest("/data/tsdb", { files, logger: SILENT });
  await manifest.load();
  for (const value of [1, 2, 3]) await manifest.section("other", z.number()).set(value);
  assert.deepEqual([await lossesAtStart(files), await lossesAtStart(files)], [1, 0]);
  assert.equal((await diskState(files)).manifest.section("other", z.number()).value, 3);
});

test("a corrupt manifest counts once as a loss", async () => {
  const fixture = await IngesterFixture.start({ clock: new TestClock(NOW_MS) });
  await fixture.push("t", SERIES);
  await fixture.flush();
  const files = fixture.files.copy();
  files.corrupt(MANIFEST, 15, 1);
  assert.deepEqual([await lossesAtStart(files), await lossesAtStart(files)], [1, 0]);
});

test("uploaded blocks expire without a write each, and a crash meanwhile is no loss [slow]", async () => {
  const clock = new TestClock(NOW_MS);
  const ingester = {
    retentionPeriodMs: HOUR_MS,
    maintenancePeriodMs: 100 * HOUR_MS,
    shipIntervalMs: 0,
  };
  const fixture = await IngesterFixture.start({ clock, bucket: new MemoryBucket(), ingester });
  const { files } = fixture;
  for (let at = 0; at < 6; at++) await fixture.push(`t${at}`, SERIES);
  await fixture.flush();
  await fixture.maintain();
  await clock.advance(2.1 * HOUR_MS);
  const crashed: MemoryFileSystem[] = [];
  let writes = 0;
  files.failWrites(({ kind, path }) => {
    if (kind !== "rename" || !path.startsWith(MANIFEST)) return undefined;
    writes++;
    crashed.push(files.copy());
    return undefined;
  });
  await fixture.maintain();
  assert.deepEqual([await fixture.read("t5"), writes], [{}, 2]);
  for (const disk of crashed) assert.equal(await lossesAtStart(disk), 0);
});
