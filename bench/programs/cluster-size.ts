/** The same realistic senders against ever more ingesters: each push is split into more and smaller requests. */
import type { Load } from "../loadgen/load.ts";
import { type SendOptions, send } from "../loadgen/sender.ts";
import { Cluster } from "../servers/cluster.ts";
import { MUNINN } from "../servers/kinds.ts";
import { expectSeries } from "./checks.ts";
import { realisticLoad } from "./loads.ts";
import type { BenchContext, BenchProgram } from "./program.ts";

const SIZES = [3, 6, 12];
const SMOKE_SIZES = [3, 4];
/** Of the rounds. Until then the processes create series and compile code, each of them the same code. */
const WARM_UP_END = 0.4;
const SATURATED_END = 0.94;
/** Below saturation few pushes overlap, so few are joined. */
const PACED_SAMPLES_PER_SECOND = 50_000;
const FLAGS = [
  // All processes share this machine, and the first round creates every series at once.
  "-distributor.remote-timeout=1m",
  // The comparison that follows a start would fall into one phase or another by chance.
  "-ingester.repair.enabled=false",
];

interface Cost {
  readonly total: number;
  readonly distributor: number;
}

export const clusterSize: BenchProgram = {
  name: "cluster-size",
  what: "CPU per sample with 3, 6 and 12 ingesters and realistic senders",
  async run({ table, scale }: BenchContext) {
    const load = realisticLoad(scale, 120);
    const add = (id: string, what: string, value: number): void =>
      table.add(MUNINN.name, { id, what, unit: "CPU-s" }, value);
    const costs = [];
    for (const count of scale < 0.1 ? SMOKE_SIZES : SIZES) {
      const { saturated, paced } = await cpuPerMillion(load, count);
      const what = `CPU of a distributor and ${count} ingesters per million samples`;
      add(`cluster-cpu-${count}`, `${what}, saturated`, saturated.total);
      add(`cluster-distributor-${count}`, "Of that, the distributor", saturated.distributor);
      add(`cluster-paced-${count}`, `${what} at 50,000 samples/s`, paced.total);
      add(`cluster-paced-distributor-${count}`, "Of that, the distributor", paced.distributor);
      costs.push({ saturated: saturated.total, paced: paced.total });
    }
    for (const [id, kind, rate] of [
      ["cluster-cpu-growth", "saturated", "saturated"],
      ["cluster-paced-growth", "paced", "at 50,000 samples/s"],
    ] as const) {
      const what = `CPU per sample with 12 ingesters ÷ with 3, ${rate}`;
      const growth = (costs.at(-1)?.[kind] ?? 0) / (costs[0]?.[kind] ?? 0);
      table.add(MUNINN.name, { id, what, unit: "×", budget: 1.5 }, growth);
    }
  },
};

async function cpuPerMillion(
  load: Load,
  ingesters: number,
): Promise<{ readonly saturated: Cost; readonly paced: Cost }> {
  await using cluster = await Cluster.start({ ingesters, flags: FLAGS });
  const target = { url: cluster.writeUrl, tenant: cluster.kind.tenant, inStep: true };
  const measure = async (options: Partial<SendOptions>): Promise<Cost> => {
    const [before, distributorBefore] = [cluster.cpuSeconds(), cluster.distributor.cpuSeconds()];
    const millions = (await send(load, { ...target, ...options })).sampleCount / 1e6;
    return {
      total: (cluster.cpuSeconds() - before) / millions,
      distributor: (cluster.distributor.cpuSeconds() - distributorBefore) / millions,
    };
  };
  const from = Math.floor(load.steps.length * WARM_UP_END);
  const to = Math.floor(load.steps.length * SATURATED_END);
  await send(load, { ...target, to: from });
  const saturated = await measure({ from, to });
  const paced = await measure({ from: to, samplesPerSecond: PACED_SAMPLES_PER_SECOND });
  await expectSeries(cluster, load);
  return { saturated, paced };
}
