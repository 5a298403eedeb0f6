/**
 * The public rule files run in a whole Muninn on virtual time, and in `promtool test rules`, on the same generated input.
 * After every evaluation they must have the same series, and the same labels and annotations of firing alerts.
 */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { parse, stringify } from "yaml";
import { temporaryFolder } from "../../../e2e/harness/folder.ts";
import { pollUntil } from "../../../e2e/harness/poll.ts";
import {
  Api,
  difference,
  type Labels,
  type MatrixResult,
  type Point,
} from "../../../e2e/harness/query.ts";
import { unlessInstalled } from "../../../e2e/harness/requirements.ts";
import { loadConfig } from "../../../src/config/load.ts";
import { mayWrite } from "../../../src/ruler/eval/rule-inputs.ts";
import { parseRuleFile } from "../../../src/ruler/rules/parse.ts";
import { during, newApp, portOf, push } from "../../app/app-fixture.ts";
import { RULE_FILES } from "../../testkit/corpora.ts";
import { wireSeries } from "../../testkit/remote-write.ts";
import { TestClock } from "../../testkit/test-clock.ts";
import { inputFor } from "./input.ts";

const SCRAPE_MS = 30_000;
const INTERVAL_MS = 120_000;
const INTERVAL = "2m";
/** promtool starts at time 0. The first three quarters outlast the usual `for: 15m`. */
const END_MS = 30 * 60_000;
const TOLERANCE = 1e-9;

interface Alert {
  readonly labels: Labels;
  readonly annotations: Labels;
  readonly state: string;
}

interface RuleStatus {
  readonly name: string;
  readonly health: string;
  readonly alerts?: readonly Alert[];
}

type Case = ReturnType<typeof caseOf>;

/** A file becomes one group: otherwise timing decides what a group reads of another. */
function caseOf(fileName: string) {
  const { groups } = parse(readFileSync(join(RULE_FILES.folder, fileName), "utf8"), {
    merge: true,
  }) as { groups: { labels?: Labels; rules: { alert?: string; labels?: Labels }[] }[] };
  const group = {
    name: "all",
    interval: INTERVAL,
    query_offset: "0s",
    rules: groups.flatMap(({ labels, rules }) =>
      rules.map((rule) => ({ ...rule, labels: { ...labels, ...rule.labels } })),
    ),
  };
  const parsed = parseRuleFile(Buffer.from(stringify({ groups: [group] })), { fileName });
  assert.ok(parsed.ok, fileName);
  const rules = parsed.value.flatMap((one) => one.rules);
  const input = inputFor(rules, END_MS / SCRAPE_MS + 1);
  const names = ["ALERTS", "ALERTS_FOR_STATE"].concat(
    rules.filter(({ kind }) => kind === "record").map(({ name }) => name),
  );
  const query = `{__name__=~"${names.join("|")}"}`;
  const [firing, failing] = [new Map<number, Alert[]>(), new Set<string>()];
  return { fileName, group, rules, input, query, firing, failing };
}

/** Each file has a tenant. Fills in `firing` and `failing`, and returns the written series of each. */
async function runMuninn(cases: readonly Case[]): Promise<MatrixResult[]> {
  const argv = [
    "-server.http-listen-address=127.0.0.1",
    "-server.http-listen-port=0",
    "-auth.multitenancy-enabled",
    `-querier.default-evaluation-interval=${INTERVAL}`,
  ];
  const loaded = await loadConfig({ argv, readFile: async () => "", env: {} });
  assert.ok("config" in loaded);
  const machine = { clock: new TestClock(-INTERVAL_MS / 2) };
  const { app, server, clock } = newApp({ config: loaded.config, machine });
  await during(clock, app.start());
  await using _running = { [Symbol.asyncDispose]: () => during(clock, app.stop()) };
  const url = `http://127.0.0.1:${portOf(server)}/prometheus`;
  for (const { fileName, group } of cases) {
    const response = await fetch(`${url}/config/v1/rules/ns`, {
      method: "POST",
      headers: { "x-scope-orgid": fileName },
      body: JSON.stringify({ ...group, align_evaluation_time_on_interval: true }),
    });
    assert.equal(response.status, 202, await response.text());
  }
  for (let timeMs = 0; timeMs <= END_MS; timeMs += INTERVAL_MS) {
    await clock.advance(timeMs - 1 - clock.nowMs());
    for (const { fileName, input } of cases) {
      const series = input.map(({ labels, values }) =>
        wireSeries(
          Object.entries(labels).sort(([a], [b]) => (a < b ? -1 : 1)),
          values
            .map((value, at) => [at * SCRAPE_MS, value] as const)
            .filter(([atMs]) => atMs > timeMs - INTERVAL_MS && atMs <= timeMs),
        ),
      );
      const { status, body } = await push(server, fileName, timeMs, series);
      assert.equal(status, 200, body);
    }
    await clock.advance(timeMs - clock.nowMs());
    // Queries run in real threads, so virtual time stands still until they are done.
    await pollUntil(`the evaluations at ${timeMs}`, 120_000, async () => {
      await clock.advance(0);
      const done = app.parts.ruler?.groups.filter(({ counts }) => counts.last?.timeMs === timeMs);
      return done?.length === cases.length ? true : undefined;
    });
    for (const { fileName, firing, failing } of cases) {
      const status = await new Api(url, fileName).get("rules");
      const rules = (status as { groups: { rules: RuleStatus[] }[] }).groups[0]?.rules ?? [];
      const alerts = rules.flatMap((rule) => rule.alerts ?? []);
      firing.set(
        timeMs,
        alerts.filter(({ state }) => state === "firing"),
      );
      for (const { name, health } of rules) if (health !== "ok") failing.add(name);
    }
  }
  const written: MatrixResult[] = [];
  const bounds = { startMs: 0, endMs: END_MS, stepMs: INTERVAL_MS };
  for (const { fileName, query } of cases)
    written.push(await during(clock, new Api(url, fileName).range(query, bounds)));
  return written;
}

/** Returns the failures of the rules that `isRun` selects. promtool checks Muninn's alerts, and is told to expect no series, so that it prints them. */
async function runPromtool(one: Case, isRun: (alert: string) => boolean): Promise<string[]> {
  const { input, query, firing } = one;
  const group = { ...one.group, rules: one.group.rules.filter(({ alert }) => isRun(alert ?? "")) };
  await using folder = await temporaryFolder("ruler-corpus");
  const alertNames = new Set(group.rules.flatMap(({ alert }) => alert ?? []));
  const unitTest = {
    interval: `${SCRAPE_MS}ms`,
    input_series: input.map(({ labels, values }) => ({
      series: `{${Object.entries(labels)
        .map(([name, value]) => `${name}=${JSON.stringify(value)}`)
        .join()}}`,
      values: values.join(" "),
    })),
    promql_expr_test: [...firing.keys()].map((timeMs) => ({
      expr: `${query} # at ${timeMs}`,
      eval_time: `${timeMs}ms`,
    })),
    alert_rule_test: [...firing].flatMap(([timeMs, alerts]) =>
      [...alertNames].map((alertname) => ({
        alertname,
        eval_time: `${timeMs}ms`,
        exp_alerts: alerts
          .filter(({ labels }) => labels["alertname"] === alertname)
          .map(({ labels, annotations }) => ({ exp_labels: labels, exp_annotations: annotations })),
      })),
    ),
  };
  const file = { rule_files: ["rules.yml"], evaluation_interval: INTERVAL, tests: [unitTest] };
  await writeFile(join(folder.path, "rules.yml"), JSON.stringify({ groups: [group] }));
  await writeFile(join(folder.path, "test.yml"), JSON.stringify(file));
  const options = { cwd: folder.path, maxBuffer: 1 << 28, timeout: 300_000 };
  const output = await new Promise<string>((resolve, reject) => {
    execFile("promtool", ["test", "rules", "test.yml"], options, (error, _stdout, stderr) =>
      error === null || error.code === 1 ? resolve(stderr) : reject(new Error(error.message)),
    );
  });
  return output
    .replace("FAILED:", "")
    .split(/^ {4}(?=\w)/m)
    .filter((failure) => failure.trim() !== "");
}

const PRINTED = /^expr: .* # at (\d+)",.*\n +exp: nil\n +got: (.*)/;

function seriesOf(failures: readonly string[]): MatrixResult["result"] {
  const samples = failures.flatMap((failure) => {
    const [, timeMs, got = ""] = PRINTED.exec(failure) ?? [];
    return [...got.matchAll(/\{((?:\w+="(?:[^"\\]|\\.)*"(?:, )?)+)\} ([^,]+)/g)].map(
      ([, labels = "", value = ""]) => ({ labels, point: [Number(timeMs) / 1000, value] as Point }),
    );
  });
  return [...Map.groupBy(samples, ({ labels }) => labels)].map(([labels, points]) => ({
    metric: Object.fromEntries(
      labels
        .matchAll(/(\w+)=("(?:[^"\\]|\\.)*")/g)
        .map(([, name, value = ""]) => [name, JSON.parse(value)]),
    ),
    values: points.map(({ point }) => point),
  }));
}

test("the public rule files give the same series and alerts as in Prometheus [slow]", {
  skip: RULE_FILES.skip || unlessInstalled("promtool"),
}, async (t) => {
  const cases = readdirSync(RULE_FILES.folder)
    .filter((name) => name.endsWith(".yaml"))
    .map(caseOf);
  const written = await runMuninn(cases);
  const problems: string[] = [];
  const counts = { rules: 0, withResults: 0, alerting: 0, fired: 0, failInBoth: 0, samples: 0 };
  for (const [at, one] of cases.entries()) {
    // promtool stops at a rule that fails, as some do where generated series collide.
    for (const name of one.failing) {
      const [failure = ""] = await runPromtool(one, (alert) => alert === name);
      if (failure.startsWith(`rule: ${name},`)) counts.failInBoth++;
      else problems.push(`${one.fileName}: ${name} fails only in Muninn`);
    }
    const failures = await runPromtool(one, (alert) => !one.failing.has(alert));
    for (const failure of failures.filter((text) => !PRINTED.test(text)))
      problems.push(`${one.fileName}: ${failure.slice(0, 3000)}`);
    const result = seriesOf(failures);
    const ours = written[at]?.result.filter(
      ({ metric }) => !one.failing.has(metric["alertname"] ?? ""),
    );
    const found = difference(
      { resultType: "matrix", result: ours ?? [] },
      { resultType: "matrix", result },
      TOLERANCE,
    );
    if (found !== undefined) problems.push(`${one.fileName}: ${found}`);
    counts.samples += result.flatMap(({ values }) => values).length;
    for (const rule of one.rules) {
      const own = result.filter(({ metric }) =>
        mayWrite(
          rule,
          Object.entries(metric).map(([name, value]) => ({ name, value })),
        ),
      );
      counts.rules++;
      if (own.length > 0) counts.withResults++;
      if (rule.kind === "alert") counts.alerting++;
      if (own.some(({ metric }) => metric["alertstate"] === "firing")) counts.fired++;
    }
  }
  t.diagnostic(JSON.stringify(counts));
  assert.deepEqual(problems, []);
  assert.ok(counts.withResults > 0.7 * counts.rules, "most rules return something");
  assert.ok(counts.fired > 0.5 * counts.alerting, "most alerts fire");
});
