/**
 * Compares our templates with promtool's: the recorded ones, those of the rule files in RULE_FILES,
 * and `--runs` random ones from `--seed`. `--record` rewrites the results in recorded.json, where a
 * new case is added with any result.
 */
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { homedir, tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { SeededRandom } from "../../../src/base/random.ts";
import { formatLabels } from "../../../src/model/labels.ts";
import { unquote } from "../../../src/promql/syntax/go-text.ts";
import { Chance } from "../../fuzz/chance.ts";
import { randomTemplate } from "../../fuzz/template-generate.ts";
import { RULE_FILES } from "../../testkit/corpora.ts";
import { ALERT_NAME, CONTEXT, expanded, HISTOGRAM_NOTATION, SERIES } from "./context.ts";
import { corpusTemplates } from "./corpus.ts";
import recorded from "./recorded.json" with { type: "json" };

const { values } = parseArgs({
  options: {
    promtool: { type: "string", default: join(homedir(), ".cache/muninn/peers/bin/promtool") },
    runs: { type: "string", default: "2000" },
    seed: { type: "string", default: "1" },
    record: { type: "boolean", default: false },
  },
});

/** Runs promtool on one alert that has each template as an annotation. */
function promtool(verb: "check" | "test", templates: Iterable<[number, string]>): string {
  const folder = mkdtempSync(join(tmpdir(), "muninn-templates-"));
  const annotations = Object.fromEntries(Array.from(templates, ([i, text]) => [`t${i}`, text]));
  const rules = { groups: [{ name: "g", rules: [{ alert: ALERT_NAME, expr: "m", annotations }] }] };
  const test = {
    external_labels: Object.fromEntries(CONTEXT.externalLabels.map((one) => [one.name, one.value])),
    external_url: CONTEXT.externalUrl,
    input_series: SERIES.map(({ labels, value }) => ({
      series: formatLabels(labels),
      values: typeof value === "number" ? String(value) : HISTOGRAM_NOTATION,
    })),
    // No alert is expected, so promtool prints the one it got.
    alert_rule_test: [{ eval_time: `${CONTEXT.timeMs}ms`, alertname: ALERT_NAME }],
  };
  try {
    writeFileSync(join(folder, "check"), JSON.stringify(rules));
    writeFileSync(join(folder, "test"), JSON.stringify({ rule_files: ["check"], tests: [test] }));
    const options = { cwd: folder, encoding: "utf8", maxBuffer: 1 << 28 } as const;
    const { stdout, stderr, error } = spawnSync(values.promtool, [verb, "rules", verb], options);
    if (error !== undefined) throw error;
    return stdout + stderr;
  } finally {
    rmSync(folder, { recursive: true });
  }
}

function theirResults(templates: readonly string[]): string[] {
  const results = templates.map(() => "");
  const valid = new Map(templates.entries());
  for (const [, index, error] of promtool("check", valid).matchAll(/annotation "t(\d+)": (.*)/g)) {
    results[Number(index)] =
      `<error expanding template: error parsing template __alert_${ALERT_NAME}: ${error}>`;
    valid.delete(Number(index));
  }
  const output = promtool("test", valid);
  if (!output.includes("Annotations:")) throw new Error(output);
  for (const [, index, text = ""] of output.matchAll(/\bt(\d+)=("(?:[^"\\]|\\.)*")/g)) {
    results[Number(index)] = (unquote(text) ?? "").toWellFormed();
  }
  return results;
}

const cases = Object.keys(recorded);
if (values.record) {
  const results = theirResults(cases);
  const json = JSON.stringify(
    Object.fromEntries(cases.map((text, i) => [text, results[i]])),
    null,
    2,
  );
  writeFileSync(join(import.meta.dirname, "recorded.json"), `${json}\n`);
}
const chance = new Chance(new SeededRandom(Number(values.seed)), []);
const templates = cases.concat(
  RULE_FILES.skip ? [] : corpusTemplates(),
  Array.from({ length: Number(values.runs) }, () => randomTemplate(chance)),
);
const counts = { equal: 0, differentError: 0, different: 0 };
for (const [index, theirs] of theirResults(templates).entries()) {
  const template = templates[index] ?? "";
  const ours = await expanded(template);
  const bothFail = [ours, theirs].every((text) => text.startsWith("<error expanding"));
  const verdict = ours === theirs ? "equal" : bothFail ? "differentError" : "different";
  counts[verdict]++;
  if (verdict !== "equal") console.log(JSON.stringify({ verdict, template, ours, theirs }));
}
console.log(JSON.stringify(counts));
process.exitCode = counts.different > 0 ? 1 : 0;
