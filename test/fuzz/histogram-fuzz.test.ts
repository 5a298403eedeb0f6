import assert from "node:assert/strict";
import { test } from "node:test";
import {
  HistogramChunkTarget,
  HistogramMessageTarget,
  HistogramWalTarget,
} from "./histogram-targets.ts";

for (const [Target, runs] of [
  [HistogramChunkTarget, 300],
  [HistogramMessageTarget, 1500],
  [HistogramWalTarget, 100],
] as const) {
  test(`a short run of ${Target.name} from a fixed seed [slow]`, () => {
    const target = new Target(42);
    const verdicts = Array.from({ length: runs }, (_, index) => target.run(index));
    assert.ok(verdicts.filter((verdict) => verdict === "accepted").length > runs / 10);
    assert.ok(verdicts.filter((verdict) => verdict === "refused").length > runs / 10);
  });
}
