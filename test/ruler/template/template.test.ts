import assert from "node:assert/strict";
import { test } from "node:test";
import { parseNamespaces } from "../../../src/ruler/rules/parse.ts";
import { printNamespaces } from "../../../src/ruler/rules/print.ts";
import { compileTemplate, templateProblem } from "../../../src/ruler/template/template.ts";
import { RULE_FILES } from "../../testkit/corpora.ts";
import { CONTEXT, expanded } from "./context.ts";
import { corpusGroups, corpusTemplates } from "./corpus.ts";
import recorded from "./recorded.json" with { type: "json" };

test("templates give the results and errors recorded from promtool", async () => {
  for (const [template, expected] of Object.entries(recorded)) {
    assert.equal(await expanded(template), expected, template);
  }
});

test("functions that promtool 3.5 lacks or cannot run", async () => {
  for (const [template, expected] of [
    ["{{ externalURL }} {{ pathPrefix }}", "http://example.org/prefix /prefix"],
    ["{{ now }} {{ now | toTime }}", "60 1970-01-01 00:01:00 +0000 UTC"],
    ["{{ toDuration 3661.5 }} {{ (toDuration 90).Minutes }}", "1h1m1.5s 1.5"],
    ['{{ ((toTime 3600).Add (parseDuration "-30m" | toDuration)).Unix }}', "1800"],
    ['{{ urlQueryEscape "a b&c=é" }}', "a+b%26c%3D%C3%A9"],
  ] as const) {
    assert.equal(await expanded(template), expected);
  }
});

test("a text without actions is a constant", async () => {
  assert.equal(compileTemplate("A", "page }} {").constant, "page }} {");
  assert.equal(compileTemplate("A", "{{ 1 }}").constant, undefined);
  assert.equal(await expanded("page"), "page");
});

test("a failed query becomes the text of the template", async () => {
  const { text, error } = await compileTemplate("A", '{{ query "up" }}').expand({
    ...CONTEXT,
    query: () => Promise.reject(new Error("no quorum")),
  });
  assert.match(error ?? "", /at <query "up">: error calling query: no quorum$/);
  assert.equal(text, `<error expanding template: ${error}>`);
});

test("each different query runs once, up to a limit", async () => {
  const asked: string[] = [];
  const query = (expr: string): Promise<[]> => {
    asked.push(expr);
    return Promise.resolve([]);
  };
  const twice = '{{ range 3 }}{{ . }}{{ query "a" }}{{ query "b" }}{{ end }}';
  assert.equal(await expanded(twice, { query }), "0[][]1[][]2[][]");
  assert.deepEqual(asked.splice(0), ["a", "b"]);
  const many = "{{ range 1000 }}{{ query (print .) }}{{ end }}";
  assert.match(await expanded(many, { query }), /more than 100 different queries/);
  assert.equal(asked.length, 100);
});

test("steps, depth and sizes are bounded [slow]", async () => {
  const doubled = (times: number, step: string): string =>
    `{{ $x := "aa" }}{{ range ${times} }}{{ $x = ${step} }}{{ end }}`;
  for (const [template, expected] of [
    ["{{ range 9000000000 }}{{ end }}", /more than 500000 steps/],
    ['{{ define "t" }}{{ template "t" }}{{ end }}{{ template "t" }}', /maximum template depth/],
    [`{{ range 1000 }}${"x".repeat(1000)}{{ end }}`, /longer than 262144/],
    [doubled(64, "print $x $x"), /longer than 262144/],
    [`${doubled(64, "args $x $x")}{{ $x }}`, /longer than 262144/],
    [doubled(1000, "args $x"), /nested more than 100/],
    [doubled(9, 'reReplaceAll "" $x $x'), /longer than 262144|steps/],
    [`${doubled(14, "print $x $x")}{{ reReplaceAll "a*b|a" "" $x }}`, /steps/],
    ['{{ printf "%999999d%999999d" 1 1 }}', /longer than 262144/],
    ['{{ printf "%.999999f" 1.0 }}', /longer than 262144/],
    ['{{ match "(a{1000}){1000}" "" }}', /too large/],
    [`{{ ${"(".repeat(5000)}1${")".repeat(5000)} }}`, /nested more than 400/],
    ["{{ if 1 }}".repeat(5000), /nested more than 400/],
    [`{{ 1 }}${" ".repeat(300_000)}`, /template is longer than/],
  ] as const) {
    const text = await expanded(template);
    assert.match(text, expected);
    assert.ok(text.length < 1100);
  }
  const deepest = `{{ ${"(print ".repeat(399)}1${")".repeat(399)} }}`;
  assert.equal(templateProblem("A", deepest), undefined);
  assert.equal(await expanded(deepest), "1");
});

test("the public rule files load, print and expand [slow]", { skip: RULE_FILES.skip }, async () => {
  const namespaces = [{ name: "all", groups: corpusGroups() }].flatMap(({ groups }) =>
    groups.map((group, index) => ({ name: String(1000 + index), groups: [group] })),
  );
  assert.deepEqual(parseNamespaces(printNamespaces(namespaces)), {
    ok: true,
    value: namespaces,
    warnings: [],
  });
  const templates = corpusTemplates();
  assert.ok(templates.length > 100);
  // Every query has a result, so that `first` succeeds.
  const query = () => Promise.resolve([CONTEXT.sample]);
  for (const template of templates) {
    assert.doesNotMatch(await expanded(template, { query }), /<error|\{\{ \$labels/, template);
  }
});
