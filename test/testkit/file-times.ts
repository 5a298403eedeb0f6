/** The wall and CPU time of each test file. Test processes append to a table that their runner names. */
import { appendFileSync, readFileSync } from "node:fs";

export const TIMES_VARIABLE = "MUNINN_TEST_TIMES";
/** Linux reports CPU time in hundredths of a second. */
const TICKS_PER_SECOND = 100;

export interface FileTime {
  readonly path: string;
  readonly wallSeconds: number;
  /** This includes the programs that the file has started and waited for. */
  readonly cpuSeconds: number;
}

/** Starts the clocks. The result stops them, and records the times if a runner has asked for them. */
export function timeFile(path: string): () => void {
  const [beganMs, cpuBefore] = [performance.now(), cpuSecondsSoFar()];
  return () => {
    const table = process.env[TIMES_VARIABLE];
    if (table === undefined) return;
    const wallSeconds = (performance.now() - beganMs) / 1000;
    const cpuSeconds = cpuSecondsSoFar() - cpuBefore;
    appendFileSync(table, formatTimes([{ path, wallSeconds, cpuSeconds }]));
  };
}

function cpuSecondsSoFar(): number {
  const stat = readFileSync("/proc/self/stat", "utf8");
  // These fields are utime, stime, cutime and cstime. The program's name before them may contain spaces.
  const ticks = stat
    .slice(stat.lastIndexOf(")") + 2)
    .split(" ")
    .slice(11, 15);
  return ticks.reduce((sum, one) => sum + Number(one), 0) / TICKS_PER_SECOND;
}

export function formatTimes(times: readonly FileTime[]): string {
  return times
    .map((one) => `${one.path}\t${one.wallSeconds.toFixed(1)}\t${one.cpuSeconds.toFixed(1)}\n`)
    .join("");
}

export function readTimes(table: string): FileTime[] {
  return readFileSync(table, "utf8")
    .split("\n")
    .filter(Boolean)
    .map((line) => {
      const [path = "", wall, cpu] = line.split("\t");
      return { path, wallSeconds: Number(wall), cpuSeconds: Number(cpu) };
    });
}
