/** Blocks that were never written, and what a store-gateway and a compactor would say of them. */
import type { BlockMeta } from "../../src/tsdb/block/block-meta.ts";
import type { BucketBlock, TenantBlocks } from "../../src/ui/blocks/blocks-source.ts";
import type { BlocksPagesSources } from "../../src/ui/blocks-pages.ts";
import type {
  CompactorView,
  JobView,
  PlannedJob,
} from "../../src/ui/compactor/compactor-source.ts";
import type { GatewayContents } from "../../src/ui/store-gateway/store-gateway-source.ts";

export const HOUR_MS = 3_600_000;
/** Noon. */
export const BLOCKS_NOW_MS = Date.UTC(2026, 2, 10, 12);

export function ulidOf(number: number): string {
  return `01KEAW1M00${String(number).padStart(16, "0")}`;
}

export interface FakeBlock extends Partial<Omit<BucketBlock, "meta">> {
  readonly fromMs: number;
  readonly toMs: number;
  readonly level?: number;
  readonly resolutionMs?: number;
  readonly labels?: Readonly<Record<string, string>>;
  readonly sources?: readonly string[];
}

/** Times are as of `BLOCKS_NOW_MS`. */
export function fakeBlock(number: number, block: FakeBlock): BucketBlock {
  const { fromMs, toMs, level = 1, resolutionMs = 0, labels = {}, sources, ...marks } = block;
  const ulid = ulidOf(number);
  const meta: BlockMeta = {
    ulid,
    minTimeMs: BLOCKS_NOW_MS + fromMs,
    maxTimeMs: BLOCKS_NOW_MS + toMs,
    stats: { numSamples: 240_000, numSeries: 1000, numChunks: 2000 },
    compaction: { level, sources: sources ?? [ulid] },
    thanos: {
      labels,
      resolutionMs,
      source: "test",
      files: [
        { path: "chunks/000001", sizeBytes: 300_000 },
        { path: "index", sizeBytes: 100_000 },
        { path: "meta.json" },
      ],
    },
  };
  return { meta, ...marks };
}

/** Two replicas of two hours, yesterday merged and downsampled. */
export const BLOCKS: readonly BucketBlock[] = [
  fakeBlock(1, { fromMs: -4 * HOUR_MS, toMs: -2 * HOUR_MS }),
  fakeBlock(2, { fromMs: -4 * HOUR_MS, toMs: -2 * HOUR_MS }),
  fakeBlock(3, {
    fromMs: -36 * HOUR_MS,
    toMs: -12 * HOUR_MS,
    level: 3,
    sources: [ulidOf(90), ulidOf(91)],
  }),
  fakeBlock(4, { fromMs: -36 * HOUR_MS, toMs: -12 * HOUR_MS, level: 3, resolutionMs: 300_000 }),
  fakeBlock(5, {
    fromMs: -36 * HOUR_MS,
    toMs: -34 * HOUR_MS,
    markedForDeletionMs: BLOCKS_NOW_MS - HOUR_MS,
  }),
  fakeBlock(6, {
    fromMs: -60 * HOUR_MS,
    toMs: -36 * HOUR_MS,
    level: 3,
    keptBecause: "critical: chunk 7 is damaged",
  }),
];

export const CONTENTS: GatewayContents = {
  lastSyncMs: BLOCKS_NOW_MS - 65_000,
  failure: undefined,
  blocks: [
    { tenant: "team-a", ulid: ulidOf(3), isOnDisk: true, isInMemory: true },
    { tenant: "team-a", ulid: ulidOf(4), isOnDisk: true, isInMemory: false },
    { tenant: "team-b", ulid: ulidOf(3), isOnDisk: false, isInMemory: false },
  ],
};

const MERGE: JobView = {
  kind: "merge",
  key: "merge {} 1-2",
  minTimeMs: BLOCKS_NOW_MS - 4 * HOUR_MS,
  maxTimeMs: BLOCKS_NOW_MS - 2 * HOUR_MS,
  blocks: [ulidOf(1), ulidOf(2)],
};

export const JOBS: readonly PlannedJob[] = [
  { ...MERGE, isOurs: true },
  { ...MERGE, key: "failed", isOurs: true },
  { ...MERGE, key: "next", isOurs: true },
  { ...MERGE, key: "behind", isOurs: true },
  { ...MERGE, key: "elsewhere", isOurs: false, kind: "downsample" },
];

const PENDING = [
  {
    ulid: ulidOf(5),
    reason: "retention",
    evidence: "it ends at noon",
    sizeBytes: 1024,
    dueAtMs: BLOCKS_NOW_MS + 11 * HOUR_MS,
  },
];

export const STATUS: CompactorView = {
  round: { beganAtMs: BLOCKS_NOW_MS - 600_000, failures: 0 },
  lastSuccessMs: BLOCKS_NOW_MS - 1_200_000,
  deletions: [],
  running: [{ tenant: "team-a", job: MERGE, beganAtMs: BLOCKS_NOW_MS - 95_000 }],
  finished: [
    {
      tenant: "team-a",
      job: { ...MERGE, key: "failed" },
      beganAtMs: BLOCKS_NOW_MS - 300_000,
      endedAtMs: BLOCKS_NOW_MS - 290_000,
      outcome: "disk-full",
      message: "12 GiB are wanted, 3 GiB are free",
    },
  ],
  waiting: [
    {
      tenant: "team-a",
      key: "failed",
      failures: 2,
      nextTryMs: BLOCKS_NOW_MS + 120_000,
      message: "12 GiB are wanted, 3 GiB are free",
    },
  ],
};

export interface FakeBlocksPages {
  readonly content?: Partial<TenantBlocks>;
  readonly contents?: Partial<GatewayContents>;
  readonly status?: Partial<CompactorView>;
  readonly jobs?: readonly PlannedJob[];
}

/** "team-a" has the blocks, all others have none. */
export function fakeBlocksPages({
  content,
  contents,
  status,
  jobs = JOBS,
}: FakeBlocksPages = {}): BlocksPagesSources {
  const common = { readAtMs: BLOCKS_NOW_MS - 20_000, partial: [], damaged: [] };
  return {
    blocks: {
      nowMs: () => BLOCKS_NOW_MS,
      tenants: async () => [
        {
          tenant: "team-a",
          blocks: { count: 5, minTimeMs: BLOCKS_NOW_MS - 60 * HOUR_MS, maxTimeMs: BLOCKS_NOW_MS },
        },
        { tenant: "team-b" },
      ],
      blocks: async (tenant) =>
        tenant === "team-a" ? { ...common, blocks: BLOCKS, ...content } : { ...common, blocks: [] },
    },
    storeGateway: { status: () => ({ ...CONTENTS, ...contents }) },
    compactor: {
      status: () => ({ ...STATUS, ...status }),
      plannedJobs: async (tenant) => ({
        jobs: tenant === "team-a" ? jobs : [],
        pending: tenant === "team-a" ? PENDING : [],
        pauseReasons: [],
      }),
    },
  };
}
