/** A deletion takes the OTLP points that end in its range, wherever they are stored. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { finish } from "../../../src/base/work.ts";
import { withoutCuts } from "../../../src/blocks/deletions/cut-series.ts";
import { DeletedIntervals } from "../../../src/blocks/deletions/deleted-intervals.ts";
import { changeDeletions } from "../../../src/blocks/deletions/deletions-store.ts";
import { packTimes } from "../../../src/model/point-times.ts";
import { confirmerOf } from "../../../src/replication/deletion-confirmations.ts";
import { isLossless } from "../../../src/tsdb/block/lossless.ts";
import { DAY_MS, START_MS, TENANT, TestTenant } from "../../compactor/fixture.ts";
import { IngesterFixture } from "../../ingester/ingester-fixture.ts";
import { settle, uploadDays } from "../../querier/history-fixture.ts";
import { mixedChunks } from "../../testkit/encoded-series.ts";
import { MemoryBucket } from "../../testkit/memory-bucket.ts";
import { readSeriesSet } from "../../testkit/read-series-set.ts";
import { seriesSet } from "../../testkit/series-set.ts";
import { TestClock } from "../../testkit/test-clock.ts";

/** The range begins with a block, so that its first points are stored in the block before. */
const FROM_MS = START_MS + DAY_MS;
const DELETION = {
  id: "01ARZ3NDEKTSV4RRFFQ69G5FAV",
  selectors: ['{job="a"}'],
  minTimeMs: FROM_MS,
  maxTimeMs: FROM_MS + 60_000,
  requestedAtMs: FROM_MS + 120_000,
};

/** Each point has a timestamp and an end, in milliseconds after `FROM_MS`. */
const POINTS = [
  [-1023, 0],
  [-900, -1],
  [-500, 300],
  [-1, -1],
  [30_000, 30_500],
  [58_978, 60_001],
  [59_500, 60_000],
  [60_000, 60_900],
] as const;
const ALL = POINTS.map(([timeMs]) => timeMs);
const OUTSIDE = [-900, -1, 58_978, 60_000];

function seriesOf(
  labels: Record<string, string>,
  value: (timeMs: number, endMs: number) => number,
) {
  const samples = POINTS.map(([at, end]): [number, number] => [
    FROM_MS + at,
    value(FROM_MS + at, FROM_MS + end),
  ]);
  return { labels: { __name__: "m", ...labels }, samples };
}

const SERIES = [
  ...["a", "b"].flatMap((job) => [
    seriesOf({ __otlp__: "deltas", job }, () => 1),
    seriesOf({ __otlp__: "delta-starts", job }, (timeMs, endMs) =>
      packTimes("delta-starts", timeMs, { startMs: endMs - 1000, endMs, tag: 5 }),
    ),
  ]),
  seriesOf({ __otlp__: "shared", job: "a" }, () => 1),
  seriesOf({ __otlp__: "shared-starts", job: "a" }, (timeMs) =>
    packTimes("shared-starts", timeMs, { startMs: 0, endMs: timeMs, tag: 5 }),
  ),
];

function assertExact(left: [string, Iterable<readonly [number, unknown]>][]): void {
  const times = left.map(([labels, samples]) => [
    `${/job\W+(\w)/.exec(labels)?.[1]} ${/__otlp__\W+([\w-]+)/.exec(labels)?.[1]}`,
    Array.from(samples, ([timeMs]) => timeMs - FROM_MS).sort((a, b) => a - b),
  ]);
  const unshifted = ALL.filter((timeMs) => timeMs < 0);
  assert.deepEqual(Object.fromEntries(times), {
    "a deltas": OUTSIDE,
    "a delta-starts": OUTSIDE,
    "a shared": unshifted,
    "a shared-starts": unshifted,
    "b deltas": ALL,
    "b delta-starts": ALL,
  });
}

test("a read hides the points that end in a deletion's range", () => {
  const set = seriesSet(
    SERIES.map(({ labels, samples }) => ({ labels, chunks: mixedChunks(samples) })),
  );
  const cuts = new DeletedIntervals([DELETION]);
  assertExact(Object.entries(readSeriesSet(finish(withoutCuts(set, cuts)))));
  assert.equal(cuts.within({ minTimeMs: 0, maxTimeMs: FROM_MS - 1023 }).areNone, false);
});

test("an ingester deletes the points that end in the range [slow]", async () => {
  const bucket = new MemoryBucket();
  const fixture = await IngesterFixture.start({
    bucket,
    clock: new TestClock(DELETION.requestedAtMs),
  });
  assert.deepEqual((await fixture.push("t", SERIES)).rejected, []);
  await changeDeletions(bucket, "t", () => [{ ...DELETION, isFinal: true }]);
  const confirmer = confirmerOf(fixture.ingester.localData);
  const confirmed = confirmer.confirmDeletions("t", [DELETION.id], new AbortController().signal);
  await fixture.during(confirmed.then(() => undefined));
  assert.deepEqual(await confirmed, [DELETION.id]);
  assertExact(Object.entries(await fixture.read("t")));
});

test("the compactor deletes the points that end in the range, from raw blocks and lossless copies [slow]", async () => {
  for (const isCopied of [false, true]) {
    const tenant = new TestTenant();
    await uploadDays(tenant, SERIES);
    await tenant.clock.advance(3 * DAY_MS);
    if (isCopied) {
      const limits = { compactorDownsamplingEnabled: true, compactorRetentionRawMs: DAY_MS };
      tenant.limits = { ...tenant.limits, ...limits };
      await settle(tenant);
    }
    await changeDeletions(tenant.bucket, TENANT, () => [DELETION]);
    await settle(tenant);
    const blocks = await tenant.blocks();
    assert.equal(blocks.every(isLossless), isCopied);
    assertExact(Object.entries(await tenant.samples(blocks)));
  }
});
