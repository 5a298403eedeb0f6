/** CPU profiles of Muninn, one file a thread, from its start to its exit. */
import { mkdirSync, mkdtempSync, readdirSync, readFileSync } from "node:fs";
import type { Profiler } from "node:inspector";
import { basename, join } from "node:path";
import type { ServerKind } from "../servers/server.ts";

const FUNCTIONS_SHOWN = 40;

export function profiled(kind: ServerKind, parent: string): { kind: ServerKind; print(): void } {
  mkdirSync(parent, { recursive: true });
  const folder = mkdtempSync(join(parent, "profile-"));
  const flags = ["--cpu-prof", `--cpu-prof-dir=${folder}`];
  return {
    kind: {
      ...kind,
      arguments: async (own, port) => [...flags, ...(await kind.arguments(own, port))],
    },
    print: () => printSelfTimes(folder),
  };
}

function printSelfTimes(folder: string): void {
  const hits = new Map<string, number>();
  for (const file of readdirSync(folder)) {
    const { nodes } = JSON.parse(readFileSync(join(folder, file), "utf8")) as Profiler.Profile;
    // Node names the file after the date, time, process and thread.
    const thread = file.split(".")[4] === "0" ? "main" : "worker";
    for (const { callFrame, hitCount = 0 } of nodes) {
      const { functionName, url, lineNumber } = callFrame;
      if (functionName === "(idle)") continue;
      const name = `${thread.padEnd(7)}${functionName} ${basename(url)}:${lineNumber + 1}`;
      hits.set(name, (hits.get(name) ?? 0) + hitCount);
    }
  }
  const total = [...hits.values()].reduce((sum, count) => sum + count, 0);
  for (const [name, count] of [...hits].sort((a, b) => b[1] - a[1]).slice(0, FUNCTIONS_SHOWN)) {
    console.log(`${((100 * count) / total).toFixed(1).padStart(5)} % ${name}`);
  }
  console.log(`profiles are in ${folder}`);
}
