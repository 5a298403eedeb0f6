/** Panels of one host or service, and rules, as dashboards and rulers repeat them. */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { request } from "undici";
import { seconds } from "../../e2e/harness/query.ts";
import { type FigureTable, geometricMean, type Row } from "../figure.ts";
import { Batch } from "../loadgen/batch.ts";
import { buildLoad, type Load, SEED } from "../loadgen/load.ts";
import { mixedSeries, SERIES_PER_TARGET } from "../loadgen/mixed-profile.ts";
import { send } from "../loadgen/sender.ts";
import { cpuStopwatch } from "../process-usage.ts";
import { MUNINN, PEERS } from "../servers/kinds.ts";
import { Server, type ServerKind } from "../servers/server.ts";
import { type Answer, assertSame, type Summary, summaryOf } from "./answers.ts";
import { type BenchContext, type BenchProgram, scaled } from "./program.ts";
import { HOUR_MS } from "./questions.ts";
import { type Panel, SMALL_PANELS } from "./small-panels.ts";

const TARGETS = 40;
/** The buckets of the profile "mixed" are not cumulative, and the servers repair such buckets differently. */
const HISTOGRAMS = 64;
const SCRAPES = 320;
const INTERVAL_MS = 15_000;
/** The panels are asked for this many hosts in turn. */
const HOSTS_SHOWN = 8;
const NEW_TEXT_EVERY = 10;
/** A round asks each panel this often, so six rounds are 1,800 queries. */
const BATCH = 25;
const ROUNDS = { cold: 6, warming: 8, warm: 10 };
const TOKEN = "bench-token";

/** It needs a token, and its queries have a label policy that hides nothing. */
const GUARDED: ServerKind = {
  ...MUNINN,
  name: "Muninn with credentials",
  queryParameters: { "extra_filters[]": '{endpoint="http-metrics"}' },
  async arguments(folder, port) {
    const hash = `sha256:${createHash("sha256").update(TOKEN).digest("hex")}`;
    const credentials = [{ name: "bench", hash, tenants: ["*"], scopes: ["read", "write"] }];
    const file = join(folder, "credentials.yaml");
    await writeFile(file, JSON.stringify({ credentials }));
    return [...(await MUNINN.arguments(folder, port)), `-auth.credentials-file=${file}`];
  },
};

interface Side {
  readonly server: Server;
  /** The CPU of a query in ms, by round and then by panel. */
  readonly cpuMs: number[][];
}

export const smallQueries: BenchProgram = {
  name: "small-queries",
  what: "twelve small panels and rules beside the peers",
  async run({ servers, table, scale }: BenchContext) {
    const targets = scaled(TARGETS, scale, HOSTS_SHOWN);
    const profile = `mixed:${targets * SERIES_PER_TARGET},h:${HISTOGRAMS}`;
    const load = buildLoad({ profile, rounds: SCRAPES, samplesPerSeries: 20, endMs: Date.now() });
    await using stack = new AsyncDisposableStack();
    const sides: Side[] = [];
    for (const kind of [...servers, GUARDED]) {
      const server = stack.use(await Server.start(kind));
      await send(load, { ...destinationOf(server), inStep: true });
      sides.push({ server, cpuMs: [] });
    }
    await Promise.all(sides.map(({ server }) => server.untilQuiet()));
    const [cold, warming, warm] = Object.values(ROUNDS).map((count) => scaled(count, scale, 1)) as [
      number,
      number,
      number,
    ];
    const rounds = cold + warming + warm;
    for (let round = 0; round < rounds; round++) {
      const started = newTarget(targets + round, load);
      for (const { server } of sides) await send(started, destinationOf(server));
      // The time moves on by a scrape each round, and lies where no target has a sample.
      const endMs = load.endMs - (rounds - round) * INTERVAL_MS - 500;
      await runRound(sides, { round, endMs, batch: scaled(BATCH, scale, 2) });
    }
    report(table, sides, cold, warm);
  },
};

function destinationOf({ writeUrl, kind }: Server) {
  return { url: writeUrl, tenant: kind.tenant, ...(kind === GUARDED && { token: TOKEN }) };
}

/** Returns the first scrape of a target, which is later than every query. */
function newTarget(target: number, load: Load): Load {
  const series = Array.from({ length: SERIES_PER_TARGET }, (_, at) =>
    mixedSeries(target * SERIES_PER_TARGET + at, SEED),
  );
  const body = new Batch(series, 1, SEED).body(SCRAPES - 1, load.timing);
  return { ...load, steps: [[{ body, sampleCount: series.length }]] };
}

interface Round {
  readonly round: number;
  readonly endMs: number;
  readonly batch: number;
}

/** The servers alternate by batch, because a shared machine's speed changes within seconds. */
async function runRound(sides: readonly Side[], { round, endMs, batch }: Round): Promise<void> {
  for (const { cpuMs } of sides) cpuMs.push([]);
  for (const panel of SMALL_PANELS) {
    let expected: Summary | undefined;
    for (const { server, cpuMs } of sides) {
      const used = cpuStopwatch([server.pid]);
      let text = "";
      for (let turn = round * batch; turn < (round + 1) * batch; turn++) {
        text = await ask(server, panel, turn, endMs);
      }
      cpuMs[round]?.push(used() / batch);
      const summary = summaryOf((JSON.parse(text) as { data: Answer }).data);
      expected ??= summary;
      assertSame(server.kind, panel.id, summary, expected);
    }
  }
}

async function ask(
  { url, kind }: Server,
  panel: Panel,
  turn: number,
  endMs: number,
): Promise<string> {
  const labels = new Map(mixedSeries((turn % HOSTS_SHOWN) * SERIES_PER_TARGET, SEED).labels);
  const more = turn % NEW_TEXT_EVERY === 0 ? `,env!="test-${turn}"` : "";
  const query = panel.query((name) => `${name}="${labels.get(name)}"${more}`);
  const time = panel.isRange
    ? { start: seconds(endMs - HOUR_MS), end: seconds(endMs), step: "30" }
    : { time: seconds(endMs) };
  const form = new URLSearchParams({ query, ...time, ...kind.queryParameters }).toString();
  const route = `${url}${kind.queryPrefix}/api/v1/${panel.isRange ? "query_range" : "query"}`;
  const headers = {
    "x-scope-orgid": kind.tenant,
    "cache-control": "no-store",
    authorization: kind === GUARDED ? `Bearer ${TOKEN}` : undefined,
  };
  const { statusCode, body } = await (turn % 3 === 0
    ? request(`${route}?${form}`, { headers })
    : request(route, {
        method: "POST",
        body: form,
        headers: { ...headers, "content-type": "application/x-www-form-urlencoded" },
      }));
  const text = await body.text();
  assert.equal(statusCode, 200, `${kind.name} answered ${query} with ${text.slice(0, 500)}`);
  return text;
}

function report(table: FigureTable, sides: readonly Side[], cold: number, warm: number): void {
  const means = (rounds: readonly number[][]): number[] =>
    SMALL_PANELS.map(
      (_, at) => rounds.reduce((sum, round) => sum + (round[at] as number), 0) / rounds.length,
    );
  const all = sides.map(({ server: { kind }, cpuMs }) => ({
    kind,
    cold: means(cpuMs.slice(0, cold)),
    warm: means(cpuMs.slice(-warm)),
  }));
  for (const { kind, cold, warm } of all) {
    for (const [at, { id }] of SMALL_PANELS.entries()) {
      table.add(kind.name, { id: `small-${id}-cpu`, unit: "ms" }, warm[at] as number);
    }
    table.add(kind.name, { id: "small-cpu", unit: "ms" }, geometricMean(warm));
    table.add(kind.name, { id: "small-cold-cpu", unit: "ms" }, geometricMean(cold));
  }
  const peers = all.filter(({ kind }) => PEERS.includes(kind));
  if (peers.length === 0) return;
  const ratios = (of: ServerKind, phase: "cold" | "warm"): number[] =>
    (all.find(({ kind }) => kind === of)?.[phase] ?? []).map(
      (ms, at) => ms / Math.min(...peers.map((peer) => peer[phase][at] as number)),
    );
  const add = (row: Omit<Row, "unit">, value: number): void =>
    table.add(MUNINN.name, { ...row, unit: "×" }, value);
  const what = "CPU of twelve small panels and rules ÷ the better peer's, geometric mean";
  add({ id: "small", what, budget: 0.8 }, geometricMean(ratios(MUNINN, "warm")));
  add(
    { id: "small-worst", what: "The worst of them", budget: 1.4 },
    Math.max(...ratios(MUNINN, "warm")),
  );
  add(
    { id: "small-cold", what: "The mean over a process's first 1,800 queries", budget: 1.5 },
    geometricMean(ratios(MUNINN, "cold")),
  );
  add(
    { id: "small-guarded", what: "The mean with a token and a label policy" },
    geometricMean(ratios(GUARDED, "warm")),
  );
}
