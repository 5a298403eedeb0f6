/** What a query frontend of its own adds to a small query: the same questions to it and to the querier behind it, in turns. */
import { buildLoad } from "../loadgen/load.ts";
import { quantile, send } from "../loadgen/sender.ts";
import { Cluster, type ClusterProcess } from "../servers/cluster.ts";
import { type BenchContext, type BenchProgram, scaled } from "./program.ts";
import { MINUTE_MS } from "./questions.ts";

const WARM_UPS = 300;
const RUNS = 1000;
const STEP_MS = 15_000;

const ROWS = {
  querier: {
    id: "hop-querier",
    what: "Latency of a 15-minute range query sent to a querier, p50",
    unit: "ms",
  },
  added: {
    id: "hop-added",
    what: "Latency that a separate frontend adds to a 15-minute range query, p50",
    unit: "ms",
  },
  addedInstant: {
    id: "hop-added-instant",
    what: "Latency that a separate frontend adds to an instant query, p50",
    unit: "ms",
  },
  cpu: { id: "hop-cpu", unit: "ms" },
} as const;

export const frontendHop: BenchProgram = {
  name: "frontend-hop",
  what: "what a query frontend in a process of its own adds to a small query",
  async run({ table, scale }: BenchContext) {
    // As Grafana asks: at multiples of the step.
    const endMs = Math.floor(Date.now() / STEP_MS) * STEP_MS;
    const load = buildLoad({ profile: "m:100", rounds: 280, endMs });
    await using cluster = await Cluster.start({ frontends: 1 });
    const { name, tenant } = cluster.kind;
    await send(load, { url: cluster.writeUrl, tenant });
    const rounds = { warmUps: scaled(WARM_UPS, scale, 2), runs: scaled(RUNS, scale, 5) };

    const bounds = { startMs: load.endMs - 15 * MINUTE_MS, endMs: load.endMs, stepMs: STEP_MS };
    const range = await inTurns(cluster, rounds, async (process) => {
      await cluster.apiOf(process).range("sum(rate(m[5m]))", bounds);
    });
    table.add(name, ROWS.querier, range.querierMs);
    table.add(name, ROWS.added, range.frontendMs - range.querierMs);
    table.add(name, ROWS.cpu, range.frontendCpuMs);
    const instant = await inTurns(cluster, rounds, async (process) => {
      await cluster.apiOf(process).instant("sum(rate(m[5m]))", load.endMs);
    });
    table.add(name, ROWS.addedInstant, instant.frontendMs - instant.querierMs);
  },
};

async function inTurns(
  cluster: Cluster,
  { warmUps, runs }: { readonly warmUps: number; readonly runs: number },
  ask: (process: ClusterProcess) => Promise<void>,
): Promise<{ querierMs: number; frontendMs: number; frontendCpuMs: number }> {
  const [querier, frontend] = [
    ...cluster.targets("querier"),
    ...cluster.targets("query-frontend"),
  ] as [ClusterProcess, ClusterProcess];
  const round = async (): Promise<number[]> => {
    const tookMs: number[] = [];
    for (const process of [querier, frontend]) {
      const startMs = performance.now();
      await ask(process);
      tookMs.push(performance.now() - startMs);
    }
    return tookMs;
  };
  for (let run = 0; run < warmUps; run++) await round();
  const before = frontend.cpuSeconds();
  const rounds: number[][] = [];
  for (let run = 0; run < runs; run++) rounds.push(await round());
  const median = (at: number): number =>
    quantile(Float64Array.from(rounds, (round) => round[at] ?? 0).sort(), 0.5);
  const frontendCpuMs = ((frontend.cpuSeconds() - before) * 1000) / runs;
  return { querierMs: median(0), frontendMs: median(1), frontendCpuMs };
}
