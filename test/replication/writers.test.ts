/** The record of a single process lasts until a cluster accounts for its disk. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { withState } from "../../src/replication/state.ts";
import { absentWritersWarning, WriterRecords } from "../../src/replication/writers.ts";
import type { Instance } from "../../src/ring/instance.ts";
import { instance } from "../ring/fixture.ts";
import { MemoryLogger } from "../testkit/loggers.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { settle, TestClock } from "../testkit/test-clock.ts";

const WRITER = { epochMs: 7, untilMs: 1000, id: "single" };
const KEY = `__mimir_cluster/muninn-writers/${WRITER.epochMs}.json`;
const SERVING = { state: "ACTIVE", serving: true, hasData: true, lostDataAtMs: 0 } as const;
const PEER = instance("b", { ...SERVING, registeredAtMs: 1, firstDataAtMs: 1 });
const FORMER = instance("a", { ...SERVING, registeredAtMs: 7, firstDataAtMs: 7 });
const EMPTIED = { ...FORMER, registeredAtMs: 9, lostDataAtMs: 9 };

async function member(
  own: Instance,
  peers: Instance[],
  { diskEpochMs, isFlushed = false }: { diskEpochMs?: number; isFlushed?: boolean } = {},
) {
  const bucket = new MemoryBucket();
  await bucket.put(KEY, Buffer.from('{"id":"single","until_ms":1000}'));
  const members = [own, ...peers].map((one) => ({ instance: one, isAlive: true }));
  const seen: { notify: () => void; absent?: unknown } = { notify: () => {} };
  const records = new WriterRecords({
    isSingleProcess: false,
    bucket,
    member: {
      instance: own,
      diskEpochMs,
      publishState: async ({ absentWriters }) => void (seen.absent = absentWriters),
    },
    ring: {
      view: { members },
      onChange: (listener) => {
        seen.notify = listener;
        return { cancel: () => {} };
      },
    },
    isFlushed: () => isFlushed,
    clock: new TestClock(0),
    logger: new MemoryLogger(),
  });
  await records.start();
  const hasRecord = async () => (await bucket.get(KEY, 4096))?.length !== 0;
  return { records, members, seen, hasRecord };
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

test("an empty disk under its name neither ends the record nor hides the warning", async () => {
  const { seen, hasRecord } = await member(EMPTIED, [PEER]);
  assert.deepEqual([await hasRecord(), seen.absent], [true, [WRITER]]);
  const metadata = withState(EMPTIED.metadata, { absentWriters: [WRITER] });
  const members = [{ instance: { ...EMPTIED, metadata }, isAlive: true }];
  assert.match(absentWritersWarning(members, 0) ?? "", /the single process single/);
});

test("its disk ends the record under a new name and epoch", async () => {
  const renamed = { ...PEER, id: "a2", registeredAtMs: 8 };
  const { hasRecord } = await member(renamed, [PEER], { diskEpochMs: WRITER.epochMs });
  assert.equal(await hasRecord(), false);
});

test("a peer does not publish the record of a disk that is serving", async () => {
  const { seen, hasRecord } = await member(PEER, [FORMER]);
  assert.deepEqual([await hasRecord(), seen.absent], [true, []]);
});
