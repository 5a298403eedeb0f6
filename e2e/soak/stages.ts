/** Takes a scenario's data from the head to compacted blocks, checking it at each stage. */
import assert from "node:assert/strict";
import { compactAtOnce, compacted, listBlocks } from "../harness/compaction.ts";
import { HOUR_MS, MINUTE_MS, Run, START_MS, TIMEOUT_MS } from "./run.ts";
import type { Scenario } from "./scenarios.ts";

export async function soak(scenario: Scenario, folder: string): Promise<void> {
  const endMs = START_MS + scenario.hours * HOUR_MS;
  await using run = new Run({ folder, flags: scenario.flags, endMs });
  try {
    await run.start();
    await scenario.load(run);
    await run.check("loaded");

    await run.stop("SIGKILL");
    await run.start();
    await run.check("restarted after kill -9");

    await run.muninn.flush();
    await run.check("flushed");

    // Collected series return, and the compactor gets overlapping blocks to merge.
    await run.scrape(run.someFamilies(), [endMs - MINUTE_MS]);
    await run.stop("SIGTERM");
    await run.start();
    await run.check("pushed again and restarted");
    await run.muninn.flush();
    await run.stop("SIGKILL");

    await run.startFromBucket(compactAtOnce(Math.max(1000, 30 * run.tenants.size)));
    await compacted(run.muninn, TIMEOUT_MS);
    await run.stop("SIGTERM");

    await run.startFromBucket();
    await run.check("compacted, read from the bucket alone", { isFull: true });
    await checkBlocks(run, Math.ceil(scenario.hours / 24));
    await run.stop("SIGTERM");
  } catch (error) {
    console.error(`The server's log ends with:\n${run.muninn.program.output.slice(-4000)}`);
    throw error;
  }
}

async function checkBlocks(run: Run, days: number): Promise<void> {
  for (const [tenant, families] of run.tenants) {
    const blocks = await listBlocks(run.muninn, tenant);
    assert.deepEqual(
      {
        tenant,
        blocks: blocks.length,
        samples: blocks.reduce((sum, { stats }) => sum + stats.numSamples, 0),
      },
      {
        tenant,
        blocks: days,
        samples: families.reduce((sum, { count, timesMs }) => sum + count * timesMs.length, 0),
      },
    );
  }
}
