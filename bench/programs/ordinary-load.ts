/** Realistic senders at a steady rate far below saturation, where the cost of each request and each wake-up dominates. */
import { setTimeout as delay } from "node:timers/promises";
import { timesPeers } from "../figure.ts";
import type { Load } from "../loadgen/load.ts";
import { quantile, type SendOptions, send } from "../loadgen/sender.ts";
import { Cluster } from "../servers/cluster.ts";
import { MUNINN, withPrometheusOnly } from "../servers/kinds.ts";
import { Server } from "../servers/server.ts";
import { expectSeries } from "./checks.ts";
import { realisticLoad } from "./loads.ts";
import type { BenchContext, BenchProgram } from "./program.ts";

const SAMPLES_PER_SECOND = 50_000;
export const ORDINARY_ROUNDS = 40;
/** Fractions of the rounds. A saturated and then a paced warm-up create the series and compile the code. */
const SATURATED_END = 0.75;
const WARM_UP_END = 0.83;
const IDLE_MS = 5000;
export const ORDINARY_FLAGS = [
  // All processes share this machine, and the first round creates every series at once.
  "-distributor.remote-timeout=1m",
  // The comparison that follows a start would fall into the measured phase by chance.
  "-ingester.repair.enabled=false",
];

const MEMBERS = {
  id: "ordinary-members",
  what: "The same load on three members with three replicas",
  unit: "CPU-s",
  budgetBeside: timesPeers({ Prometheus: 0.4 }),
};
const P50 = { id: "ordinary-p50", what: "Their push latency, p50", unit: "ms" };
const P99 = {
  id: "ordinary-p99",
  what: "Their push latency, p99",
  unit: "ms",
  budget: 25,
};
const IDLE = { id: "ordinary-idle", what: "CPU of one idle member", unit: "% of a core" };
const SINGLE = {
  id: "ordinary-single",
  what: "CPU per million samples, realistic senders at 50,000 samples/s, one process",
  unit: "CPU-s",
  budgetBeside: timesPeers({ Prometheus: 0.2 }),
};
const GROWTH = {
  id: "ordinary-growth",
  what: "The same load on a distributor and 12 ingesters ÷ on a distributor and 3",
  unit: "×",
  budget: 1.5,
};

export const ordinaryLoad: BenchProgram = {
  name: "ordinary-load",
  what: "realistic senders at 50,000 samples a second: one process, three members, 3 and 12 ingesters",
  async run({ servers, table, scale }: BenchContext) {
    const load = realisticLoad(scale, ORDINARY_ROUNDS);
    const report = (name: string, { cpuPerMillion, latenciesMs }: Cost): void => {
      table.add(name, MEMBERS, cpuPerMillion);
      table.add(name, P50, quantile(latenciesMs, 0.5));
      table.add(name, P99, quantile(latenciesMs, 0.99));
    };
    const peers = new Map<string, Cost>();
    for (const kind of withPrometheusOnly(servers, [])) {
      await using server = await Server.start(kind);
      const cost = await costOf(load, server, server.writeUrl);
      table.add(kind.name, SINGLE, cost.cpuPerMillion);
      if (kind !== MUNINN) peers.set(kind.name, cost);
    }
    {
      await using cluster = await Cluster.start({ members: 3, flags: ORDINARY_FLAGS });
      report(MUNINN.name, await costOf(load, cluster, cluster.writeUrls));
      for (const [name, cost] of peers) report(name, cost);
      const [before, idleMs] = [cluster.cpuSeconds(), IDLE_MS * Math.min(1, Math.sqrt(scale))];
      await delay(idleMs);
      table.add(MUNINN.name, IDLE, (100 * (cluster.cpuSeconds() - before)) / 3 / (idleMs / 1000));
    }
    const costs = [];
    for (const ingesters of scale < 0.1 ? [3, 4] : [3, 12]) {
      await using cluster = await Cluster.start({ ingesters, flags: ORDINARY_FLAGS });
      const { cpuPerMillion } = await costOf(load, cluster, cluster.writeUrl);
      table.add(MUNINN.name, { id: `ordinary-cpu-${ingesters}`, unit: "CPU-s" }, cpuPerMillion);
      costs.push(cpuPerMillion);
    }
    table.add(MUNINN.name, GROWTH, (costs[1] ?? 0) / (costs[0] ?? 0));
  },
};

interface Cost {
  readonly cpuPerMillion: number;
  readonly latenciesMs: Float64Array;
}

export async function costOf(
  load: Load,
  server: Pick<Server, "kind" | "api" | "cpuSeconds">,
  url: SendOptions["url"],
): Promise<Cost> {
  const target = { url, tenant: server.kind.tenant, inStep: true };
  const paced = { ...target, samplesPerSecond: SAMPLES_PER_SECOND };
  const saturatedEnd = Math.floor(load.steps.length * SATURATED_END);
  const warmUpEnd = Math.floor(load.steps.length * WARM_UP_END);
  await send(load, { ...target, to: saturatedEnd });
  await send(load, { ...paced, from: saturatedEnd, to: warmUpEnd });
  const before = server.cpuSeconds();
  const { sampleCount, latenciesMs } = await send(load, { ...paced, from: warmUpEnd });
  const cpuPerMillion = (server.cpuSeconds() - before) / (sampleCount / 1e6);
  await expectSeries(server, load);
  return { cpuPerMillion, latenciesMs };
}
