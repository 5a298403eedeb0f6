/** With default settings, a target moves to another scraper, and backlogs have stale markers of their own. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { histogram, histogramMessage, STALE_HISTOGRAM } from "../testkit/histograms.ts";
import { namedSeries } from "../testkit/remote-write.ts";
import type { TimeSeries } from "../testkit/write-request.ts";
import { MINUTE_MS } from "./bucket-fixture.ts";
import { SHAPES } from "./deletion-fixture.ts";
import { type LateSite, newLateSite, STALE } from "./late-fixture.ts";

/** The pushes, as seconds, with a marker as a negative number; and for how long the series is absent between 170 and 400 s. */
const CASES: Record<string, readonly [pushes: number[][], absentSeconds: number]> = {
  moved: [[[120], [170], [230], [-180]], 0],
  moved_with_its_last_sample: [[[170], [230], [120, -180]], 0],
  moved_long_ago: [[[170], [230], [600], [900], [-180]], 0],
  moved_and_retried: [[[170], [230], [-180], [-180]], 0],
  in_order: [[[170], [-180], [230]], 50],
  in_order_and_retried: [[[170], [-180], [230], [-180]], 50],
  whole_backlog: [[[170, -180, 230]], 50],
  backlog_after_a_newer_sample: [[[290], [170, -180, 230]], 50],
  backlog_in_single_samples: [[[110], [290], [170], [-180], [230]], 50],
  backlog_that_begins_with_it: [[[170], [290], [-180, 230]], 50],
  backlog_of_a_long_outage: [[[170], [900], [-180]], 220],
};

function scrapes(site: LateSite) {
  const zeroMs = Math.floor(site.clock.nowMs() / MINUTE_MS - 20) * MINUTE_MS;
  const timeMs = (seconds: number): number => zeroMs + 1000 * Math.abs(seconds);
  // One row for each sample, as Prometheus sends them.
  const rows = (name: string, seconds: number): TimeSeries[] => [
    namedSeries(name, {}, [[timeMs(seconds), seconds < 0 ? STALE : 1]]),
    {
      ...namedSeries(`${name}_histogram`, {}, []),
      histograms: [
        histogramMessage(
          seconds < 0 ? STALE_HISTOGRAM : histogram({ positiveBuckets: [1] }),
          timeMs(seconds),
        ),
      ],
    },
  ];
  const absent = async (query: string): Promise<number> =>
    10 * (await site.range(`absent(${query})`, timeMs(170), timeMs(390), 10_000)).length;
  return {
    push: (name: string, ...all: number[]) => site.push(...all.flatMap((one) => rows(name, one))),
    expect: async (name: string, seconds: number, when: string): Promise<void> => {
      const found = [await absent(name), await absent(`${name}_histogram`)];
      assert.deepEqual(found, [seconds, seconds], `${name}, ${when}`);
    },
  };
}

for (const [shape, ids] of Object.entries(SHAPES)) {
  test(`${shape} has no gap where a target moved, and keeps a backlog's own markers [slow]`, async () => {
    const site = await newLateSite(ids);
    const { push, expect } = scrapes(site);
    const expectAll = async (when: string): Promise<void> => {
      for (const [name, [, seconds]] of Object.entries(CASES)) await expect(name, seconds, when);
    };
    for (const [name, [pushes]] of Object.entries(CASES)) {
      for (const samples of pushes) await push(name, ...samples);
    }
    await expectAll("at once");
    const { body } = await site.at(0).call("/metrics", {}, "");
    assert.match(body, /^muninn_distributor_overtaken_stale_markers_total 10$/m);

    for (const name of ["restarted", "flushed"]) await push(name, 170, 230);
    await site.kill(0);
    await push("restarted", -180);
    await site.flush();
    await push("flushed", -180);
    await expectAll("from blocks");
    for (const name of ["restarted", "flushed"]) await expect(name, 0, "at once");
    await site.stop();
  });
}

test("a replica that has missed the newer sample does not bring the gap back [slow]", async () => {
  const site = await newLateSite(SHAPES["a cluster"]);
  const { push, expect } = scrapes(site);
  await push("moved", 170);
  await site.clock.advance(1000);
  await site.at(2).stop();
  await push("moved", 230);
  // Repair stores nothing until it has read the deletions.
  site.bucket.before = ({ key }) => {
    if (key.includes("series-deletions")) throw new Error("not yet");
  };
  await site.start(2);
  await site.clock.advance(2000);
  await push("moved", -180);
  await push("other", 240);
  await site.clock.advance(1000);
  const storedByThird = async (): Promise<number> => {
    const { body } = await site.at(2).call("/metrics", {}, "");
    return Number(/^cortex_ingester_ingested_samples_total\S* (\d+)/m.exec(body)?.[1] ?? 0);
  };
  assert.deepEqual(
    [await storedByThird(), await site.at(2).localBlocks()],
    [2, []],
    "it has only the other series",
  );
  site.bucket.before = () => undefined;
  await site.clock.advance(MINUTE_MS);
  assert.equal((await site.at(2).localBlocks()).length, 1, "repair has copied the newer sample");
  await expect("moved", 0, "after repair");
  await site.flush();
  await expect("moved", 0, "from blocks");
  await site.stop();
});
