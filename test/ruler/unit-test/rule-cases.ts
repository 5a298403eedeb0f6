/** Alerts, groups, files and flags. */
import { stringify } from "yaml";
import { type Case, caseList, fires, gives } from "./case-list.ts";

const { cases, add, text } = caseList();
export const RULE_CASES: readonly Case[] = cases;

// Alerts.
const down = { series: { 'up{job="a"}': "1 0 0 0 1 1 1 1" } };
const alert = (more: object = {}) => ({
  ...down,
  rules: [{ alert: "A", expr: "up == 0", ...more }],
});
const A: [object] = [{ job: "a" }];
add(
  "an alert starts and ends",
  true,
  alert(),
  fires("0s"),
  fires("1m", A),
  fires("3m59s", A),
  fires("4m"),
);
add("for", true, alert({ for: "2m" }), fires("2m59s"), fires("3m", A));
add("a pending alert does not count", false, alert({ for: "2m" }), fires("2m", A));
add("an unexpected alert", false, alert(), fires("1m"));
add("keep_firing_for", true, alert({ keep_firing_for: "2m" }), fires("5m", A), fires("6m"));
add(
  "ALERTS and ALERTS_FOR_STATE",
  true,
  alert({ for: "1m" }),
  gives("ALERTS", "1m", { 'ALERTS{alertname="A",alertstate="pending",job="a"}': 1 }),
  gives("ALERTS", "2m", { 'ALERTS{alertname="A",alertstate="firing",job="a"}': 1 }),
  gives("ALERTS_FOR_STATE", "3m", { 'ALERTS_FOR_STATE{alertname="A",job="a"}': 60 }),
  gives('{__name__=~"ALERTS.*"}', "4m"),
);
add(
  "an alert fires again",
  true,
  { ...alert({ for: "1m" }), series: { 'up{job="a"}': "0 0 1 0 0" } },
  fires("1m", A),
  fires("3m"),
  fires("4m", A),
);
add(
  "a long evaluation interval",
  true,
  { rules: [{ alert: "A", expr: "vector(1)", for: "2d" }], file: { evaluation_interval: "1d" } },
  fires("47h"),
  fires("2d", [{}]),
);
add(
  "absent fires at the start",
  true,
  { rules: [{ alert: "A", expr: "absent(m)" }] },
  fires("0s", [{}]),
);
add("an unknown alert does not fire", true, down, fires("1m"));
add("alertname is required", false, alert(), { eval_time: "0s", exp_alerts: [] });
add("alertname overrides exp_labels", true, alert(), fires("1m", [{ job: "a", alertname: "B" }]));
add("annotations are compared", false, alert({ annotations: { a: "x" } }), fires("1m", A));
add(
  "an empty annotation counts",
  true,
  alert({ annotations: { a: "{{ $labels.no }}" } }),
  fires("1m", [{ job: "a" }, { a: "" }]),
);
add(
  "an empty expected label counts",
  false,
  alert({ labels: { a: "" } }),
  fires("1m", [{ job: "a", a: "" }]),
);
add(
  "templates",
  true,
  {
    ...alert({
      labels: { n: "{{ $value }}" },
      annotations: {
        a: '{{ $externalLabels.c }} {{ $externalURL }} {{ query "time()" | first | value }}',
      },
    }),
    test: { external_labels: { c: "eu" }, external_url: "http://p/x" },
  },
  fires("2m", [{ job: "a", n: 0 }, { a: "eu http://p/x 120" }]),
);
add(
  "a failing template is no failure",
  true,
  alert({ annotations: { a: '{{ query "m" | first }}' } }),
  fires("0s"),
  gives("count(ALERTS)", "1m", { "": 1 }),
);
add(
  "a label that changes restarts for",
  true,
  {
    series: { m: "1+1x9" },
    rules: [{ alert: "A", expr: "m", for: "1m", labels: { v: "{{ $value }}" } }],
  },
  fires("5m"),
);
const twice = { ...down, groups: ["g", "h"].map((name) => ({ name, rules: alert().rules })) };
add("equal alerts of two groups", true, twice, fires("1m", A, A));
add("equal alerts count twice", false, twice, fires("1m", A));
add(
  "equal alerts of one group",
  true,
  { ...down, rules: [...alert().rules, ...alert().rules] },
  fires("1m", A, A),
  fires("4m"),
);
const two = { 'm{a="1"}': "1", 'm{a="2"}': "2" };
add("alerts with equal labels", false, {
  series: two,
  rules: [{ alert: "A", expr: "m", labels: { a: "x" } }],
});

// Groups.
const group = (more: object, rule: object = { record: "r", expr: "m" }) => ({
  groups: [{ name: "g", rules: [rule], ...more }],
});
add(
  "a recorded series ends at once",
  true,
  {
    series: { m: "1 0" },
    rules: [
      { record: "r", expr: "m > 0" },
      { record: "s", expr: "r + 1" },
    ],
  },
  gives("s", "0s", { s: 2 }),
  gives("s", "1m"),
);
add(
  "a rule reads a later one late",
  true,
  {
    rules: [
      { record: "s", expr: "r" },
      { record: "r", expr: "time()" },
    ],
  },
  gives("s", "2m", { s: 60 }),
);
add(
  "a group's interval is ignored",
  true,
  { series: { m: "0+1x9" }, ...group({ interval: "1h" }) },
  gives("r", "2m", { r: 2 }),
);
add(
  "a group's labels",
  true,
  {
    series: { 'm{a="b"}': "1" },
    ...group({ labels: { a: "g", c: "g" } }, { record: "r", expr: "m", labels: { c: "r" } }),
  },
  gives("r", "0s", { 'r{a="g",c="r"}': 1 }),
);
add(
  "query_offset",
  true,
  { series: { m: "0+1x9" }, ...group({ query_offset: "2m" }) },
  gives("r", "5m", { r: 3 }),
  gives("timestamp(r)", "5m", { "": 180 }),
);
add(
  "query_offset before the start",
  true,
  group({ query_offset: "2m" }, { record: "r", expr: "time()" }),
  gives("r", "0s", { r: -120 }),
);
add(
  "query_offset of an alert",
  true,
  {
    ...down,
    ...group({ query_offset: "1m" }, { alert: "A", expr: "up == 0" }),
  },
  fires("1m"),
  fires("2m", [{ job: "a" }]),
  gives("ALERTS_FOR_STATE", "2m", { 'ALERTS_FOR_STATE{alertname="A",job="a"}': 120 }),
);
add("within the limit", true, { series: two, ...group({ limit: 2 }) });
add("over the limit", false, { series: two, ...group({ limit: 1 }) });
add("alerts over the limit", false, {
  series: two,
  ...group({ limit: 1 }, { alert: "A", expr: "m" }),
});
add("a rule that fails", false, { series: two, rules: [{ record: "r", expr: "m + on () m" }] });
add("a rule that fails after the last case", true, {
  series: { ...two, 'm{a="2"}': "_ 2" },
  rules: [{ record: "r", expr: "m + on () m" }],
});
const records = (...exprs: string[]) => ({ rules: exprs.map((expr) => ({ record: "r", expr })) });
add("two rules record one value", true, records("1", "1"), gives("r", "1m", { r: 1 }));
add("two rules record different values", false, records("1", "2"));
add("a rule records another value of an input", false, { series: { r: "1" }, ...records("2") });
add(
  "a series moves to an earlier rule",
  true,
  records("vector(time()) > 0", "vector(time()) == 0"),
  gives("r", "1m", { r: 60 }),
);
add(
  "a series moves to a later rule",
  false,
  records("vector(time()) == 0", "vector(time()) > 0"),
  gives("r", "1m", { r: 60 }),
);
const chain = [
  { name: "b", rules: [{ record: "s", expr: "r" }] },
  { name: "a", ...records("time()") },
];
add(
  "group_eval_order",
  true,
  { groups: chain, file: { group_eval_order: ["a", "b"] } },
  gives("s", "1m", { s: 60 }),
);
add(
  "the reverse order",
  true,
  { groups: chain, file: { group_eval_order: ["b", "a"] } },
  gives("s", "1m", { s: 0 }),
);
add("a group twice in the order", false, { file: { group_eval_order: ["g", "g"] } });

// Files and flags.
const recorded = gives("r", "0s", { r: 1 });
const nested = { "d1/x.yml": stringify({ groups: [{ name: "g", ...records("1") }] }) };
add("patterns", true, { files: nested, file: { rule_files: ["./[b-d]?/*.yml"] } }, recorded);
add(
  "a pattern that excludes",
  false,
  { files: nested, file: { rule_files: ["[^d]1/*.yml"] } },
  recorded,
);
add("a malformed pattern", false, { file: { rule_files: ["[a"] } });
add("a folder as a rule file", false, { files: nested, file: { rule_files: ["d1"] } });
add(
  "a file listed twice",
  true,
  { ...alert(), file: { rule_files: ["rules.yml", "r*.yml"] } },
  fires("1m", A),
);
add("invalid rules", false, records("1 +"));
const owned = { rules: [{ record: "r", expr: "1", owner: "x" }] };
add("an unknown key in rules", false, owned, recorded);
add("--ignore-unknown-fields", true, { ...owned, flags: ["--ignore-unknown-fields"] }, recorded);
add("an unknown key in a test", false, {
  test: { owner: "x" },
  flags: ["--ignore-unknown-fields"],
});
add("--run leaves a test out", true, {
  file: { tests: [{ name: "wrong", promql_expr_test: [recorded] }, { name: "right" }] },
  flags: ["--run=^r"],
});
add(
  "--run selects a test",
  false,
  { test: { name: "wrong" }, flags: ["--run=^w", "--run=ron"] },
  recorded,
);
add("a time without a unit", false, {}, gives("m", "60"));
text("not YAML", false, "tests: [");
text("a second document", true, "tests: [{}]\n---\nunknown: 1\n");
text(
  "an empty item expects an alert",
  true,
  "rule_files: [rules.yml]\ntests:\n- alert_rule_test:\n  - alertname: A\n    exp_alerts:\n    -\n",
);
text(
  "anchors",
  true,
  "tests:\n- &a {input_series: [{series: m, values: 1}]}\n- <<: *a\n  promql_expr_test: [{expr: m, eval_time: 0, exp_samples: [{labels: m, value: 1}]}]\n",
);
