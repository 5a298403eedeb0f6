/** What the program stands on. `run.ts` brings the real one; tests bring parts of their own. */

import type { Clock } from "../base/clock.ts";
import type { FileSystem, VolumeFiles } from "../base/file-system.ts";
import type { Logger } from "../base/logger.ts";
import type { MemoryBudget } from "../base/memory-budget.ts";
import type { Network } from "../base/network.ts";
import type { ProcessMemory } from "../base/process-memory.ts";
import type { Random } from "../base/random.ts";
import type { SpareMemory } from "../base/spare-memory.ts";
import type { TimeSlicer } from "../base/time-slicer.ts";
import type { CompactionWorkers } from "../compactor/jobs/compaction-workers.ts";
import type { CutThread } from "../ingester/cut-thread.ts";
import type { Bucket } from "../objstore/bucket.ts";
import type { CloudOptions } from "../objstore/cloud/open.ts";
import type { Environment } from "../objstore/http-options.ts";
import type { S3Options } from "../objstore/s3/options.ts";
import type { DataDirLock } from "../sys/data-dir-lock.ts";
import type { DiskSpace } from "../sys/disk-space.ts";
import type { HttpByteClient, HttpClient } from "../sys/http-client.ts";
import type { HttpPoster } from "../sys/http-poster.ts";
import type { openWorkerPool } from "../sys/worker-pool.ts";

export interface Machine {
  readonly clock: Clock;
  readonly random: Random;
  readonly fileSystem: FileSystem;
  readonly network: Network;
  /** Names instances that were given no name. */
  readonly hostName: string;
  /** WebAssembly instances that fit in the process; absent: unknown. */
  readonly wasmInstancesMax?: number;
  /** Sockets included; absent: unknown. */
  readonly openFilesMax?: number;
  /** What the process may use: the limit of its cgroup, or else the machine's memory. Absent: unknown. */
  readonly memoryBytes?: number;
  /** Absent: it is never short. */
  readonly spareMemory?: SpareMemory;
  /** The App adds these three for its modules. */
  readonly slicer?: TimeSlicer;
  readonly bodyBudget?: MemoryBudget;
  readonly decodedBudget?: MemoryBudget;
  /** Told the memory that a large push has left behind. Resolves when that may be used again. */
  readonly reclaim?: (bytes: number) => Promise<void>;
  readonly memory?: ProcessMemory;
  /** Told of short-lived buffers, so that they are collected in time. */
  readonly noteGarbage?: (bytes: number) => void;
  /** Absent: unknown. */
  readonly diskSpace?: (path: string) => Promise<DiskSpace>;
  /** See sys/volume-id.ts. Absent: unknown. */
  readonly volumeId?: (paths: VolumeFiles) => Promise<string | undefined>;
  readonly bootId?: string | undefined;
  readonly logger: Logger;
  /** Absent: the log loses none. */
  readonly lostLogLines?: () => number;
  /** Keeps other processes out of the data directory until it is released; rejects if one is in. */
  readonly lockDirectory: (path: string) => Promise<DataDirLock>;
  /** Starts no thread before there is a block to write. */
  readonly openCutThread: () => CutThread;
  /** Absent: each querier starts threads of its own. */
  readonly openQueryPool?: typeof openWorkerPool;
  /** Where the compactor works; absent: threads, on the disk of the machine. */
  readonly compactionWorkers?: CompactionWorkers;
  /** For other programs: the Prometheus beside a sidecar. */
  readonly httpClient: HttpClient & HttpByteClient;
  /** For Alertmanagers; absent: real connections. */
  readonly httpPoster?: HttpPoster;
  /** For the proxy variables. */
  readonly environment?: Environment;
  /** Opens no connection before the first request. */
  readonly openS3: (options: S3Options, logger: Logger) => ClosableBucket;
  /** The same for Azure and GCS. Absent on a simulated machine. */
  readonly openCloud?: (options: CloudOptions) => ClosableBucket;
}

export interface ClosableBucket extends Bucket {
  /** By how much the server's clock is ahead of ours, if that is known. */
  readonly clockOffsetMs?: number | undefined;
  close(): Promise<void>;
}
