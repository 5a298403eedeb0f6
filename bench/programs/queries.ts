/**
 * Ten queries as dashboards ask them, on the same samples in every server. A figure counts only where the answers are the same.
 */
import { type Row, timesPeers } from "../figure.ts";
import { buildLoad, type Load } from "../loadgen/load.ts";
import { send } from "../loadgen/sender.ts";
import { withFlags } from "../servers/kinds.ts";
import { Server } from "../servers/server.ts";
import { assertSame } from "./answers.ts";
import { expectSeries } from "./checks.ts";
import { type Measured, measureInTurns } from "./measure-query.ts";
import { type BenchContext, type BenchProgram, scaled } from "./program.ts";
import { DAY_QUESTIONS, MINUTE_MS, MONTH_QUESTIONS, type Question } from "./questions.ts";

const BATCHES = 5;
/** Muninn would otherwise cut its head while it waits for the other servers. */
const KEEP_HEAD = "-blocks-storage.tsdb.head-compaction-interval=15m";

const PEAK_MEMORY: Row = {
  id: "query-peak-memory",
  what: "Peak resident memory of the process over all these queries",
  unit: "MiB",
};

const RESIDENT: Row = {
  id: "query-resident",
  what: "Resident memory after the ten queries over a day",
  unit: "MiB",
  budgetBeside: timesPeers({ Prometheus: 1.5 }),
};

export const queries: BenchProgram = {
  name: "queries",
  what: "ten queries beside the peers",
  async run({ servers, table, scale }: BenchContext) {
    const peaksMib = new Map<string, number>();
    for (const { loads, questions } of [day(scale), month(scale)]) {
      await using stack = new AsyncDisposableStack();
      const running: Server[] = [];
      const [load] = loads as [Load];
      for (const kind of servers) {
        const isMuninn = kind.program === process.execPath;
        const server = stack.use(await Server.start(withFlags(kind, isMuninn ? [KEEP_HEAD] : [])));
        for (const each of loads) {
          await send(each, { url: server.writeUrl, tenant: kind.tenant, inStep: true });
        }
        const seriesCount = loads.reduce((sum, each) => sum + each.seriesCount, 0);
        await expectSeries(server, { ...load, seriesCount });
        await server.untilQuiet();
        running.push(server);
      }
      for (const question of questions) {
        for (const server of running) server.resetPeakMemory();
        const results = await measureInTurns(running, question, load, { batches: BATCHES, scale });
        const [first] = results as [Measured];
        const [cpu, latency, memory] = rowsOf(question.id, question.what);
        for (const [at, server] of running.entries()) {
          const { kind } = server;
          const { cpuMs, latencyMs, summary } = results[at] as Measured;
          const peakMib = server.peakResidentBytes() / 2 ** 20;
          table.add(kind.name, cpu, cpuMs);
          table.add(kind.name, latency, latencyMs);
          table.add(kind.name, memory, peakMib);
          peaksMib.set(kind.name, Math.max(peaksMib.get(kind.name) ?? 0, peakMib));
          if (at > 0) assertSame(kind, question.id, summary, first.summary);
        }
      }
      if (questions !== DAY_QUESTIONS) continue;
      for (const server of running) {
        table.add(server.kind.name, RESIDENT, server.residentBytes() / 2 ** 20);
      }
    }
    for (const [name, peakMib] of peaksMib) table.add(name, PEAK_MEMORY, peakMib);
  },
};

const RANGE_QUERIES = ["rate", "join", "month"];
const INDEX_QUERIES = ["label-values", "series"];

function rowsOf(id: string, what: string): [Row, Row, Row] {
  const cpu = { id: `query-${id}-cpu`, what: `CPU of ${what}`, unit: "ms" };
  const latency = { id: `query-${id}-p50`, unit: "ms" };
  const memory = { id: `query-${id}-memory`, unit: "MiB" };
  if (INDEX_QUERIES.includes(id)) {
    return [{ ...cpu, budgetBeside: timesPeers({ Prometheus: 1.5 }) }, latency, memory];
  }
  if (!RANGE_QUERIES.includes(id)) return [cpu, latency, memory];
  return [
    { ...cpu, budgetBeside: timesPeers({ VictoriaMetrics: 0.8 }) },
    { ...latency, what: "Its latency, p50", budgetBeside: timesPeers({ VictoriaMetrics: 1 }) },
    memory,
  ];
}

interface DataSet {
  readonly loads: readonly Load[];
  readonly questions: readonly Question[];
}

/** A day of an application's metrics, and the last half hour of machines' and containers'. */
function day(scale: number): DataSet {
  const endMs = Date.now();
  const [counters, gauges, histograms] = [1000, 200, 50].map((full) => scaled(full, scale, 20));
  const profile = `m:${counters},g:${gauges},h:${histograms}`;
  const rounds = scaled(24, scale, 2) * 240;
  const long = buildLoad({ profile, rounds, samplesPerSeries: 20, endMs });
  const targets = `mixed:${scaled(10_000, scale, 500)}`;
  const short = buildLoad({ profile: targets, rounds: 120, samplesPerSeries: 20, endMs });
  return { loads: [long, short], questions: DAY_QUESTIONS };
}

function month(scale: number): DataSet {
  const load = buildLoad({
    profile: `m:${scaled(200, scale, 20)}`,
    rounds: scaled(30, scale, 2) * 288,
    intervalMs: 5 * MINUTE_MS,
    samplesPerSeries: 4,
    endMs: Date.now(),
  });
  return { loads: [load], questions: MONTH_QUESTIONS };
}
