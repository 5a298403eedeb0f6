import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { parseRuleFile } from "../../../src/ruler/rules/parse.ts";
import type { RuleGroup } from "../../../src/ruler/rules/types.ts";
import { RULE_FILES } from "../../testkit/corpora.ts";

export function corpusGroups(): RuleGroup[] {
  return readdirSync(RULE_FILES.folder)
    .filter((name) => name.endsWith(".yaml"))
    .flatMap((fileName) => {
      const parsed = parseRuleFile(readFileSync(join(RULE_FILES.folder, fileName)), { fileName });
      assert.ok(parsed.ok, parsed.ok ? "" : parsed.problems.join("\n"));
      return parsed.value;
    });
}

export function corpusTemplates(): string[] {
  const texts = corpusGroups()
    .flatMap(({ rules }) => rules)
    .filter(({ kind }) => kind === "alert")
    .flatMap(({ labels, annotations }) => labels.concat(annotations).map(({ value }) => value));
  return [...new Set(texts)].filter((text) => text.includes("{{"));
}
