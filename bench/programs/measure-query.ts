/** CPU and latency of one warm query. */
import assert from "node:assert/strict";
import { request } from "undici";
import { seconds } from "../../e2e/harness/query.ts";
import type { Load } from "../loadgen/load.ts";
import { quantile } from "../loadgen/sender.ts";
import type { Server } from "../servers/server.ts";
import { type Answer, type Summary, summaryOf } from "./answers.ts";
import { scaled } from "./program.ts";
import { MINUTE_MS, type Question } from "./questions.ts";

/** Long enough for V8 to compile a small query's code. */
const WARM_UP_MS = 1000;
/** CPU is counted in ticks of 10 ms. */
const BATCH_MS = 300;

/** A server, or a cluster behind one URL. */
export type Queried = Pick<Server, "url" | "kind" | "cpuSeconds">;

export interface Measured {
  readonly cpuMs: number;
  readonly latencyMs: number;
  readonly summary: Summary;
}

interface Effort {
  readonly batches: number;
  readonly scale: number;
}

/** Warm; the median of some batches. */
export async function measureQuery(
  server: Queried,
  question: Question,
  load: Load,
  effort: Effort,
): Promise<Measured> {
  const [measured] = await measureInTurns([server], question, load, effort);
  return measured as Measured;
}

/** The servers alternate by batch, because a shared machine's speed changes by a quarter within seconds. */
export async function measureInTurns(
  servers: readonly Queried[],
  question: Question,
  load: Load,
  { batches, scale }: Effort,
): Promise<Measured[]> {
  const all = [];
  for (const server of servers) {
    const url = urlOf(server, question, load);
    const { answer, runs } = await warmUp(server, url, scale);
    all.push({ server, url, answer, runs, cpuMs: [] as number[], latenciesMs: [] as number[] });
  }
  for (let batch = 0; batch < scaled(batches, scale, 1); batch++) {
    for (const { server, url, runs, cpuMs, latenciesMs } of all) {
      const before = server.cpuSeconds();
      for (let i = 0; i < runs; i++) {
        const askedMs = performance.now();
        await ask(server, url);
        latenciesMs.push(performance.now() - askedMs);
      }
      cpuMs.push(((server.cpuSeconds() - before) * 1000) / runs);
    }
  }
  return all.map(({ answer, cpuMs, latenciesMs }) => ({
    cpuMs: median(cpuMs),
    latencyMs: median(latenciesMs),
    summary: summaryOf((JSON.parse(answer) as { data: Answer }).data),
  }));
}

/** Returns the last answer, and how many runs fill a batch. */
async function warmUp(
  server: Queried,
  url: string,
  scale: number,
): Promise<{ readonly answer: string; readonly runs: number }> {
  const warmUntilMs = performance.now() + scaled(WARM_UP_MS, scale, 1);
  let [answer, tookMs] = ["", 0];
  while (answer === "" || performance.now() < warmUntilMs) {
    const began = performance.now();
    answer = await ask(server, url);
    tookMs = performance.now() - began;
  }
  return { answer, runs: Math.ceil(scaled(BATCH_MS, scale, 1) / tookMs) };
}

function median(values: readonly number[]): number {
  return quantile(Float64Array.from(values).sort(), 0.5);
}

/**
 * Steps lie half a second before a scrape round begins, where no target has a sample: a range that is open on the left
 * (Prometheus 3, Muninn) and one that is not (Prometheus 2) then hold the same samples.
 */
function urlOf({ url, kind }: Queried, question: Question, load: Load): string {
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

async function ask({ kind }: Queried, url: string): Promise<string> {
  const headers = { "x-scope-orgid": kind.tenant, "cache-control": "no-store" };
  const { statusCode, body } = await request(url, { headers });
  const text = await body.text();
  assert.equal(statusCode, 200, `${url} answered ${statusCode}: ${text.slice(0, 500)}`);
  return text;
}
