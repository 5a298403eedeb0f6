/** Recording rules of one host each, with their writes. */
import assert from "node:assert/strict";
import { delay } from "../../e2e/harness/poll.ts";
import { timesPeers } from "../figure.ts";
import { buildLoad, SEED } from "../loadgen/load.ts";
import { mixedSeries, SERIES_PER_TARGET } from "../loadgen/mixed-profile.ts";
import { send } from "../loadgen/sender.ts";
import { cpuStopwatch } from "../process-usage.ts";
import { baselineOf, withPrometheusOnly } from "../servers/kinds.ts";
import { Server } from "../servers/server.ts";
import { type BenchContext, type BenchProgram, scaled } from "./program.ts";
import { afterEvaluations, install } from "./rules.ts";

const TARGETS = 40;
const EVALUATIONS = { warming: 25, warm: 20 };

const CPU = {
  id: "small-rule-cpu",
  what: "CPU of a recording rule over one host, with its write",
  unit: "ms",
  budgetBeside: timesPeers({ Baseline: 0.4 }),
};

export const smallRules: BenchProgram = {
  name: "small-rules",
  what: "80 recording rules of one host each: CPU beside Prometheus",
  async run({ servers, table, scale, baseline }: BenchContext) {
    const targets = scaled(TARGETS, scale, 2);
    const rules = Array.from({ length: targets }, (_, target) => rulesOf(target)).flat();
    const kinds = withPrometheusOnly(servers, []);
    if (baseline !== undefined) kinds.push(baselineOf(baseline));
    // The load reaches into the future, so every window lies within it, and no push has to run meanwhile.
    const load = buildLoad({
      profile: `mixed:${targets * SERIES_PER_TARGET}`,
      rounds: 60,
      samplesPerSeries: 20,
      endMs: Date.now() + 4 * 60_000,
    });
    await using stack = new AsyncDisposableStack();
    const started: Server[] = [];
    for (const kind of kinds) {
      const server = stack.use(await Server.start(kind));
      await send(load, { url: server.writeUrl, tenant: kind.tenant, inStep: true });
      started.push(server);
    }
    // The servers run side by side, because a shared machine's speed changes within seconds.
    await Promise.all(
      started.map(async (server) => {
        await install(server, { name: "bench", interval: "1s", query_offset: "0s", rules });
        await afterEvaluations(server, 1, undefined);
        await delay(1000 * scaled(EVALUATIONS.warming, scale, 1));
        const before = await evaluationsOf(server);
        const used = cpuStopwatch([server.pid]);
        await delay(1000 * scaled(EVALUATIONS.warm, scale, 2));
        const cpuMs = used();
        table.add(server.kind.name, CPU, cpuMs / ((await evaluationsOf(server)) - before));
        const answer = await server.api.instant("instance:busy:rate5m", Date.now());
        assert.equal(answer.result.length, targets, `series that ${server.kind.name} recorded`);
        await afterEvaluations(server, 1, undefined);
      }),
    );
  },
};

function rulesOf(target: number): object[] {
  const instance = new Map(mixedSeries(target * SERIES_PER_TARGET, SEED).labels).get("instance");
  const rate = (more: string): string =>
    `rate(node_cpu_seconds_total{instance="${instance}"${more}}[5m])`;
  return [
    { record: "instance_mode:cpu:rate5m", expr: `sum by (instance, mode) (${rate("")})` },
    { record: "instance:busy:rate5m", expr: `avg by (instance) (${rate(',mode!="idle"')})` },
  ];
}

async function evaluationsOf({ url }: Server): Promise<number> {
  const text = await (await fetch(`${url}/metrics`)).text();
  const found = /^(?:cortex_)?prometheus_rule_evaluations_total\{.*\} (\S+)$/m.exec(text);
  assert.ok(found !== null, "evaluations are counted");
  return Number(found[1]);
}
