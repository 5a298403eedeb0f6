/** Copies that release 0.4.0 made of every day, and that compactors now make late or never. */
import assert from "node:assert/strict";
import { SeededRandom } from "../../src/base/random.ts";
import { Inventories } from "../../src/compactor/inventory.ts";
import { JobRunner } from "../../src/compactor/jobs/job-runner.ts";
import { runTask, type Task } from "../../src/compactor/jobs/task.ts";
import { isMerged } from "../../src/compactor/plan/day-copies.ts";
import { jobOf } from "../../src/compactor/plan/job.ts";
import { resolutionOf } from "../../src/compactor/plan/stream.ts";
import { planOptionsOf } from "../../src/compactor/policy.ts";
import { RESOLUTIONS_MS } from "../../src/tsdb/block/block-meta.ts";
import { LOSSLESS_HINT } from "../../src/tsdb/block/lossless.ts";
import { SILENT } from "../testkit/loggers.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { OPTIONS, TENANT, type TestTenant, workersOn } from "./fixture.ts";

/** A 1 h copy of each day's lossless or 5 m copy that has none. */
export function addHourCopies(tenant: TestTenant): Promise<void> {
  return addCopies(tenant, RESOLUTIONS_MS.fiveMinutes, RESOLUTIONS_MS.hour);
}

/** A lossy 5 m copy of each unmarked raw block that has no copy. */
function addFiveMinuteCopies(tenant: TestTenant): Promise<void> {
  return addCopies(tenant, RESOLUTIONS_MS.raw, RESOLUTIONS_MS.fiveMinutes);
}

export async function addLossyCopies(tenant: TestTenant): Promise<void> {
  await addFiveMinuteCopies(tenant);
  await addHourCopies(tenant);
}

async function addCopies(tenant: TestTenant, fromMs: number, resolutionMs: number): Promise<void> {
  const { bucket, clock } = tenant;
  const files = new MemoryFileSystem();
  const lossy = (task: Task): Task => ({
    ...task,
    lossless: false,
    downsampleToMs: resolutionMs,
    outputs: task.outputs.map(({ directory, description }) => {
      const hints = description.compaction.hints?.filter((hint) => hint !== LOSSLESS_HINT) ?? [];
      const compaction = { ...description.compaction, hints };
      return { directory, description: { ...description, compaction } };
    }),
  });
  const { metas, markedForDeletion } = await new Inventories(bucket, clock).take(TENANT);
  const runner = new JobRunner(OPTIONS.directory, {
    bucket,
    clock,
    files,
    logger: SILENT,
    random: new SeededRandom(resolutionMs + metas.length),
    compactionWorkers: { ...workersOn(files), run: (task) => runTask(files, lossy(task as Task)) },
  });
  const policy = planOptionsOf(tenant.limits, OPTIONS, []);
  const live = metas.filter(({ ulid }) => !markedForDeletion.has(ulid));
  const copied = live.flatMap(
    (one) => (resolutionOf(one) === resolutionMs && one.origin?.ancestors[0]) || [],
  );
  for (const block of live) {
    if (resolutionOf(block) !== fromMs || copied.includes(block.ulid) || isMerged(block)) continue;
    const job = jobOf({ kind: "downsample", blocks: [block], resolutionMs }, "");
    const work = { tenant: TENANT, job, policy, plannedAtMs: clock.nowMs() };
    assert.equal((await runner.run(work, new AbortController().signal)).kind, "done");
  }
}
