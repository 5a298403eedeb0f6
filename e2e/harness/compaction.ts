/** Waiting for the compactor, and what it left in the bucket. */
import assert from "node:assert/strict";
import type { Muninn } from "./muninn.ts";
import { pollUntil } from "./poll.ts";

export interface ListedBlock {
  readonly ulid: string;
  readonly minTime: number;
  readonly stats: { readonly numSamples: number };
  readonly thanos: { readonly downsample: { readonly resolution: number } };
}

/** Flags with which new blocks are compacted, and their sources deleted, without waiting. */
export function compactAtOnce(cleanupMs = 500): string[] {
  return [
    "-compactor.first-level-compaction-wait-period=0s",
    "-compactor.deletion-delay=2ms",
    "-blocks-storage.bucket-store.ignore-deletion-marks-delay=1ms",
    `-compactor.cleanup-interval=${cleanupMs}ms`,
  ];
}

/**
 * Waits for the compactor's first round, which runs until no job is left, and then for a whole cleanup, which writes the
 * bucket indexes. The process needs a short `-compactor.cleanup-interval`.
 */
export async function compacted(muninn: Muninn, timeoutMs = 300_000): Promise<void> {
  const count = (name: string) => muninn.metric(`cortex_compactor_${name}_total`);
  const rounds = async (name: string, wanted: number) => {
    const outcome = async () => {
      if (muninn.program.exit !== undefined || (await count(`${name}_failed`)) > 0) return "failed";
      return (await count(`${name}_completed`)) >= wanted ? "completed" : undefined;
    };
    const result = await pollUntil(`the compactor's ${name}`, timeoutMs, outcome, 500);
    assert.equal(result, "completed", muninn.program.output.slice(-4000));
  };
  await rounds("runs", 1);
  await rounds("block_cleanup", (await count("block_cleanup_started")) + 1);
}

/** A tenant's blocks of one resolution, oldest first. */
export async function listBlocks(
  muninn: Muninn,
  tenant: string,
  resolutionMs = 0,
): Promise<ListedBlock[]> {
  const { status, body } = await muninn.request(`/store-gateway/tenant/${tenant}/blocks`, {
    headers: { accept: "application/json" },
  });
  assert.equal(status, 200, body);
  return (JSON.parse(body) as { metas: ListedBlock[] }).metas
    .filter(({ thanos }) => thanos.downsample.resolution === resolutionMs)
    .sort((a, b) => a.minTime - b.minTime);
}
