/** Blocks that Prometheus' own tool has made, of two days ago. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { readdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";

export const HOUR_S = 3600;
export const HOURS = 9;
export const INSTANCES = 20;

interface BlockData {
  readonly hours: number;
  /** Between samples. */
  readonly stepS: number;
}

function openMetrics(startS: number, { hours, stepS }: BlockData): string {
  const instances = Array.from({ length: INSTANCES }, (_, i) => i);
  const times = Array.from({ length: (hours * HOUR_S) / stepS }, (_, i) => startS + i * stepS);
  const family = (name: string, type: string, value: (instance: number, i: number) => number) => [
    `# TYPE ${name.replace("_total", "")} ${type}`,
    ...instances.flatMap((instance) =>
      times.map((timeS, i) => {
        const labels = `instance="${instance}",room="${"abc"[instance % 3]}"`;
        return `${name}{${labels}} ${value(instance, i)} ${timeS}`;
      }),
    ),
  ];
  return [
    ...family("requests_total", "counter", (instance, i) => (i % 700) * (instance + 1)),
    ...family("temperature", "gauge", (instance, i) => 20 + Math.sin(i / 50 + instance)),
    "# EOF\n",
  ].join("\n");
}

/** Lets promtool write some blocks below `database`, and gives the time at which they begin. They end 39 hours ago. */
export async function writeBlocks(
  folder: string,
  database: string,
  data: BlockData = { hours: HOURS, stepS: 30 },
): Promise<number> {
  const startS = Math.floor(Date.now() / 1000 / HOUR_S - 39 - data.hours) * HOUR_S;
  const input = join(folder, "samples.txt");
  await writeFile(input, openMetrics(startS, data));
  // It reads all of its input for each block.
  const blocks = `--max-block-duration=${Math.ceil(data.hours / 10)}h`;
  const words = ["tsdb", "create-blocks-from", blocks, "openmetrics", input, database];
  await promisify(execFile)("promtool", words, { maxBuffer: 1 << 28 });
  assert.ok((await readdir(database)).length >= 5);
  return startS;
}

/** No sample lies on the edge of a range: Prometheus 2 and 3 differ there. */
export function boundsFrom(startS: number) {
  return {
    startMs: (startS + 7) * 1000,
    endMs: (startS + HOURS * HOUR_S) * 1000,
    stepMs: 300_000,
  };
}
