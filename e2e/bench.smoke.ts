/** Every benchmark program at a size of seconds, as it is run by hand, so that none rots. Its figures mean nothing. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { test } from "node:test";

const MAIN = join(import.meta.dirname, "../bench/main.ts");
const TIMEOUT_MS = 300_000;

function run(...args: readonly string[]): { status: number | null; output: string } {
  const { status, stdout, stderr } = spawnSync(process.execPath, [MAIN, ...args], {
    encoding: "utf8",
    timeout: TIMEOUT_MS,
  });
  return { status, output: stdout + stderr };
}

const ROWS: Readonly<Record<string, readonly string[]>> = {
  ingest: ["ingest-cpu", "ingest-rate", "wal-bytes"],
  senders: ["senders-cpu", "senders-busiest-thread"],
  "cluster-size": ["cluster-cpu-3", "cluster-cpu-growth"],
  "ordinary-load": ["ordinary-members", "ordinary-p99", "ordinary-cpu-4", "ordinary-idle"],
  "three-replicas": ["three-ingest", "three-queries"],
  "wal-sync": ["wal-sync-cpu"],
  "ha-pair": ["ha-pair-cpu", "ha-pair-memory", "ha-failover-missing"],
  "remote-write-2": ["remote-write-2-cpu"],
  otlp: ["otlp-cpu", "otlp-json-cpu"],
  "histogram-ingest": ["histogram-ingest-cpu", "histogram-memory"],
  "histogram-query": ["histogram-query-cpu"],
  auth: ["auth-flood"],
  policy: ["policy-small", "policy-large"],
  paced: ["paced-cpu", "paced-p99"],
  "new-series": ["new-series-cpu", "memory-per-series"],
  start: ["start-cpu", "start-query-cpu", "version-cpu"],
  memory: ["memory-empty", "memory-burst", "memory-after"],
  "idle-tenants": ["idle-tenant-memory"],
  capacity: ["capacity-long", "capacity-long-memory"],
  "full-member": ["full-member-series", "full-member-memory"],
  "small-day": ["small-day-memory"],
  "soak-512": ["soak-512-memory", "soak-512-push"],
  "soak-2048": ["soak-2048-memory"],
  "push-bodies": ["push-bodies-memory", "push-bodies-other"],
  outage: ["outage-lost"],
  "tight-cuts": ["tight-ordinary", "tight-long", "tight-many", "tight-churn", "tight-tenants"],
  "hostile-reads": ["hostile-reads-memory", "hostile-reads-slow-max"],
  "hostile-reads-full": ["hostile-reads-full-memory"],
  "hostile-reads-gib": ["hostile-reads-gib-memory"],
  "rule-memory": ["rule-memory-peak", "rule-store-cpu"],
  restart: ["restart"],
  "query-24h": ["query-24h-cpu", "query-24h-p50"],
  "write-latency-under-query": ["push-p99", "push-p99-under-query"],
  "gossip-convergence": ["gossip-change-p50", "gossip-packets", "gossip-bytes", "gossip-death"],
  isolation: ["stall-values", "values-cpu", "stall-series-20", "stall-push"],
  "isolation-tenants": ["stall-metrics", "stall-pages"],
  "cardinality-page": ["page-series", "stall-page-growth", "page-usage"],
  "usage-tracking": ["usage-share"],
  "ring-lookup": ["ring-lookup", "ring-placement"],
  replication: ["replication-cpu", "replica-bytes", "replication-p99"],
  repair: ["repair-time", "repair-bytes", "repair-p99-ratio"],
  recovery: ["recovery", "recovery-cpu"],
  blocks: ["block-bytes"],
  cut: ["cut-cpu", "cut-time", "push-p99-under-cut"],
  queries: ["query-rate-cpu", "query-series-cpu", "query-month-cpu", "query-peak-memory"],
  "small-queries": ["small-cpu", "small-cold-cpu"],
  "wide-queries": ["wide-cpu", "wide-resident"],
  "many-series": ["many-rate", "many-rate-blocks", "many-resident"],
  "many-series-million": ["million-all"],
  "many-series-replicas": ["replicas-rate"],
  "store-gateway": ["gateway-cold-gets", "gateway-warm-gets"],
  frontend: ["frontend-cold", "frontend-warm", "dashboard-rate"],
  "frontend-hop": ["hop-querier", "hop-cpu"],
  shards: ["shards-whole", "shards", "shards-apart"],
  rules: ["rules-cpu"],
  "small-rules": ["small-rule-cpu"],
  "rule-groups": ["rule-groups-missed", "rule-groups-late", "rule-groups-p99-ratio"],
  "no-rules": ["no-rules-cpu", "no-rules-memory"],
  "bucket-copy": ["copy-speed-1m", "copy-memory-1m", "copy-memory-100k-long"],
  compaction: ["merge-speed", "merge-memory", "copies-cpu"],
  import: ["import-time", "import-memory"],
  move: ["move-read-speed", "move-read-day-memory", "move-export-memory"],
  "move-million": ["move-million-read-memory", "move-million-export-speed"],
};

/** These run as one, to share their data. */
const HISTORY_ROWS: Readonly<Record<string, readonly string[]>> = {
  "history-smooth": ["smooth-cpu"],
  "history-rough": ["rough-topk"],
  "history-cold": ["cold-one"],
  "history-panels": ["panels-budget"],
  "history-histograms": ["native-quantile"],
  "history-members": ["members-cpu"],
  "history-year": ["year-one", "year-cold-one"],
  "history-year-rough": ["year-rough-one"],
  "history-s3": ["s3-year-requests", "s3-month-cpu-time"],
  "history-bytes": ["bytes-smooth-raw", "bytes-rough-copy"],
  "history-recorded": [],
  "history-compaction": ["copy-month-cpu", "copy-wide-memory"],
};

for (const [program, rows] of Object.entries({
  ...ROWS,
  history: Object.values(HISTORY_ROWS).flat(),
})) {
  test(`bench ${program}`, () => {
    const { status, output } = run(program, "--smoke");
    assert.equal(status, 0, output);
    for (const row of rows) assert.match(output, new RegExp(`^${row} +Muninn [0-9.]+`, "m"));
  });
}

test("the list of programs is the one above", () => {
  const { status, output } = run();
  assert.equal(status, 0, output);
  const listed = [...output.matchAll(/^ {2}(\S+) /gm)].map(([, name]) => name);
  assert.deepEqual(
    new Set(listed),
    new Set([...Object.keys({ ...ROWS, ...HISTORY_ROWS }), "history", "all"]),
  );
  assert.equal(run("nothing-like-that").status, 1);
});
