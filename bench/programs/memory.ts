/** Resident memory of a small installation: empty, with its series, during a burst of dashboards, and after it. */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { mapConcurrently } from "../../src/base/map-concurrently.ts";
import type { Row } from "../figure.ts";
import { buildLoad } from "../loadgen/load.ts";
import { send } from "../loadgen/sender.ts";
import { baselineOf, MUNINN } from "../servers/kinds.ts";
import { Server, type ServerKind } from "../servers/server.ts";
import { expectSeries } from "./checks.ts";
import { type BenchContext, type BenchProgram, scaled } from "./program.ts";
import { HOUR_MS, MINUTE_MS } from "./questions.ts";

const SERIES = 10_000;
export const INTERVAL_MS = 15_000;
const PANELS = 40;
const REFRESHES = 5;
export const PANEL_QUERIES = [
  "sum by (job) (rate(m[5m]))",
  'rate(m{instance=~".*1:9100"}[5m])',
  "topk(5, max_over_time(g[10m]))",
  "histogram_quantile(0.99, sum by (le) (rate(h_bucket[5m])))",
];

const row = (id: string, what: string): Row => ({ id: `memory-${id}`, what, unit: "MiB" });
const EMPTY = row("empty", "Resident memory, empty, 20 s after it is ready");
const BURST = row("burst", "With two hours of 10,000 series, after five loads of 40 panels");
const AFTER = row("after", "Two minutes later, while the series go on arriving");

export const memory: BenchProgram = {
  name: "memory",
  what: "resident memory of a small installation",
  async run({ servers, table, scale, baseline }: BenchContext) {
    const kinds = baseline === undefined ? servers : [...servers, baselineOf(baseline)];
    // Most of the time is waiting, so they run side by side.
    const results = await Promise.all(kinds.map((kind) => measure(kind, scale)));
    for (const [name, figure, mib] of results.flat()) table.add(name, figure, mib);
  },
};

async function measure(kind: ServerKind, scale: number): Promise<[string, Row, number][]> {
  await using server = await Server.start(kind);
  const results: [string, Row, number][] = [];
  const note = (figure: Row) => results.push([kind.name, figure, server.residentBytes() / 2 ** 20]);
  await sleep(scaled(20_000, scale, 1));
  note(EMPTY);

  const profile = smallProfile(scale);
  const [rounds, laterRounds] = [(2 * HOUR_MS) / INTERVAL_MS, (2 * MINUTE_MS) / INTERVAL_MS];
  const endMs = Date.now();
  const load = buildLoad({ profile, rounds: rounds + laterRounds, intervalMs: INTERVAL_MS, endMs });
  const target = { url: server.writeUrl, tenant: kind.tenant, inStep: true };
  await send(load, { ...target, from: 0, to: rounds });
  await expectSeries(server, load);
  for (let refresh = 0; refresh < REFRESHES; refresh++) {
    // Another step each time, so that no results cache answers.
    await loadDashboard(server, endMs, (30 + refresh) * 1000);
  }
  note(BURST);

  for (let round = rounds; round < rounds + laterRounds; round++) {
    await send(load, { ...target, from: round, to: round + 1 });
    await sleep(scaled(INTERVAL_MS, scale, 1));
  }
  note(AFTER);
  return results;
}

const TENANTS = 4000;
/** The process returns its garbage after one whole idle period of 15 s. */
const SETTLE_MS = 35_000;
const PER_TENANT: Row = {
  id: "idle-tenant-memory",
  what: "Resident memory per idle tenant of one series, between 1,000 and 4,000 tenants",
  unit: "kB",
  budget: 33,
};

export const idleTenants: BenchProgram = {
  name: "idle-tenants",
  what: "resident memory of tenants with one series each",
  async run({ table, scale }: BenchContext) {
    await using server = await Server.start(MUNINN);
    const load = buildLoad({ profile: "m:1", rounds: 1, endMs: Date.now() });
    const tenants = Array.from({ length: scaled(TENANTS, scale, 4) }, (_, i) => `tenant-${i}`);
    const residentWith = async (added: readonly string[]): Promise<number> => {
      await mapConcurrently(added, 16, (tenant) => send(load, { url: server.writeUrl, tenant }));
      await sleep(scaled(SETTLE_MS, scale, 1));
      return server.residentBytes();
    };
    // The first ones also bring the compiled code.
    const before = await residentWith(tenants.splice(0, tenants.length / 4));
    const addedBytes = Math.max(0, (await residentWith(tenants)) - before);
    table.add(MUNINN.name, PER_TENANT, addedBytes / tenants.length / 1000);
  },
};

export function smallProfile(scale: number): string {
  const [counters, gauges, histograms] = [0.4, 0.3, 0.025].map((part) =>
    scaled(part * SERIES, scale, 10),
  );
  return `m:${counters},g:${gauges},h:${histograms}`;
}

/** All panels at once, over the hour before `endMs`. */
export async function loadDashboard(server: Server, endMs: number, stepMs: number): Promise<void> {
  const panels = Array.from({ length: PANELS }, async (_, panel) => {
    const query = PANEL_QUERIES[panel % PANEL_QUERIES.length] ?? "";
    const { result } = await server.api.range(query, { startMs: endMs - HOUR_MS, endMs, stepMs });
    assert.ok(result.length > 0, `${query} has no series in ${server.kind.name}`);
  });
  await Promise.all(panels);
}
