import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { formatDuration } from "../../../src/base/duration.ts";
import { parseDuration } from "../../../src/ui/explore/client/durations.ts";
import {
  type PageState,
  searchOfState,
  stateOfSearch,
  VIEWS,
} from "../../../src/ui/explore/client/page-state.ts";
import {
  between,
  movedRange,
  pointIndex,
  pointTimes,
  queryWindow,
  type TimeRange,
  widenedRange,
} from "../../../src/ui/explore/client/time-range.ts";

const NOW_MS = Date.UTC(2026, 11, 20, 1, 2, 3, 456);
const HOUR_MS = 3_600_000;
const LAST_HOUR: TimeRange = { kind: "last", lengthMs: HOUR_MS };

test("durations are read and written as in PromQL", async () => {
  assert.equal(parseDuration("1h30m"), 5_400_000);
  assert.equal(parseDuration(" 15 "), 15_000);
  assert.equal(parseDuration("0.5"), 500);
  for (const wrong of ["", "0", "-5s", "5 minutes", "1h30", "soon", "1e400"]) {
    assert.equal(parseDuration(wrong), undefined, wrong);
  }
  assert.equal(formatDuration(14 * 86_400_000), "14d");
  await fc.assert(
    fc.property(fc.integer({ min: 1, max: 1e12 }), (durationMs) => {
      assert.equal(parseDuration(formatDuration(durationMs)), durationMs);
    }),
  );
});

test("every step ends with the newest sample, and a long one stands on multiples of itself", () => {
  const hour = queryWindow(LAST_HOUR, undefined, NOW_MS);
  assert.deepEqual(hour, { startMs: NOW_MS - HOUR_MS, endMs: NOW_MS, stepMs: 10_000 });
  const long = queryWindow(LAST_HOUR, 300_000, NOW_MS);
  const times = pointTimes(long);
  assert.deepEqual(times.slice(-2), [Date.UTC(2026, 11, 20, 1, 0) / 1000, NOW_MS / 1000]);
  assert.deepEqual(
    times.map((timeS) => pointIndex(long, timeS)),
    [...times.keys()],
  );
  assert.deepEqual(queryWindow(LAST_HOUR, 300_000, NOW_MS, true), { ...hour, stepMs: 300_000 });
});

test("no range has more points than a graph can show, or than the server allows", async () => {
  await fc.assert(
    fc.property(fc.integer({ min: 1000, max: 20 * 365 * 86_400_000 }), (lengthMs) => {
      const times = pointTimes(queryWindow({ kind: "last", lengthMs }, undefined, NOW_MS));
      assert.ok(times.length <= 502, `${times.length}`);
      assert.equal(times.at(-1), NOW_MS / 1000);
    }),
  );
});

test("ranges move by half of themselves, and grow around their middle", () => {
  const start = Date.UTC(2026, 0, 1);
  const range = between(start + HOUR_MS, start);
  assert.deepEqual(range, { kind: "between", startMs: start, endMs: start + HOUR_MS });
  assert.deepEqual(
    movedRange(range, -1, NOW_MS),
    between(start - HOUR_MS / 2, start + HOUR_MS / 2),
  );
  assert.deepEqual(
    widenedRange(range, NOW_MS),
    between(start - HOUR_MS / 2, start + 1.5 * HOUR_MS),
  );
  assert.deepEqual(widenedRange(LAST_HOUR, NOW_MS), { kind: "last", lengthMs: 2 * HOUR_MS });
  assert.deepEqual(between(start, start), between(start, start + 1000), "never empty");
});

test("no range moves or grows into the future", () => {
  const recent = between(NOW_MS - HOUR_MS - 60_000, NOW_MS - 60_000);
  assert.deepEqual(movedRange(recent, 1, NOW_MS), LAST_HOUR);
  assert.deepEqual(movedRange(LAST_HOUR, 1, NOW_MS), LAST_HOUR);
  assert.deepEqual(widenedRange(recent, NOW_MS), { kind: "last", lengthMs: 2 * HOUR_MS });
});

const wholeSeconds = fc.integer({ min: 0, max: 4e9 }).map((seconds) => seconds * 1000);
const states: fc.Arbitrary<PageState> = fc.record(
  {
    queries: fc.array(fc.string({ unit: "grapheme" }), { minLength: 1, maxLength: 8 }),
    tenant: fc.string(),
    view: fc.constantFrom(...VIEWS),
    range: fc.oneof(
      fc.tuple(wholeSeconds, wholeSeconds).map(([one, other]) => between(one, other)),
      fc.integer({ min: 1, max: 1e11 }).map((lengthMs): TimeRange => ({ kind: "last", lengthMs })),
    ),
    stepMs: fc.option(fc.integer({ min: 1, max: 1e9 }), { nil: undefined }),
    refreshMs: fc.nat({ max: 1e6 }),
    showsExemplars: fc.boolean(),
  },
  { noNullPrototype: true },
);

test("the address holds the whole state", async () => {
  await fc.assert(
    fc.property(states, (state) => {
      assert.deepEqual(stateOfSearch(searchOfState(state)), state);
    }),
  );
});

test("what an address says wrongly is as at first", () => {
  const first = stateOfSearch("");
  const wrong = "?view=pie&range=ages&step=-1&refresh=x&start=2026-01-01T00:00:00Z&end=never";
  assert.deepEqual(stateOfSearch(wrong), first);
  assert.deepEqual(stateOfSearch("?refresh=30d"), first, "a browser's timer would fire at once");
  assert.deepEqual(first.range, LAST_HOUR);
});
