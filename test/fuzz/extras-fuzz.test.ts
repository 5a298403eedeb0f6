import assert from "node:assert/strict";
import { test } from "node:test";
import { ExtrasTarget } from "./extras-target.ts";

test("a short run of the fuzzer of exemplar and metadata batches from a fixed seed", () => {
  const target = new ExtrasTarget(42);
  const verdicts = Array.from({ length: 2_000 }, (_, index) => target.run(index));
  assert.ok(verdicts.filter((verdict) => verdict === "accepted").length > 200);
  assert.ok(verdicts.filter((verdict) => verdict === "refused").length > 200);
});
