/** Golden files of what replication stores (docs/internals/formats/). Those of the current formats are also written back byte for byte. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { SeededRandom } from "../../src/base/random.ts";
import { judgeRecords } from "../../src/replication/absent-disks.ts";
import { adopt, readAdoption } from "../../src/replication/adoption.ts";
import { keyOf, RECORDS_PREFIX, readRecords } from "../../src/replication/disk-record.ts";
import { DiskRecords, diskSection } from "../../src/replication/disk-records.ts";
import { RepairStateFile } from "../../src/replication/repair/repair-state.ts";
import { type ReplicaState, stateOf, withState } from "../../src/replication/state.ts";
import { readTokenFile, writeTokenFile } from "../../src/replication/token-file.ts";
import { decodeRing, encodeRing } from "../../src/ring/codec.ts";
import { ringOf } from "../../src/ring/descriptor.ts";
import { Manifest } from "../../src/tsdb/manifest.ts";
import { instance, viewOf } from "../ring/fixture.ts";
import { MemoryLogger } from "../testkit/loggers.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { TestClock } from "../testkit/test-clock.ts";

const WRITER = { epochMs: 1_700_000_000_000, untilMs: 1_700_001_500_000, id: "host-1" };

function golden(name: string): Buffer {
  return readFileSync(new URL(`testdata/${name}`, import.meta.url));
}

const EMPTY_RING = {
  view: viewOf([]),
  descriptor: ringOf([]),
  retainedSinceMs: 0,
  onChange: () => ({ cancel: () => {} }),
};

async function recordsOf(bucket: MemoryBucket) {
  const records = await readRecords(bucket, new Map(), () => true, new AbortController().signal);
  return [...records.values()];
}

async function diskWith(path: string, name: string): Promise<MemoryFileSystem> {
  const files = new MemoryFileSystem();
  await files.makeDirectory("/d");
  await files.writeFileAtomic(path, golden(name));
  return files;
}

test("a ring entry with the optional keys of gaps and repair", () => {
  const decoded = decodeRing(golden("tokens.ring"));
  assert.ok("ring" in decoded);
  const entry = decoded.ring.get("a")!;
  const state: ReplicaState = {
    progressMs: 1_700_000_060_000,
    unverifiedMs: 1_700_000_050_000,
    stalledMs: 1_700_000_055_000,
    goneBeforeMs: 1_700_000_030_000,
    flushedGoneBeforeMs: 0,
    closed: ["4a5b6c", "7d8e9f"],
    closedExemplars: ["4a5b6c"],
  };
  assert.deepEqual(stateOf(entry), state);
  const unknown = { muninn: "0.2.0", absent_writers: entry.metadata["absent_writers"] ?? "" };
  const metadata = withState(unknown, state);
  assert.deepEqual(
    Buffer.from(encodeRing(ringOf([{ ...entry, metadata }]))),
    golden("tokens.ring"),
  );
});

test("a tokens file with the keys of losses and of the WAL", async () => {
  const files = await diskWith("/d/tokens", "tokens");
  const expected = {
    tokens: Uint32Array.of(1, 2, 3),
    registeredAtMs: 1_700_000_000_000,
    quorums: "2/1@1700003600000",
    progressMs: 1_700_000_060_000,
    damagedAtMs: 1_700_000_030_000,
    uploadedDamageAtMs: 1_700_000_040_000,
    volumeId: "0b1c2d3e-0000-4000-8000-000000000001/2049/131073/1699999999000000000",
    walEnd: "00000042/000000081920",
    walId: "5f0c2a9e41d7b863",
    isFlushed: true as const,
    hasPeers: true as const,
    aloneSinceMs: 1_700_000_070_000,
  };
  assert.deepEqual(await readTokenFile(files, "/d/tokens"), expected);
  await writeTokenFile(files, "/d/again", expected);
  assert.deepEqual(Buffer.from(await files.readFile("/d/again")), golden("tokens"));
});

test("a repair state with closed losses", async () => {
  const files = await diskWith("/d/state.json", "repair-state");
  const state = new RepairStateFile("/d", files, new MemoryLogger());
  await state.load();
  assert.deepEqual([state.closed, state.closedExemplars], [["4a5b6c", "7d8e9f"], ["4a5b6c"]]);
  await files.remove("/d/state.json");
  await state.save();
  assert.deepEqual(Buffer.from(await files.readFile("/d/state.json")), golden("repair-state"));
});

for (const [name, id, diskId, untilMs, walEnd] of [
  ["writer-record", WRITER.id, "1700000000000", WRITER.untilMs, undefined],
  ["writer-record-stopped", WRITER.id, "1700000000000", WRITER.untilMs, "00000002/000000004096"],
  ["writer-record-running", WRITER.id, "1700000000000", WRITER.untilMs, "00000002/000000004096"],
  ["writer-record-cluster", "a", "cluster-1700000000003", 1_700_001_500_003, undefined],
  ["writer-record-newest", "a", "cluster-1700000000003", 1_700_001_500_003, undefined],
  ["writer-record-generation", "a", "cluster-1700000000003", 1_700_001_500_003, undefined],
] as const) {
  test(`${name} of release 0.3.0 still warns, until it is emptied`, async () => {
    const [bucket, key] = [new MemoryBucket(), `__mimir_cluster/muninn-writers/${diskId}.json`];
    await bucket.put(key, golden(name));
    const records = await recordsOf(bucket);
    assert.equal(records[0]?.content?.wal_end ?? records[0]?.content?.wal_progress, walEnd);
    const { absentDisks } = judgeRecords(records, EMPTY_RING);
    assert.deepEqual(absentDisks, { untilMs, ids: diskId, names: id });
    await bucket.put(key, new Uint8Array(0));
    assert.equal(judgeRecords(await recordsOf(bucket), EMPTY_RING).absentDisks, undefined);
  });
}

test("the member records of release 0.3.0 are not taken for disk records", async () => {
  const bucket = new MemoryBucket();
  for (const name of ["disk-0123456789abcdef-5", "name-583044982", "entry-583044982-7"])
    await bucket.put(`${RECORDS_PREFIX}members/${name}.json`, golden("member-record"));
  assert.deepEqual(await recordsOf(bucket), []);
});

for (const [name, url] of [
  ["disk-record", undefined],
  ["disk-record-url", () => "http://127.0.0.1:8080"],
] as const) {
  test(`a disk record, as in ${name}`, async () => {
    const [bucket, logger, id] = [new MemoryBucket(), new MemoryLogger(), "d0123456789abcdef"];
    const manifest = new Manifest("/tsdb", { files: new MemoryFileSystem(), logger });
    await manifest.load();
    const section = manifest.section("disk", diskSection);
    await section.set({ id, issued: 6, confirmed: 0 });
    const metadata = withState({}, { progressMs: 1_700_000_060_000 });
    const own = { zone: "z", registeredAtMs: WRITER.epochMs, hasData: true, metadata };
    await new DiskRecords({
      isSingleProcess: true,
      bucket,
      section,
      member: {
        instance: instance(WRITER.id, own),
        earlierTokens: undefined,
        isClone: false,
        damagedAtMs: undefined,
        publishState: async () => {},
        reportLoss: async () => assert.fail("nothing is lost"),
      },
      ring: EMPTY_RING,
      isFlushed: () => false,
      url,
      readWalEnd: async () => undefined,
      onBucketBehind: async () => assert.fail("the bucket has not gone back"),
      clock: new TestClock(1_700_000_120_000),
      random: new SeededRandom(1),
      logger,
    }).refresh();
    assert.equal(keyOf(id), `__mimir_cluster/muninn-writers/disk-${id}.json`);
    assert.equal(
      Buffer.from((await bucket.get(keyOf(id), 4096)) ?? []).toString(),
      golden(name).toString(),
    );
    const [record] = await recordsOf(bucket);
    assert.deepEqual(record?.content, JSON.parse(golden(name).toString()));
  });
}

test("an adoption", async () => {
  const bucket = new MemoryBucket({ nowMs: () => 5 });
  const succeeds = ["aaaaaaaaaaaaaaaa", "bbbbbbbbbbbbbbbb"];
  for (const from of [...succeeds, undefined]) await adopt(bucket, { from });
  const bytes = await bucket.get("__mimir_cluster/muninn-writers/adopted.json", 4096);
  assert.deepEqual(Buffer.from(bytes ?? []), golden("adopted"));
  assert.deepEqual(await readAdoption(bucket), { version: 1, succeeds, count: 3, atMs: 5 });
});

test("a ring entry with the keys of disk records and missing blocks", () => {
  const decoded = decodeRing(golden("tokens-disk.ring"));
  assert.ok("ring" in decoded);
  const entry = decoded.ring.get("a")!;
  const state: ReplicaState = {
    diskId: "d0123456789abcdef",
    absentDisks: {
      untilMs: WRITER.untilMs,
      ids: "d00000000000000aa,cluster-7",
      names: "b, host 2",
    },
    missingBlocks: { fromMs: 1_600_000_000_000, untilMs: 1_600_007_200_000, tenantFilter: "AAEC" },
  };
  assert.deepEqual(stateOf(entry), state);
  const again = encodeRing(ringOf([{ ...entry, metadata: withState({}, state) }]));
  assert.deepEqual(Buffer.from(again), golden("tokens-disk.ring"));
});

test("a tokens file that names a writer record", async () => {
  const files = await diskWith("/d/tokens", "tokens-writer");
  const file = await readTokenFile(files, "/d/tokens");
  assert.equal(file?.writerEpochMs, WRITER.epochMs);
  await writeTokenFile(files, "/d/again", file);
  assert.deepEqual(Buffer.from(await files.readFile("/d/again")), golden("tokens-writer"));
});

test("of the ring keys of writer records, the epoch is ignored", () => {
  const decoded = decodeRing(golden("tokens-writer.ring"));
  assert.ok("ring" in decoded);
  const entry = decoded.ring.get("a")!;
  assert.deepEqual(stateOf(entry), { recordsUnreadSinceMs: 1_700_000_060_000 });
});

test("tokens files of release 0.3.0 with an unchecked record", async () => {
  const common = { tokens: Uint32Array.of(1, 2, 3), registeredAtMs: 1_700_000_000_000 };
  for (const [name, rest] of [
    ["tokens-unchecked", { writerEpochMs: WRITER.epochMs }],
    ["tokens-unchecked-member", { progressMs: 1_700_000_060_000 }],
  ] as const) {
    const files = await diskWith("/d/tokens", name);
    assert.deepEqual(await readTokenFile(files, "/d/tokens"), { ...common, ...rest });
  }
});

test("the ring keys of a cluster's record of release 0.3.0 are read or kept", () => {
  const retired = { absent_writers: "cluster-7 9 a,8 9 b", flushed_since_ms: "6" };
  const metadata = { ...retired, cluster_epoch_ms: "5" };
  const state = { clusterEpochMs: 5 };
  assert.deepEqual([stateOf({ metadata }), withState(retired, state)], [state, metadata]);
});
