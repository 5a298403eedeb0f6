/**
 * Ten queries as dashboards ask them, on the same samples in every server. A figure counts only where the answers are the same.
 */
import { type Row, timesPeers } from "../figure.ts";
import { buildLoad, type Load } from "../loadgen/load.ts";
import { send } from "../loadgen/sender.ts";
import { Server } from "../servers/server.ts";
import { assertSame, type Summary } from "./answers.ts";
import { expectSeries } from "./checks.ts";
import { measureQuery } from "./measure-query.ts";
import { type BenchContext, type BenchProgram, scaled } from "./program.ts";
import { DAY_QUESTIONS, MINUTE_MS, MONTH_QUESTIONS, type Question } from "./questions.ts";

const BATCHES = 5;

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
    const expected = new Map<string, Summary>();
    const peaksMib = new Map<string, number>();
    for (const { loads, questions } of [day(scale), month(scale)]) {
      for (const kind of servers) {
        await using server = await Server.start(kind);
        for (const load of loads) {
          await send(load, { url: server.writeUrl, tenant: kind.tenant, inStep: true });
        }
        const [load] = loads as [Load];
        const seriesCount = loads.reduce((sum, each) => sum + each.seriesCount, 0);
        await expectSeries(server, { ...load, seriesCount });
        for (const question of questions) {
          server.resetPeakMemory();
          const measured = await measureQuery(server, question, load, { batches: BATCHES, scale });
          const peakMib = server.peakResidentBytes() / 2 ** 20;
          const { id, what } = question;
          const [cpu, latency, memory] = rowsOf(id, what);
          table.add(kind.name, cpu, measured.cpuMs);
          table.add(kind.name, latency, measured.latencyMs);
          table.add(kind.name, memory, peakMib);
          peaksMib.set(kind.name, Math.max(peaksMib.get(kind.name) ?? 0, peakMib));
          const known = expected.get(id);
          if (known === undefined) expected.set(id, measured.summary);
          else assertSame(kind, id, measured.summary, known);
        }
        if (questions === DAY_QUESTIONS)
          table.add(kind.name, RESIDENT, server.residentBytes() / 2 ** 20);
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
