/**
 * Ten queries as dashboards ask them, on the same samples in every server. A figure counts only where the answers are the same.
 */
import assert from "node:assert/strict";
import { request } from "undici";
import { seconds } from "../../e2e/harness/query.ts";
import { type Row, timesPeers } from "../figure.ts";
import { buildLoad, type Load } from "../loadgen/load.ts";
import { quantile, send } from "../loadgen/sender.ts";
import { Server } from "../servers/server.ts";
import { type Answer, assertSame, type Summary, summaryOf } from "./answers.ts";
import { expectSeries } from "./checks.ts";
import { type BenchContext, type BenchProgram, scaled } from "./program.ts";
import { DAY_QUESTIONS, MINUTE_MS, MONTH_QUESTIONS, type Question } from "./questions.ts";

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
          const measured = await measure(server, question, load, scaled(BATCHES, scale, 1));
          const { id, what } = question;
          const [cpu, latency, memory] = rowsOf(id, what);
          table.add(kind.name, cpu, measured.cpuMs);
          table.add(kind.name, latency, measured.latencyMs);
          table.add(kind.name, memory, measured.peakMib);
          peaksMib.set(kind.name, Math.max(peaksMib.get(kind.name) ?? 0, measured.peakMib));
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

const WARM_UPS = 5;
const BATCHES = 5;
/** CPU is counted in ticks of 10 ms. */
const BATCH_MS = 300;

interface Measured {
  readonly cpuMs: number;
  readonly latencyMs: number;
  readonly peakMib: number;
  readonly summary: Summary;
}

/** Warm; the median of some batches. */
async function measure(
  server: Server,
  question: Question,
  load: Load,
  batches: number,
): Promise<Measured> {
  const url = urlOf(server, question, load);
  let answer = "";
  for (let i = 0; i < WARM_UPS; i++) answer = await ask(server, url);
  const began = performance.now();
  await ask(server, url);
  const runs = Math.max(2, Math.ceil(BATCH_MS / (performance.now() - began)));
  server.resetPeakMemory();
  const cpuMs: number[] = [];
  const latenciesMs: number[] = [];
  for (let batch = 0; batch < batches; batch++) {
    const before = server.cpuSeconds();
    for (let i = 0; i < runs; i++) {
      const askedMs = performance.now();
      await ask(server, url);
      latenciesMs.push(performance.now() - askedMs);
    }
    cpuMs.push(((server.cpuSeconds() - before) * 1000) / runs);
  }
  return {
    cpuMs: median(cpuMs),
    latencyMs: median(latenciesMs),
    peakMib: server.peakResidentBytes() / 2 ** 20,
    summary: summaryOf((JSON.parse(answer) as { data: Answer }).data),
  };
}

function median(values: readonly number[]): number {
  return quantile(Float64Array.from(values).sort(), 0.5);
}

/**
 * Steps lie half a second before a scrape round begins, where no target has a sample: a range that is open on the left
 * (Prometheus 3, Muninn) and one that is not (Prometheus 2) then hold the same samples.
 */
function urlOf({ url, kind }: Server, question: Question, load: Load): string {
  const endMs = load.endMs - 500;
  const { lengthMs = 0, stepMs = 0 } = question.range ?? {};
  // A window that begins where the samples do is filled differently by each server.
  const startMs = Math.max(endMs - lengthMs, load.timing.startMs - 500 + 10 * MINUTE_MS);
  const time: Record<string, string> =
    question.range === undefined
      ? { time: seconds(endMs) }
      : { start: seconds(startMs), end: seconds(endMs) };
  if (stepMs > 0) time["step"] = seconds(stepMs);
  const parameters = new URLSearchParams({
    ...question.parameters,
    ...time,
    ...kind.queryParameters,
  });
  return `${url}${kind.queryPrefix}/api/v1/${question.path}?${parameters.toString()}`;
}

async function ask({ kind }: Server, url: string): Promise<string> {
  const headers = kind.tenant === undefined ? {} : { "x-scope-orgid": kind.tenant };
  const { statusCode, body } = await request(url, { headers });
  const text = await body.text();
  assert.equal(statusCode, 200, `${url} answered ${statusCode}: ${text.slice(0, 500)}`);
  return text;
}
