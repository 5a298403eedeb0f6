/**
 * npm run bench -- NAME… [options]
 *
 *   NAME          a program of bench/programs, "history" or "all"; without a name they are listed
 *   --scale=N     size of the load, 1 = the size of the budgets (default)
 *   --smoke       a size of seconds, to see that everything works; the figures mean nothing
 *   --seed=N      of the soaks (default 1)
 *   --no-peers    Muninn only; by default each peer that is installed is measured in the same run
 *   --without=P   leave out one peer, such as Prometheus
 *   --baseline=D  a built checkout of another revision, which `start`, `memory`, `history`, `wide-queries`, `small-rules` and the isolation programs measure too
 *   --cortex=P    the path of a Cortex program, the peer of `three-replicas`
 *   --write       put the figures into docs/guarantees/performance.md
 *
 * README.md has the options of `history`.
 *
 * Every figure is CPU, memory or time of the server's process as the kernel counts it; the sender runs here, on the
 * same machine, with bodies made beforehand.
 */

import { readFileSync, writeFileSync } from "node:fs";
import { availableParallelism, cpus, totalmem } from "node:os";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { type Figure, FigureTable, format } from "./figure.ts";
import { HISTORY_PROGRAMS } from "./history/programs.ts";
import { withResults } from "./performance-page.ts";
import { machineCpuSeconds, ownCpuSeconds } from "./process-usage.ts";
import { auth } from "./programs/auth.ts";
import { blocks } from "./programs/blocks.ts";
import { bucketCopy } from "./programs/bucket-copy.ts";
import { capacity } from "./programs/capacity.ts";
import { cardinalityPage, usageTracking } from "./programs/cardinality.ts";
import { clusterSize } from "./programs/cluster-size.ts";
import { compaction } from "./programs/compaction.ts";
import { cut } from "./programs/cut.ts";
import { frontend } from "./programs/frontend.ts";
import { frontendHop } from "./programs/frontend-hop.ts";
import { fullMember } from "./programs/full-member.ts";
import { gossipConvergence } from "./programs/gossip-convergence.ts";
import { haPair } from "./programs/ha-pair.ts";
import { histogramIngest, histogramQuery } from "./programs/histograms.ts";
import { HOSTILE_READS } from "./programs/hostile-reads.ts";
import { importBlock } from "./programs/import.ts";
import { ingest } from "./programs/ingest.ts";
import { isolation, tenantIsolation } from "./programs/isolation.ts";
import { manySeries, manySeriesMillion, manySeriesReplicas } from "./programs/many-series.ts";
import { idleTenants, memory } from "./programs/memory.ts";
import { move, moveMillion } from "./programs/move.ts";
import { newSeries } from "./programs/new-series.ts";
import { noRules } from "./programs/no-rules.ts";
import { ordinaryLoad } from "./programs/ordinary-load.ts";
import { outage } from "./programs/outage.ts";
import { paced } from "./programs/paced.ts";
import { policy } from "./programs/policy.ts";
import type { BenchProgram } from "./programs/program.ts";
import { otlpIngest, remoteWrite2 } from "./programs/protocols.ts";
import { pushBodies } from "./programs/push-bodies.ts";
import { queries } from "./programs/queries.ts";
import { query24h } from "./programs/query-24h.ts";
import { recovery } from "./programs/recovery.ts";
import { repair } from "./programs/repair.ts";
import { replication } from "./programs/replication.ts";
import { restart } from "./programs/restart.ts";
import { ringLookup } from "./programs/ring-lookup.ts";
import { ruleGroups } from "./programs/rule-groups.ts";
import { ruleMemory } from "./programs/rule-memory.ts";
import { rules } from "./programs/rules.ts";
import { senders } from "./programs/senders.ts";
import { shards } from "./programs/shards.ts";
import { smallDay } from "./programs/small-day.ts";
import { smallQueries } from "./programs/small-queries.ts";
import { smallRules } from "./programs/small-rules.ts";
import { soaks } from "./programs/soak.ts";
import { start } from "./programs/start.ts";
import { storeGateway } from "./programs/store-gateway.ts";
import { threeReplicas } from "./programs/three-replicas.ts";
import { tightCuts } from "./programs/tight-cuts.ts";
import { walSync } from "./programs/wal-sync.ts";
import { wideQueries } from "./programs/wide-queries.ts";
import { writeLatencyUnderQuery } from "./programs/write-latency.ts";
import { cortexOf } from "./servers/cortex.ts";
import { MUNINN, PEERS } from "./servers/kinds.ts";
import { Server } from "./servers/server.ts";

const PROGRAMS = [
  ingest,
  senders,
  remoteWrite2,
  otlpIngest,
  haPair,
  histogramIngest,
  histogramQuery,
  paced,
  auth,
  policy,
  newSeries,
  cut,
  start,
  memory,
  idleTenants,
  smallDay,
  capacity,
  fullMember,
  tightCuts,
  pushBodies,
  outage,
  ...HOSTILE_READS,
  ...soaks,
  ruleMemory,
  restart,
  query24h,
  queries,
  smallQueries,
  wideQueries,
  manySeries,
  manySeriesMillion,
  manySeriesReplicas,
  writeLatencyUnderQuery,
  isolation,
  tenantIsolation,
  cardinalityPage,
  usageTracking,
  ringLookup,
  replication,
  clusterSize,
  ordinaryLoad,
  threeReplicas,
  walSync,
  repair,
  recovery,
  gossipConvergence,
  storeGateway,
  frontend,
  frontendHop,
  shards,
  ...HISTORY_PROGRAMS,
  rules,
  smallRules,
  ruleGroups,
  noRules,
  blocks,
  compaction,
  importBlock,
  move,
  moveMillion,
  bucketCopy,
];
const PAGE = join(import.meta.dirname, "../docs/guarantees/performance.md");
const SMOKE_SCALE = 0.01;

const { positionals, values } = parseArgs({
  allowPositionals: true,
  allowNegative: true,
  options: {
    scale: { type: "string", default: "1" },
    seed: { type: "string", default: "1" },
    smoke: { type: "boolean", default: false },
    peers: { type: "boolean", default: true },
    without: { type: "string" },
    baseline: { type: "string" },
    cortex: { type: "string" },
    keep: { type: "string" },
    "keep-buckets": { type: "string" },
    only: { type: "string" },
    profile: { type: "string" },
    "prometheus-data": { type: "string" },
    write: { type: "boolean", default: false },
  },
});

const named = (name: string): readonly BenchProgram[] => {
  if (name === "all") return PROGRAMS;
  return name === "history" ? HISTORY_PROGRAMS : PROGRAMS.filter((one) => one.name === name);
};
const chosen = PROGRAMS.filter((one) => positionals.some((name) => named(name).includes(one)));
const unknown = positionals.filter((name) => named(name).length === 0);
if (chosen.length === 0 || unknown.length > 0) {
  if (unknown.length > 0) console.error(`no such program: ${unknown.join(", ")}\n`);
  console.error("npm run bench -- NAME… [--scale=N] [--smoke] [--no-peers] [--write]\n");
  for (const { name, what } of PROGRAMS) console.error(`  ${name.padEnd(28)}${what}`);
  console.error(`  ${"history".padEnd(28)}all whose names begin so`);
  console.error(`  ${"all".padEnd(28)}all of them`);
  process.exit(unknown.length > 0 ? 1 : 0);
}

const wanted = values.peers ? PEERS.filter(({ name }) => name !== values.without) : [];
if (values.peers && values.without !== undefined && wanted.length === PEERS.length) {
  throw new Error(`--without takes ${PEERS.map(({ name }) => name).join(" or ")}`);
}
const peers = wanted.filter((kind) => Server.isInstalled(kind));
const missing = wanted.filter((kind) => !Server.isInstalled(kind));
for (const { name } of missing) console.log(`${name} is not installed: no figures of it`);

const scale = values.smoke ? SMOKE_SCALE : Number(values.scale);
if (values.write && scale !== 1) throw new Error("--write takes figures of full size only");
if (values.write && (values.only ?? values.profile) !== undefined) {
  throw new Error("--write goes with neither --only nor --profile");
}
// npm runs the script in the project's root.
const pathOf = (path?: string) => path && resolve(process.env["INIT_CWD"] ?? "", path);
const history = {
  keep: pathOf(values.keep),
  keepBuckets: pathOf(values["keep-buckets"]),
  only: values.only?.split(","),
  profile: pathOf(values.profile),
  prometheusData: pathOf(values["prometheus-data"]),
};
const cortexPath = pathOf(values.cortex);
const cortex = cortexPath ? cortexOf(cortexPath) : undefined;
const figures: Figure[] = [];
for (const program of chosen) {
  console.log(`\n=== ${program.name}: ${program.what}`);
  const table = new FigureTable();
  const others = watchOthers();
  const { baseline } = values;
  const seed = Number(values.seed);
  await program.run({ servers: [MUNINN, ...peers], table, scale, seed, baseline, cortex, history });
  const percent = others();
  figures.push(...table.figures);
  console.log(`other programs took ${format(percent)} % of the machine meanwhile`);
  if (values.write && table.figures.length > 0) record(program.name, table.figures, percent);
}

console.log("");
for (const { id, unit, budget, values: byServer } of figures) {
  const ours = byServer.get(MUNINN.name) ?? Number.NaN;
  const verdict = budget === undefined ? "" : ours <= budget ? "  within budget" : "  OVER BUDGET";
  const all = [...byServer]
    .sort(([a], [b]) => Number(b === MUNINN.name) - Number(a === MUNINN.name))
    .map(([server, value]) => `${server} ${format(value)}`)
    .join(" · ");
  console.log(
    `${id.padEnd(23)} ${all} ${unit}${budget === undefined ? "" : ` · budget ${format(budget)}`}${verdict}`,
  );
}

function record(program: string, measured: readonly Figure[], othersPercent: number): void {
  const model = cpus()[0]?.model.trim() ?? "unknown CPU";
  const page = withResults(readFileSync(PAGE, "utf8"), {
    program,
    figures: measured,
    peerVersions: new Map(
      [...peers, ...(cortex ? [cortex] : [])].map((kind) => [kind.name, Server.versionOf(kind)]),
    ),
    machine: `${cpus().length} × ${model}, ${Math.round(totalmem() / 2 ** 30)} GiB`,
    date: new Date().toISOString().slice(0, 10),
    othersPercent,
  });
  writeFileSync(PAGE, page);
  console.log(`written to ${PAGE}`);
}

/** Call the result once all servers have ended: what others took since, in percent of all cores. */
function watchOthers(): () => number {
  const othersSeconds = (): number => machineCpuSeconds() - ownCpuSeconds();
  const beganSeconds = othersSeconds();
  const beganMs = performance.now();
  return () => {
    const coreSeconds = ((performance.now() - beganMs) / 1000) * availableParallelism();
    return Math.max(0, (100 * (othersSeconds() - beganSeconds)) / coreSeconds);
  };
}
