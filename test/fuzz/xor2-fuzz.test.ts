import assert from "node:assert/strict";
import { test } from "node:test";
import { Xor2Target } from "./xor2-target.ts";

test("a short run of the fuzzer of XOR2 chunks from a fixed seed", () => {
  const target = new Xor2Target(42);
  const verdicts = Array.from({ length: 2_000 }, (_, index) => target.run(index));
  assert.ok(verdicts.filter((verdict) => verdict === "accepted").length > 200);
  assert.ok(verdicts.filter((verdict) => verdict === "refused").length > 200);
});
