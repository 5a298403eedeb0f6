/** Downsampled replicas of which one has floats while the other has native histograms. */
import assert from "node:assert/strict";
import test from "node:test";
import type { AnySample } from "../../testkit/encoded-series.ts";
import { histogram } from "../../testkit/histograms.ts";
import { DownsampledStore, HOUR, MINUTE, worstDifference } from "../downsampled-fixture.ts";

const START = Date.UTC(2026, 0, 5);
const OPTIONS = {
  startMs: START + 6 * HOUR,
  endMs: START + 23 * HOUR,
  stepMs: HOUR,
  lookbackMs: 5 * MINUTE,
  subqueryStepMs: MINUTE,
  delayedNameRemoval: false,
  replicaLabels: ["replica"],
};

/** `kinds`: for each 4 hours, f(loat), h(istogram) or - for no samples. */
function scraped(offsetMs: number, kinds: string): AnySample[] {
  const samples: AnySample[] = [];
  for (let ms = offsetMs; ms < 24 * HOUR; ms += MINUTE) {
    const [kind, value] = [kinds[Math.floor(ms / (4 * HOUR))], ms / 1000];
    if (kind === "-") continue;
    samples.push([START + ms, kind === "f" ? value : histogram({ positiveBuckets: [value] })]);
  }
  return samples;
}

test("floats fill holes in the histograms that are shorter than a window", async () => {
  const store = await DownsampledStore.of(
    [scraped(3000, "hhhhhh").filter(([ms]) => ms % HOUR < 36 * MINUTE), scraped(23_000, "ffffff")],
    (i) => ({ __name__: "m", replica: `${i}` }),
  );
  for (const query of ["count_over_time(m[5h])", "count(m offset 10m)", "max_over_time(m[5h])"]) {
    const raw = await store.ask(query, { ...OPTIONS, resolutionMaxMs: 0 });
    const worst = worstDifference(raw, await store.ask(query, OPTIONS, { finestMs: HOUR }));
    assert.ok(worst < 0.01, `${query}: ${worst}`);
  }
});

for (const kinds of [
  ["ffffff", "hhhhhh"],
  ["hhhhhh", "ffffff"],
  ["ff--ff", "hhhhhh"],
  ["hh--hh", "ffffff"],
  ["ffhhhh", "ffffhh"],
  ["ffffhh", "ffhhhh"],
]) {
  test(`replicas ${kinds.join(" and ")} give the raw results [slow]`, async () => {
    const store = await DownsampledStore.of(
      kinds.map((one, i) => scraped(3000 + i * 20_000, one)),
      (i) => ({ __name__: "m", replica: `${i}` }),
    );
    for (const query of [
      "count_over_time(m[5h])",
      "count(histogram_count(m offset 30m))",
      "count(abs(m offset 30m))",
      "abs(rate(m[3h]))",
      "histogram_count(rate(m[3h]))",
    ]) {
      const raw = await store.ask(query, { ...OPTIONS, resolutionMaxMs: 0 });
      for (const resolutionMaxMs of [5 * MINUTE, HOUR]) {
        for (const rawFromMs of [undefined, START + 14 * HOUR]) {
          const found = await store.ask(query, { ...OPTIONS, resolutionMaxMs }, { rawFromMs });
          const worst = worstDifference(raw, found);
          assert.ok(
            worst < 0.01,
            `${query} at ${resolutionMaxMs}, raw from ${rawFromMs}: ${worst}`,
          );
        }
      }
    }
  });
}
