import assert from "node:assert/strict";
import { test } from "node:test";
import { SeededRandom } from "../../src/base/random.ts";
import { newUlid } from "../../src/base/ulid.ts";
import { blockFile } from "../../src/blocks/layout.ts";
import { Coverage, type CoverageDependencies } from "../../src/replication/coverage.ts";
import { metaJson, putMeta, text } from "../blocks/bucket-fixture.ts";
import { SILENT } from "../testkit/loggers.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { TestClock } from "../testkit/test-clock.ts";

const HOUR_MS = 3_600_000;

/** Hours 2 to 4 go missing, and hours 0 to 6 are compacted. */
async function holeUnderCompactedBlock() {
  const clock = new TestClock();
  const bucket = new MemoryBucket(clock);
  const seen = { hours: [] as number[], entries: 0 };
  const section: CoverageDependencies["section"] = {
    value: undefined,
    set: async (value) => {
      seen.entries = value?.missing.length ?? 0;
      return true;
    },
    stage: () => {},
  };
  const coverage = new Coverage({
    ...{ bucket, clock, section, logger: SILENT },
    publish: async (missing) => {
      seen.hours = missing ? [missing.fromMs / HOUR_MS, missing.untilMs / HOUR_MS] : [];
    },
    localBlocks: () => [],
    onlyReplicaSinceMs: () => Infinity,
    uploadAgain: async () => {},
    isCurrent: async () => true,
    readRestoreGap: async () => undefined,
    keptSinceMs: () => 0,
  });
  const suspect = async () => {
    await coverage.suspect();
    await clock.advance(1_000);
  };
  await coverage.start();
  await clock.advance(1_000);
  coverage.noteUpload("t", { minTimeMs: 2 * HOUR_MS, maxTimeMs: 4 * HOUR_MS });
  await suspect();
  const ulid = newUlid(clock.nowMs(), new SeededRandom(1));
  const meta = JSON.parse(new TextDecoder().decode(metaJson(ulid, { maxTime: 6 * HOUR_MS })));
  meta.compaction.level = 2;
  await putMeta(bucket, "t", ulid);
  await bucket.put(blockFile("t", ulid, "meta.json"), text(JSON.stringify(meta)));
  return { coverage, seen, suspect };
}

test("a compacted block covers a later loss, and not the hole that it spans", async () => {
  const { coverage, seen, suspect } = await holeUnderCompactedBlock();
  coverage.noteUpload("t", { minTimeMs: 0, maxTimeMs: 6 * HOUR_MS });
  await suspect();
  assert.deepEqual(seen.hours, [2, 4]);
});

test("many losses take 8 entries, and the first still warns", async () => {
  const { coverage, seen, suspect } = await holeUnderCompactedBlock();
  for (let i = 0; i < 12; i++) {
    coverage.noteUpload("t", { minTimeMs: 8 * HOUR_MS, maxTimeMs: 10 * HOUR_MS });
    await suspect();
  }
  assert.deepEqual(seen, { hours: [2, 10], entries: 8 });
});
