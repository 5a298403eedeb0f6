/** The same realistic senders against ever more ingesters: each push is split into more and smaller requests. */
import type { Load } from "../loadgen/load.ts";
import { send } from "../loadgen/sender.ts";
import { Cluster } from "../servers/cluster.ts";
import { MUNINN } from "../servers/kinds.ts";
import { expectSeries } from "./checks.ts";
import { realisticLoad } from "./loads.ts";
import type { BenchContext, BenchProgram } from "./program.ts";

const SIZES = [3, 6, 12];
const SMOKE_SIZES = [3, 4];
/** Until then the processes create series and compile code. */
const WARM_UP_SHARE = 1 / 3;

const GROWTH = {
  id: "cluster-cpu-growth",
  what: "CPU per sample with 12 ingesters ÷ with 3",
  unit: "×",
  budget: 1.5,
};

export const clusterSize: BenchProgram = {
  name: "cluster-size",
  what: "CPU per sample with 3, 6 and 12 ingesters and realistic senders",
  async run({ table, scale }: BenchContext) {
    const load = realisticLoad(scale, 90);
    const totals: number[] = [];
    for (const count of scale < 0.1 ? SMOKE_SIZES : SIZES) {
      const { total, distributor } = await cpuPerMillion(load, count);
      const what = `CPU of a distributor and ${count} ingesters per million samples`;
      table.add(MUNINN.name, { id: `cluster-cpu-${count}`, what, unit: "CPU-s" }, total);
      const share = {
        id: `cluster-distributor-${count}`,
        what: "Of that, the distributor",
        unit: "CPU-s",
      };
      table.add(MUNINN.name, share, distributor);
      totals.push(total);
    }
    table.add(MUNINN.name, GROWTH, (totals.at(-1) ?? 0) / (totals[0] ?? 0));
  },
};

async function cpuPerMillion(
  load: Load,
  ingesters: number,
): Promise<{ readonly total: number; readonly distributor: number }> {
  await using cluster = await Cluster.start({ ingesters });
  const target = { url: cluster.writeUrl, tenant: cluster.kind.tenant, inStep: true };
  const from = Math.ceil(load.steps.length * WARM_UP_SHARE);
  await send(load, { ...target, to: from });
  const [before, distributorBefore] = [cluster.cpuSeconds(), cluster.distributor.cpuSeconds()];
  const millions = (await send(load, { ...target, from })).sampleCount / 1e6;
  const total = (cluster.cpuSeconds() - before) / millions;
  const distributor = (cluster.distributor.cpuSeconds() - distributorBefore) / millions;
  await expectSeries(cluster, load);
  return { total, distributor };
}
