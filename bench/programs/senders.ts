/** Ingest from realistic senders, where the cost per request counts as much as the cost per sample. */
import { timesPeers } from "../figure.ts";
import { send } from "../loadgen/sender.ts";
import { MUNINN } from "../servers/kinds.ts";
import { Server } from "../servers/server.ts";
import { expectSeries } from "./checks.ts";
import { realisticLoad } from "./loads.ts";
import type { BenchContext, BenchProgram } from "./program.ts";

const CPU = {
  id: "senders-cpu",
  what: "CPU per million samples, realistic senders of 100,000 series × 60 samples",
  unit: "CPU-s",
  budgetBeside: timesPeers({ Prometheus: 1 / 8, VictoriaMetrics: 1 / 2.5 }),
};
const RATE = { id: "senders-rate", what: "Throughput with realistic senders", unit: "k samples/s" };
const BUSIEST = {
  id: "senders-busiest-thread",
  what: "The busiest thread's share of that CPU",
  unit: "%",
  budget: 40,
};

export const senders: BenchProgram = {
  name: "senders",
  what: "ingest from 200 connections with small, shuffled batches",
  async run({ servers, table, scale }: BenchContext) {
    const load = realisticLoad(scale, 60);
    for (const kind of servers) {
      await using server = await Server.start(kind);
      const [before, threadsBefore] = [server.cpuSeconds(), server.threadCpuSeconds()];
      const sent = await send(load, { url: server.writeUrl, tenant: kind.tenant, inStep: true });
      const cpuSeconds = server.cpuSeconds() - before;
      const threads = [...server.threadCpuSeconds()].map(
        ([id, seconds]) => seconds - (threadsBefore.get(id) ?? 0),
      );
      table.add(kind.name, CPU, cpuSeconds / (load.sampleCount / 1e6));
      table.add(kind.name, RATE, load.sampleCount / sent.durationSeconds / 1000);
      if (kind === MUNINN) table.add(kind.name, BUSIEST, (100 * Math.max(...threads)) / cpuSeconds);
      await expectSeries(server, load);
    }
  },
};
