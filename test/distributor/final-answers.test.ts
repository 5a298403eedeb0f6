/** A push that can never succeed must not be retried forever. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { type LabelPairs, namedSeries, wireSeries, writeBody } from "../testkit/remote-write.ts";
import { newFixture } from "./fixture.ts";

const NOW = 1_700_000_000_000;

test("empty label names and values in a refused series give 400", async () => {
  const { distributor } = newFixture();
  const cases: readonly (readonly [LabelPairs, number, RegExp])[] = [
    [Object.entries({ __name__: "", path: "../a" }), NOW, /"\.\.\/a".*missing-metric-name/],
    [Object.entries({ __name__: "m", "": "v" }), NOW, /label-invalid/],
    [Object.entries({ __name__: "m", a: "" }), 2 * NOW, /too-far-in-future/],
  ];
  for (const [labels, timeMs, message] of cases) {
    const outcome = await distributor.push("t", writeBody(wireSeries(labels, [[timeMs, 1]])));
    assert.equal(outcome.status, 400);
    assert.match(outcome.message, message);
  }
});

test("a push larger than the burst gets 429 once, and 413 when retried", async () => {
  const { distributor, setLimits } = newFixture();
  setLimits({ ingestionBurstSize: 1 });
  const [a, b] = [namedSeries("a", {}, [[NOW, 1]]), namedSeries("b", {}, [[NOW, 1]])];
  const retry = { retryAttempt: "1" };
  const first = await distributor.push("t", writeBody(a, b));
  assert.equal(first.status, 429);
  assert.match(first.message, /send smaller batches/);
  assert.equal((await distributor.push("t", writeBody(a, b), retry)).status, 413);
  assert.equal((await distributor.push("t", writeBody(a), retry)).status, 200);
  assert.equal((await distributor.push("t", writeBody(b), retry)).status, 429);
});

test("a request rate without a burst lets one second's worth pass", async () => {
  const { distributor, setLimits } = newFixture();
  setLimits({ requestRate: 1 });
  const body = writeBody(namedSeries("a", {}, [[NOW, 1]]));
  assert.equal((await distributor.push("t", body)).status, 200);
  assert.equal((await distributor.push("t", body)).status, 429);
});
