/** A merge as a compactor's thread does it, verification included: how quick, and how much memory for small and large blocks. */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Task, TaskInput } from "../../src/compactor/jobs/task.ts";
import { NodeFileSystem } from "../../src/sys/node-file-system.ts";
import { writeBlock } from "../../src/tsdb/block/block-writer.ts";
import { blockSource } from "../loadgen/block-source.ts";
import { folderBytes } from "../process-usage.ts";
import { MUNINN } from "../servers/kinds.ts";
import { measureCopies } from "./compaction-copies.ts";
import { describe, measureTasks } from "./compaction-tasks.ts";
import { type BenchContext, type BenchProgram, scaled } from "./program.ts";

const RANGES = 3;
const REPLICAS = 2;
const RANGE_MS = 7_200_000;
const ROUNDS = 480;
const START_MS = 1_765_994_400_000 - (1_765_994_400_000 % RANGE_MS);

const SPEED = {
  id: "merge-speed",
  what: "Data read and written, merge of 2 replicas × 3 blocks of 2 h with 100,000 series",
  unit: "MB/s",
};
const CPU = { id: "merge-cpu", what: "CPU of a merge per GB read", unit: "s" };
const MEMORY = {
  id: "merge-memory",
  what: "Peak memory of a merge of 100,000 series",
  unit: "MiB",
};
const SMALL = {
  id: "merge-memory-small",
  what: "Peak memory of a merge of 25,000 series",
  unit: "MiB",
};

export const compaction: BenchProgram = {
  name: "compaction",
  what: "speed and memory of a merge of blocks, and the cost of lossless copies",
  async run(context: BenchContext) {
    const { table, scale } = context;
    const small = await merge(scaled(25_000, scale, 250));
    table.add(MUNINN.name, SMALL, small.peakBytes / 2 ** 20);
    const large = await merge(scaled(100_000, scale, 1000));
    table.add(MUNINN.name, SPEED, (large.readBytes + large.writtenBytes) / 1e6 / large.seconds);
    table.add(MUNINN.name, CPU, large.cpuSeconds / (large.readBytes / 1e9));
    table.add(MUNINN.name, MEMORY, large.peakBytes / 2 ** 20);
    await measureCopies(context);
  },
};

async function merge(seriesCount: number) {
  const folder = await mkdtemp(join(tmpdir(), "muninn-bench-compaction-"));
  try {
    const inputs = await writeInputs(folder, seriesCount);
    const range = { minTimeMs: START_MS, maxTimeMs: START_MS + RANGES * RANGE_MS };
    const output = join(folder, "out");
    const task: Task = {
      range,
      inputs,
      outputs: [{ directory: output, description: { ...describe(99), ...range } }],
      edits: { deletions: [] },
      downsampleToMs: 0,
    };
    const usage = await measureTasks(folder, [task]);
    return {
      ...usage,
      readBytes: folderBytes(join(folder, "in")),
      writtenBytes: folderBytes(output),
    };
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}

/** The replicas of a range have the same chunks, as most have that one distributor wrote to. */
async function writeInputs(folder: string, seriesCount: number): Promise<TaskInput[]> {
  const inputs: TaskInput[] = [];
  for (let range = 0; range < RANGES; range++) {
    const startMs = START_MS + range * RANGE_MS;
    const source = blockSource({ profile: `mixed:${seriesCount}`, rounds: ROUNDS, startMs });
    for (let replica = 0; replica < REPLICAS; replica++) {
      const description = describe(inputs.length);
      const directory = join(folder, "in", description.ulid);
      const times = { minTimeMs: startMs, maxTimeMs: startMs + RANGE_MS };
      await writeBlock(new NodeFileSystem(), directory, source, { ...description, ...times });
      inputs.push({ ulid: description.ulid, directory });
    }
  }
  return inputs;
}
