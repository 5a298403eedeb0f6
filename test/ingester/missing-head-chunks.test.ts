import assert from "node:assert/strict";
import { test } from "node:test";
import { must } from "../../src/base/assert.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { IngesterFixture } from "./ingester-fixture.ts";

const NOW_MS = 1_700_000_000_000;
const CHUNKS = "/data/tsdb/t/chunks_head";

/** 600 samples, which close some chunks. */
async function push(fixture: IngesterFixture, name: string, value: number): Promise<void> {
  const samples = Array.from({ length: 600 }, (_, i): [number, number] => [
    NOW_MS - 600_000 + i * 1000,
    value,
  ]);
  await fixture.push("t", [{ labels: { __name__: name }, samples }]);
}

function start(files: MemoryFileSystem): Promise<IngesterFixture> {
  const ingester = { checkpointBytes: 1 };
  return IngesterFixture.start({ files, clock: new TestClock(NOW_MS), ingester });
}

test("a kill during a checkpoint, before the head chunks are written, loses nothing", async (t) => {
  const files = new MemoryFileSystem();
  const first = await start(files);
  await push(first, "written", 1);
  await first.clock.advance(2000);
  await push(first, "pending", 2);
  const before = await first.read("t");
  let killed: MemoryFileSystem | undefined;
  const chunkFiles = must(first.ingester.localData.tenants.getLive("t"), "it has samples").head
    .files;
  t.mock.method(chunkFiles, "sync", async () => void (killed = files.copy()));
  await first.maintain();
  let disk = must(killed, "a checkpoint syncs the head chunks");
  // The second start still finds the interrupted checkpoint, and the third a complete one.
  for (let restart = 0; restart < 3; restart++) {
    const again = await start(disk);
    assert.deepEqual(await again.read("t"), before);
    await again.clock.advance(2000);
    if (restart === 1) await again.maintain();
    disk = disk.copy();
  }
});

const DAMAGES: Record<string, (files: MemoryFileSystem) => Promise<void>> = {
  deleted: (files) => files.removeDirectory(CHUNKS),
  truncated: async (files) => (await files.open(`${CHUNKS}/000001`, "write")).truncate(20),
};

for (const [damage, apply] of Object.entries(DAMAGES)) {
  test(`${damage} head chunks stop the start, and with quarantine are a loss`, async () => {
    const files = new MemoryFileSystem();
    const first = await start(files);
    await push(first, "m", 1);
    await first.maintain();
    // The replay writes these chunks again, under the number of a deleted file.
    await push(first, "n", 2);
    const before = await first.read("t");
    await first.during(first.ingester.stop());
    await apply(files);
    // As after an upgrade: nothing records which file numbers were used.
    await files.remove("/data/tsdb/~wal-id");
    for (let attempt = 0; attempt < 2; attempt++) {
      await assert.rejects(start(files), /chunks_head.* missing.*on-corruption=quarantine/);
    }
    let losses = 0;
    for (const onCorruption of ["quarantine", "fail"] as const) {
      const deps = {
        onDataLoss: async () => {
          losses++;
        },
      };
      const clock = new TestClock(NOW_MS);
      const again = new IngesterFixture({ files, clock, deps, wal: { onCorruption } });
      await again.during(again.ingester.start());
      const after = await again.read("t");
      assert.deepEqual(after["__name__=n"], before["__name__=n"]);
      assert.deepEqual(after["__name__=m"], before["__name__=m"]?.slice(-120), "the open chunk");
      assert.equal(losses, 1);
      await again.during(again.ingester.stop());
    }
  });
}

test("deleted head chunks are still missed after a kill during the replay", async () => {
  const files = new MemoryFileSystem();
  const first = await start(files);
  await push(first, "m", 1);
  await first.maintain();
  await push(first, "n", 2);
  await push(first, "o", 3);
  await first.during(first.ingester.stop());
  await files.removeDirectory(CHUNKS);
  let killed: MemoryFileSystem | undefined;
  const onDataLoss = async (): Promise<void> => {
    await must(second.ingester.localData.tenants.getLive("t"), "it is open").head.files.flush();
    killed = files.copy();
  };
  const wal = { onCorruption: "quarantine" } as const;
  const second = new IngesterFixture({ files, clock: first.clock, deps: { onDataLoss }, wal });
  await second.during(second.ingester.start());
  await assert.rejects(start(must(killed, "the loss is noticed")), /chunks_head.* missing/);
});
