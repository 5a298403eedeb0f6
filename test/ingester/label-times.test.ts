/** Label names, label values and series for a time range, wherever the samples are. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Matcher } from "../../src/model/matchers.ts";
import { labelSetsOf } from "../testkit/memory-queryable.ts";
import { IngesterFixture } from "./ingester-fixture.ts";

const NOW = 1_700_000_000_000;
const HOUR = 3_600_000;
const DAY = 24 * HOUR;
const UP: Matcher = { type: "=", name: "__name__", value: "up" };

function pod(name: string, timeMs: number) {
  return { labels: { __name__: "up", pod: name, [name]: "1" }, samples: [[timeMs, 1] as const] };
}

async function check(
  { ingester }: IngesterFixture,
  [minTimeMs, maxTimeMs]: readonly [number, number],
  pods: readonly string[],
): Promise<void> {
  for (const matcherSets of [[], [[UP]]]) {
    const request = { minTimeMs, maxTimeMs, matcherSets, limit: 0, seriesMax: 0 };
    assert.deepEqual(await ingester.labelValues("t", "pod", request), pods);
    const names = pods.length === 0 ? [] : ["__name__", ...pods, "pod"];
    assert.deepEqual(await ingester.labelNames("t", request), names);
    assert.equal(labelSetsOf(await ingester.series("t", request)).length, pods.length);
  }
}

test("a range before or after the samples has no labels: in the head, after a restart, in a block", async () => {
  const checkAll = async (fixture: IngesterFixture): Promise<void> => {
    await check(fixture, [NOW - 7 * DAY, NOW - 6 * DAY], []);
    await check(fixture, [NOW + DAY, NOW + 2 * DAY], []);
    await check(fixture, [NOW - DAY, NOW], ["fresh"]);
    await check(fixture, [NOW, NOW + DAY], ["fresh"]);
  };
  const first = await IngesterFixture.start();
  await first.push("t", [pod("fresh", NOW)]);
  await checkAll(first);
  await check(first, [NOW - DAY, NOW - 1], []);
  await check(first, [NOW + 1, NOW + DAY], []);
  const second = await IngesterFixture.start({ files: first.files });
  await checkAll(second);
  await second.flush();
  await checkAll(second);
});

test("late samples in the head do not put today's labels into last week", async () => {
  const fixture = await IngesterFixture.start({ limits: { outOfOrderTimeWindowMs: 30 * DAY } });
  await fixture.push("t", [pod("fresh", NOW)]);
  await fixture.push("t", [pod("late", NOW - 6.5 * DAY)]);
  await check(fixture, [NOW - 7 * DAY, NOW - 6 * DAY], ["late"]);
  await check(fixture, [NOW - 3 * DAY, NOW - 2 * DAY], []);
  await check(fixture, [NOW - 7 * DAY, NOW], ["fresh", "late"]);
});
