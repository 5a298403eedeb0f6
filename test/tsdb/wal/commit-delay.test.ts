/** Senders that wait for each acknowledgement, on a disk whose sync takes time. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { settle } from "../../testkit/test-clock.ts";
import { toBytes, WalMachine } from "../disk-fixtures.ts";

const DELAY_MS_MAX = 4;

async function started(t: TestContext, syncMs: number) {
  const machine = new WalMachine();
  const { clock, files } = machine;
  const sleep = (ms: number) => new Promise<void>((resolve) => void clock.after(ms, resolve));
  const { wal } = await machine.start({ sync: "commit", commitDelayMsMax: DELAY_MS_MAX });
  const disk = { syncMs: 0, syncs: 0 };
  const open = files.open.bind(files);
  t.mock.method(files, "open", async (...parameters: Parameters<typeof open>) => {
    const file = await open(...parameters);
    const sync = file.sync.bind(file);
    file.sync = async () => {
      disk.syncs++;
      if (disk.syncMs > 0) await sleep(disk.syncMs);
      await sync();
    };
    return file;
  });
  await wal.append("t", 1, toBytes("first"));
  Object.assign(disk, { syncMs, syncs: 0 });
  /** Returns how long the acknowledgement took. */
  const push = async (): Promise<number> => {
    const startMs = clock.monotonicMs();
    await wal.append("t", 1, toBytes("push"));
    return clock.monotonicMs() - startMs;
  };
  const send = async (startMs: number, count: number): Promise<number[]> => {
    await sleep(startMs);
    const tookMs: number[] = [];
    while (tookMs.push(await push()) < count) await sleep(1);
    return tookMs;
  };
  const run = async <Result>(work: Promise<Result>): Promise<Result> => {
    const state = { isDone: false };
    void work.then(() => (state.isDone = true));
    await settle();
    for (let ms = 0; ms < 500 && !state.isDone; ms++) await clock.advance(1);
    assert.ok(state.isDone);
    return await work;
  };
  return { machine, wal, disk, push, send, run };
}

test("senders that take turns come to share one sync", async (t) => {
  const { disk, send, run } = await started(t, 5);
  await run(Promise.all([1, 2, 3, 4].map((startMs) => send(startMs, 10))));
  assert.equal(disk.syncs, 11);
});

test("a single sender never waits", async (t) => {
  const { send, run } = await started(t, 5);
  assert.deepEqual(await run(send(1, 3)), [5, 5, 5]);
});

test("senders that do not return cost one wait, no longer than a sync or the limit", async (t) => {
  for (const syncMs of [2, 20]) {
    const { push, send, run } = await started(t, syncMs);
    await run(Promise.all([push(), push()]));
    assert.deepEqual(await run(send(1, 2)), [syncMs + Math.min(syncMs, DELAY_MS_MAX), syncMs]);
  }
});

test("a push after a pause does not wait", async (t) => {
  const { push, send, run } = await started(t, 5);
  await run(Promise.all([push(), push()]));
  assert.deepEqual(await run(send(DELAY_MS_MAX, 1)), [5]);
});

test("closing ends the wait, and keeps the record", async (t) => {
  const { machine, wal, disk, push, run } = await started(t, 5);
  await run(Promise.all([push(), push()]));
  disk.syncMs = 0;
  const last = push();
  await settle();
  await wal.close();
  assert.equal(await last, 0);
  assert.deepEqual((await machine.start()).texts, ["first", "push", "push", "push"]);
});
