/** What it costs three members with three replicas to sync the WAL before each acknowledgement. */
import { quantile } from "../loadgen/sender.ts";
import { peakResidentBytes } from "../process-usage.ts";
import { Cluster } from "../servers/cluster.ts";
import { MUNINN } from "../servers/kinds.ts";
import { realisticLoad } from "./loads.ts";
import { costOf, ORDINARY_FLAGS, ORDINARY_ROUNDS } from "./ordinary-load.ts";
import type { BenchContext, BenchProgram } from "./program.ts";

const SYNCS = "cortex_ingester_tsdb_wal_fsync_duration_seconds_count";
const RATIO = {
  id: "wal-sync-cpu",
  what: "CPU of three members at ordinary load with `commit` ÷ with `interval`",
  unit: "×",
  budget: 1.15,
};

export const walSync: BenchProgram = {
  name: "wal-sync",
  what: "ordinary load on three members, with ingester.wal.sync at interval and at commit",
  async run({ table, scale }: BenchContext) {
    const load = realisticLoad(scale, ORDINARY_ROUNDS);
    const costs = [];
    for (const sync of ["interval", "commit"]) {
      const flags = [...ORDINARY_FLAGS, `-ingester.wal.sync=${sync}`];
      await using cluster = await Cluster.start({ members: 3, flags });
      const { cpuPerMillion, latenciesMs } = await costOf(load, cluster, cluster.writeUrls);
      const add = (name: string, what: string, unit: string, value: number): void => {
        const id = `wal-sync-${sync}-${name}`;
        table.add(MUNINN.name, { id, what: `${what} with \`${sync}\``, unit }, value);
      };
      add("cpu", "CPU per million samples", "CPU-s", cpuPerMillion);
      add("p99", "Push latency, p99,", "ms", quantile(latenciesMs, 0.99));
      add(
        "memory",
        "Peak memory of a member",
        "MiB",
        peakResidentBytes(cluster.distributor.pid) / 2 ** 20,
      );
      add("syncs", "Syncs of a member", "syncs", await cluster.distributor.metric(SYNCS));
      costs.push(cpuPerMillion);
    }
    table.add(MUNINN.name, RATIO, (costs[1] ?? 0) / (costs[0] ?? 0));
  },
};
