/** The states of a checkpoint refer to head chunk files that are not there. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { type FixtureOptions, IngesterFixture } from "./ingester-fixture.ts";

const NOW_MS = 1_700_000_000_000;
const QUARANTINE = { wal: { onCorruption: "quarantine" } } as const;

function disk() {
  const [files, clock] = [new MemoryFileSystem(), new TestClock(NOW_MS)];
  let seed = 0;
  /** Starts an ingester, and gives what it holds at its stop. */
  const life = async (
    options: FixtureOptions,
    work?: (fixture: IngesterFixture) => Promise<void>,
  ) => {
    const ingester = { checkpointBytes: 1, ...options.ingester };
    const fixture = await IngesterFixture.start({
      ...options,
      files,
      clock,
      ingester,
      seed: ++seed,
    });
    await work?.(fixture);
    const read = await fixture.read("t");
    await fixture.during(fixture.ingester.stop());
    return read;
  };
  return { files, life };
}

/** Enough to close chunks. */
async function push(fixture: IngesterFixture, value: number): Promise<void> {
  const samples = Array.from(
    { length: 300 },
    (_, i) => [NOW_MS - (300 - i) * 1000, value] as const,
  );
  await fixture.push("t", [{ labels: { __name__: `m${value}` }, samples }]);
}

async function pushAroundCheckpoint(fixture: IngesterFixture): Promise<void> {
  await push(fixture, 1);
  await fixture.maintain();
  await push(fixture, 2);
}

test("every start without the head chunks of the WAL is refused, and loses nothing", async () => {
  const { life } = disk();
  const before = await life({}, pushAroundCheckpoint);
  for (let attempt = 0; attempt < 2; attempt++) {
    await assert.rejects(
      life({ ingester: { tsdbDirectory: "/other" } }),
      /\/other\/t\/chunks_head .*missing.*-blocks-storage\.tsdb\.dir/,
    );
  }
  assert.deepEqual(await life({}), before);
});

test("the quarantine of a head compaction's records leaves no reference to the files that it deleted", async () => {
  const { files, life } = disk();
  await life({}, pushAroundCheckpoint);
  await life({}, (fixture) => fixture.flush());
  const flushed = (await files.list("/data/wal")).findLast((name) => /^\d+$/.test(name));
  const before = await life({}, (fixture) => push(fixture, 3));
  assert.ok(!(await files.list("/data/tsdb/t/chunks_head")).includes("000001"));
  files.corrupt(`/data/wal/${flushed}`, 0, 0xff);
  assert.deepEqual(await life(QUARANTINE), before);
  assert.deepEqual(await life({}, (fixture) => fixture.flush()), before);
});
