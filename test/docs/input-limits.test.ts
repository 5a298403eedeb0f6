import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { inputLimitsPage } from "../../tools/docs/input-limits.ts";

test("the table of input limits has the program's figures (node tools/generate-docs.ts)", () => {
  const page = new URL("../../docs/reference/input-limits.md", import.meta.url);
  assert.equal(readFileSync(page, "utf8"), inputLimitsPage());
});
