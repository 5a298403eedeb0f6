/** What a query frontend of its own adds to a small query: the same questions to it and to the querier behind it, in turns. */
import { buildLoad } from "../loadgen/load.ts";
import { quantile, send } from "../loadgen/sender.ts";
import { Cluster, type ClusterProcess } from "../servers/cluster.ts";
import { type BenchContext, type BenchProgram, scaled } from "./program.ts";
import { MINUTE_MS } from "./questions.ts";

const WARM_UPS = 300;
const RUNS = 1000;
const STEP_MS = 15_000;

const WHAT = "`sum(rate(m[5m]))` of 100 series over the last 15 minutes, step 15 s";
const ROWS = {
  querier: { id: "hop-querier", what: `${WHAT}, asked of a querier, p50`, unit: "ms" },
  added: {
    id: "hop-added",
    what: "the same through a query frontend in a process of its own, p50: what that adds",
    unit: "ms",
    budget: 1,
  },
  addedInstant: { id: "hop-added-instant", what: "the same of one moment", unit: "ms", budget: 1 },
  addedHour: { id: "hop-added-hour", what: "the same of the last hour", unit: "ms", budget: 1 },
  addedOffset: {
    id: "hop-added-offset",
    what: "the same of the last hour with `offset 1m`",
    unit: "ms",
    budget: 1,
  },
  cpu: { id: "hop-cpu", what: "CPU of the frontend for a query", unit: "ms" },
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
    const lastHour = { ...bounds, startMs: load.endMs - 60 * MINUTE_MS };
    const hour = await inTurns(cluster, rounds, async (process) => {
      await cluster.apiOf(process).range("sum(rate(m[5m]))", lastHour);
    });
    table.add(name, ROWS.addedHour, hour.frontendMs - hour.querierMs);
    const offset = await inTurns(cluster, rounds, async (process) => {
      await cluster.apiOf(process).range("sum(rate(m[5m] offset 1m))", lastHour);
    });
    table.add(name, ROWS.addedOffset, offset.frontendMs - offset.querierMs);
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
