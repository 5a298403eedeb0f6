import assert from "node:assert/strict";
import { test } from "node:test";
import { OtlpTarget } from "./otlp-target.ts";

test("a short run of the fuzzer of OTLP from a fixed seed", async () => {
  const target = new OtlpTarget(42);
  const verdicts = await Array.fromAsync({ length: 750 }, (_, index) => target.run(index));
  assert.ok(verdicts.filter((verdict) => verdict === "accepted").length > 100);
  assert.ok(verdicts.filter((verdict) => verdict === "refused").length > 100);
});
