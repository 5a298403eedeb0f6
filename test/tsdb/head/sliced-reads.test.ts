import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { TimeSlicer } from "../../../src/base/time-slicer.ts";
import type { RequestBudget } from "../../../src/base/work.ts";
import { compareLabels, formatLabels } from "../../../src/model/labels.ts";
import type { Matcher } from "../../../src/model/matchers.ts";
import type { EncodedSeriesSet } from "../../../src/storage/encoded-series.ts";
import { mergeSelected } from "../../../src/storage/merge-answers.ts";
import type { Head } from "../../../src/tsdb/head/head.ts";
import { labelSetsOf } from "../../testkit/memory-queryable.ts";
import { readSeriesSet } from "../../testkit/read-series-set.ts";
import { SteppingClock } from "../../testkit/stepping-clock.ts";
import { settle } from "../../testkit/test-clock.ts";
import { openHead, RANGE } from "./head-fixture.ts";

const SERIES = 9000;
const NOW = 2 * RANGE;
const limits = { seriesMax: 0, chunksMax: 0, chunkBytesMax: 0 };
const ALWAYS = { minTimeMs: 0, maxTimeMs: 1e15 };

function series(kind: string, from: number, count: number, timesMs: readonly number[]) {
  return Array.from({ length: count }, (_, i) => ({
    labels: { __name__: `m${i % 3}`, id: `${kind}-${((from + i) * 7919) % 100_003}`, kind },
    samples: timesMs.map((timeMs) => [timeMs, i] as const),
  }));
}

/** Series "old" go with a truncation at RANGE, which then rebuilds the head; series "kept" have a closed and an open chunk. */
async function filledHead() {
  const fixture = await openHead();
  fixture.push(series("old", 0, 2000, [1000]));
  fixture.push(series("kept", 0, SERIES, [RANGE + 1, NOW]));
  return fixture;
}

/** Every step is a slice of its own. */
function slicing(): { clock: SteppingClock; budget: RequestBudget } {
  const clock = new SteppingClock(10);
  return { clock, budget: new TimeSlicer(clock).budgetFor("a", undefined) };
}

function texts(set: EncodedSeriesSet): string[] {
  const symbols = Array.from(set.symbolOffsets.subarray(1), (end, i) =>
    Buffer.from(set.symbolBytes.subarray(set.symbolOffsets[i], end)).toString(),
  );
  assert.equal(new Set(symbols).size, symbols.length, "each text is one symbol");
  assert.equal(Object.keys(readSeriesSet(set)).length, set.seriesCount);
  return Object.entries(readSeriesSet(set))
    .map((one) => JSON.stringify(one))
    .sort();
}

const READS: readonly ((
  head: Head,
  matchers: Matcher[],
  budget?: RequestBudget,
) => Promise<string[]>)[] = [
  async (head, matchers, budget) =>
    texts(await head.select({ ...ALWAYS, matchers, limits, budget })),
  async (head, matchers, budget) =>
    labelSetsOf(await head.series({ ...ALWAYS, matcherSets: [matchers], seriesMax: 0, budget }))
      .map(formatLabels)
      .sort(),
  (head, matchers, budget) =>
    head.labelValues("id", { ...ALWAYS, matcherSets: [matchers], limit: 0, budget }),
  (head, matchers, budget) =>
    head.labelValues("id", { ...ALWAYS, matcherSets: [matchers], limit: 700, budget }),
];

// None of them matches a series "old" or "new".
const MATCHERS: readonly Matcher[][] = [
  [{ type: "=~", name: "id", value: "kept.*" }],
  [{ type: "!~", name: "id", value: "(new|old).*" }],
  [
    { type: "!~", name: "id", value: "(new|old).*|.*7" },
    { type: "=~", name: "__name__", value: ".+" },
  ],
];

test("a read in slices equals one at once, whatever pushes, trims and rebuilds come between [slow]", async () => {
  await fc.assert(
    fc.property(
      fc.constantFrom(...MATCHERS),
      fc.nat(40),
      fc.boolean(),
      async (matchers, trimAt, beginsInTrim) => {
        const { head, push, truncate } = await filledHead();
        const expected = await Promise.all(READS.map((read) => read(head, matchers)));
        const { clock, budget } = slicing();
        const begun = Promise.withResolvers<string[][]>();
        const begin = () =>
          begun.resolve(Promise.all(READS.map((read) => read(head, matchers, budget))));
        let trimming: Promise<void> | undefined;
        if (beginsInTrim) {
          let pauses = 0;
          trimming = truncate(RANGE, () => (pauses++ === 0 ? begin() : undefined));
        } else begin();
        let slice = 0;
        const { result, iterations } = await clock.drive(begun.promise, async () => {
          push(series("new", 5 * slice, 5, [NOW]));
          if (slice++ === trimAt) trimming ??= truncate(RANGE);
          // Another read uses the kernel's symbol stamps.
          if (slice % 16 === 0)
            await READS[0]?.(head, [{ type: "=~", name: "id", value: "kept-0|kept-7919" }]);
        });
        await trimming;
        assert.deepEqual(result, expected);
        assert.ok(iterations > 60, `${iterations} slices`);
        assert.equal(head.scan.refEnd, head.seriesCount, "the head was rebuilt");
      },
    ),
    { numRuns: 3, endOnFailure: true },
  );
});

test("a trim waits for a read that began before it, which has no other source for those samples", async () => {
  const { head, truncate } = await filledHead();
  const { clock, budget } = slicing();
  const reading = head.select({ ...ALWAYS, matchers: [], limits, budget });
  const trimming = truncate(RANGE);
  for (let i = 0; i < 20; i++) await settle();
  assert.equal((await clock.drive(reading)).result.seriesCount, 2000 + SERIES);
  await trimming;
  assert.equal(head.seriesCount, SERIES);
});

test("limits count over all pieces of a result [slow]", async () => {
  const { head } = await filledHead();
  const select = (changed: object) =>
    head.select({ ...ALWAYS, matchers: [], limits: { ...limits, ...changed } });
  const { seriesCount, chunkByteLengths } = await select({});
  const all = {
    seriesMax: seriesCount,
    chunksMax: chunkByteLengths.length,
    chunkBytesMax: chunkByteLengths.reduce((sum, length) => sum + length),
  };
  assert.equal((await select(all)).seriesCount, seriesCount);
  await assert.rejects(select({ seriesMax: all.seriesMax - 1 }), { code: "max-series-per-query" });
  await assert.rejects(select({ chunksMax: all.chunksMax - 1 }), { code: "max-chunks-per-query" });
  await assert.rejects(select({ chunkBytesMax: all.chunkBytesMax - 1 }), {
    code: "max-chunks-bytes-per-query",
  });
});

test("with a limit, a head returns only the first series and values [slow]", async () => {
  const { head } = await filledHead();
  const request = { ...ALWAYS, minTimeMs: NOW, matcherSets: [], seriesMax: 0 };
  const all = labelSetsOf(await head.series(request)).sort(compareLabels);
  const values = await head.labelValues("id", { ...request, limit: 0 });
  assert.deepEqual(values, values.toSorted());
  for (const limit of [1, 600, SERIES - 1]) {
    const first = labelSetsOf(await head.series({ ...request, limit })).sort(compareLabels);
    assert.deepEqual(first, all.slice(0, limit));
    assert.deepEqual(await head.labelValues("id", { ...request, limit }), values.slice(0, limit));
  }
});

test("chunks that are written to disk between the slices of a read are read right [slow]", async () => {
  const { head, push } = await openHead();
  push(series("kept", 0, SERIES, [1, RANGE + 1, NOW + 1]));
  assert.ok(head.files.pendingBytes > 0);
  const { clock, budget } = slicing();
  const select = (own?: RequestBudget) =>
    head.select({ ...ALWAYS, matchers: [], limits, budget: own });
  const expected = texts(await select());
  // Flush once the ranges are being planned: that is the budget's second piece of work.
  let runs = 0;
  const counting: RequestBudget = { ...budget, run: (work) => (runs++, budget.run(work)) };
  let seen = 0;
  const { result } = await clock.drive(select(counting), async () => {
    if (runs === 2 && seen++ === 1) await head.files.flush();
  });
  assert.equal(head.files.pendingBytes, 0);
  assert.deepEqual(texts(result), expected);
});

test("merging in slices equals merging at once [slow]", async () => {
  const { head } = await filledHead();
  const sets = () =>
    Promise.all(
      MATCHERS.toReversed().map((matchers) => head.select({ ...ALWAYS, matchers, limits })),
    );
  const { clock, budget } = slicing();
  const { result, iterations } = await clock.drive(mergeSelected(await sets(), { limits, budget }));
  assert.deepEqual(texts(result), texts((await sets())[2] as EncodedSeriesSet));
  assert.ok(iterations > 20, `${iterations} slices`);
});
