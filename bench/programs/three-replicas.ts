/** Three members with three replicas, beside a peer that has three too. */
import { geometricMean, timesPeers } from "../figure.ts";
import { send } from "../loadgen/sender.ts";
import { Cluster } from "../servers/cluster.ts";
import { CortexCluster } from "../servers/cortex.ts";
import { expectSeries } from "./checks.ts";
import { realisticLoad } from "./loads.ts";
import { hourOfSeries, measureAll } from "./many-series.ts";
import { costOf, ORDINARY_FLAGS, ORDINARY_ROUNDS } from "./ordinary-load.ts";
import type { BenchContext, BenchProgram } from "./program.ts";

const HALF = timesPeers({ Cortex: 0.5 });
const INGEST = {
  id: "three-ingest",
  what: "CPU per million samples, realistic senders at 50,000 samples/s",
  unit: "CPU-s",
  budgetBeside: HALF,
};
const QUERIES = {
  id: "three-queries",
  what: "CPU of an uncached query over 100,000 series, geometric mean of 16 queries",
  unit: "ms",
  budgetBeside: HALF,
};

export const threeReplicas: BenchProgram = {
  name: "three-replicas",
  what: "ordinary load and the queries of many-series on three members, beside Cortex with --cortex=PATH",
  async run({ table, scale, cortex }: BenchContext) {
    const starts = [
      () => Cluster.start({ members: 3, flags: ORDINARY_FLAGS }),
      ...(cortex === undefined ? [] : [() => CortexCluster.start(cortex)]),
    ];
    const load = realisticLoad(scale, ORDINARY_ROUNDS);
    for (const start of starts) {
      await using cluster = await start();
      const { cpuPerMillion } = await costOf(load, cluster, cluster.writeUrls);
      table.add(cluster.kind.name, INGEST, cpuPerMillion);
    }
    const workload = hourOfSeries("three", scale);
    for (const start of starts) {
      await using cluster = await start();
      const { writeUrls, kind } = cluster;
      await send(workload.load, { url: writeUrls, tenant: kind.tenant, inStep: true });
      await expectSeries(cluster, workload.load);
      table.add(kind.name, QUERIES, geometricMean(await measureAll(cluster, workload)));
    }
  },
};
