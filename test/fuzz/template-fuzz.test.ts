import assert from "node:assert/strict";
import { test } from "node:test";
import { TemplateTarget } from "./template-target.ts";

test("a short run of the fuzzer of alert templates from a fixed seed", async () => {
  const target = new TemplateTarget(42);
  const verdicts = { accepted: 0, refused: 0 };
  for (let index = 0; index < 500; index++) verdicts[await target.run(index)]++;
  assert.ok(verdicts.accepted > 50 && verdicts.refused > 50);
});
