/**
 * What a day of samples costs the compactor after its raw block: a lossless copy and three merges, beside the 5 m and 1 h copies that
 * release 0.4.0 makes. With `--baseline`, those are made by that checkout. `--scale=10` gives a million series.
 */

import { mkdtemp, rm, stat } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { BlockRange } from "../../src/base/time-range.ts";
import type { Task } from "../../src/compactor/jobs/task.ts";
import { ChunkKernel } from "../../src/kernel/host/chunk-kernel.ts";
import { NodeFileSystem } from "../../src/sys/node-file-system.ts";
import { writeBlock } from "../../src/tsdb/block/block-writer.ts";
import { LOSSLESS_HINT } from "../../src/tsdb/block/lossless.ts";
import type { Row } from "../figure.ts";
import { inBlockOrder, loadSeries, sampleValue, streamedSource } from "../loadgen/block-source.ts";
import { hash2 } from "../loadgen/hash.ts";
import type { LoadSeries } from "../loadgen/profile.ts";
import { MUNINN } from "../servers/kinds.ts";
import type { MergeUsage } from "./compaction-child.ts";
import { describe, measureTasks } from "./compaction-tasks.ts";
import { type BenchContext, scaled } from "./program.ts";

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
const FIVE_MINUTES_MS = 300_000;
const START_MS = 640 * 32 * DAY_MS;
const MERGED_DAYS = [2, 8, 32];
const LONGEST_DAYS = 32;

const ROWS = {
  cpu: {
    id: "copies-cpu",
    what: "CPU of a day's lossless copy and three merges, as a share of that of 5 m and 1 h copies, 100,000 series",
    unit: "%",
    budget: 100,
  },
  memory: {
    id: "copies-memory",
    what: "Peak memory of making and merging lossless copies, as the same share",
    unit: "%",
    budget: 100,
  },
  churn: {
    id: "copies-churn-index",
    what: "Index of four merged copies, as a share of theirs, if half of the pods change daily",
    unit: "%",
  },
} satisfies Record<string, Row>;

interface Stored extends BlockRange {
  readonly directory: string;
}

export async function measureCopies({ table, scale, baseline }: BenchContext): Promise<void> {
  const folder = await mkdtemp(join(tmpdir(), "muninn-bench-copies-"));
  const peaks: number[] = [];
  const report = (step: string, { cpuSeconds, peakBytes }: MergeUsage): void => {
    table.add(MUNINN.name, { id: `copies-${step}-cpu`, unit: "s" }, cpuSeconds);
    table.add(MUNINN.name, { id: `copies-${step}-memory`, unit: "MiB" }, peakBytes / 2 ** 20);
  };
  const measure = async (step: string, tasks: readonly Task[]): Promise<number> => {
    const usage = await measureTasks(folder, tasks);
    report(step, usage);
    peaks.push(usage.peakBytes);
    return usage.cpuSeconds;
  };
  try {
    const seriesCount = scaled(100_000, scale, 1000);
    const series = seriesOf(seriesCount);
    const raw = await writeDay(join(folder, "day"), series, 0, 60_000);
    const fine = taskOf([raw], "5m", FIVE_MINUTES_MS);
    const coarse = taskOf([outputOf(fine)], "1h", HOUR_MS);
    const lossy = await measureTasks(folder, [fine, coarse], baseline);
    report("lossy", lossy);

    const copy = taskOf([raw], "copy");
    let cpuSeconds = await measure("day", [copy]);
    // Not in the sum: it is made only where lossless copies expire first.
    await measure("hourly", [taskOf([outputOf(copy)], "1h", HOUR_MS)]);

    // As many samples as the day has, so each level's merges cost what they do for one such day.
    const few = seriesOf(Math.ceil(seriesCount / LONGEST_DAYS));
    let blocks = await writeCopies(join(folder, "long"), LONGEST_DAYS, 60_000, () => few);
    // Existing history is merged in one step.
    await measure("merge-at-once", [taskOf(blocks, "all")]);
    for (const days of MERGED_DAYS) {
      const groups = Map.groupBy(blocks, ({ minTimeMs }) => Math.floor(minTimeMs / DAY_MS / days));
      const tasks = [...groups.values()].map((group) => taskOf(group, `${days}d`));
      cpuSeconds += await measure(`merge-${days}d`, tasks);
      blocks = tasks.map(outputOf);
    }
    table.add(MUNINN.name, ROWS.cpu, (100 * cpuSeconds) / lossy.cpuSeconds);

    // Memory follows series and not samples, so these have few.
    const wide = await writeCopies(join(folder, "wide"), 4, HOUR_MS, () => series);
    await measure("merge-wide", [taskOf(wide, "merged")]);
    table.add(MUNINN.name, ROWS.memory, (100 * Math.max(...peaks)) / lossy.peakBytes);

    const churned = await writeCopies(join(folder, "churn"), 4, HOUR_MS, (day) =>
      withNewPods(series, day),
    );
    const merge = taskOf(churned, "merged");
    await measure("merge-churn", [merge]);
    const share = (await indexBytes([outputOf(merge)])) / (await indexBytes(churned));
    table.add(MUNINN.name, ROWS.churn, 100 * share);
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}

function seriesOf(count: number): LoadSeries[] {
  return inBlockOrder(loadSeries({ profile: `mixed:${count}`, rounds: 0, startMs: START_MS }));
}

function withNewPods(series: readonly LoadSeries[], day: number): LoadSeries[] {
  const renamed = ({ labels }: LoadSeries): LoadSeries["labels"] =>
    labels.map((label) => (label[0] === "pod" ? ["pod", `${label[1]}-${day}`] : label));
  return inBlockOrder(
    series.map((one) => (one.target % 2 === 0 ? one : { ...one, labels: renamed(one) })),
  );
}

/** Each target is scraped at its own offset, and one time in eight a few milliseconds late. */
async function writeDay(
  directory: string,
  series: readonly LoadSeries[],
  day: number,
  intervalMs: number,
): Promise<Stored> {
  const range = { minTimeMs: START_MS + day * DAY_MS, maxTimeMs: START_MS + (day + 1) * DAY_MS };
  const rounds = DAY_MS / intervalMs;
  const kernel = new ChunkKernel();
  const [times, values] = [new Float64Array(rounds), new Float64Array(rounds)];
  const source = streamedSource(series, (one) => {
    const offsetMs = hash2(one.target, 99, 1) % (intervalMs - 100);
    for (let i = 0, round = day * rounds; i < rounds; i++, round++) {
      const lateMs = Math.max(0, (hash2(one.target, round, 2) & 63) - 55);
      times[i] = range.minTimeMs + i * intervalMs + offsetMs + lateMs;
      values[i] = sampleValue(one, round);
    }
    const chunks = kernel.encodeSamples({ times, values });
    return chunks.map((chunk) => ({ ...chunk, bytes: chunk.bytes.slice() }));
  });
  await writeBlock(new NodeFileSystem(), directory, source, { ...describe(day), ...range });
  return { directory, ...range };
}

async function writeCopies(
  folder: string,
  days: number,
  intervalMs: number,
  seriesOn: (day: number) => readonly LoadSeries[],
): Promise<Stored[]> {
  const tasks: Task[] = [];
  for (let day = 0; day < days; day++) {
    const raw = await writeDay(join(folder, `${day}`), seriesOn(day), day, intervalMs);
    tasks.push(taskOf([raw], "copy"));
  }
  await measureTasks(folder, tasks);
  return tasks.map(outputOf);
}

/** Without `downsampleToMs`, the output is a lossless copy. */
function taskOf(inputs: readonly Stored[], suffix: string, downsampleToMs = 0): Task {
  const [first, last] = [inputs[0] as Stored, inputs.at(-1) as Stored];
  const range = { minTimeMs: first.minTimeMs, maxTimeMs: last.maxTimeMs };
  const lossless = downsampleToMs === 0;
  const { ulid, compaction, thanos } = describe(99);
  const description = {
    ulid,
    ...range,
    compaction: { ...compaction, hints: lossless ? [LOSSLESS_HINT] : [] },
    thanos: { ...thanos, resolutionMs: lossless ? FIVE_MINUTES_MS : downsampleToMs },
  };
  return {
    range,
    inputs: inputs.map(({ directory }) => ({ ulid: directory, directory })),
    outputs: [{ directory: `${first.directory}-${suffix}`, description }],
    edits: { deletions: [] },
    downsampleToMs,
    lossless,
  };
}

function outputOf({ range, outputs }: Task): Stored {
  return { ...range, directory: outputs[0]?.directory ?? "" };
}

async function indexBytes(blocks: readonly Stored[]): Promise<number> {
  let sizeBytes = 0;
  for (const { directory } of blocks) sizeBytes += (await stat(join(directory, "index"))).size;
  return sizeBytes;
}
