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

const seriesOf = (count: number) =>
  writeBody(...Array.from({ length: count }, (_, n) => namedSeries(`m${n}`, {}, [[NOW, 1]])));

test("a push larger than the burst gets 400 at once, and one that has to wait 429", async () => {
  const { distributor, setLimits } = newFixture();
  for (const ingestionRate of [-1, 1]) {
    setLimits({ ingestionRate, ingestionBurstSize: 5 });
    const { status, message, retryAfterSeconds } = await distributor.push("t", seriesOf(6));
    assert.deepEqual([status, retryAfterSeconds], [400, undefined]);
    assert.match(message, /send smaller batches/);
    assert.equal((await distributor.push("t", seriesOf(5))).status, 200);
  }
  assert.equal((await distributor.push("t", seriesOf(1))).status, 429);
});

test("a rate without a burst admits a second's worth, and ordinary batches at any rate [slow]", async () => {
  const { distributor, setLimits } = newFixture();
  const samples = (count: number) =>
    writeBody(
      namedSeries(
        "m",
        {},
        Array.from({ length: count }, (_, n) => [NOW - count + n, 1]),
      ),
    );
  setLimits({ ingestionRate: 10 });
  assert.equal((await distributor.push("slow", samples(10_000))).status, 200);
  setLimits({ ingestionRate: 210_000 });
  const body = samples(210_000);
  assert.equal((await distributor.push("fast", body)).status, 200);
  assert.equal((await distributor.push("fast", body)).status, 429);
});

test("by default there is no rate, and wide series pass [slow]", async () => {
  const { distributor } = newFixture();
  const labels = Object.fromEntries(Array.from({ length: 40 }, (_, n) => [`l${n}`, "v"]));
  const times = Array.from({ length: 110_000 }, (_, n) => [NOW - 110_000 + n, 1] as const);
  const body = writeBody(namedSeries("m", { ...labels, long: "v".repeat(4000) }, times));
  for (let push = 0; push < 3; push++)
    assert.equal((await distributor.push("t", body)).status, 200);
});

test("a request rate without a burst lets one second's worth pass", async () => {
  const { distributor, setLimits } = newFixture();
  setLimits({ requestRate: 1 });
  const body = writeBody(namedSeries("a", {}, [[NOW, 1]]));
  assert.equal((await distributor.push("t", body)).status, 200);
  assert.equal((await distributor.push("t", body)).status, 429);
});
