/** Runs PromQL scripts in this process: our own, one per topic, and Prometheus' where they are at hand. */
import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import path from "node:path";
import test from "node:test";
import { PROMQL_SCRIPTS } from "../testkit/corpora.ts";
import { type EngineSettings, type Report, runScript } from "./script-runner.ts";
import { readScript, upstreamScripts } from "./upstream-scripts.ts";

/** Answers in them were given by Prometheus 3.5.3, or follow from the rules of 3.14. */
const OWN = new URL("./scripts/", import.meta.url).pathname;

for (const [isPacked, storage] of [
  [false, ""],
  [true, " over a lossless copy"],
] as const) {
  for (const file of readdirSync(OWN).filter((name) => name.endsWith(".test"))) {
    test(`script ${file}${storage}`, () => {
      const delayedNameRemoval = file.includes("delayed");
      const reports = run(path.join(OWN, file), { delayedNameRemoval, isPacked });
      assert.ok(reports.length > 0, "a script evaluates something");
      assert.equal(problemsOf(reports).join("\n"), "");
    });
  }

  test(`Prometheus' scripts${storage} [slow]`, { skip: PROMQL_SCRIPTS.skip }, async (t) => {
    for (const file of upstreamScripts()) {
      await t.test(path.basename(file), () => {
        assert.equal(problemsOf(run(file, { delayedNameRemoval: true, isPacked })).join("\n"), "");
      });
    }
  });
}

function run(file: string, settings: EngineSettings): Report[] {
  const reports: Report[] = [];
  runScript(readScript(file), settings, (report) => reports.push(report));
  return reports;
}

function problemsOf(reports: readonly Report[]): string[] {
  return reports.flatMap(({ command, problem }) =>
    problem === undefined ? [] : `line ${command.line}: ${command.expr}\n    ${problem}`,
  );
}
