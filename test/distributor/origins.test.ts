/** Which of the series that relabelling merges is stored. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { SeededRandom } from "../../src/base/random.ts";
import { Origins } from "../../src/distributor/merges/origins.ts";
import { REFUSE, STORE } from "../../src/rpc/calls/origins.ts";
import { STALE_HISTOGRAM } from "../testkit/histograms.ts";
import { bodyV1 } from "../testkit/remote-write-v2.ts";
import { newFixture } from "./fixture.ts";

// A push is a pod and a time in seconds. "x" marks a stale marker, "!" a refusal, and "-" a marker that is left out.
for (const [title, history] of [
  ["pods that start together", "a0 b5! c10! a15 b20! c25! a30 b35! a400 b405!"],
  ["equal timestamps", "a0 b0! a15 b15!"],
  ["the earlier sample arrives later", "a5 b0! a20 b15!"],
  ["long intervals", "a0 b80 c160 a240! b320! c400 a480! b560! c640"],
  ["a replacement, with late samples of the old pod", "a0 a15 b40 a30 a45x- b55"],
  ["a rolling update", "a0 a15 b20 a30! b35 a45! b50 a60x- b65"],
  ["a stale marker frees the series", "a0 b5! a15 b20! a30x b35 b50"],
  ["so does the lookback", "a0 b5! a15 b20! b310! b320 b335"],
  ["jobs that each send one sample", "a0 b60 c120 d180"],
  ["a conflict that is over", "a0 b5! a15 a200 a400 c410"],
  ["a series that the rule leaves as it is", "_0 a5! _15 a20!"],
  ["a retry", "a0 a15 b20 a15 b20"],
] as const) {
  test(`${title}: ${history}`, async () => {
    const { distributor, setLimits, clock, metric } = newFixture();
    setLimits({ dropLabels: ["pod"] });
    const startMs = clock.nowMs() - 1000_000;
    const found: string[] = [];
    for (const step of history.split(" ")) {
      const [sent = "", pod = "", time, stale] = /(\D)(\d+)(x?)/.exec(step) ?? [];
      const sample = [startMs + 1000 * Number(time), stale ? STALE_HISTOGRAM : 1] as const;
      const skipped = () => metric("muninn_distributor_relabel_dropped_samples_total");
      const before = (await skipped()) ?? 0;
      const body = bodyV1({
        labels: { __name__: "m", ...(pod !== "_" && { pod }) },
        samples: [sample],
      });
      const { message } = await distributor.push("t", body);
      const isSkipped = ((await skipped()) ?? 0) > before;
      found.push(sent + (message?.includes("series-merged") ? "!" : isSkipped ? "-" : ""));
    }
    assert.equal(found.join(" "), history);
  });
}

test("a dropped label that changes its value between two scrapes loses no sample", async () => {
  for (const values of ["abcdef", "aabbaabb"]) {
    for (const isMarkerFirst of [false, true]) {
      const { distributor, setLimits, clock, metric } = newFixture();
      setLimits({ dropLabels: ["state"] });
      const startMs = clock.nowMs() - 1000_000;
      let markers = 0;
      for (const [at, state] of values.split("").entries()) {
        const row = (one: string, value: number | typeof STALE_HISTOGRAM) => ({
          labels: { __name__: "m", state: one },
          samples: [[startMs + 15_000 * at, value] as const],
        });
        const before = values[at - 1] ?? state;
        const rows = [row(state, at), ...(before === state ? [] : [row(before, STALE_HISTOGRAM)])];
        markers += rows.length - 1;
        const body = bodyV1(...(isMarkerFirst ? rows.toReversed() : rows));
        const { status, message } = await distributor.push("t", body);
        assert.equal(status, 200, `${values}, scrape ${at}: ${message}`);
      }
      assert.equal(await metric("muninn_distributor_relabel_dropped_samples_total"), markers);
    }
  }
});

test("the table keeps active series, forgets idle ones and has a limit", () => {
  const random = new SeededRandom(1);
  const ids = Array.from({ length: 2000 }, () => [
    random.uint32(),
    random.uint32(),
    random.uint32(),
  ]);
  const origins = new Origins(ids.length, random.uint32());
  const verdicts = (tenant: string, some: number[][], origin: number): number[] => [
    ...new Set(
      origins.judge(tenant, Float64Array.from(some.flatMap((id) => [...id, origin, 5, 5, 0]))),
    ),
  ];
  const [active, idle] = [ids.slice(0, 500), ids.slice(500)];
  assert.deepEqual(verdicts("t", ids, 1), [STORE]);
  assert.deepEqual(verdicts("t", ids, 2), [REFUSE]);
  assert.deepEqual([verdicts("u", active, 2), origins.uncheckedRows], [[STORE], 500]);
  for (let minute = 0; minute < 32; minute++) {
    origins.sweep();
    assert.deepEqual(verdicts("t", active, 2), [REFUSE]);
  }
  assert.deepEqual(verdicts("t", idle, 2), [STORE]);
  assert.deepEqual(verdicts("t", idle, 1), [REFUSE]);
  for (let minute = 0; minute < 32; minute++) origins.sweep();
  assert.equal(origins.sizeBytes, 0);
});
