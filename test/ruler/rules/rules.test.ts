import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { parse } from "yaml";
import {
  type ParsedRules,
  parseNamespaceFile,
  parseNamespaces,
  parseRuleFile,
  parseRuleGroup,
} from "../../../src/ruler/rules/parse.ts";
import {
  printNamespaces,
  printRuleGroup,
  printTenantNamespaces,
} from "../../../src/ruler/rules/print.ts";
import { groupProblems } from "../../../src/ruler/rules/validate.ts";

function valueOf<Value>(parsed: ParsedRules<Value>): Value {
  assert.ok(parsed.ok, parsed.ok ? "" : parsed.problems.join("\n"));
  return parsed.value;
}

function problemsOf(parsed: ParsedRules<unknown>): string {
  assert.ok(!parsed.ok);
  return parsed.problems.join("\n");
}

const FULL = `name: full
interval: 1m30s
evaluation_delay: 2m
query_offset: 2m
limit: 10
rules:
    - record: job:up:sum
      expr: |
          sum by (job) (
            up
          )
    - alert: Down
      expr: up == 0
      for: 5m
      keep_firing_for: 1d
      labels:
          code: "007"
      annotations:
          summary: '{{ $labels.job }} is down'
labels:
    team: a
source_tenants:
    - x
    - z
align_evaluation_time_on_interval: true
`;

test("a group with every key prints as it was read", () => {
  const group = valueOf(parseRuleGroup(FULL));
  assert.equal(group.intervalMs, 90_000);
  assert.equal(group.rules[0]?.expr, "sum by (job) (\n  up\n)\n");
  assert.equal(printRuleGroup(group), FULL);
  const namespaces = [{ name: "a/b", groups: [group] }];
  assert.deepEqual(valueOf(parseNamespaces(printNamespaces(namespaces))), namespaces);
  assert.deepEqual(valueOf(parseNamespaces(printNamespaces([]))), []);
  assert.deepEqual(parse(printTenantNamespaces("1", namespaces)), { 1: { "a/b": [parse(FULL)] } });
});

test("values that look like numbers or booleans keep their text", () => {
  const texts = ["007", "1.10", "0x1F", "1e3", "True", "no", "2024-01-01", ".inf", "1_000"];
  for (const text of texts) {
    const group = valueOf(
      parseRuleGroup(
        `{name: ${text}, rules: [{alert: a, expr: 1.0, labels: {${text}: ${text}, z: ~}}]}`,
      ),
    );
    assert.equal(group.name, text);
    assert.equal(group.rules[0]?.expr, "1.0");
    assert.deepEqual(group.rules[0].labels, [
      { name: text, value: text },
      { name: "z", value: "" },
    ]);
  }
});

test("any text survives printing, for YAML 1.1 and 1.2 readers [slow]", async () => {
  const pieces = [
    " ",
    "\n",
    "\t",
    "\r",
    ":",
    "#",
    "-",
    "'",
    '"',
    "\\",
    "a",
    "1",
    ".",
    "e",
    "{{",
    "|",
    "<<",
    "null",
    "y",
    "\u00a0",
    "\u2028",
    "\u0085",
    "😀",
    "---",
    "k".repeat(1100),
  ];
  const texts = fc.array(fc.constantFrom(...pieces), { maxLength: 5 }).map((all) => all.join(""));
  const base = valueOf(parseRuleGroup(FULL));
  const property = fc.property(texts, texts, (name, value) => {
    const namespaces = [{ name, groups: [{ ...base, name: value, labels: [{ name, value }] }] }];
    const printed = printNamespaces(namespaces);
    assert.deepEqual(valueOf(parseNamespaces(printed)), namespaces);
    assert.equal(parse(printed, { version: "1.1", merge: false })[name][0].name, value);
  });
  await fc.assert(property, { seed: 1, numRuns: 300 });
});

test("anchors, aliases and merge keys are expanded", () => {
  const [group] = valueOf(
    parseRuleFile(`groups:
- name: g
  rules:
  - &base {alert: A, expr: up, for: 1m, labels: &labels {team: a, severity: page}}
  - <<: *base
    alert: B
    labels: {severity: ticket, <<: [*labels]}
`),
  );
  assert.deepEqual(group?.rules[1], {
    kind: "alert",
    name: "B",
    expr: "up",
    forMs: 60_000,
    keepFiringForMs: 0,
    labels: [
      { name: "severity", value: "ticket" },
      { name: "team", value: "a" },
    ],
    annotations: [],
  });
});

test("expansion and nesting are bounded", () => {
  const levels = Array.from({ length: 40 }, (_, i) => `a${i + 1}: &a${i + 1} [*a${i}, *a${i}]`);
  assert.match(problemsOf(parseRuleFile(`a0: &a0 x\n${levels.join("\n")}`)), /aliases expanded/);
  assert.match(problemsOf(parseRuleGroup("]\n".repeat(60_000))), /more than 100000 tokens/);
  assert.match(problemsOf(parseRuleFile("groups: &a [*a]")), /no anchor &a/);
  assert.match(problemsOf(parseRuleFile("[".repeat(100_000))), /nested more than/);
  assert.match(problemsOf(parseRuleFile(`${"- ".repeat(100)}x`)), /nested more than/);
  assert.match(
    problemsOf(parseRuleFile(`groups: [${"1,".repeat(500)}]`)),
    /and \d+ more problems$/,
  );
});

test("line ends, byte order marks and encodings do not matter", () => {
  const expected = valueOf(parseRuleGroup(FULL));
  for (const input of [
    FULL.replaceAll("\n", "\r"),
    FULL.replaceAll("\n", "\r\n"),
    `\ufeff${FULL}`,
    Buffer.from(`\ufeff${FULL}`),
    Buffer.from(`\ufeff${FULL}`, "utf16le"),
    `---\n${FULL}---\n`,
  ]) {
    assert.deepEqual(valueOf(parseRuleGroup(input)), expected);
  }
  const latin1 = Buffer.from(FULL.replace("down", "défaillant"), "latin1");
  assert.match(problemsOf(parseRuleGroup(latin1)), /^19:\d+: the file is not valid UTF-8/);
});

test("what Go's parser accepts beyond the specification loads too [slow]", () => {
  const rule = (annotations: string): string =>
    `- alert: A\n  expr: |\n    up # "x\n  annotations: ${annotations}\n`;
  for (const [annotations, value] of [
    ['\n    d: "one\n    two\n\nthree"', "one two\nthree"],
    ["\n    d: 'it''s\n  \\'", "it's \\"],
    [String.raw`{d: "it\'s \\'"}#comment`, "it's \\'"],
    ['{\n  d: "a\nb",\n\n}', "a b"],
  ] as const) {
    const text = `name: g\nrules:\n${rule(annotations).repeat(50)}`;
    const { rules } = valueOf(parseRuleGroup(text));
    assert.equal(rules.length, 50);
    assert.deepEqual(
      [rules[49]?.expr, rules[49]?.annotations],
      ['up # "x\n', [{ name: "d", value }]],
    );
    const line = text.split("\n").length;
    assert.match(problemsOf(parseRuleGroup(`${text}- {x: y}`)), new RegExp(`^${line}:4: `));
  }
  assert.match(problemsOf(parseRuleGroup('name: "g\nrules: [a')), /^\d:\d+: .*Missing closing/);
  assert.match(problemsOf(parseRuleGroup("rules: [a\nname: g\n---\n")), /not valid YAML/);
});

test("a no-break space or a tab is named", () => {
  assert.match(
    problemsOf(parseRuleGroup(FULL.replace("for: 5m", "for:\u00a05m"))),
    /^14:11: a no-break/,
  );
  assert.match(
    problemsOf(parseRuleGroup(FULL.replace("    team", "\tteam"))),
    /indented with a tab/,
  );
  const parsed = parseRuleGroup(FULL.replace("team: a", "team: a\u00a0"));
  assert.match(parsed.ok ? parsed.warnings.join() : "", /^21:12: a no-break space/);
});

test("problems name the place, group, rule and cause", () => {
  const down = 'group "full", rule 2 ("Down")';
  for (const [from, to, expected] of [
    ["up == 0", "up ==", `f:13:13: ${down}: could not parse expression: 1:6: parse error`],
    ["for: 5m", "for: 5", `f:14:12: ${down}: for must be a duration`],
    ["for: 5m", "fro: 5m", `f:14:7: ${down}: unknown key "fro"; did you mean for?`],
    ["for: 5m", "record: x", `f:12:7: ${down}: only one of`],
    ["for: 5m", "expr: x", 'f:14:7: the key "expr" is in the same mapping twice'],
    ["code:", "__name__:", `f:17:21: ${down}: invalid label name "__name__"`],
    ["'{{ $labels.job }} is down'", "{{ $value }}", "f:19:21: a key must be a text; quote"],
    [
      "alert: Down",
      "record: d",
      'f:19:11: group "full", rule 2 ("d"): invalid field \'annotations\'',
    ],
    ["job:up:sum", "up{}", 'f:7:15: group "full", rule 1 ("up{}"): the name of a recording'],
    [
      "$labels.job",
      "$label.job",
      `f:19:20: ${down}: annotation "summary": template: __alert_Down:1: undefined variable "$label"`,
    ],
    ["limit: 10", "limit: many", 'f:5:8: group "full": limit must be a whole number'],
    ["limit: 10", "concurrency: 2", 'f:5:1: group "full": unknown key "concurrency"; a group can'],
    ["query_offset: 2m", "query_offset: 1m", 'f:3:19: group "full": query_offset and evaluation_'],
    ["name: full", "name: ''", 'f:1:7: group "": the group\'s name must not be empty'],
  ] as const) {
    const problems = problemsOf(parseRuleGroup(FULL.replace(from, to), { fileName: "f" }));
    assert.equal(problems.slice(0, expected.length), expected);
  }
  assert.match(problemsOf(parseRuleGroup("name: a")), /group "a": the group has no rules/);
  assert.match(problemsOf(parseRuleGroup("groups: []")), /without a groups key/);
  assert.match(problemsOf(parseRuleFile("groups: [{name: a}, {name: a}]")), /repeated/);
  assert.match(problemsOf(parseRuleFile("groups: []\n---\ngroups: []")), /^3:1: only one YAML/);
});

test("the legacy scheme restricts names", () => {
  const group = valueOf(
    parseRuleGroup("{name: g, rules: [{record: a.b, expr: up, labels: {c.d: e}}]}"),
  );
  assert.deepEqual(groupProblems(group, { nameValidationScheme: "legacy" }), [
    'group "g", rule 1 ("a.b"): invalid label name "c.d"',
    'group "g", rule 1 ("a.b"): invalid recording rule name (name_validation_scheme is legacy)',
  ]);
});

test("a mimirtool file may have several namespaces", () => {
  const parsed = parseNamespaceFile("namespace: a\ngroups: []\n---\ngroups: [{name: g}]", "file");
  assert.deepEqual(
    valueOf(parsed).map(({ name, groups }) => [name, groups.length]),
    [
      ["a", 0],
      ["file", 1],
    ],
  );
  assert.deepEqual(valueOf(parseRuleFile("# nothing yet\n")), []);
});

test("a negative limit is none, as in Prometheus", () => {
  assert.equal(valueOf(parseRuleGroup(FULL.replace("limit: 10", "limit: -1"))).limit, 0);
});

test("a character that only Go reads as a line end is refused where that changes the value", () => {
  const annotated = (value: string) =>
    parseRuleGroup(`name: g\nrules:\n- alert: A\n  expr: up\n  annotations:\n    a: ${value}\n`);
  for (const value of ["'x\u2028      y'", "|\n      x\n      y\u2029    z: z", '"x\u0085y"']) {
    const expected = /\d+:\d+.* U\+(2028|2029|0085) .* write it as \\u\1 in double quotes/;
    assert.match(problemsOf(annotated(value)), expected);
  }
  for (const value of ['"x\u2028y"', "'x\u2028y'", '"x\\u2028y"'])
    assert.deepEqual(valueOf(annotated(value)).rules[0], valueOf(annotated('"x\\Ly"')).rules[0]);
});

test("the keys of Thanos and mimirtool are accepted with a warning, and not stored", () => {
  const keys = "partial_response_strategy: WARN\nremote_write:\n- url: http://other/push\n";
  const parsed = parseRuleGroup(keys + FULL);
  assert.equal(printRuleGroup(valueOf(parsed)), FULL);
  assert.deepEqual(parsed.ok && parsed.warnings.map((text) => text.split(" is ignored")[0]), [
    '1:28: group "full": partial_response_strategy',
    '3:1: group "full": remote_write',
  ]);
  const file = "groups:\n- name: g\n  partial_response_strategy: abort\n";
  assert.equal(valueOf(parseRuleFile(file))[0]?.name, "g");
  const empty = parseRuleGroup(`partial_response_strategy: ""\nremote_write: []\n${FULL}`);
  assert.deepEqual(empty.ok && empty.warnings, []);
  assert.match(
    problemsOf(parseRuleFile(file.replace("abort", "ignore"))),
    /^3:30: group "g": partial_response_strategy must be abort or warn, not "ignore"$/,
  );
});
