/** A compactor in a simulated process, wired as in src/app/compactor-modules.ts, with delays of seconds. */

import { KnownDeletions } from "../../src/blocks/deletions/known-deletions.ts";
import { WithoutDeleted } from "../../src/blocks/deletions/without-deleted.ts";
import type { Rings } from "../../src/cluster/rings.ts";
import { Compactor } from "../../src/compactor/compactor.ts";
import { JobRunner } from "../../src/compactor/jobs/job-runner.ts";
import { compactorMetrics } from "../../src/compactor/metrics.ts";
import { OWNS_ALL } from "../../src/compactor/ownership.ts";
import type { Bucket } from "../../src/objstore/bucket.ts";
import type { Context } from "../../src/process/context.ts";
import {
  awaitedIngesters,
  type ConfirmationDependencies,
} from "../../src/replication/deletion-confirmations.ts";
import type { Queryable } from "../../src/storage/queryable.ts";
import { OPTIONS, workersOn } from "../compactor/fixture.ts";
import type { Endpoint, SimRpc } from "./sim-rpc.ts";

export const INDEX_REFRESH_MS = 1_000;

const DELAYS = {
  firstLevelWaitMs: 0,
  compactionPeriodMs: 2_000,
  cleanupPeriodMs: 1_000,
  deletionDelayMs: 4_000,
  finalDeletionDelayMs: 3_000,
  deletionSettlingMs: 5_000,
  clockSkewMs: 500,
};

export function simCompactor(
  { config, machine, registry }: Context,
  {
    bucket,
    rings,
    endpoint,
  }: { readonly bucket: Bucket; readonly rings: Rings; readonly endpoint: Endpoint },
  rpc: SimRpc,
): Compactor {
  const parts: ConfirmationDependencies = {
    bucket,
    ring: rings.ingester,
    confirm: (ingester, ...request) =>
      rpc.confirmer(endpoint, ingester).confirmDeletions(...request),
  };
  const limits = { forTenant: () => config.limits };
  const files = machine.fileSystem;
  const deps = { ...machine, bucket, limits, files, compactionWorkers: workersOn(files) };
  return new Compactor(
    { ...OPTIONS, ...DELAYS },
    {
      ...deps,
      runner: new JobRunner(OPTIONS.directory, deps),
      metrics: compactorMetrics(registry),
      ownership: OWNS_ALL,
      awaitedIngesters: (tenant, ids, signal) => awaitedIngesters(parts, tenant, ids, signal),
    },
  );
}

/** Hides the samples of pending deletions, in runs that have some. */
export function withDeletions(
  source: Queryable,
  { config, machine }: Context,
  bucket: Bucket,
): Queryable {
  if (!config.limits.adminApiEnabled) return source;
  const periods = { refreshPeriodMs: 300, staleMaxMs: 600, disabledPeriodMs: 600 };
  const limits = { forTenant: () => config.limits };
  return new WithoutDeleted(source, new KnownDeletions(periods, { ...machine, bucket, limits }));
}
