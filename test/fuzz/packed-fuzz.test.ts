import assert from "node:assert/strict";
import { test } from "node:test";
import { PackedTarget } from "./packed-target.ts";

test("a short run of the fuzzer of packed chunks from a fixed seed", () => {
  const target = new PackedTarget(42);
  const verdicts = Array.from({ length: 5_000 }, (_, index) => target.run(index));
  assert.ok(verdicts.filter((verdict) => verdict === "accepted").length > 500);
  assert.ok(verdicts.filter((verdict) => verdict === "refused").length > 500);
});
