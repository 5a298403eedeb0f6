import { Registry } from "prom-client";
import { SeededRandom } from "../../src/base/random.ts";
import { changeDeletions } from "../../src/blocks/deletions/deletions-store.ts";
import { Compactor } from "../../src/compactor/compactor.ts";
import { JobRunner } from "../../src/compactor/jobs/job-runner.ts";
import { compactorMetrics } from "../../src/compactor/metrics.ts";
import { SILENT } from "../testkit/loggers.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { DAY_MS, OPTIONS, START_MS, TENANT, type TestTenant, workersOn } from "./fixture.ts";

/** Three days later, one round of compaction: the messages of the jobs that failed, and the failure counters. */
export async function observedRound(tenant: TestTenant) {
  const { bucket, clock } = tenant;
  await clock.advance(3 * DAY_MS);
  const files = new MemoryFileSystem();
  const random = new SeededRandom(1);
  const metrics = compactorMetrics(new Registry());
  const deps = { bucket, clock, logger: SILENT };
  const compactor = new Compactor(OPTIONS, {
    ...deps,
    runner: new JobRunner(OPTIONS.directory, {
      ...deps,
      files,
      random,
      compactionWorkers: workersOn(files),
    }),
    metrics,
    awaitedIngesters: async () => [],
    limits: { forTenant: () => tenant.limits },
    ownership: { ownsTenant: () => true, ownsJob: () => true },
  });
  await compactor.compact();
  return {
    failures: compactor.status.finished
      .filter(({ outcome }) => outcome !== "done")
      .map(({ message }) => message),
    mismatches: (await metrics.verificationFailures.get()).values[0]?.value,
    unsupported: (await metrics.unsupportedChunks.get()).values[0]?.value,
  };
}

/** Times count from START_MS. */
export async function deleteSeries(
  tenant: TestTenant,
  selector: string,
  fromMs: number,
  toMs: number,
): Promise<void> {
  await changeDeletions(tenant.bucket, TENANT, (others) => [
    ...others,
    {
      id: String(others.length).padStart(26, "0"),
      requestedAtMs: tenant.clock.nowMs(),
      selectors: [selector],
      minTimeMs: START_MS + fromMs,
      maxTimeMs: START_MS + toMs,
    },
  ]);
}
