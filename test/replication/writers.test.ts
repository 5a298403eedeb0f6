/** The record of a single process lasts until a cluster accounts for its disk. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { absentWritersWarning } from "../../src/replication/absent-writers.ts";
import { watchBucketChanges } from "../../src/replication/bucket-changes.ts";
import { BucketHistory } from "../../src/replication/bucket-history.ts";
import { OWN_CAPABILITIES } from "../../src/replication/capabilities.ts";
import { entryOf } from "../../src/replication/identity.ts";
import { type ReplicaState, stateOf, withState } from "../../src/replication/state.ts";
import { AHEAD_MS } from "../../src/replication/write-quorums.ts";
import {
  bucketKeyOf,
  isCoveredBy,
  readRecords,
  recordText,
} from "../../src/replication/writer-record.ts";
import { WriterRecords } from "../../src/replication/writers.ts";
import type { Instance } from "../../src/ring/instance.ts";
import { instance, viewOf } from "../ring/fixture.ts";
import { MemoryLogger } from "../testkit/loggers.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { settle, TestClock } from "../testkit/test-clock.ts";

const WRITER = { epochMs: 7, untilMs: 1000, id: "single" };
/** The clock of the bucket when that record was written. */
const WRITTEN = { nowMs: () => WRITER.untilMs - AHEAD_MS };
const KEY = `__mimir_cluster/muninn-writers/${WRITER.epochMs}.json`;
const SERVING = { state: "ACTIVE", serving: true, hasData: true, lostDataAtMs: 0 } as const;
const PEER = instance("b", { ...SERVING, registeredAtMs: 1, firstDataAtMs: 1 });
const ORIGINAL = instance("a", { ...SERVING, registeredAtMs: 7, firstDataAtMs: 7 });
const FORMER = { ...ORIGINAL, metadata: withState({}, { writerEpochMs: WRITER.epochMs }) };
const EMPTIED = { ...ORIGINAL, registeredAtMs: 9, lostDataAtMs: 9 };

async function member(
  own: Instance,
  peers: Instance[],
  {
    isFlushed = false,
    bucket = new MemoryBucket(WRITTEN),
    damagedAtMs = 0,
    history = undefined as BucketHistory | undefined,
  } = {},
) {
  const clock = new TestClock(0);
  const state: ReplicaState = {};
  await bucket.put(KEY, Buffer.from('{"id":"single","until_ms":1000}'));
  const members = [own, ...peers].map((one) => ({ instance: one, isAlive: true }));
  const seen: { notify: () => void; absent?: unknown } = { notify: () => {} };
  const records = new WriterRecords({
    isSingleProcess: false,
    bucket,
    history,
    member: {
      instance: own,
      damagedAtMs,
      publishState: async (changes) => {
        Object.assign(state, changes);
        seen.absent = state.absentWriters;
      },
    },
    ring: {
      get view() {
        return viewOf(members);
      },
      retainedSinceMs: 0,
      onChange: (listener) => {
        seen.notify = listener;
        return { cancel: () => {} };
      },
    },
    isFlushed: () => isFlushed,
    clock,
    logger: new MemoryLogger(),
  });
  await records.start();
  const hasRecord = async () =>
    (await readRecords(bucket, new AbortController().signal)).open.some(
      ({ writer }) => writer.epochMs === WRITER.epochMs,
    );
  return { records, members, seen, hasRecord, bucket, clock, state };
}

test("a former single process keeps its record until it has a peer", async () => {
  const { members, seen, hasRecord } = await member(FORMER, []);
  assert.deepEqual([await hasRecord(), seen.absent], [true, []]);
  members.push({ instance: PEER, isAlive: true });
  seen.notify();
  await settle();
  assert.equal(await hasRecord(), false);
});

test("if it stops without a peer, only a flush ends its record", async () => {
  for (const isFlushed of [false, true]) {
    const { records, hasRecord } = await member(FORMER, [], { isFlushed });
    await records.stop();
    assert.equal(await hasRecord(), !isFlushed);
  }
});

test("neither a peer nor a flush ends it while the disk has a loss", async () => {
  for (const peers of [[], [PEER]]) {
    const { records, hasRecord } = await member(FORMER, peers, { isFlushed: true, damagedAtMs: 5 });
    await records.stop();
    assert.equal(await hasRecord(), true);
  }
});

test("an empty disk under its name neither ends the record nor hides the warning", async () => {
  const { seen, hasRecord } = await member(EMPTIED, [PEER]);
  assert.deepEqual([await hasRecord(), seen.absent], [true, [WRITER]]);
  const metadata = withState(EMPTIED.metadata, { absentWriters: [WRITER] });
  const members = [{ instance: { ...EMPTIED, metadata }, isAlive: true }];
  assert.match(absentWritersWarning(members, 0) ?? "", /the single process single/);
});

test("its disk ends the record under a new name and epoch", async () => {
  const renamed = { ...FORMER, id: "a2", registeredAtMs: 8, firstDataAtMs: 8 };
  const { hasRecord } = await member(renamed, [PEER]);
  assert.equal(await hasRecord(), false);
});

test("a peer does not publish the record of a disk that is serving", async () => {
  const { seen, hasRecord } = await member(PEER, [FORMER]);
  assert.deepEqual([await hasRecord(), seen.absent], [true, []]);
});

test("a member does not end the record that a copy of its disk wrote", async () => {
  const { seen, hasRecord } = await member(ORIGINAL, [PEER]);
  assert.deepEqual([await hasRecord(), seen.absent], [true, [WRITER]]);
});

test("a disk keeps its record's name as a member, and takes a new one when it runs alone again", () => {
  const persisted = {
    tokens: Uint32Array.of(1),
    registeredAtMs: 3,
    writerEpochMs: 7,
    hasPeers: true,
  } as const;
  const epochOf = (seeds?: string[]) => {
    const arrival = { address: "a:1", persisted, quorum: { copies: 1, zones: 1 }, seeds };
    return stateOf(entryOf(new Map(), ORIGINAL, 50, arrival).instance).writerEpochMs;
  };
  assert.deepEqual([epochOf(["b"]), epochOf()], [7, 50]);
});

test("a disk claims its record after an earlier release has rewritten its tokens file", () => {
  const epochOf = (walId?: string) => {
    const persisted = { tokens: Uint32Array.of(1), registeredAtMs: 7, walId };
    const arrival = { address: "a:1", persisted, quorum: { copies: 2, zones: 1 }, seeds: ["b"] };
    return stateOf(entryOf(new Map(), ORIGINAL, 50, arrival).instance).writerEpochMs;
  };
  assert.deepEqual([epochOf(), epochOf("0123456789abcdef")], [7, undefined]);
});

test("a running member finds a new record within ten seconds", async () => {
  const { seen, bucket, clock } = await member(FORMER, [PEER]);
  await bucket.put(KEY.replace("7", "8"), Buffer.from('{"id":"single","until_ms":1000}'));
  await clock.advance(10_000);
  await settle();
  assert.deepEqual(seen.absent, [{ ...WRITER, epochMs: 8 }]);
});

test("queries warn until some ingester has read the records", async (t) => {
  const bucket = new MemoryBucket();
  const list = t.mock.method(bucket, "list", () => {
    throw new Error("the bucket is down");
  });
  const { state, clock } = await member(FORMER, [PEER], { bucket });
  const warning = (...peers: Instance[]) => {
    const all = [{ ...FORMER, metadata: withState({}, state) }, ...peers];
    return absentWritersWarning(
      all.map((one) => ({ instance: one, isAlive: true })),
      0,
    );
  };
  assert.match(warning() ?? "", /no ingester has been able to read/);
  assert.equal(warning({ ...PEER, metadata: OWN_CAPABILITIES }), undefined);
  assert.equal(warning(PEER), warning(), "an earlier release reads none");
  list.mock.restore();
  await clock.advance(10_000);
  await settle();
  assert.equal(warning(), undefined);
});

test("the writer that ran last is found among any number of records", async () => {
  let nowMs = WRITTEN.nowMs();
  const bucket = new MemoryBucket({ nowMs: () => ++nowMs });
  for (let epoch = 100; epoch < 140; epoch++) {
    await bucket.put(KEY.replace("7", `${epoch}`), Buffer.from('{"id":"old","until_ms":5}'));
  }
  const { absentWriters = [] } = (await member(PEER, [], { bucket })).state;
  assert.equal(absentWriters.length, 41);
  assert.deepEqual(
    absentWriters.find(({ id }) => id === "single"),
    WRITER,
  );
});

test("an unreadable record counts as a writer, hides no other, and keeps its time", async () => {
  for (const text of ["{", "x".repeat(5000)]) {
    let nowMs = 0;
    const bucket = new MemoryBucket({ nowMs: () => nowMs });
    await bucket.put(KEY.replace("7", "8"), Buffer.from(text));
    nowMs = WRITTEN.nowMs();
    const { seen, clock } = await member(PEER, [], { bucket });
    await clock.advance(10_000);
    await settle();
    assert.deepEqual(seen.absent, [{ epochMs: 8, untilMs: 25 * 60_000, id: "(unknown)" }, WRITER]);
  }
});

test("a disk that runs alone again ends its earlier record once it has written the new one", async (t) => {
  const { bucket, hasRecord, clock } = await member(FORMER, []);
  const own = { ...FORMER, metadata: withState({}, { writerEpochMs: 50 }) };
  const records = new WriterRecords({
    isSingleProcess: true,
    bucket,
    member: { instance: own, earlierTokens: { writerEpochMs: 7 }, publishState: async () => {} },
    ring: { view: viewOf([]), retainedSinceMs: 0, onChange: () => ({ cancel: () => {} }) },
    isFlushed: () => false,
    clock,
    logger: new MemoryLogger(),
  });
  t.mock.method(bucket, "put", () => Promise.reject(new Error("down")), { times: 1 });
  await records.refresh();
  assert.equal(await hasRecord(), true);
  await records.refresh();
  assert.equal(await hasRecord(), false);
  assert.ok((await bucket.get(KEY.replace("7", "50"), 4096))?.length);
});

test("a change of the bucket counts although the ring has returned to its earlier state", () => {
  const viewOf = (state: ReplicaState) => {
    const members = [{ instance: { ...PEER, metadata: withState({}, state) }, isAlive: true }];
    return { members, losses: [], lastLossMs: 0, minSuccess: 2 };
  };
  for (const state of [
    { absentWriters: [WRITER] },
    { localBlocks: { untilMs: 1, tenantFilter: "" } },
  ]) {
    const listeners: (() => void)[] = [];
    const ring = { view: viewOf({}), onChange: (listener: () => void) => listeners.push(listener) };
    const changes = watchBucketChanges(ring, new TestClock());
    assert.equal(changes(), "");
    for (const next of [state, {}]) {
      ring.view = viewOf(next);
      for (const listener of listeners) listener();
    }
    const after = changes();
    assert.notEqual(after, "");
    assert.equal(changes(), after);
  }
});

test("a record that a cluster has taken over is no flush", async () => {
  const { bucket } = await member(FORMER, [PEER]);
  const { ended } = await readRecords(bucket, new AbortController().signal);
  assert.deepEqual(
    ended.map(({ state }) => state),
    ["handed over"],
  );
});

test("after a crash, only the same directory covers a record", () => {
  const wal = { walId: "w", volumeId: "v" };
  const disks = [wal, { ...wal, volumeId: "copy" }, { ...wal, walId: "other" }, undefined];
  const covered = disks.map((disk) => isCoveredBy({ writer: WRITER, wal }, disk));
  assert.deepEqual(covered, [true, false, false, false]);
  assert.equal(isCoveredBy({ writer: WRITER, wal: { walId: "w" } }, { walId: "w" }), false);
});

test("the blocks of a writer are still read after its record is deleted", async () => {
  for (const isFlushed of [false, true]) {
    let nowMs = WRITTEN.nowMs();
    const bucket = new MemoryBucket({ nowMs: () => nowMs });
    const { clock, state } = await member(PEER, [], { bucket });
    nowMs = 0;
    if (isFlushed) await bucket.put(KEY, new Uint8Array());
    await clock.advance(10_000);
    await settle();
    const expectedMs = isFlushed ? state.writerFlushedMs : WRITER.untilMs;
    await bucket.delete(KEY);
    await clock.advance(20_000);
    await settle();
    assert.notEqual(expectedMs, undefined);
    assert.deepEqual([state.absentWriters, state.writerFlushedMs], [[], expectedMs]);
  }
});

test("a disk gives up its record if a later life or a copy has written it", async () => {
  for (const [walProgress, when] of [
    ["5", "never"],
    ["6", "before the listing"],
    ["6", "at the start"],
    ["6", "while it runs"],
  ] as const) {
    const [bucket, clock] = [new MemoryBucket(WRITTEN), new TestClock(100)];
    const text = recordText("copy", 1000, { walId: "w", walProgress });
    const wal = { walId: "w", walEnd: "5" };
    const own = { ...FORMER };
    const records = new WriterRecords({
      isSingleProcess: true,
      bucket,
      member: {
        instance: own,
        earlierTokens: { writerEpochMs: 7 },
        earlierWal: wal,
        readWal: async () => wal,
        publishState: async (changes) => void (own.metadata = withState(own.metadata, changes)),
      },
      ring: { view: viewOf([]), retainedSinceMs: 0, onChange: () => ({ cancel: () => {} }) },
      isFlushed: () => false,
      clock,
      logger: new MemoryLogger(),
    });
    if (when !== "while it runs") await bucket.put(KEY, Buffer.from(text));
    if (when !== "before the listing") await records.start();
    await records.refresh();
    if (when === "while it runs") await bucket.put(KEY, Buffer.from(text));
    await clock.advance(60_000);
    await settle();
    const { open } = await readRecords(bucket, new AbortController().signal);
    const found = [open.map(({ writer }) => writer.id).sort(), stateOf(own).absentWriters];
    const givenUp = [["a", "copy"], [{ ...WRITER, id: "copy" }]];
    assert.deepEqual(found, when === "never" ? [["a"], undefined] : givenUp, when);
  }
});

test("an ended record of an earlier bucket is published, so that queriers find the copied blocks", async () => {
  const bucket = new MemoryBucket(WRITTEN);
  assert.equal((await member(PEER, [], { bucket })).state.endedWriters, undefined);
  await bucket.put(bucketKeyOf("a".repeat(16)), new Uint8Array());
  assert.notEqual((await member(PEER, [], { bucket })).state.endedWriters, undefined);
});

test("an exchanged bucket is published although its listing fails", async (t) => {
  const [files, bucket] = [new MemoryFileSystem(), new MemoryBucket(WRITTEN)];
  await files.makeDirectory("/tsdb");
  t.mock.method(bucket, "list", () => {
    throw new Error("unavailable");
  });
  const history = new BucketHistory({
    files,
    clock: new TestClock(5),
    logger: new MemoryLogger(),
    tsdbDirectory: "/tsdb",
    isSingleProcess: true,
    isDefaultDirectory: false,
    hasDefaultBlocks: async () => false,
    identity: {
      isUnanimous: () => false,
      watchId: (listener) => {
        for (const digit of "ab") listener(digit.repeat(16));
      },
    },
  });
  const { state } = await member(PEER, [], { bucket, history });
  assert.deepEqual(state.earlierBucket, { id: "a".repeat(16), untilMs: 5 });
});
