import assert from "node:assert/strict";
import { dirname } from "node:path";
import { test } from "node:test";
import { tool } from "../../../src/cli/tool/tool.ts";
import { UndiciClient } from "../../../src/sys/http-client.ts";
import { SystemClock } from "../../../src/sys/system-clock.ts";
import { MemoryFileSystem } from "../../testkit/memory-file-system.ts";
import { caseList, fires } from "./case-list.ts";
import { CASES } from "./cases.ts";

async function run(files: Record<string, string>, ...words: readonly string[]) {
  const fileSystem = new MemoryFileSystem();
  for (const [name, content] of Object.entries(files)) {
    await fileSystem.makeDirectory(dirname(`/r/${name}`));
    await fileSystem.writeFileAtomic(`/r/${name}`, Buffer.from(content));
  }
  const [out, err]: [string[], string[]] = [[], []];
  const status = await tool(["rules", "test", "/r/test.yml", ...words], {
    clock: new SystemClock(),
    http: new UndiciClient(),
    fileSystem,
    env: {},
    out: (line) => void out.push(line),
    err: (line) => void err.push(line),
  });
  return { status, out: out.join("\n"), err: err.join("\n"), fileSystem };
}

test("the verdicts are promtool's [slow]", async () => {
  const wrong: string[] = [];
  for (const { name, passes, files, flags } of CASES) {
    const { status, out } = await run(files, ...flags);
    if (status !== (passes ? 0 : 1)) wrong.push(`${name}: ${out}`);
  }
  assert.deepEqual(wrong, []);
});

test("unlike in promtool, a template's query has the group's offset", async () => {
  const annotations = { t: '{{ $value }} {{ query "time()" | first | value }}' };
  const rules = [{ alert: "A", expr: "vector(time())", annotations }];
  const { cases, add } = caseList();
  const groups = [{ name: "g", query_offset: "1m", rules }];
  add("offset", true, { groups }, fires("3m", [{}, { t: "120 120" }]));
  const { status, out } = await run(cases[0]?.files ?? {});
  assert.equal(status, 0, out);
});

test("unlike in promtool, a run fails if it leaves out rules or tests nothing", async () => {
  for (const [text, flags, expected] of [
    ["rule_files: [none.yml]\ntests: [{}]", [], /no rule file matches "none.yml"/],
    ["rule_files: ['no/*']\ntests: [{}]", [], /no rule file matches "no\/\*"/],
    ["", [], /the file has no tests/],
    ["tests: [{name: a}]", ["--run=b"], /no test matches --run/],
    ["tests: [{name: a}, {name: b}]", ["--run=a", "--run=b", "--run=c"], /2 tests\n.*--run=c$/m],
  ] as const) {
    const { status, out } = await run({ "test.yml": text }, ...flags);
    assert.equal(status, 1);
    assert.match(out, expected);
  }
  const typo = await run({ "test.yml": "tests: [{alert_rule_test: [{alertname: A}]}]" });
  assert.match(typo.err, /no rule file has the alert "A"/);
});

const MANIFEST = `kind: PrometheusRule
metadata: {name: m}
spec:
  groups:
  - name: g
    partial_response_strategy: warn
    rules:
    - {alert: A, expr: up == 0, annotations: {text: "<down>"}}
`;
const FAILING = `rule_files: [rules.yml]
tests:
- name: first
  input_series: [{series: 'up{job="a"}', values: 1 0}]
  alert_rule_test:
  - {alertname: A, eval_time: 1m, exp_alerts: [{exp_labels: {job: a}}]}
  promql_expr_test:
  - {expr: up, eval_time: 0s, exp_samples: [{labels: 'up{job="a"}', value: 2}]}
- input_series: [{series: up, values: 1 + 1}]
- name: good
`;

test("failures name their line and the difference, also in JUnit XML", async () => {
  const files = { "test.yml": FAILING, "rules.yml": MANIFEST, "good.yml": "tests: [{}]" };
  const words = ["/r/absent.yml", "/r/good.yml", "--junit=/r/out.xml"];
  const { status, out, fileSystem } = await run(files, ...words);
  assert.equal(status, 1);
  assert.equal(
    out.replace(/ENOENT.*/, "ENOENT"),
    `Test "first" failed:
/r/test.yml:6:5: alert "A" at 1m:
  missing:    labels {alertname="A", job="a"} annotations {}
  unexpected: labels {alertname="A", job="a"} annotations {text="<down>"}
/r/test.yml:8:5: expr "up" at 0s:
  missing:    up{job="a"} 2
  unexpected: up{job="a"} 1
Test "unnamed#1" failed:
/r/test.yml:9:18: input series: "+" is not a value such as 1, 1x5, 0+2x5, _ or stale
FAILED /r/test.yml: 2 of 3 tests
/r/absent.yml: ENOENT
FAILED /r/absent.yml: no test could run
SUCCESS /r/good.yml: 1 test`,
  );
  const xml = Buffer.from(await fileSystem.readFile("/r/out.xml")).toString();
  assert.match(xml, /<testsuite name="\/r\/test.yml" tests="3" failures="2" errors="0">/);
  assert.match(xml, /<testcase name="first"><failure>[^<]*&#60;down&#62;[^<]*<\/failure>/);
  assert.match(xml, /<testsuite name="\/r\/absent.yml" tests="1" failures="0" errors="1">/);
});

test("--debug prints the series, which begin at start_timestamp", async () => {
  const text = `tests:
- start_timestamp: 2021-01-01T00:00:00Z
  input_series: [{series: m, values: 1 stale 3}]
  promql_expr_test: [{expr: time(), eval_time: 1m, exp_samples: [{value: 1609459260}]}]`;
  const { status, err } = await run({ "test.yml": text }, "--debug");
  assert.match(err, /^m 1@1609459200 stale@1609459260$/m);
  assert.equal(status, 0);
});

test("series that promtool ignores are warned of, and values are made only as far as needed", async () => {
  const file = (values: string) => ({
    "test.yml": `tests: [{input_series: [{series: m, values: ${values}}, {series: n, values: 1}]}]`,
  });
  assert.match((await run(file('"1\\n"'))).err, /test.yml:1:25: .* series after this .* ignored/);
  assert.equal((await run(file("1x99999999999"))).status, 0);
});
