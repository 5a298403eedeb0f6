/**
 * A dashboard as Grafana has it open for 50 users: 20 panels over the last 24 hours, refreshed every 30 seconds, ends of the time at multiples
 * of the step. Refreshes come as fast as they are answered, with the times that they would have, so a server that keeps answers has to
 * calculate the newest minutes all the time.
 */
import assert from "node:assert/strict";
import { request } from "undici";
import { delay } from "../../e2e/harness/poll.ts";
import { seconds } from "../../e2e/harness/query.ts";
import { mapConcurrently } from "../../src/base/map-concurrently.ts";
import type { Row } from "../figure.ts";
import { buildLoad, type Load } from "../loadgen/load.ts";
import { quantile, send } from "../loadgen/sender.ts";
import { Server } from "../servers/server.ts";
import { type Answer, assertSame, type Summary, summaryOf } from "./answers.ts";
import { expectSeries } from "./checks.ts";
import { type BenchContext, scaled } from "./program.ts";
import { HOUR_MS, MINUTE_MS } from "./questions.ts";

const GRAPHS = [
  "sum(rate(m[5m]))",
  "sum by (job) (rate(m[5m]))",
  "sum by (namespace) (rate(m[5m]))",
  "topk(5, sum by (job) (rate(m[5m])))",
  "sum by (container) (increase(m[1h]))",
  'rate(m{job="job-3"}[5m])',
  "histogram_quantile(0.99, sum by (le) (rate(h_bucket[5m])))",
  "histogram_quantile(0.5, sum by (le) (rate(h_bucket[5m])))",
  "histogram_quantile(0.95, sum by (le, job) (rate(h_bucket[5m])))",
  'sum(rate(h_bucket{le="0.25"}[5m])) / sum(rate(h_bucket{le="+Inf"}[5m]))',
  "avg by (job) (g)",
  "max by (namespace) (g)",
  "count by (job) (g)",
  'g{job="job-5"}',
  'avg_over_time(g{job="job-1"}[10m])',
  "quantile(0.9, g)",
];
/** Of one moment. */
const NUMBERS = ["sum(rate(m[5m]))", "count(g)", "max(g)", "topk(10, rate(m[5m]))"];

const PANELS = [
  ...GRAPHS.map((query) => ({ query, isGraph: true })),
  ...NUMBERS.map((query) => ({ query, isGraph: false })),
];

const USERS = 50;
/** Between a refresh of one user and the next one's. */
const APART_MS = 30_000 / USERS;
const REFRESHES = 30;
/** Not counted: dashboards stay open for hours. */
const WARM_UPS = 10;
/** Dashboards that load at the same time, and connections that a browser has for each. */
const BROWSERS = 2;
const CONNECTIONS = 6;
/** So long after samples came late (the whole load does) nobody trusts an answer that was kept; peers write their blocks meanwhile. */
const SETTLE_MS = 65_000;

const ROWS = {
  first: {
    id: "dashboard-first",
    what: "Time to load a dashboard of 20 panels over 24 h, cold cache",
    unit: "ms",
  },
  rate: {
    id: "dashboard-rate",
    what: "Dashboard queries per CPU-second, 50 users refreshing every 30 s",
    unit: "1/s",
  },
  latency: { id: "dashboard-p99", what: "Dashboard query latency with 50 users, p99", unit: "ms" },
} as const satisfies Record<string, Row>;

/** Before the first step: no window begins where the samples do, which each server fills differently. */
const BEFORE_HOURS = 2;

/** Beside Prometheus, which is what the data source would be without us. */
export async function measureDashboard({ servers, table, scale }: BenchContext): Promise<void> {
  const hours = scaled(24, scale, 1);
  const load = loadOf(hours + BEFORE_HOURS, scale);
  await using open = new AsyncDisposableStack();
  const dashboards: Dashboard[] = [];
  for (const kind of servers.filter(({ name }) => name !== "VictoriaMetrics")) {
    const server = open.use(await Server.start(kind));
    await send(load, { url: server.writeUrl, tenant: kind.tenant, inStep: true });
    await expectSeries(server, load);
    dashboards.push(new Dashboard(server, hours));
  }
  if (scale >= 1) await delay(SETTLE_MS);
  const warmMs = load.endMs - scaled(REFRESHES, scale, 2) * APART_MS;
  const firstMs = warmMs - scaled(WARM_UPS, scale, 1) * APART_MS;
  let expected: readonly Summary[] | undefined;
  for (const dashboard of dashboards) {
    const { kind } = dashboard.server;
    const beganMs = performance.now();
    const replies = await dashboard.refresh(firstMs);
    table.add(kind.name, ROWS.first, performance.now() - beganMs);
    const found = replies.map(({ text }) => summaryOf((JSON.parse(text) as { data: Answer }).data));
    expected ??= found;
    for (const [i, { query }] of PANELS.entries()) {
      assertSame(kind, query, found[i] as Summary, expected[i] as Summary);
    }
    await dashboard.refreshAll(firstMs, warmMs);
    const { latenciesMs, cpuSeconds } = await dashboard.refreshAll(warmMs, load.endMs);
    table.add(kind.name, ROWS.rate, latenciesMs.length / cpuSeconds);
    table.add(kind.name, ROWS.latency, quantile(latenciesMs.sort(), 0.99));
  }
}

function loadOf(hours: number, scale: number): Load {
  const [counters, gauges, histograms] = [300, 100, 15].map((full) => scaled(full, scale, 20));
  return buildLoad({
    profile: `m:${counters},g:${gauges},h:${histograms}`,
    rounds: hours * 240,
    samplesPerSeries: 20,
    // No sample lies on a step: Prometheus 2 and 3 differ there.
    endMs: Math.floor(Date.now() / MINUTE_MS - 1) * MINUTE_MS + 500,
  });
}

class Dashboard {
  readonly server: Server;
  readonly #lengthMs: number;

  constructor(server: Server, hours: number) {
    this.server = server;
    this.#lengthMs = hours * HOUR_MS;
  }

  /** The answers of all panels, in their order. */
  async refresh(timeMs: number): Promise<readonly { text: string; latencyMs: number }[]> {
    const { url, kind } = this.server;
    const headers = kind.tenant === undefined ? {} : { "x-scope-orgid": kind.tenant };
    const endMs = Math.floor(timeMs / MINUTE_MS) * MINUTE_MS;
    const range = { start: seconds(endMs - this.#lengthMs), end: seconds(endMs), step: "60" };
    return await mapConcurrently(PANELS, CONNECTIONS, async ({ query, isGraph }) => {
      const path = `${kind.queryPrefix}/api/v1/${isGraph ? "query_range" : "query"}`;
      const time = isGraph ? range : { time: seconds(endMs) };
      const parameters = new URLSearchParams({ query, ...time }).toString();
      const askedMs = performance.now();
      const { statusCode, body } = await request(`${url}${path}?${parameters}`, { headers });
      const text = await body.text();
      const latencyMs = performance.now() - askedMs;
      assert.equal(statusCode, 200, `${query}: ${text.slice(0, 500)}`);
      return { text, latencyMs };
    });
  }

  /** One user's after the other's. */
  async refreshAll(
    fromMs: number,
    toMs: number,
  ): Promise<{ latenciesMs: Float64Array; cpuSeconds: number }> {
    const beforeSeconds = this.server.cpuSeconds();
    const latenciesMs: number[] = [];
    let nextMs = fromMs;
    const browse = async (): Promise<void> => {
      while (nextMs <= toMs) {
        const timeMs = nextMs;
        nextMs += APART_MS;
        for (const { latencyMs } of await this.refresh(timeMs)) latenciesMs.push(latencyMs);
      }
    };
    await Promise.all(Array.from({ length: BROWSERS }, browse));
    const cpuSeconds = this.server.cpuSeconds() - beforeSeconds;
    return { latenciesMs: Float64Array.from(latenciesMs), cpuSeconds };
  }
}
