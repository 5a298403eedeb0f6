/** One rule group over 100,000 series, evaluated by Muninn's ruler and by Prometheus. */
import assert from "node:assert/strict";
import { appendFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { pollUntil } from "../../e2e/harness/poll.ts";
import type { GroupStatus } from "../../src/query/rules-service.ts";
import { timesPeers } from "../figure.ts";
import { buildLoad } from "../loadgen/load.ts";
import { send } from "../loadgen/sender.ts";
import { LATENCY_BOUNDS } from "../loadgen/value.ts";
import { withPrometheusOnly } from "../servers/kinds.ts";
import { Server } from "../servers/server.ts";
import { expectSeries } from "./checks.ts";
import { type BenchContext, type BenchProgram, scaled } from "./program.ts";

const CPU = {
  id: "rules-cpu",
  what: "CPU per evaluation of 8 rules that read 100,000 series and record 10,000",
  unit: "CPU ms",
  budgetBeside: timesPeers({ Prometheus: 0.5 }),
};
const DURATION = { id: "rules-duration", what: "Duration of the last evaluation", unit: "ms" };

/** As in the common mixins: mostly aggregations, one rule that keeps every series, and alerts that are quiet. */
const RULES = [
  { record: "job:m:rate5m", expr: "sum by (job) (rate(m[5m]))" },
  { record: "instance:m:rate5m", expr: 'rate(m{job=~"job-[0-4]"}[5m])' },
  { record: "namespace:g:avg", expr: "avg by (namespace, container) (g)" },
  { record: "job_le:h:rate5m", expr: "sum by (job, le) (rate(h_bucket[5m]))" },
  { record: "job:h:p99", expr: "histogram_quantile(0.99, job_le:h:rate5m)" },
  { alert: "Negative", expr: "min_over_time(g[5m]) < -1e18", for: "5m" },
  { alert: "Restarting", expr: "resets(m[5m]) > 100", for: "5m" },
  {
    alert: "Busy",
    expr: "job:m:rate5m >= 0",
    annotations: { summary: "{{ $labels.job }} has {{ $value | humanize }} requests a second" },
  },
];
const WARM_UP_EVALUATIONS = 2;
const POLL_MS = 200;

export const rules: BenchProgram = {
  name: "rules",
  what: "recording and alerting rules over 100,000 series: CPU beside Prometheus",
  async run({ servers, table, scale }: BenchContext) {
    const each = scaled(40_000, scale, 400);
    const histograms = Math.round(each / 2 / LATENCY_BOUNDS.length);
    const evaluations = scaled(5, Math.sqrt(scale), 2);
    const interval = `${scaled(7000, Math.sqrt(scale), 500)}ms`;
    let expected: readonly number[] | undefined;
    for (const kind of withPrometheusOnly(servers, [])) {
      const load = buildLoad({
        profile: `m:${each},g:${each},h:${histograms}`,
        rounds: 32,
        samplesPerSeries: 32,
        endMs: Date.now() + 3 * 60_000,
      });
      await using server = await Server.start(kind);
      await send(load, { url: server.writeUrl, tenant: kind.tenant });
      await expectSeries(server, load);
      // The load reaches into the future, so every window lies within it, and no push has to run meanwhile.
      await install(server, { name: "bench", interval, query_offset: "0s", rules: RULES });
      let group = await afterEvaluations(server, WARM_UP_EVALUATIONS, undefined);
      const before = server.cpuSeconds();
      group = await afterEvaluations(server, evaluations, group);
      const cpuMs = (1000 * (server.cpuSeconds() - before)) / evaluations;
      const counts = await recordedCounts(server);
      expected ??= counts;
      assert.deepEqual(counts, expected, `series that ${kind.name} recorded`);
      table.add(kind.name, CPU, cpuMs);
      table.add(kind.name, DURATION, 1000 * group.evaluationTime);
    }
  },
};

export async function install(server: Server, group: object): Promise<void> {
  if (server.kind.tenant !== undefined) {
    const response = await fetch(`${server.url}/prometheus/config/v1/rules/bench`, {
      method: "POST",
      headers: { "x-scope-orgid": server.kind.tenant ?? "" },
      body: JSON.stringify(group),
    });
    assert.equal(response.status, 202, await response.text());
    return;
  }
  await writeFile(join(server.folder, "rules.yml"), JSON.stringify({ groups: [group] }));
  await appendFile(join(server.folder, "prometheus.yml"), "rule_files: [rules.yml]\n");
  process.kill(server.pid, "SIGHUP");
}

/** Both servers change a group's `lastEvaluation` when an evaluation ends. */
export async function afterEvaluations(
  server: Server,
  count: number,
  since: GroupStatus | undefined,
): Promise<GroupStatus> {
  const seen = new Set<string>();
  const probe = async (): Promise<GroupStatus | undefined> => {
    const [group] = ((await server.api.get("rules")) as { groups: GroupStatus[] }).groups;
    if (group === undefined || Date.parse(group.lastEvaluation) <= 0) return undefined;
    if (group.lastEvaluation !== since?.lastEvaluation) seen.add(group.lastEvaluation);
    return seen.size >= count ? group : undefined;
  };
  const group = await pollUntil(`${count} evaluations`, 120_000, probe, POLL_MS);
  for (const { name, health, lastError } of group.rules) {
    assert.equal(health, "ok", `${name} in ${server.kind.name}: ${lastError}`);
  }
  return group;
}

async function recordedCounts(server: Server): Promise<number[]> {
  const counts: number[] = [];
  for (const name of [...RULES.flatMap(({ record }) => record ?? []), "ALERTS"]) {
    const answer = await server.api.instant(`count(${name})`, Date.now());
    assert.ok(answer.resultType === "vector" && answer.result.length === 1, `${name} is recorded`);
    counts.push(Number(answer.result[0]?.value[1]));
  }
  return counts;
}
