/** The compactor with all that belongs to it: what the composition root builds, starts and stops. */

import type { FastifyInstance } from "fastify";
import type { Registry } from "prom-client";
import type { Clock } from "../base/clock.ts";
import type { FileSystem } from "../base/file-system.ts";
import type { Logger } from "../base/logger.ts";
import type { ProcessMemory } from "../base/process-memory.ts";
import type { Random } from "../base/random.ts";
import type { BucketIndexes } from "../blocks/bucket-indexes.ts";
import type { DeletedTenants } from "../blocks/deleted-tenants.ts";
import type { LimitsSource } from "../model/limits.ts";
import type { Bucket } from "../objstore/bucket.ts";
import { Compactor, type CompactorDependencies } from "./compactor.ts";
import { type CompactionWorkers, threadWorkers } from "./jobs/compaction-workers.ts";
import { JobRunner } from "./jobs/job-runner.ts";
import { compactorMetrics } from "./metrics.ts";
import { COMPACTOR_DEFAULTS, type CompactorOptions } from "./options.ts";
import { OWNS_ALL, type Ownership } from "./ownership.ts";
import { registerCompactorRoutes } from "./routes.ts";
import { BlockUploads } from "./upload/block-uploads.ts";
import { uploadMetrics } from "./upload/metrics.ts";
import { registerUploadRoutes } from "./upload/routes.ts";

/** What has a default need not be given. */
export type CompactorComponentOptions = Partial<CompactorOptions> &
  Pick<CompactorOptions, "directory">;

export interface CompactorComponentDependencies
  extends Pick<CompactorDependencies, "awaitedIngesters" | "ruleHold"> {
  readonly bucket: Bucket;
  readonly limits: LimitsSource;
  readonly clock: Clock;
  readonly random: Random;
  readonly files: FileSystem;
  readonly logger: Logger;
  readonly registry: Registry;
  /** Tells queriers and ingesters of a deletion. */
  readonly deletedTenants?: Pick<DeletedTenants, "suspend" | "erase" | "markedAtMs">;
  /** What queries in this process know of the bucket. */
  readonly indexes?: Pick<BucketIndexes, "reload"> | undefined;
  /** Absent: there are no other compactors. */
  readonly ownership?: Ownership;
  /** Absent: threads on the machine's disk, which `files` must be then. */
  readonly compactionWorkers?: CompactionWorkers;
  readonly memory?: ProcessMemory;
}

export class CompactorComponent {
  readonly compactor: Compactor;
  readonly #deps: CompactorComponentDependencies;
  readonly #compactionWorkers: CompactionWorkers;
  readonly #uploads: BlockUploads;

  constructor(options: CompactorComponentOptions, deps: CompactorComponentDependencies) {
    const all: CompactorOptions = { ...COMPACTOR_DEFAULTS, ...options };
    const { ownership = OWNS_ALL, registry, memory } = deps;
    this.#deps = deps;
    this.#compactionWorkers =
      deps.compactionWorkers ?? threadWorkers(all.concurrency + all.uploadValidationsMax);
    // A job borrows the room for cuts, and fails if the process needs it (task-memory.ts).
    memory?.watch("compaction", () => {
      const heldBytes = this.#compactionWorkers.heldBytes?.() ?? 0;
      return heldBytes && Math.max(0, heldBytes - memory.bytesOf("cuts"));
    });
    const announce = async (tenant: string): Promise<void> => {
      await this.compactor.cleanNow(tenant);
      await deps.indexes?.reload(tenant);
    };
    this.#uploads = new BlockUploads(
      { directory: `${all.directory}/block-uploads`, validationsMax: all.uploadValidationsMax },
      {
        ...deps,
        compactionWorkers: this.#compactionWorkers,
        metrics: uploadMetrics(registry),
        announce,
      },
    );
    // It is emptied at the start: the directory itself may be one that others use too.
    const runner = new JobRunner(`${all.directory}/compaction-jobs`, {
      ...deps,
      compactionWorkers: this.#compactionWorkers,
    });
    const metrics = compactorMetrics(registry);
    this.compactor = new Compactor(all, { ...deps, runner, metrics, ownership });
  }

  /** Mimir's: deletion of a tenant, and block upload. */
  registerRoutes(app: FastifyInstance): void {
    registerCompactorRoutes(app, this.#deps);
    registerUploadRoutes(app, this.#uploads);
  }

  /** Rejects if the directory cannot be used. The first rounds begin at once. */
  async start(): Promise<void> {
    await this.compactor.start();
    await this.#uploads.start();
  }

  /** Also for one that was never started. */
  async stop(): Promise<void> {
    await Promise.all([this.#uploads.stop(), this.compactor.stop()]);
    await this.#compactionWorkers.close();
  }
}
