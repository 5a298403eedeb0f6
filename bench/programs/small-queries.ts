/** Panels of one host or service, and rules, as dashboards and rulers repeat them. */
import { createHash } from "node:crypto";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { type FigureTable, geometricMean, type Row } from "../figure.ts";
import { Batch } from "../loadgen/batch.ts";
import { buildLoad, type Load, SEED } from "../loadgen/load.ts";
import { mixedSeries, SERIES_PER_TARGET } from "../loadgen/mixed-profile.ts";
import { send } from "../loadgen/sender.ts";
import { MUNINN } from "../servers/kinds.ts";
import { Server, type ServerKind } from "../servers/server.ts";
import { meansOf, ratiosOf, runRound, type Side } from "./panel-rounds.ts";
import { type BenchContext, type BenchProgram, scaled } from "./program.ts";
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
      sides.push({ server, token: kind === GUARDED ? TOKEN : undefined, cpuMs: [] });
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
      const batch = scaled(BATCH, scale, 2);
      await runRound(sides, { panels: SMALL_PANELS, textOf, round, endMs, batch });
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

function textOf(panel: Panel, turn: number): string {
  const labels = new Map(mixedSeries((turn % HOSTS_SHOWN) * SERIES_PER_TARGET, SEED).labels);
  const more = turn % NEW_TEXT_EVERY === 0 ? `,env!="test-${turn}"` : "";
  return panel.query((name) => `${name}="${labels.get(name)}"${more}`);
}

function report(table: FigureTable, sides: readonly Side[], cold: number, warm: number): void {
  for (const side of sides) {
    const { name } = side.server.kind;
    const means = meansOf(side, -warm);
    for (const [at, { id }] of SMALL_PANELS.entries()) {
      table.add(name, { id: `small-${id}-cpu`, unit: "ms" }, means[at] as number);
    }
    table.add(name, { id: "small-cpu", unit: "ms" }, geometricMean(means));
    table.add(name, { id: "small-cold-cpu", unit: "ms" }, geometricMean(meansOf(side, 0, cold)));
  }
  const [own, guarded] = [MUNINN, GUARDED].map((kind) =>
    sides.find(({ server }) => server.kind === kind),
  );
  const ratios = ratiosOf(own, sides, -warm);
  if (ratios === undefined) return;
  const add = (row: Omit<Row, "unit">, value: number): void =>
    table.add(MUNINN.name, { ...row, unit: "×" }, value);
  const what = "CPU of twelve small panels and rules ÷ the better peer's, geometric mean";
  add({ id: "small", what, budget: 0.8 }, geometricMean(ratios));
  add({ id: "small-worst", what: "The worst of them", budget: 1.4 }, Math.max(...ratios));
  add(
    { id: "small-cold", what: "The mean over a process's first 1,800 queries", budget: 1.5 },
    geometricMean(ratiosOf(own, sides, 0, cold) ?? []),
  );
  add(
    { id: "small-guarded", what: "The mean with a token and a label policy" },
    geometricMean(ratiosOf(guarded, sides, -warm) ?? []),
  );
}
