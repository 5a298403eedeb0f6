import { execFile } from "node:child_process";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";
import type { Task } from "../../src/compactor/jobs/task.ts";
import type { MergeUsage } from "./compaction-child.ts";

const CHILD = join(import.meta.dirname, "compaction-child.ts");

/** Runs the tasks in one new process, with the code of `checkout` if that is given. */
export async function measureTasks(
  folder: string,
  tasks: readonly Task[],
  checkout?: string,
): Promise<MergeUsage> {
  const file = join(folder, "tasks.json");
  await writeFile(file, JSON.stringify(tasks));
  const args = checkout === undefined ? [CHILD, file] : [CHILD, file, checkout];
  const { stdout } = await promisify(execFile)(process.execPath, args);
  return JSON.parse(stdout) as MergeUsage;
}

export function describe(number: number) {
  const ulid = `01HZZZZZZZ00000000000000${String(number).padStart(2, "0")}`;
  return {
    ulid,
    compaction: { level: 1, sources: [ulid] },
    thanos: { labels: {}, resolutionMs: 0, source: "bench" },
  };
}
