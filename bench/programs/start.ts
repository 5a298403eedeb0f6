/** The CPU of a start on an empty directory. The servers take turns, and the first round fills the compile cache. */
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { type Row, timesPeers } from "../figure.ts";
import { quantile } from "../loadgen/sender.ts";
import { ownCpuSeconds } from "../process-usage.ts";
import { baselineOf, MUNINN, MUNINN_LAUNCHER } from "../servers/kinds.ts";
import { Server } from "../servers/server.ts";
import { type BenchContext, type BenchProgram, scaled } from "./program.ts";

const BASELINE = "Baseline";

const READY: Row = {
  id: "start-cpu",
  what: "Start on an empty directory, until ready",
  unit: "CPU ms",
  budgetBeside: timesPeers({ [BASELINE]: 0.5 }),
};
const QUERIED: Row = {
  id: "start-query-cpu",
  what: "The same, until the first query is answered",
  unit: "CPU ms",
};
const VERSION: Row = {
  id: "version-cpu",
  what: "`--version`",
  unit: "CPU ms",
  budgetBeside: timesPeers({ [BASELINE]: 0.25 }),
};

export const start: BenchProgram = {
  name: "start",
  what: "CPU until ready, and of --version",
  async run({ servers, table, scale, baseline }: BenchContext) {
    const rounds = scaled(11, scale, 1);
    const launchers = new Map([[MUNINN.name, MUNINN_LAUNCHER]]);
    const kinds = [...servers];
    if (baseline !== undefined) {
      launchers.set(BASELINE, join(baseline, "bin/muninn.js"));
      kinds.push(baselineOf(baseline));
    }
    const runs = kinds.map((kind) => ({ kind, ready: [] as number[], queried: [] as number[] }));
    for (let round = 0; round <= rounds; round++) {
      for (const { kind, ready, queried } of runs) {
        await using server = await Server.start(kind);
        ready.push(server.cpuSeconds());
        await server.api.instant("up", Date.now());
        queried.push(server.cpuSeconds());
      }
    }
    for (const { kind, ready, queried } of runs) {
      table.add(kind.name, READY, medianMs(ready.slice(1)));
      table.add(kind.name, QUERIED, medianMs(queried.slice(1)));
    }
    for (const [name, launcher] of launchers) {
      // One run is only a few ticks of the kernel's clock.
      const count = 3 * rounds;
      const before = ownCpuSeconds();
      for (let i = 0; i < count; i++) execFileSync(process.execPath, [launcher, "--version"]);
      table.add(name, VERSION, ((ownCpuSeconds() - before) * 1000) / count);
    }
  },
};

function medianMs(seconds: readonly number[]): number {
  return 1000 * quantile(Float64Array.from(seconds).sort(), 0.5);
}
