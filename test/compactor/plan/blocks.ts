/** Blocks and plans in short: `block("a1 0-2")` is block a1 of hours 0 to 2, and `shown(job)` says "merge 0-2: a1 b1". */
import type { Job } from "../../../src/compactor/plan/job.ts";
import type { BlockMeta, BlockOrigin } from "../../../src/tsdb/block/block-meta.ts";

export const HOUR_MS = 3_600_000;
export const RANGES_MS = [2 * HOUR_MS, 12 * HOUR_MS, 24 * HOUR_MS];

export interface BlockFixture {
  /** Default: itself. */
  readonly sources?: readonly string[];
  readonly level?: number;
  readonly shard?: string;
  readonly resolutionMs?: number;
  readonly labels?: Readonly<Record<string, string>>;
  readonly uploadedAtHour?: number;
  readonly hints?: readonly string[];
  readonly origin?: Partial<BlockOrigin>;
}

export function block(text: string, fixture: BlockFixture = {}): BlockMeta {
  const [ulid = "", range = ""] = text.split(" ");
  const [from = 0, to = 0] = range.split("-").map(Number);
  const { sources = [ulid], shard, labels = {}, resolutionMs = 0, hints } = fixture;
  return {
    ulid,
    minTimeMs: from * HOUR_MS,
    maxTimeMs: to * HOUR_MS,
    stats: { numSamples: 1, numSeries: 1, numChunks: 1 },
    compaction: {
      level: fixture.level ?? (sources.length === 1 ? 1 : 2),
      sources,
      ...(hints === undefined ? {} : { hints }),
    },
    thanos: {
      labels: { ...labels, ...(shard === undefined ? {} : { __compactor_shard_id__: shard }) },
      resolutionMs,
      source: "test",
      files: [],
      uploadedAtMs: (fixture.uploadedAtHour ?? to) * HOUR_MS,
    },
    ...(fixture.origin && {
      origin: {
        inputs: [ulid],
        ancestors: [],
        replaces: [],
        edits: { deletions: [] },
        ...fixture.origin,
      },
    }),
  };
}

export function shown(job: Job): string {
  const { kind, minTimeMs, maxTimeMs, blocks, shardCount, resolutionMs } = job;
  const into = shardCount === undefined ? "" : ` into ${shardCount}`;
  const to = resolutionMs === undefined ? "" : ` to ${resolutionMs / 60_000}m`;
  const range = `${minTimeMs / HOUR_MS}-${maxTimeMs / HOUR_MS}`;
  return `${kind} ${range}${into}${to}: ${blocks.map(({ ulid }) => ulid).join(" ")}`;
}
