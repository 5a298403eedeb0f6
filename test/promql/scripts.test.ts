/** Runs PromQL scripts in this process: our own, one per topic, and Prometheus' where they are at hand. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import path from "node:path";
import test from "node:test";
import { PROMQL_SCRIPTS } from "../testkit/corpora.ts";
import { parseScript } from "./script.ts";
import { type Report, runScript } from "./script-runner.ts";

/** Answers in them were given by Prometheus 3.5.3, or follow from what its documentation says. */
const OWN = new URL("./scripts/", import.meta.url).pathname;
const UPSTREAM = PROMQL_SCRIPTS.folder;

for (const file of readdirSync(OWN).filter((name) => name.endsWith(".test"))) {
  test(`script ${file}`, () => {
    const reports = run(path.join(OWN, file), file.includes("delayed"));
    assert.ok(reports.length > 0, "a script evaluates something");
    assert.equal(problemsOf(reports).join("\n"), "");
  });
}

test("Prometheus' scripts", { skip: PROMQL_SCRIPTS.skip }, async (t) => {
  for (const file of readdirSync(UPSTREAM).filter((name) => name.endsWith(".test"))) {
    await t.test(file, () => {
      assert.equal(problemsOf(run(path.join(UPSTREAM, file), true)).join("\n"), "");
    });
  }
});

function run(file: string, delayedNameRemoval: boolean): Report[] {
  const reports: Report[] = [];
  const commands = parseScript(readFileSync(file, "utf8"));
  runScript(commands, { delayedNameRemoval }, (report) => reports.push(report));
  return reports;
}

function problemsOf(reports: readonly Report[]): string[] {
  return reports.flatMap(({ command, problem }) =>
    problem === undefined ? [] : `line ${command.line}: ${command.expr}\n    ${problem}`,
  );
}
