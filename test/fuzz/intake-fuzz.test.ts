import assert from "node:assert/strict";
import { test } from "node:test";
import { IntakeTarget } from "./intake-target.ts";
import { IntakeV2Target } from "./intake-v2-target.ts";

test("a short run of the fuzzer from a fixed seed [slow]", () => {
  const target = new IntakeTarget(42);
  const verdicts = Array.from({ length: 1_500 }, (_, index) => target.run(index));
  assert.ok(verdicts.filter((verdict) => verdict === "accepted").length > 300);
  assert.ok(verdicts.filter((verdict) => verdict === "refused").length > 300);
  assert.ok(target.messageIds.size >= 11, [...target.messageIds].join());
});

test("a short run on remote write 2.0 with histograms [slow]", async () => {
  const target = new IntakeV2Target(42);
  const verdicts = await Array.fromAsync({ length: 1_000 }, (_, index) => target.run(index));
  assert.ok(verdicts.filter((verdict) => verdict === "accepted").length > 300);
  assert.ok(verdicts.filter((verdict) => verdict === "refused").length > 300);
  assert.ok(target.messageIds.size >= 11, [...target.messageIds].join());
});

test("a finding: a tag that is padded to six bytes is refused", () => {
  assert.equal(new IntakeTarget(1_392_917_641).run(90_418), "refused");
});
