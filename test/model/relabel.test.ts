import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import { temporaryFolder } from "../../e2e/harness/folder.ts";
import { unlessInstalled } from "../../e2e/harness/requirements.ts";
import type { MetricRelabelConfig } from "../../src/model/limits.ts";
import { compileRelabel, relabelProblems } from "../../src/model/relabel.ts";

const LABELS = { a: "foo", b: "bar", c: "baz", same: "foo", word: "Straße ΟΔΟΣ" };

/** A rule, and how it changes LABELS: "" removes a label, and undefined drops the series. */
const CASES: readonly (readonly [MetricRelabelConfig, Record<string, string> | undefined])[] = [
  [{ source_labels: ["a", "b"], target_label: "d" }, { d: "foo;bar" }],
  [{ source_labels: ["a", "none", "b"], separator: "-", target_label: "a" }, { a: "foo--bar" }],
  [{ target_label: "d", replacement: "fixed" }, { d: "fixed" }],
  [{ source_labels: ["none"], target_label: "a" }, { a: "" }],
  [{ source_labels: ["a"], regex: "o+", target_label: "d", replacement: "x" }, {}],
  [{ source_labels: ["a"], regex: "f|foo", target_label: "d", replacement: "$0" }, { d: "foo" }],
  [
    {
      source_labels: ["a"],
      regex: "(f)(?P<rest>.*)",
      target_label: "x_$1",
      replacement: `$rest \${1}x $1x $$1 $7 $`,
    },
    { x_f: "oo fx  $1  $" },
  ],
  [{ source_labels: ["none"], target_label: "$1", replacement: "x" }, {}],
  [{ action: "keep", source_labels: ["a"], regex: "fo" }, undefined],
  [{ action: "keep", source_labels: ["a"], regex: "(?i)FO+" }, {}],
  [{ action: "drop", source_labels: ["a", "b"], regex: "foo;.*" }, undefined],
  [{ action: "drop", source_labels: ["a"], regex: "" }, {}],
  [{ action: "keepequal", source_labels: ["a"], target_label: "same" }, {}],
  [{ action: "keepequal", source_labels: ["a"], target_label: "b" }, undefined],
  [{ action: "dropequal", source_labels: ["a"], target_label: "same" }, undefined],
  [{ action: "dropequal", source_labels: ["a"], target_label: "none" }, {}],
  [{ action: "hashmod", source_labels: ["c"], target_label: "d", modulus: 1000 }, { d: "976" }],
  [
    { action: "labelmap", regex: "(a|b)", replacement: "x_$1" },
    { x_a: "foo", x_b: "bar" },
  ],
  [
    { action: "labeldrop", regex: "a|s.*" },
    { a: "", same: "" },
  ],
  [
    { action: "labelkeep", regex: ".|__.*" },
    { same: "", word: "" },
  ],
  [{ action: "lowercase", source_labels: ["word"], target_label: "d" }, { d: "straße οδοσ" }],
  [{ action: "uppercase", source_labels: ["word"], target_label: "d" }, { d: "STRAßE ΟΔΟΣ" }],
];

function changed(changes: Record<string, string> | undefined): object | undefined {
  const all = Object.entries({ ...LABELS, ...changes });
  return changes && Object.fromEntries(all.filter(([, value]) => value !== ""));
}

test("every action [slow]", () => {
  for (const [rule, changes] of CASES) {
    assert.deepEqual(relabelProblems([rule], "legacy"), []);
    const labels = new Map(Object.entries(LABELS));
    const isKept = compileRelabel([rule], "legacy")(labels);
    const found = isKept ? Object.fromEntries(labels) : undefined;
    assert.deepEqual(found, changed(changes), JSON.stringify(rule));
  }
});

test("Prometheus agrees with those cases [slow]", {
  skip: unlessInstalled("promtool"),
}, async () => {
  await using folder = await temporaryFolder("relabel");
  // One target for each case, which promtool lists after relabelling and never contacts.
  const results = CASES.map(async ([rule], index) => {
    const file = join(folder.path, `${index}.yaml`);
    const targets = [{ targets: ["127.0.0.1:1"], labels: LABELS }];
    const job = { job_name: "j", static_configs: targets, relabel_configs: [rule] };
    await writeFile(file, JSON.stringify({ scrape_configs: [job] }));
    const words = ["check", "service-discovery", "--timeout=1s", file, "j"];
    const { stdout } = await promisify(execFile)("promtool", words);
    const [{ labels }] = JSON.parse(stdout) as [{ labels: Record<string, string> | null }];
    const own = Object.entries(labels ?? {}).filter(
      ([name]) => !/^(?:__|job$|instance$)/.test(name),
    );
    return own.length === 0 ? undefined : Object.fromEntries(own);
  });
  assert.deepEqual(
    await Promise.all(results),
    CASES.map(([, changes]) => changed(changes)),
  );
});

test("a rule that cannot run or cannot do what it says is named", () => {
  const rules: MetricRelabelConfig[] = [
    { action: "labeldrop", regex: "a", source_labels: ["a"], replacement: "x" },
    { action: "drop", regex: "a)(b" },
    { source_labels: ["a"] },
    { action: "hashmod", target_label: "a" },
    { action: "keep", regex: "a" },
    { action: "drop", source_labels: ["a,b"] },
    { target_label: "a.b" },
  ];
  const problems = relabelProblems(rules, "legacy");
  assert.equal(problems[0], "rule 1: the action labeldrop does not take source_labels");
  assert.match(problems[1] ?? "", /^rule 2: regex: /);
  assert.deepEqual(problems.slice(2), [
    "rule 3: the action replace needs target_label",
    "rule 4: the action hashmod needs modulus",
    "rule 5: the action keep needs source_labels for its regex",
    'rule 6: source_labels: "a,b" is not a label name',
    'rule 7: target_label "a.b" is not a label name',
  ]);
  assert.deepEqual(relabelProblems(rules.slice(5), "utf8"), [
    'rule 1: source_labels: "a,b" is not a label name',
  ]);
});
