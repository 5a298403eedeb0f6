import assert from "node:assert/strict";
import { test } from "node:test";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { IngesterFixture } from "./ingester-fixture.ts";

test("a start without the WAL of the head chunks is refused, and loses nothing", async () => {
  const [files, clock] = [new MemoryFileSystem(), new TestClock(1_700_000_000_000)];
  const first = await IngesterFixture.start({ files, clock, ingester: { checkpointBytes: 1 } });
  const samples = Array.from({ length: 600 }, (_, i): [number, number] => [
    clock.nowMs() - 600_000 + i * 1000,
    i,
  ]);
  await first.push("t", [{ labels: { __name__: "m" }, samples }]);
  await first.maintain();
  const before = await first.read("t");
  await first.during(first.ingester.stop());
  for (const onCorruption of ["fail", "quarantine"] as const) {
    await assert.rejects(
      IngesterFixture.start({ files, clock, wal: { directory: "/data/other", onCorruption } }),
      /\/data\/other has no write-ahead log.*-ingester\.wal\.dir/,
    );
  }
  const again = await IngesterFixture.start({ files, clock, seed: 2 });
  assert.deepEqual(await again.read("t"), before);
});
