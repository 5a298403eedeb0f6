/** Asks a panel's query, and measures its CPU. */
import assert from "node:assert/strict";
import { request } from "undici";
import { type QueryResult, seconds } from "../../e2e/harness/query.ts";
import { must } from "../../src/base/assert.ts";
import { cpuStopwatch } from "../process-usage.ts";
import type { Panel } from "./panels.ts";
import type { Running } from "./running.ts";
import type { RawData } from "./store.ts";

/** The warm-up of the small queries, in budgets. */
const SMALL_BUDGETS = 12;
/** A query is small up to this multiple of the smallest. */
const SMALL_FACTOR = 3;

export interface Spent {
  readonly cpuMs: number;
  readonly runs: number;
}

let turn = 0;

export function pathOf({ query, stepMs }: Panel, { startMs, endMs }: RawData): string {
  if (stepMs === undefined)
    return `query?${new URLSearchParams({ query, time: seconds(endMs) }).toString()}`;
  const range = { start: seconds(startMs + stepMs), end: seconds(endMs), step: seconds(stepMs) };
  return `query_range?${new URLSearchParams({ query, ...range }).toString()}`;
}

export async function ask({ kind, processes }: Running, path: string): Promise<Buffer> {
  const { url } = must(processes[turn++ % processes.length], "a process");
  const more = new URLSearchParams(kind.queryParameters).toString();
  const { statusCode, body } = await request(`${url}${kind.queryPrefix}/api/v1/${path}&${more}`, {
    headers: { "x-scope-orgid": kind.tenant },
  });
  const answer = Buffer.from(await body.arrayBuffer());
  if (statusCode !== 200)
    assert.fail(`${kind.name} answers ${path} with ${statusCode}: ${answer.toString()}`);
  return answer;
}

export function resultOf(answer: Buffer): QueryResult {
  return (JSON.parse(answer.toString()) as { data: QueryResult }).data;
}

/**
 * Repeats a query until the server has spent `budgetMs` of CPU on it, and returns what it spent, which includes garbage collection.
 * A budget of CPU gives a busy machine as many repetitions as an idle one.
 */
export async function repeat(
  running: Running,
  nextPath: () => string,
  budgetMs: number,
): Promise<Spent> {
  const spentMs = cpuStopwatch(running.processes.map(({ pid }) => pid));
  let [runs, cpuMs] = [0, 0];
  while (cpuMs < budgetMs) {
    const batch = runs === 0 ? 1 : Math.min(runs, Math.ceil(((budgetMs - cpuMs) * runs) / cpuMs));
    for (let i = 0; i < batch; i++) await ask(running, nextPath());
    runs += batch;
    cpuMs = spentMs();
  }
  return { cpuMs, runs };
}

/** V8 has compiled a request's path only after about a thousand requests, which the small queries supply at least cost. */
export async function warmUp(
  running: Running,
  queries: readonly (() => string)[],
  budgetMs: number,
): Promise<void> {
  const costs: number[] = [];
  for (const nextPath of queries) {
    const { cpuMs, runs } = await repeat(running, nextPath, budgetMs);
    costs.push(cpuMs / runs);
  }
  const small = queries.filter((_, i) => (costs[i] as number) <= SMALL_FACTOR * Math.min(...costs));
  let asked = 0;
  // Each process gets each query.
  const nextPath = (): string =>
    must(small[Math.floor(asked++ / running.processes.length) % small.length], "a query")();
  await repeat(running, nextPath, SMALL_BUDGETS * budgetMs);
}
