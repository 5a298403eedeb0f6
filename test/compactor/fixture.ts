/** A bucket with a tenant's blocks, and compactors that come and go. Time stands still until a test moves it. */
import { Registry } from "prom-client";
import type { Clock } from "../../src/base/clock.ts";
import type { FileSystem } from "../../src/base/file-system.ts";
import type { Logger } from "../../src/base/logger.ts";
import { SeededRandom } from "../../src/base/random.ts";
import { newUlid } from "../../src/base/ulid.ts";
import { folderFor, isUlid } from "../../src/blocks/layout.ts";
import { uploadBlock } from "../../src/blocks/upload-block.ts";
import { Compactor } from "../../src/compactor/compactor.ts";
import type { CompactionWorkers } from "../../src/compactor/jobs/compaction-workers.ts";
import { JobRunner } from "../../src/compactor/jobs/job-runner.ts";
import { runTask } from "../../src/compactor/jobs/task.ts";
import { compactorMetrics } from "../../src/compactor/metrics.ts";
import { COMPACTOR_DEFAULTS, type CompactorOptions } from "../../src/compactor/options.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import type { Limits } from "../../src/model/limits.ts";
import { allSamples, onlyGateway } from "../../src/querier/sources/all-samples.ts";
import type { Queryable } from "../../src/storage/queryable.ts";
import { Block } from "../../src/tsdb/block/block.ts";
import type { BlockMeta } from "../../src/tsdb/block/block-meta.ts";
import { parseBlockMeta } from "../../src/tsdb/block/block-meta-json.ts";
import { writeBlock } from "../../src/tsdb/block/block-writer.ts";
import { formatBlockMeta } from "../../src/tsdb/block/format-block-meta.ts";
import { newGateway } from "../store-gateway/gateway-fixture.ts";
import { SILENT } from "../testkit/loggers.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { MemoryQueryable } from "../testkit/memory-queryable.ts";
import { readSeriesSet } from "../testkit/read-series-set.ts";
import type { SeriesFixture } from "../testkit/series-set.ts";
import { seriesSource } from "../testkit/series-source.ts";
import { TestClock } from "../testkit/test-clock.ts";

export const HOUR_MS = 3_600_000;
export const DAY_MS = 24 * HOUR_MS;
export const TENANT = "t";
/** Midnight, so that days are windows. */
export const START_MS = Date.UTC(2026, 0, 1);

export const OPTIONS: CompactorOptions = {
  ...COMPACTOR_DEFAULTS,
  directory: "data/compactor",
  clockSkewMs: 0,
};

/** Works in this thread, on a disk in memory. */
export function workersOn(files: FileSystem): CompactionWorkers {
  return {
    run: (task) => runTask(files, task),
    freeBytes: async () => Number.POSITIVE_INFINITY,
    close: async () => undefined,
  };
}

export class TestTenant {
  readonly clock: TestClock;
  bucket: MemoryBucket;
  readonly #random = new SeededRandom(7);
  options = OPTIONS;
  logger: Logger = SILENT;
  limitsPauseReason: string | undefined;
  /** Members that cannot read lossless copies. */
  /** Those that have not confirmed the final series deletions. */
  awaitedIngesters = async (): Promise<readonly string[]> => [];
  /** Runs in `compactUntil`, before the cleanup. */
  afterCompaction: ((tenant: TestTenant) => Promise<void>) | undefined;
  /** By which the wall clock of compactors is wrong. */
  skewMs = 0;
  readonly wallClock: Clock = {
    nowMs: () => this.clock.nowMs() + this.skewMs,
    monotonicMs: () => this.clock.monotonicMs(),
    after: (delayMs, run) => this.clock.after(delayMs, run),
  };
  limits: Limits = { ...defaultConfig().limits, compactorDownsamplingEnabled: false };

  constructor() {
    this.clock = new TestClock(START_MS);
    this.bucket = new MemoryBucket(this.clock);
  }

  /** As an ingester uploads it, now. Times of blocks are as of the first of January 2026. */
  async upload(
    series: readonly SeriesFixture[],
    { fromMs, toMs }: { readonly fromMs: number; readonly toMs: number },
    labels: Readonly<Record<string, string>> = {},
    source = "ingester",
  ): Promise<string> {
    const files = new MemoryFileSystem();
    const ulid = newUlid(this.clock.nowMs(), this.#random);
    const meta = await writeBlock(files, "block", seriesSource(series, 1000), {
      ulid,
      minTimeMs: START_MS + fromMs,
      maxTimeMs: START_MS + toMs,
      compaction: { level: 1, sources: [ulid] },
      thanos: { labels, resolutionMs: 0, source },
    });
    const upload = { tenant: TENANT, ulid, directory: "block", metaJson: formatBlockMeta(meta) };
    await uploadBlock(upload, { bucket: this.bucket, files });
    return ulid;
  }

  /** A compactor with nothing but the bucket and its disk. */
  compactor(files = new MemoryFileSystem(), bucket = this.bucket): Compactor {
    const deps = { bucket, clock: this.wallClock, logger: this.logger };
    const pauseReason = () => this.limitsPauseReason;
    const runner = new JobRunner(OPTIONS.directory, {
      ...deps,
      files,
      random: this.#random,
      compactionWorkers: workersOn(files),
    });
    return new Compactor(this.options, {
      ...deps,
      runner,
      metrics: compactorMetrics(new Registry()),
      limits: {
        forTenant: () => this.limits,
        get pauseReason() {
          return pauseReason();
        },
      },
      awaitedIngesters: () => this.awaitedIngesters(),
      ownership: { ownsTenant: () => true, ownsJob: () => true },
    });
  }

  /** Days later, when all blocks of the first `days` are merged and downsampled. */
  async compactUntil(days: number): Promise<void> {
    await this.clock.advance((days + 2) * DAY_MS);
    const compactor = this.compactor();
    await compactor.compact();
    await compactor.compact();
    await this.afterCompaction?.(this);
    await compactor.clean();
  }

  async keys(): Promise<string[]> {
    const keys: string[] = [];
    for await (const { key } of this.bucket.list(`${TENANT}/`)) keys.push(key);
    return keys;
  }

  /** Complete blocks; without those that are marked for deletion unless asked. */
  async blocks({ withMarked = false, except = "" } = {}): Promise<BlockMeta[]> {
    const keys = await this.keys();
    const metas: BlockMeta[] = [];
    for (const key of keys) {
      const [ulid = "", file] = key.split("/").slice(-2);
      if (!isUlid(ulid) || file !== "meta.json" || ulid === except) continue;
      if (!withMarked && keys.includes(key.replace(file, "deletion-mark.json"))) continue;
      metas.push(parseBlockMeta((await this.bucket.get(key, 2 ** 20)) as Uint8Array, key));
    }
    return metas;
  }

  /** The samples of these blocks together, by series. Throws if two blocks disagree. */
  async samples(metas: readonly BlockMeta[]): Promise<Record<string, Map<number, string>>> {
    const all: Record<string, Map<number, string>> = {};
    for (const meta of metas) {
      const block = await this.#open(meta);
      for await (const set of block.batches()) {
        for (const [labels, samples] of Object.entries(readSeriesSet(set))) {
          const known = (all[labels] ??= new Map());
          for (const [timeMs, value] of samples) {
            if ((known.get(timeMs) ?? value) !== value) throw new Error("two values at one time");
            known.set(timeMs, value);
          }
        }
      }
    }
    return all;
  }

  async #open(meta: BlockMeta): Promise<Block> {
    const source = async (path: string) => {
      const name = `${folderFor(TENANT, meta.thanos?.resolutionMs ?? 0)}/${meta.ulid}/${path}`;
      const bytes = (await this.bucket.get(name, 2 ** 30)) as Uint8Array;
      const read = async (offset: number, length: number) => bytes.slice(offset, offset + length);
      return { name, sizeBytes: bytes.length, read };
    };
    const paths = (meta.thanos?.files ?? []).map(({ path }) => path);
    const segments = await Promise.all(
      paths.filter((path) => path.startsWith("chunks/")).map(source),
    );
    return Block.open({ meta, index: await source("index"), segments });
  }
}

/** What queries read when ingesters have forgotten everything. */
export function blocksQueryable({ bucket, clock }: TestTenant): Queryable {
  const gateway = newGateway({ bucket, clock });
  const ingesterRing = { view: { members: [], losses: [], lastLossMs: 0, minSuccess: 1 } };
  return allSamples(
    { ingesterRetentionMs: HOUR_MS },
    {
      ...gateway,
      ingesters: new MemoryQueryable({}),
      ingesterRing,
      gatewaysFor: onlyGateway(gateway.gateway),
    },
  );
}
