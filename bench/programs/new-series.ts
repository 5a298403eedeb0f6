/** A million series, all new in the first round: what creating one costs, and what keeping it costs. */
import { delay } from "../../e2e/harness/poll.ts";
import { send } from "../loadgen/sender.ts";
import { Server } from "../servers/server.ts";
import { expectSeries } from "./checks.ts";
import { manySeriesLoad } from "./loads.ts";
import type { BenchContext, BenchProgram } from "./program.ts";

const CPU = {
  id: "new-series-cpu",
  what: "CPU to create a million series",
  unit: "CPU-s",
};
const MEMORY = {
  id: "memory-per-series",
  what: "Resident memory of the process per series, a million series × 6 samples",
  unit: "B",
  budget: 1024,
};
/** Garbage of the last requests is not what a series costs. */
const SETTLE_MS = 3000;

export const newSeries: BenchProgram = {
  name: "new-series",
  what: "CPU of new series, resident memory a series",
  async run({ servers, table, scale }: BenchContext) {
    const load = manySeriesLoad(scale);
    for (const kind of servers) {
      await using server = await Server.start(kind);
      const target = { url: server.writeUrl, tenant: kind.tenant };
      const before = server.cpuSeconds();
      await send(load, { ...target, to: 1 });
      table.add(kind.name, CPU, (server.cpuSeconds() - before) / (load.seriesCount / 1e6));
      await send(load, { ...target, from: 1 });
      await delay(SETTLE_MS);
      table.add(kind.name, MEMORY, server.residentBytes() / load.seriesCount);
      await expectSeries(server, load);
    }
  },
};
