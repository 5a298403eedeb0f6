import assert from "node:assert/strict";
import { test } from "node:test";
import { INGESTER_CALLS } from "../../src/rpc/calls/ingester.ts";
import type { PushResponse } from "../../src/rpc/ingester.ts";
import { decoded, responseOf, sentResponse } from "../rpc/codecs.ts";
import { type FixtureOptions, IngesterFixture } from "./ingester-fixture.ts";

const T0 = 1_700_000_000_000;
const HOUR = 3_600_000;

const LIMITED: FixtureOptions = {
  limits: { maxGlobalSeriesPerMetric: 2 },
  deps: { perMetric: () => ({ seriesMax: 2, exempt: ["free", "other_free"] }) },
};

/** How many of these series of one metric are refused. */
async function refused(fixture: IngesterFixture, name: string, pods: string, timeMs = T0) {
  const { rejected } = await fixture.push(
    "t",
    Array.from(pods, (pod) => ({
      labels: { Z: "z", __name__: name, pod },
      samples: [[timeMs, 1]],
    })),
  );
  for (const { reason, limit } of rejected) {
    assert.deepEqual({ reason, limit }, { reason: "max-series-per-metric", limit: 2 });
  }
  return rejected[0]?.count ?? 0;
}

test("each metric has its own limit, which known series and exempt names pass", async () => {
  const fixture = await IngesterFixture.start(LIMITED);
  assert.equal(await refused(fixture, "m", "abcde"), 3);
  assert.equal(await refused(fixture, "m", "ab", T0 + 1), 0);
  assert.equal(await refused(fixture, "other", "abc"), 1);
  assert.equal(await refused(fixture, "free", "abc"), 0);
  assert.equal(await refused(fixture, "other_free", "abc"), 0);
  assert.equal(fixture.ingester.status.tenants[0]?.seriesCount, 10);
});

test("the count survives a restart, and series that leave the head free their places", async () => {
  let fixture = await IngesterFixture.start(LIMITED);
  const restart = async (seed: number): Promise<void> => {
    await fixture.ingester.stop();
    const { files, clock } = fixture;
    fixture = await IngesterFixture.start({ ...LIMITED, files, clock, seed });
  };
  assert.equal(await refused(fixture, "m", "ab"), 0);
  await restart(2);
  assert.equal(await refused(fixture, "m", "c"), 1);
  for (const [round, pod] of Array.from("cdef").entries()) {
    // "a" goes on, and the other series ends.
    const timeMs = T0 + 4 * HOUR * (round + 1);
    assert.equal(await refused(fixture, "m", `a${pod}`, timeMs), 1);
    await fixture.maintain();
    if (round % 2 === 1) await restart(3 + round);
    assert.equal(await refused(fixture, "m", `${pod}xy`, timeMs), 2);
  }
});

test("a refusal is read in the form of release 0.5.0 and in its own", () => {
  const refusal = { count: 1, seriesIndex: 0, timestampMs: T0 };
  const { pushFrame } = INGESTER_CALLS;
  const read = (one: object) =>
    decoded(pushFrame, responseOf(JSON.stringify({ unknownSeries: [], rejected: [one] }))).rejected;
  const sent = (one: PushResponse["rejected"][number]): unknown => {
    const response = { unknownSeries: new Uint32Array(), rejected: [one] };
    return JSON.parse(sentResponse(pushFrame, response).body.toString()).rejected[0];
  };
  const ofMetric = { ...refusal, limit: 2, reason: "max-series-per-metric" } as const;
  assert.deepEqual(sent(ofMetric), ofMetric);
  assert.deepEqual(read(ofMetric), [ofMetric]);
  assert.deepEqual(read({ ...ofMetric, reason: "max-series-per-user", perMetric: true }), [
    ofMetric,
  ]);

  const full = {
    ...refusal,
    reason: "memory-full",
    memory: { text: "full", isFinal: true },
  } as const;
  const previous = { ...full, reason: "ingester-max-series" };
  assert.deepEqual(sent(full), previous);
  assert.deepEqual([read(previous), read(full)], [[full], [full]]);
});
