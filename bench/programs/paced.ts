/** Ingest at a rate that a server is meant to be run at: 50,000 samples a second. Idle time shows here. */
import { quantile, send } from "../loadgen/sender.ts";
import { Server } from "../servers/server.ts";
import { expectSeries } from "./checks.ts";
import { pacedLoad } from "./loads.ts";
import type { BenchContext, BenchProgram } from "./program.ts";

const SAMPLES_PER_SECOND = 50_000;
const CPU = {
  id: "paced-cpu",
  what: "CPU per million samples at 50,000 samples/s, no new series",
  unit: "CPU-s",
};
const P50 = { id: "paced-p50", unit: "ms" };
const P99 = {
  id: "paced-p99",
  what: "Push latency at 50,000 samples/s, p99",
  unit: "ms",
};

export const paced: BenchProgram = {
  name: "paced",
  what: "ingest at 50,000 samples a second: CPU and latency",
  async run({ servers, table, scale }: BenchContext) {
    const load = pacedLoad(scale);
    for (const kind of servers) {
      await using server = await Server.start(kind);
      const options = {
        url: server.writeUrl,
        tenant: kind.tenant,
        samplesPerSecond: SAMPLES_PER_SECOND,
      };
      await send(load, { ...options, to: 1 });
      const before = server.cpuSeconds();
      const { sampleCount, latenciesMs } = await send(load, { ...options, from: 1 });
      table.add(kind.name, CPU, (server.cpuSeconds() - before) / (sampleCount / 1e6));
      table.add(kind.name, P50, quantile(latenciesMs, 0.5));
      table.add(kind.name, P99, quantile(latenciesMs, 0.99));
      await expectSeries(server, load);
    }
  },
};
