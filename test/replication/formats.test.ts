/** Golden files of what replication stores (docs/formats/). Each is read, and written back byte for byte. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { MemberRecord } from "../../src/replication/member-record.ts";
import { RepairStateFile } from "../../src/replication/repair/repair-state.ts";
import { type ReplicaState, stateOf, withState } from "../../src/replication/state.ts";
import { readTokenFile, writeTokenFile } from "../../src/replication/token-file.ts";
import { keyOf, readRecords, recordText } from "../../src/replication/writer-record.ts";
import { WriterRecords } from "../../src/replication/writers.ts";
import { decodeRing, encodeRing } from "../../src/ring/codec.ts";
import { ringOf } from "../../src/ring/descriptor.ts";
import { instance, viewOf } from "../ring/fixture.ts";
import { MemoryLogger } from "../testkit/loggers.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { TestClock } from "../testkit/test-clock.ts";

const WRITER = { epochMs: 1_700_000_000_000, untilMs: 1_700_001_500_000, id: "host-1" };

function golden(name: string): Buffer {
  return readFileSync(new URL(`testdata/${name}`, import.meta.url));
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
    absentWriters: [
      WRITER,
      { epochMs: 1_600_000_000_000, untilMs: 1_600_001_500_000, id: "host 2" },
    ],
    progressMs: 1_700_000_060_000,
    unverifiedMs: 1_700_000_050_000,
    stalledMs: 1_700_000_055_000,
    goneBeforeMs: 1_700_000_030_000,
    flushedGoneBeforeMs: 0,
    closed: ["4a5b6c", "7d8e9f"],
    closedExemplars: ["4a5b6c"],
  };
  assert.deepEqual(stateOf(entry), state);
  const metadata = withState({ muninn: "0.2.0" }, state);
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

test("a writer record", async () => {
  const key = `__mimir_cluster/muninn-writers/${WRITER.epochMs}.json`;
  const bucket = new MemoryBucket();
  let published: ReplicaState = {};
  const records = (isSingleProcess: boolean, registeredAtMs: number): WriterRecords =>
    new WriterRecords({
      isSingleProcess,
      bucket,
      member: {
        instance: instance(WRITER.id, { registeredAtMs, firstDataAtMs: 0, hasData: true }),
        publishState: async (changes) => void (published = changes),
      },
      ring: { view: viewOf([]), retainedSinceMs: 0, onChange: () => ({ cancel: () => {} }) },
      isFlushed: () => false,
      clock: new TestClock(1_700_000_000_000),
      logger: new MemoryLogger(),
    });
  await records(true, WRITER.epochMs).refresh();
  assert.deepEqual(Buffer.from((await bucket.get(key, 4096)) ?? []), golden("writer-record"));
  await records(false, 1).start();
  assert.deepEqual(published, {
    absentWriters: [WRITER],
    earlierBucket: undefined,
    endedWriters: undefined,
    writerFlushedMs: undefined,
    writersUnreadSinceMs: undefined,
  });
});

test("the writer record of a stopped process", async () => {
  const wal = { walId: "0123456789abcdef", walEnd: "00000002/000000004096", volumeId: "boot/1/2" };
  const bucket = new MemoryBucket();
  await bucket.put(keyOf(WRITER), golden("writer-record-stopped"));
  const { open } = await readRecords(bucket, new AbortController().signal);
  assert.deepEqual(open, [{ writer: WRITER, wal }]);
  assert.equal(
    recordText(WRITER.id, WRITER.untilMs, wal),
    golden("writer-record-stopped").toString(),
  );
});

test("the writer record of a running process", async () => {
  const wal = {
    walId: "0123456789abcdef",
    walEnd: undefined,
    walProgress: "00000002/000000004096",
    volumeId: "boot/1/2",
  };
  const bucket = new MemoryBucket();
  await bucket.put(keyOf(WRITER), golden("writer-record-running"));
  const { open } = await readRecords(bucket, new AbortController().signal);
  assert.deepEqual(open, [{ writer: WRITER, wal }]);
  assert.equal(
    recordText(WRITER.id, WRITER.untilMs, wal),
    golden("writer-record-running").toString(),
  );
});

test("a tokens file that names a writer record", async () => {
  const files = await diskWith("/d/tokens", "tokens-writer");
  const file = await readTokenFile(files, "/d/tokens");
  assert.equal(file?.writerEpochMs, WRITER.epochMs);
  await writeTokenFile(files, "/d/again", file);
  assert.deepEqual(Buffer.from(await files.readFile("/d/again")), golden("tokens-writer"));
});

test("a ring entry with the keys of writer records", () => {
  const decoded = decodeRing(golden("tokens-writer.ring"));
  assert.ok("ring" in decoded);
  const entry = decoded.ring.get("a")!;
  const state = { writerEpochMs: WRITER.epochMs, writersUnreadSinceMs: 1_700_000_060_000 };
  assert.deepEqual(stateOf(entry), state);
  const again = encodeRing(ringOf([{ ...entry, metadata: withState({}, state) }]));
  assert.deepEqual(Buffer.from(again), golden("tokens-writer.ring"));
});

test("a tokens file whose writer record is unchecked", async () => {
  const files = await diskWith("/d/tokens", "tokens-unchecked");
  const file = await readTokenFile(files, "/d/tokens");
  assert.equal(file?.uncheckedWalEnd, "00000002/000000004096");
  await writeTokenFile(files, "/d/again", file);
  assert.deepEqual(Buffer.from(await files.readFile("/d/again")), golden("tokens-unchecked"));
});

test("the ring keys of a cluster's record", () => {
  const metadata = {
    absent_writers: "cluster-7 9 a,8 9 b",
    cluster_epoch_ms: "5",
    flushed_since_ms: "6",
  };
  const absentWriters = [
    { isCluster: true, epochMs: 7, untilMs: 9, id: "a" },
    { epochMs: 8, untilMs: 9, id: "b" },
  ] as const;
  const state = { absentWriters, clusterEpochMs: 5, flushedSinceMs: 6 };
  assert.deepEqual([stateOf({ metadata }), withState({}, state)], [state, metadata]);
});

test("the record of a member", async (t) => {
  const bucket = new MemoryBucket();
  const [walId, tokens] = ["0123456789abcdef", Uint32Array.of(5, 9)];
  const metadata = withState({}, { progressMs: 1_700_000_060_000, flushedGoneBeforeMs: 0 });
  const reportLoss = t.mock.fn(async (_isInBucket: boolean) => {});
  const record = new MemberRecord({
    bucket,
    member: {
      instance: instance(WRITER.id, { metadata, tokens, firstDataAtMs: 7 }),
      walId,
      earlierTokens: { walId, tokens },
      uncheckedProgressMs: 1_700_000_030_000,
      reportLoss,
      publishState: async () => {},
    },
    ring: { retainedSinceMs: 0 },
    signal: new AbortController().signal,
    logger: new MemoryLogger(),
  });
  await record.write();
  for (const name of ["disk-0123456789abcdef-5", "name-583044982", "entry-583044982-7"]) {
    const bytes = await bucket.get(`__mimir_cluster/muninn-writers/members/${name}.json`, 4096);
    assert.deepEqual(Buffer.from(bytes ?? []), golden("member-record"));
  }
  await record.check();
  assert.deepEqual(reportLoss.mock.calls[0]?.arguments, [true]);
});

test("a tokens file whose member record is unchecked", async () => {
  const files = await diskWith("/d/tokens", "tokens-unchecked-member");
  const file = await readTokenFile(files, "/d/tokens");
  assert.equal(file?.uncheckedProgressMs, 1_700_000_030_000);
  await writeTokenFile(files, "/d/again", file);
  const again = Buffer.from(await files.readFile("/d/again"));
  assert.deepEqual(again, golden("tokens-unchecked-member"));
});
