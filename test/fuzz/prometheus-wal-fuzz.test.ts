import assert from "node:assert/strict";
import { test } from "node:test";
import { PrometheusWalTarget } from "./prometheus-wal-target.ts";

test("a short run of the fuzzer of Prometheus' WAL from a fixed seed [slow]", async () => {
  const target = new PrometheusWalTarget(42);
  const verdicts = { accepted: 0, refused: 0 };
  for (let index = 0; index < 300; index++) verdicts[await target.run(index)]++;
  assert.ok(verdicts.accepted > 30 && verdicts.refused > 30, JSON.stringify(verdicts));
});
