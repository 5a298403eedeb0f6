/**
 * How long one tenant's large requests hold up another tenant's pushes. The large tenant has a million series with one unique label;
 * the other pushes one sample at a time, back to back. Besides the longest push, the CPU time that the server's main thread used
 * during it is reported, which is nearly the same on a busy machine.
 */
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { compressSync } from "snappy";
import { request } from "undici";
import { mapConcurrently } from "../../src/base/map-concurrently.ts";
import { encodeWriteRequest } from "../../src/wire/remote-write.ts";
import type { FigureTable } from "../figure.ts";
import { mainThreadCpuMs } from "../process-usage.ts";
import { MUNINN } from "../servers/kinds.ts";
import { Server, type ServerKind } from "../servers/server.ts";
import { type BenchContext, type BenchProgram, scaled } from "./program.ts";

const BASELINE = "Baseline";
const GAIN = 20;
const CPU_RATIO = 1.5;
const BUDGET_BYTES = 2 * 2 ** 30;
const BATCH_SERIES = 5000;
const CONCURRENT_SERIES_CALLS = 20;
const ALL_SERIES = `series?match[]=${encodeURIComponent('{__name__=~".+"}')}`;

const READS = [
  { id: "values", what: "values of the unique label", path: "label/id/values", hasCpuBudget: true },
  { id: "values-limit", what: "the same with `limit=10`", path: "label/id/values?limit=10" },
  {
    id: "regex",
    what: "a regex matcher on it",
    path: queryPath('count({id=~"[0-9a-f]+77[0-9]"})'),
  },
  { id: "all", what: "a selector for all series", path: queryPath('count({__name__=~".+"})') },
  { id: "series", what: "`/series` of all series", path: ALL_SERIES, hasCpuBudget: true },
  { id: "series-limit", what: "the same with `limit=10`", path: `${ALL_SERIES}&limit=10` },
] as const;

const UNLIMITED = [
  // A stall is to be measured, not to fail the push.
  "-distributor.remote-timeout=1m",
  "-querier.max-fetched-chunks-per-query=0",
  "-querier.max-fetched-series-per-query=0",
  "-querier.cardinality-analysis-enabled=true",
  "-ingester.instance-limits.max-tenants=0",
];

export const isolation: BenchProgram = {
  name: "isolation",
  what: "the longest stall of a push while another tenant makes large requests",
  async run({ servers, table, scale, baseline }: BenchContext) {
    const seriesCount = scaled(1_000_000, scale, 10_000);
    const bodies = Array.from({ length: Math.ceil(seriesCount / BATCH_SERIES) }, (_, batch) =>
      bodyOf(batch * BATCH_SERIES, BATCH_SERIES, Date.now()),
    );
    const peers = servers.filter(({ name }) => name === "Prometheus");
    for (const kind of [...releases(baseline), ...peers]) {
      await using server = await Server.start(kind);
      for (const body of bodies) await push(server, "bench", body);
      await measureReads(server, table);
      if (kind.tenant === undefined) continue;
      await measureOurs(server, table, seriesCount);
    }
  },
};

export const tenantIsolation: BenchProgram = {
  name: "isolation-tenants",
  what: "the longest stall of a push during requests that list 10,000 tenants",
  async run({ table, scale, baseline }: BenchContext) {
    for (const kind of releases(baseline)) {
      await using server = await Server.start(kind);
      await measureTenants(server, table, scaled(10_000, scale, 50));
    }
  },
};

function releases(baseline: string | undefined): ServerKind[] {
  const current = ours(MUNINN.name, [`-server.request-memory-budget-bytes=${BUDGET_BYTES}`]);
  if (baseline === undefined) return [current];
  return [current, ours(BASELINE, [], join(baseline, "bin/muninn.js"))];
}

function ours(name: string, flags: readonly string[], launcher?: string): ServerKind {
  return {
    ...MUNINN,
    name,
    async arguments(folder, port) {
      const [own = "", ...common] = await MUNINN.arguments(folder, port);
      return [launcher ?? own, ...common, ...UNLIMITED, ...flags];
    },
  };
}

async function measureReads(server: Server, table: FigureTable): Promise<void> {
  for (const row of READS) {
    const before = server.cpuSeconds();
    await read(server, row.path);
    await read(server, row.path);
    const budgetBeside = (values: ReadonlyMap<string, number>): number | undefined => {
      const peer = "hasCpuBudget" in row ? values.get("Prometheus") : undefined;
      return peer === undefined ? undefined : CPU_RATIO * peer;
    };
    const cpu = { id: `${row.id}-cpu`, what: `CPU of ${row.what}`, unit: "s", budgetBeside };
    table.add(server.kind.name, cpu, (server.cpuSeconds() - before) / 2);
    await measureStall(server, table, row, () => read(server, row.path));
  }
}

async function measureOurs(server: Server, table: FigureTable, seriesCount: number): Promise<void> {
  const cardinality = { id: "cardinality", what: "the cardinality of the unique label" };
  await measureStall(server, table, cardinality, async () => {
    await read(server, "cardinality/label_values?label_names[]=id");
    await read(server, "status/tsdb");
  });
  server.resetPeakMemory();
  const crowd = { id: "series-20", what: "20 concurrent `/series`" };
  await measureStall(server, table, crowd, () =>
    Promise.all(Array.from({ length: CONCURRENT_SERIES_CALLS }, () => read(server, ALL_SERIES))),
  );
  const peak = { id: "series-20-rss", what: `Peak RSS during ${crowd.what}`, unit: "MiB" };
  const budget = BUDGET_BYTES / 2 ** 20;
  table.add(server.kind.name, { ...peak, budget }, server.peakResidentBytes() / 2 ** 20);
  // At full size 95 MB before compression; the limit is 100 MiB.
  const large = bodyOf(seriesCount, Math.round(0.85 * seriesCount), Date.now());
  const row = { id: "push", what: "a push of new series near the size limit" };
  await measureStall(server, table, row, () =>
    push(server, "large", large).catch((error: unknown) => {
      // An older release may refuse this push, after it has stalled the others.
      if (server.kind.name !== BASELINE) throw error;
    }),
  );
  if (server.kind.name === BASELINE) return;
  await get(`${server.url}/ingester/flush?wait=true&tenant=bench`, {}, "POST");
  for (const { id, what, path } of READS) {
    const inBlock = { id: `${id}-block`, what: `${what}, from a block` };
    await measureStall(server, table, inBlock, () => read(server, path));
  }
}

async function measureTenants(server: Server, table: FigureTable, count: number): Promise<void> {
  const body = bodyOf(0, 1, Date.now());
  const tenants = Array.from({ length: count }, (_, i) => `tenant-${i}`);
  const [startMs, startCpu] = [performance.now(), server.cpuSeconds()];
  await mapConcurrently(tenants, 8, async (tenant) => {
    await push(server, tenant, body);
    await read(server, queryPath("1"), tenant);
  });
  table.add(
    server.kind.name,
    { id: "tenants-wall", unit: "s" },
    (performance.now() - startMs) / 1000,
  );
  table.add(server.kind.name, { id: "tenants-cpu", unit: "s" }, server.cpuSeconds() - startCpu);
  const scrape = { id: "metrics", what: "a scrape of `/metrics` with 10,000 tenants" };
  await measureStall(server, table, scrape, () => get(`${server.url}/metrics`, {}));
  const pages = { id: "pages", what: "the status and tenant pages with 10,000 tenants" };
  await measureStall(server, table, pages, async () => {
    for (const path of ["/", "/ingester/tenants", "/distributor/all_user_stats"]) {
      await get(server.url + path, { accept: "text/html" });
    }
  });
}

async function measureStall(
  server: Server,
  table: FigureTable,
  { id, what }: { readonly id: string; readonly what: string },
  work: () => Promise<unknown>,
): Promise<void> {
  const probe = (): Promise<void> => push(server, "other", bodyOf(0, 1, Date.now(), "probe"));
  await probe();
  const state = { isDone: false, wallMs: 0, cpuMs: 0 };
  const probing = (async () => {
    while (!state.isDone) {
      const [startMs, startCpuMs] = [performance.now(), mainThreadCpuMs(server.pid)];
      await probe();
      state.wallMs = Math.max(state.wallMs, performance.now() - startMs);
      state.cpuMs = Math.max(state.cpuMs, mainThreadCpuMs(server.pid) - startCpuMs);
      await sleep(2);
    }
  })();
  await Promise.all([probing, work().finally(() => (state.isDone = true))]);
  const budgetBeside = (values: ReadonlyMap<string, number>): number | undefined => {
    const before = values.get(BASELINE);
    return before === undefined ? undefined : before / GAIN;
  };
  const { name, tenant } = server.kind;
  const stall = {
    id: `stall-${id}`,
    what: `Longest push during ${what}`,
    unit: "ms",
    budgetBeside,
  };
  table.add(name, stall, state.wallMs);
  if (tenant !== undefined)
    table.add(name, { id: `busy-${id}`, unit: "ms", budgetBeside }, state.cpuMs);
}

function bodyOf(from: number, count: number, timeMs: number, name = "requests_total"): Buffer {
  const label = (key: string, value: string) => ({
    name: Buffer.from(key),
    value: Buffer.from(value),
  });
  const samples = [{ value: 1, timestamp: BigInt(timeMs) }];
  const parts: Uint8Array[] = [];
  for (let first = from; first < from + count; first += BATCH_SERIES) {
    const timeseries = Array.from(
      { length: Math.min(BATCH_SERIES, from + count - first) },
      (_, i) => {
        const n = first + i;
        const id =
          (Math.imul(n, 0x9e3779b1) >>> 0).toString(16).padStart(8, "0") +
          String(n).padStart(8, "0");
        const labels = [
          label("__name__", name),
          label("id", id),
          label("job", `job-${n % 20}`),
          label("pod", `pod-${n % 1000}`),
        ];
        return { labels, samples };
      },
    );
    parts.push(encodeWriteRequest({ timeseries }));
  }
  return compressSync(Buffer.concat(parts));
}

function queryPath(query: string): string {
  return `query?query=${encodeURIComponent(query)}&lookback_delta=1h`;
}

async function push(server: Server, tenant: string, body: Buffer): Promise<void> {
  const headers = {
    "content-encoding": "snappy",
    "content-type": "application/x-protobuf",
    "x-scope-orgid": tenant,
  };
  const answer = await request(server.writeUrl, { method: "POST", headers, body });
  const text = await answer.body.text();
  if (answer.statusCode >= 300) throw new Error(`a push failed: ${answer.statusCode} ${text}`);
}

function read(server: Server, path: string, tenant = "bench"): Promise<void> {
  const headers = { "x-scope-orgid": tenant, "cache-control": "no-store" };
  return get(`${server.url}${server.kind.queryPrefix}/api/v1/${path}`, headers);
}

async function get(url: string, headers: Record<string, string>, method = "GET"): Promise<void> {
  const { statusCode, body } = await request(url, { method, headers });
  if (statusCode >= 300) throw new Error(`${url}: ${statusCode} ${await body.text()}`);
  await body.dump({ limit: Number.MAX_SAFE_INTEGER });
}
