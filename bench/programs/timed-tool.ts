import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { LAUNCHER } from "../../e2e/harness/launcher.ts";

const USAGE = new URL("./usage-at-exit.ts", import.meta.url).href;

export interface ToolUsage {
  readonly seconds: number;
  readonly cpuSeconds: number;
  readonly peakMiB: number;
}

/** Runs `muninn tool`, which must print `expected`. */
export async function timedTool(words: readonly string[], expected: string): Promise<ToolUsage> {
  const beganMs = performance.now();
  const all = [`--import=${USAGE}`, LAUNCHER, "tool", ...words];
  const { stdout } = await promisify(execFile)(process.execPath, all);
  const seconds = (performance.now() - beganMs) / 1000;
  const [, cpu, peak] = /^usage (\S+) (\S+)$/m.exec(stdout) ?? [];
  if (peak === undefined || !stdout.includes(expected)) {
    throw new Error(`tool ${words[0]} did not print "${expected}":\n${stdout}`);
  }
  return { seconds, cpuSeconds: Number(cpu), peakMiB: Number(peak) / 2 ** 20 };
}
