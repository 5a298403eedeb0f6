import assert from "node:assert/strict";
import { test } from "node:test";
import { IndexTarget } from "./index-target.ts";

test("a short run of the fuzzer of block indexes from a fixed seed [slow]", async () => {
  const target = new IndexTarget(42);
  const verdicts = { accepted: 0, refused: 0 };
  for (let index = 0; index < 300; index++) verdicts[await target.run(index)]++;
  assert.ok(verdicts.accepted > 50 && verdicts.refused > 50, JSON.stringify(verdicts));
});
