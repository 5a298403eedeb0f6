/** 10,000 small groups in 1,000 tenants at 1 m: no evaluation may be missed, nor pushes delayed. */
import assert from "node:assert/strict";
import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { temporaryFolder } from "../../e2e/harness/folder.ts";
import { delay, pollUntil } from "../../e2e/harness/poll.ts";
import { Api } from "../../e2e/harness/query.ts";
import { mapConcurrently } from "../../src/base/map-concurrently.ts";
import { buildLoad } from "../loadgen/load.ts";
import { quantile, send } from "../loadgen/sender.ts";
import { MUNINN } from "../servers/kinds.ts";
import { Server } from "../servers/server.ts";
import { type BenchContext, type BenchProgram, scaled } from "./program.ts";

const SAMPLES_PER_SECOND = 50_000;
/** Each round of the pushes takes half a second. */
const PUSHED_SERIES = SAMPLES_PER_SECOND / 2;
const GROUPS_PER_TENANT = 10;

const MISSED = {
  id: "rule-groups-missed",
  what: "Missed evaluations of 10,000 groups of 2 rules in 1,000 tenants at 1 m",
  unit: "evaluations",
  budget: 0,
};
const LATE = {
  id: "rule-groups-late",
  what: "Evaluations that were made, or still due, an interval after their time",
  unit: "evaluations",
  budget: 0,
};
const ALONE = {
  id: "rule-groups-p99-alone",
  what: "Push latency at 50,000 samples/s without rules, p99",
  unit: "ms",
};
const UNDER = { id: "rule-groups-p99", what: "The same with those groups, p99", unit: "ms" };
const RATIO = {
  id: "rule-groups-p99-ratio",
  what: "Push p99 with those groups ÷ without them",
  unit: "×",
  budget: 2,
};
const CPU = { id: "rule-groups-cpu", what: "Additional CPU with those groups", unit: "cores" };

export const ruleGroups: BenchProgram = {
  name: "rule-groups",
  what: "10,000 small rule groups in 1,000 tenants: missed evaluations, and p99 of pushes",
  async run({ table, scale }: BenchContext) {
    const tenants = Array.from({ length: scaled(1000, scale, 2) }, (_, at) => `tenant-${at}`);
    const intervalSeconds = scaled(60, scale, 2);
    // Half an interval without rules, then a whole one with them.
    const [warmUp, alone, under] = [scaled(6, scale, 2), intervalSeconds, 2 * intervalSeconds];
    const endMs = Date.now();
    const rounds = warmUp + alone + under;
    const pushes = buildLoad({ profile: `mixed:${PUSHED_SERIES}`, rounds, endMs });
    const ruled = buildLoad({ profile: "m:50,g:50", rounds: 20, samplesPerSeries: 20, endMs });
    await using folder = await temporaryFolder("bench-rules");
    await using server = await Server.start({
      ...MUNINN,
      arguments: async (...place) => [
        ...(await MUNINN.arguments(...place)),
        "-distributor.remote-timeout=1m",
        "-ruler-storage.backend=local",
        `-ruler-storage.local.directory=${folder.path}`,
        `-ruler.poll-interval=${Math.min(5, intervalSeconds / 2)}s`,
      ],
    });
    const url = server.writeUrl;
    await mapConcurrently(tenants, 8, (tenant) => send(ruled, { url, tenant }));
    const push = async (from: number, to: number): Promise<{ p99Ms: number; cores: number }> => {
      const before = server.cpuSeconds();
      const options = { url, tenant: MUNINN.tenant, samplesPerSecond: SAMPLES_PER_SECOND };
      const { latenciesMs, durationSeconds } = await send(pushes, { ...options, from, to });
      const cores = (server.cpuSeconds() - before) / durationSeconds;
      return { p99Ms: quantile(latenciesMs, 0.99), cores };
    };
    await push(0, warmUp);
    const without = await push(warmUp, warmUp + alone);

    for (const tenant of tenants) {
      await mkdir(join(folder.path, tenant));
      await writeFile(join(folder.path, tenant, "rules.yaml"), ruleFile(intervalSeconds));
    }
    const last = new Api(`${server.url}/prometheus`, tenants.at(-1));
    await pollUntil("the rules to be loaded", 60_000, async () => {
      const { groups } = (await last.get("rules")) as { groups: unknown[] };
      return groups.length === GROUPS_PER_TENANT || undefined;
    });
    await delay(intervalSeconds * 500);
    const withRules = await push(warmUp + alone, rounds);

    const nowSeconds = Date.now() / 1000;
    const text = await (await fetch(`${server.url}/metrics`)).text();
    const lastSeconds = valuesOf(text, `${GROUP}_last_evaluation_timestamp_seconds`);
    assert.equal(lastSeconds.length, tenants.length * GROUPS_PER_TENANT, "groups that run");
    assert.equal(sumOf(text, "cortex_prometheus_rule_evaluation_failures_total"), 0, "failures");
    const recorded = await last.instant('count({__name__=~"job:m:rate5m:.+"})', Date.now());
    assert.ok(recorded.resultType === "vector" && recorded.result.length === 1, "recorded series");
    // The counters do not have evaluations that are still waiting.
    const overdue = lastSeconds.filter((seconds) => nowSeconds - seconds > 2 * intervalSeconds);
    const late = sumOf(text, "muninn_ruler_group_iterations_late_total") + overdue.length;
    table.add(MUNINN.name, MISSED, sumOf(text, `${GROUP}_iterations_missed_total`));
    table.add(MUNINN.name, LATE, late);
    table.add(MUNINN.name, ALONE, without.p99Ms);
    table.add(MUNINN.name, UNDER, withRules.p99Ms);
    table.add(MUNINN.name, RATIO, withRules.p99Ms / without.p99Ms);
    table.add(MUNINN.name, CPU, withRules.cores - without.cores);
  },
};

const GROUP = "cortex_prometheus_rule_group";

function ruleFile(intervalSeconds: number): string {
  const groups = Array.from({ length: GROUPS_PER_TENANT }, (_, at) => ({
    name: `group-${at}`,
    interval: `${intervalSeconds}s`,
    rules: [
      { record: `job:m:rate5m:${at}`, expr: `sum by (job) (rate(m{job="job-${at}"}[5m]))` },
      { alert: `Negative${at}`, expr: `g{job="job-${at}"} < -1e18`, for: "5m" },
    ],
  }));
  return JSON.stringify({ groups });
}

function valuesOf(metrics: string, name: string): number[] {
  const lines = metrics.split("\n").filter((line) => line.startsWith(`${name}{`));
  assert.ok(lines.length > 0, `${name} is exported`);
  return lines.map((line) => Number(line.slice(line.lastIndexOf(" ") + 1)));
}

function sumOf(metrics: string, name: string): number {
  return valuesOf(metrics, name).reduce((sum, value) => sum + value, 0);
}
