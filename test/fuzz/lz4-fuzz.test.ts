import assert from "node:assert/strict";
import { test } from "node:test";
import { Lz4Target } from "./lz4-target.ts";

test("a short run of the fuzzer of LZ4 frames from a fixed seed [slow]", () => {
  const target = new Lz4Target(42);
  const verdicts = Array.from({ length: 1_000 }, (_, index) => target.run(index));
  assert.ok(verdicts.filter((verdict) => verdict === "accepted").length > 100);
  assert.ok(verdicts.filter((verdict) => verdict === "refused").length > 100);
});
