/** Waiting for Muninn's compactor, and the sizes of what it left in the bucket. */
import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import { pollUntil } from "../../e2e/harness/poll.ts";
import { folderBytes } from "../process-usage.ts";
import { metricOf } from "./metrics.ts";

const TIMEOUT_MS = 3_600_000;
const POLL_MS = 500;
const HOUR_MS = 3_600_000;

/** A round costs more with more blocks, and must not outweigh the jobs. */
export function eagerCompactor(days: number): string[] {
  const period = `${1 + Math.floor(days / 30)}s`;
  return [`-compactor.compaction-interval=${period}`, `-compactor.cleanup-interval=${period}`];
}

type Round = "runs" | "block_cleanup";

function count(url: string, name: string): Promise<number> {
  return metricOf([url], `cortex_compactor_${name}_total`);
}

async function completed(url: string, round: Round, wanted: number): Promise<void> {
  const outcome = async (): Promise<string | undefined> => {
    try {
      if ((await count(url, `${round}_failed`)) > 0) return "one failed";
      return (await count(url, `${round}_completed`)) >= wanted ? "completed" : undefined;
    } catch (error) {
      return String(error);
    }
  };
  const result = await pollUntil(`the compactor's ${round}`, TIMEOUT_MS, outcome, POLL_MS);
  assert.equal(result, "completed", `the compactor's ${round}: ${result}`);
}

/** Returns once a run between two cleanups has found no job. The process needs `eagerCompactor`. */
export async function untilAtRest(url: string): Promise<void> {
  const next = async (round: Round): Promise<void> =>
    await completed(url, round, (await count(url, `${round}_started`)) + 1);
  await completed(url, "block_cleanup", 1);
  for (let before = -1, jobs = 0; jobs !== before;) {
    before = await count(url, "group_compaction_runs_started");
    await next("runs");
    await next("block_cleanup");
    jobs = await count(url, "group_compaction_runs_started");
  }
}

/** Waits for the work that follows a start, and returns the number of jobs in it. */
export async function jobsAtStart(url: string): Promise<number> {
  await completed(url, "block_cleanup", 1);
  await completed(url, "runs", 1);
  return await count(url, "group_compaction_runs_started");
}

interface BucketIndex {
  readonly downsampled_blocks?: readonly { block_id: string; resolution_ms: number }[];
}

/** Of the copies that are not marked for deletion. */
export function copiesOf(tenantFolder: string): {
  readonly blocks: number;
  readonly bytes: number;
  readonly chunkBytes: number;
  readonly hourlyBytes: number;
} {
  const text = gunzipSync(readFileSync(join(tenantFolder, "bucket-index.json.gz"))).toString();
  const copies = { blocks: 0, bytes: 0, chunkBytes: 0, hourlyBytes: 0 };
  for (const block of (JSON.parse(text) as BucketIndex).downsampled_blocks ?? []) {
    const folder = join(tenantFolder, "downsampled", block.block_id);
    if (existsSync(join(folder, "deletion-mark.json"))) continue;
    if (block.resolution_ms === HOUR_MS) {
      copies.hourlyBytes += folderBytes(folder);
    } else {
      copies.blocks++;
      copies.bytes += folderBytes(folder);
      copies.chunkBytes += folderBytes(join(folder, "chunks"));
    }
  }
  return copies;
}
