/** Saturated ingest of 100,000 series for 60 rounds: CPU and log bytes a sample. */

import { join } from "node:path";
import { timesPeers } from "../figure.ts";
import { send } from "../loadgen/sender.ts";
import { folderBytes } from "../process-usage.ts";
import { Server } from "../servers/server.ts";
import { expectSeries } from "./checks.ts";
import { saturatedLoad } from "./loads.ts";
import type { BenchContext, BenchProgram } from "./program.ts";

const CPU = {
  id: "ingest-cpu",
  what: "CPU per million samples, saturated ingest of 100,000 series × 60 samples",
  unit: "CPU-s",
  budgetBeside: timesPeers({ Prometheus: 1 / 12 }),
};
const STEADY = { id: "ingest-cpu-steady", unit: "CPU-s" };
const RATE = { id: "ingest-rate", what: "Throughput of saturated ingest", unit: "k samples/s" };
const WAL = {
  id: "wal-bytes",
  what: "WAL size per sample",
  unit: "B",
  budget: 9,
};

export const ingest: BenchProgram = {
  name: "ingest",
  what: "saturated ingest: CPU, throughput and WAL bytes a sample",
  async run({ servers, table, scale }: BenchContext) {
    const load = saturatedLoad(scale);
    for (const kind of servers) {
      await using server = await Server.start(kind);
      const target = { url: server.writeUrl, tenant: kind.tenant };
      const cpu0 = server.cpuSeconds();
      const first = await send(load, { ...target, to: 1 });
      const cpu1 = server.cpuSeconds();
      const rest = await send(load, { ...target, from: 1 });
      const cpu2 = server.cpuSeconds();
      const millions = load.sampleCount / 1e6;
      table.add(kind.name, CPU, (cpu2 - cpu0) / millions);
      table.add(kind.name, STEADY, (cpu2 - cpu1) / (rest.sampleCount / 1e6));
      const seconds = first.durationSeconds + rest.durationSeconds;
      table.add(kind.name, RATE, load.sampleCount / seconds / 1000);
      if (kind.walFolder !== undefined) {
        const bytes = folderBytes(join(server.folder, kind.walFolder));
        table.add(kind.name, WAL, bytes / load.sampleCount);
      }
      await expectSeries(server, load);
    }
  },
};
