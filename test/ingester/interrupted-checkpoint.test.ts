/** Every disk that a kill or a power cut can leave between the first start and the end of a checkpoint. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { must } from "../../src/base/assert.ts";
import { SeededRandom } from "../../src/base/random.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { IngesterFixture } from "./ingester-fixture.ts";

const NOW_MS = 1_700_000_000_000;

/** Enough to close chunks, which wait in memory for their write. */
const SAMPLES = Array.from({ length: 300 }, (_, i): [number, number] => [
  NOW_MS - 300_000 + i * 1000,
  i,
]);

for (const [kind, segmentBytes] of [
  ["one segment", 2 ** 20],
  ["several segments", 100],
] as const) {
  test(`no crash during checkpoints of ${kind} loses samples or stops a start [slow]`, async () => {
    const [files, clock] = [new MemoryFileSystem(), new TestClock(NOW_MS)];
    const options = { clock, wal: { segmentBytes }, ingester: { checkpointBytes: 1 } };
    let acknowledged: Awaited<ReturnType<IngesterFixture["read"]>> = {};
    const crashes: { disk: MemoryFileSystem; at: string; wanted: typeof acknowledged }[] = [];
    const stop = files.failWrites(({ kind: operation, path }) => {
      for (const disk of [files.copy(), files.crash(new SeededRandom(crashes.length))]) {
        crashes.push({ disk, at: `${crashes.length}: ${operation} ${path}`, wanted: acknowledged });
      }
      return undefined;
    });
    const first = await IngesterFixture.start({ ...options, files });
    for (const name of ["m", "n"]) {
      await first.push("t", [{ labels: { __name__: name }, samples: SAMPLES }]);
      acknowledged = await first.read("t");
      await first.maintain();
    }
    stop();
    await first.during(first.ingester.stop());
    const removed = crashes.filter(({ at }) => at.includes("remove /data/wal/"));
    assert.ok(new Set(removed.map(({ wanted }) => wanted)).size === 2, "two checkpoints ended");

    for (const { disk, at, wanted } of crashes) {
      // The second start meets the same checkpoint, and the files that the first one left.
      for (const seed of [2, 3]) {
        const again = await IngesterFixture.start({ ...options, files: disk, seed });
        const read = await again.read("t");
        for (const name of Object.keys(wanted)) assert.deepEqual(read[name], wanted[name], at);
        await again.during(again.ingester.stop());
      }
    }
  });
}

// The quarantine takes the last record of one segment.
for (const [taken, hasCheckpoint, segmentFromEnd] of [
  ["samples", false, 2],
  ["samples after a checkpoint", true, 2],
  ["the end of a checkpoint", true, 3],
] as const) {
  test(`no crash during a checkpoint loses more after a quarantine of ${taken} [slow]`, async () => {
    const [files, clock] = [new MemoryFileSystem(), new TestClock(NOW_MS)];
    const wal = { onCorruption: "quarantine" } as const;
    const options = { clock, wal, ingester: { checkpointBytes: 1 } };
    let fixture = await IngesterFixture.start({ ...options, files });
    const push = (name: string) =>
      fixture.push("t", [{ labels: { __name__: name }, samples: SAMPLES }]);
    await push("a");
    if (hasCheckpoint) await fixture.maintain();
    await push("b");
    await fixture.during(fixture.ingester.stop());
    fixture = await IngesterFixture.start({ ...options, files });
    await push("c");
    await fixture.during(fixture.ingester.stop());
    const segments = (await files.list("/data/wal")).filter((name) => /^\d+$/.test(name));
    const path = `/data/wal/${segments.at(-segmentFromEnd)}`;
    files.corrupt(path, (await files.stat(path)).sizeBytes - 1, 0xff);

    const crashes: { disk: MemoryFileSystem; at: string }[] = [];
    const stop = files.failWrites(({ kind, path: written }) => {
      crashes.push({ disk: files.copy(), at: `${kind} ${written}` });
      return undefined;
    });
    fixture = await IngesterFixture.start({ ...options, files });
    stop();
    assert.ok((await files.stat(`${path}.corrupt.1`)).sizeBytes > 0);
    const wanted = await fixture.read("t");
    for (const name of ["a", "c"]) assert.equal(wanted[`__name__=${name}`]?.length, 300);
    await fixture.during(fixture.ingester.stop());
    assert.ok(crashes.some(({ at }) => at.startsWith(`rename ${path}.corrupt`)));

    for (const { disk, at } of crashes) {
      const again = await IngesterFixture.start({ ...options, files: disk, seed: 2 });
      assert.deepEqual(await again.read("t"), wanted, at);
      await again.during(again.ingester.stop());
    }
  });
}

/** The disk of a process that was killed in a checkpoint, after its head chunks were written. */
async function interrupted(t: TestContext): Promise<MemoryFileSystem> {
  const clock = new TestClock(NOW_MS);
  const first = await IngesterFixture.start({ clock, ingester: { checkpointBytes: 1 } });
  await first.push("t", [{ labels: { __name__: "m" }, samples: SAMPLES }]);
  const { files } = must(first.ingester.localData.tenants.getLive("t"), "it has samples").head;
  await files.flush();
  let killed: MemoryFileSystem | undefined;
  t.mock.method(files, "sync", async () => void (killed = first.files.copy()));
  await first.maintain();
  await first.during(first.ingester.stop());
  return must(killed, "a checkpoint syncs the head chunks");
}

// Earlier releases apply its states, so a rollback needs their chunks.
test("the chunks of an interrupted checkpoint stay as long as it is in the WAL", async (t) => {
  const files = await interrupted(t);
  const [chunks, states] = ["/data/tsdb/t/chunks_head/000001", "/data/wal/00000002"];
  const removed: string[] = [];
  files.failWrites(({ kind, path }) => {
    if (kind === "remove" && (path === chunks || path === states)) removed.push(path);
    return undefined;
  });
  const again = await IngesterFixture.start({ files, clock: new TestClock(NOW_MS), seed: 2 });
  assert.deepEqual(removed, [states, chunks]);
  assert.equal((await again.read("t"))["__name__=m"]?.length, SAMPLES.length);
  await again.during(again.ingester.stop());
});

test("a full disk does not stop the start after an interrupted checkpoint", async (t) => {
  const files = await interrupted(t);
  const stop = files.failWrites(({ kind }) => (kind === "write" ? { code: "ENOSPC" } : undefined));
  const again = await IngesterFixture.start({ files, clock: new TestClock(NOW_MS), seed: 2 });
  assert.equal((await again.read("t"))["__name__=m"]?.length, SAMPLES.length);
  assert.ok((await files.list("/data/wal")).includes("00000001"), "no checkpoint has ended");
  stop();
  await again.clock.advance(60_000);
  await again.during(again.ingester.stop());
});
