/** Panels over a whole fleet, as dashboards repeat them. */
import { geometricMean } from "../figure.ts";
import { buildLoad } from "../loadgen/load.ts";
import { SERIES_PER_TARGET } from "../loadgen/mixed-profile.ts";
import { send } from "../loadgen/sender.ts";
import { baselineOf } from "../servers/kinds.ts";
import { Server } from "../servers/server.ts";
import { meansOf, ratiosOf, runRound, type Side } from "./panel-rounds.ts";
import { type BenchContext, type BenchProgram, scaled } from "./program.ts";
import { graph, instant, type Panel } from "./small-panels.ts";

/** With the histograms, they have about 12,800 series. */
const TARGETS = 24;
const HISTOGRAMS = 64;
const SCRAPES = 320;
const INTERVAL_MS = 15_000;
const BATCH = 2;
const ROUNDS = { warming: 3, warm: 3 };

const BUCKETS = "rate(http_request_duration_seconds_bucket[5m])";
const PANELS: readonly Panel[] = [
  instant("modes", () => "sum by (mode) (rate(node_cpu_seconds_total[5m]))"),
  graph("hosts", () => 'sum by (instance) (rate(node_cpu_seconds_total{mode!="idle"}[5m]))'),
  graph("latency", () => "histogram_quantile(0.99, sum by (le, job) (rate(h_bucket[5m])))"),
  instant("count", () => 'count by (job) ({__name__=~".+"})'),
  instant("top", () => `topk(10, ${BUCKETS})`),
  graph(
    "join",
    () =>
      `sum(${BUCKETS} / ignoring (le) group_left () (rate(http_request_duration_seconds_count[5m]) + 1))`,
  ),
  graph("all", () => 'max by (instance) ({__name__=~".+"})'),
];

const RATIO = {
  id: "wide",
  what: "CPU of seven repeated panels over up to 12,800 series ÷ the better peer's, geometric mean",
  unit: "×",
  budget: 0.45,
};
const MEMORY = { id: "wide-resident", what: "Resident memory after them", unit: "MiB" };

export const wideQueries: BenchProgram = {
  name: "wide-queries",
  what: "seven repeated panels over up to 12,800 series beside the peers",
  async run({ servers, table, scale, baseline }: BenchContext) {
    const profile = `mixed:${scaled(TARGETS, scale, 2) * SERIES_PER_TARGET},h:${HISTOGRAMS}`;
    const load = buildLoad({ profile, rounds: SCRAPES, samplesPerSeries: 20, endMs: Date.now() });
    await using stack = new AsyncDisposableStack();
    const sides: Side[] = [];
    for (const kind of baseline === undefined ? servers : [...servers, baselineOf(baseline)]) {
      const server = stack.use(await Server.start(kind));
      await send(load, { url: server.writeUrl, tenant: kind.tenant, inStep: true });
      sides.push({ server, cpuMs: [] });
    }
    await Promise.all(sides.map(({ server }) => server.untilQuiet()));
    const warm = scaled(ROUNDS.warm, scale, 1);
    const rounds = scaled(ROUNDS.warming, scale, 1) + warm;
    const textOf = ({ query }: Panel): string => query(String);
    for (let round = 0; round < rounds; round++) {
      // The time moves on by a scrape each round, and lies where no target has a sample.
      const endMs = load.endMs - (rounds - round) * INTERVAL_MS - 500;
      await runRound(sides, { panels: PANELS, textOf, round, endMs, batch: BATCH });
    }
    for (const side of sides) {
      const { name } = side.server.kind;
      const means = meansOf(side, -warm);
      for (const [at, { id }] of PANELS.entries())
        table.add(name, { id: `wide-${id}-cpu`, unit: "ms" }, means[at] as number);
      table.add(name, { id: "wide-cpu", unit: "ms" }, geometricMean(means));
      table.add(name, { id: "wide-first-cpu", unit: "ms" }, geometricMean(meansOf(side, 0, 1)));
      const ratios = ratiosOf(side, sides, -warm);
      if (ratios !== undefined) table.add(name, RATIO, geometricMean(ratios));
      table.add(name, MEMORY, side.server.residentBytes() / 2 ** 20);
    }
  },
};
