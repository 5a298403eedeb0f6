import assert from "node:assert/strict";
import { test } from "node:test";
import { ExemplarMetadataTarget } from "./exemplar-metadata-target.ts";

test("a short run of the fuzzer of exemplar and metadata batches from a fixed seed", () => {
  const target = new ExemplarMetadataTarget(42);
  const verdicts = Array.from({ length: 2_000 }, (_, index) => target.run(index));
  assert.ok(verdicts.filter((verdict) => verdict === "accepted").length > 200);
  assert.ok(verdicts.filter((verdict) => verdict === "refused").length > 200);
});
