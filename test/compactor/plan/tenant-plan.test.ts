import assert from "node:assert/strict";
import test from "node:test";
import { copyOfHint } from "../../../src/blocks/copy-of.ts";
import { editsOf } from "../../../src/compactor/plan/edits.ts";
import { type Retention, seriesExpiry } from "../../../src/compactor/plan/expiry.ts";
import { hintsAfter } from "../../../src/compactor/plan/hints.ts";
import { type PlanOptions, planTenant } from "../../../src/compactor/plan/tenant-plan.ts";
import type { BlockMeta } from "../../../src/tsdb/block/block-meta.ts";
import { LOSSLESS_HINT } from "../../../src/tsdb/block/lossless.ts";
import { block, HOUR_MS, RANGES_MS, shown } from "./blocks.ts";

const DAY_MS = 24 * HOUR_MS;
const FOR_EVER: Retention = {
  periodMs: 0,
  rules: [],
  byResolution: new Map(),
  isDownsampled: false,
};
const OPTIONS: PlanOptions = {
  rangesMs: RANGES_MS,
  firstLevelWaitMs: 0,
  jobBlocksMax: 64,
  shardCount: 0,
  splitGroups: 1,
  retention: FOR_EVER,
  deletions: [],
};

interface Circumstances {
  readonly nowHour: number;
  readonly retention?: Partial<Retention>;
  readonly deletions?: PlanOptions["deletions"];
  readonly notToCompact?: readonly string[];
  readonly firstLevelWaitMs?: number;
}

function plan(blocks: readonly BlockMeta[], { nowHour, notToCompact, ...given }: Circumstances) {
  const options = {
    ...OPTIONS,
    firstLevelWaitMs: given.firstLevelWaitMs ?? 0,
    deletions: given.deletions ?? [],
    retention: { ...FOR_EVER, ...given.retention },
  };
  const marked = new Set(notToCompact);
  const { jobs, ...rest } = planTenant(
    { blocks, notToCompact: marked },
    options,
    nowHour * HOUR_MS,
  );
  return { ...rest, expired: rest.expired.map(({ ulid }) => ulid), jobs: jobs.map(shown) };
}

const day = block("day 0-24", { level: 3 });
const ofDay = { sources: ["day"], hints: [copyOfHint("day")] };
const fiveMinutes = block("five 0-24", {
  ...ofDay,
  hints: [...ofDay.hints, LOSSLESS_HINT],
  resolutionMs: 300_000,
  origin: { inputs: ["day"], ancestors: ["day"], replaces: [] },
});
const hour = block("hour 0-24", {
  ...ofDay,
  resolutionMs: 3_600_000,
  origin: { inputs: ["five"], ancestors: ["five", "day"], replaces: [] },
});

test("a marked block is left out, and the others go on", () => {
  const blocks = [block("a 0-2"), block("bad 0-2"), block("c 0-2")];
  assert.deepEqual(plan(blocks, { nowHour: 5, notToCompact: ["bad"] }).jobs, ["merge 0-2: a c"]);
});

test("a day is downsampled when it is over and merged, whatever the length of the block", () => {
  const retention = { isDownsampled: true };
  const short = block("short 20-22");
  assert.deepEqual(plan([short], { nowHour: 27, retention }).jobs, []);
  assert.deepEqual(plan([short], { nowHour: 28, retention }).jobs, [
    "downsample 20-22 to 5m: short",
  ]);
  assert.deepEqual(plan([short], { nowHour: 28 }).jobs, []);
  assert.deepEqual(plan([short, block("more 22-24")], { nowHour: 28, retention }).jobs, [
    "merge 20-24: short more",
  ]);
  assert.deepEqual(plan([day, fiveMinutes], { nowHour: 28, retention }).jobs, []);
  assert.deepEqual(plan([day, fiveMinutes, hour], { nowHour: 28, retention }).jobs, []);
});

test("late data makes the aggregates of its day anew", () => {
  const late = block("day2 0-24", { sources: ["day", "late"] });
  const retention = { isDownsampled: true };
  assert.deepEqual(plan([late, fiveMinutes, hour], { nowHour: 50, retention }).jobs, [
    "downsample 0-24 to 5m: day2",
  ]);
  const again = block("five2 0-24", {
    sources: ["day", "late"],
    hints: [copyOfHint("day2"), LOSSLESS_HINT],
    resolutionMs: 300_000,
    origin: { inputs: ["day2"], ancestors: ["day2", "day"], replaces: ["five"] },
  });
  const next = plan([late, fiveMinutes, again, hour], { nowHour: 50, retention });
  assert.deepEqual(
    next.redundant.map(({ ulid }) => ulid),
    ["five"],
  );
  assert.deepEqual(next.jobs, ["downsample 0-24 to 60m: five2"]);
});

test("blocks go when their last sample is older than the period", () => {
  const retention = { periodMs: 30 * DAY_MS };
  assert.deepEqual(plan([day], { nowHour: 31 * 24 - 1, retention }).expired, []);
  assert.deepEqual(plan([day], { nowHour: 31 * 24, retention }).expired, ["day"]);
});

test("raw data goes by its own period, once its successor is there", () => {
  const retention: Partial<Retention> = {
    isDownsampled: true,
    byResolution: new Map([[0, 7 * DAY_MS]]),
  };
  const nowHour = 9 * 24;
  assert.deepEqual(plan([day], { nowHour, retention }).expired, []);
  assert.deepEqual(plan([day, fiveMinutes], { nowHour, retention }).expired, ["day"]);
  assert.deepEqual(
    plan([day], { nowHour, retention: { ...retention, isDownsampled: false } }).expired,
    ["day"],
  );
});

test("where the middle resolution is kept for the shortest time, the coarsest is made before all else goes", () => {
  const ofMiddle = (isHourKept: boolean): Partial<Retention> => ({
    isDownsampled: true,
    byResolution: new Map([
      [0, 7 * DAY_MS],
      [300_000, 2 * DAY_MS],
      ...(isHourKept ? [] : [[3_600_000, 2 * DAY_MS] as const]),
    ]),
  });
  const late = { nowHour: 9 * 24, retention: ofMiddle(true) };
  const shownPlan = (...blocks: BlockMeta[]) => {
    const { expired, jobs } = plan(blocks, late);
    return [expired, jobs];
  };
  assert.deepEqual(shownPlan(day), [[], ["downsample 0-24 to 5m: day"]]);
  assert.deepEqual(shownPlan(day, fiveMinutes), [["day"], ["downsample 0-24 to 60m: five"]]);
  assert.deepEqual(shownPlan(day, fiveMinutes, hour), [["day", "five"], []]);
  assert.deepEqual(shownPlan(day, hour), [["day"], []]);
  // Nobody needs successors whose own time is over.
  assert.deepEqual(plan([day], { ...late, retention: ofMiddle(false) }).expired, ["day"]);
});

test("aggregates that have had their time are not made again and again of samples that stay", () => {
  const byResolution = new Map([[300_000, 30 * DAY_MS]]);
  const retention = { isDownsampled: true, byResolution };
  assert.deepEqual(plan([day, hour], { nowHour: 40 * 24, retention }).jobs, []);
});

test("a block that has just arrived is merged into its day before that is downsampled", () => {
  const options = { firstLevelWaitMs: HOUR_MS, retention: { isDownsampled: true } };
  const late = block("late 0-2", { uploadedAtHour: 50 });
  const blocks = [day, fiveMinutes, hour, late];
  assert.deepEqual(plan(blocks, { ...options, nowHour: 50 }).jobs, []);
  assert.deepEqual(plan(blocks, { ...options, nowHour: 51 }).jobs, ["merge 0-24: day late"]);
  // The samples of its day have expired: it hides their aggregates for as short a time as can be.
  const byResolution = new Map([[0, DAY_MS]]);
  const retention = { isDownsampled: true, byResolution };
  assert.deepEqual(plan([fiveMinutes, hour, late], { ...options, retention, nowHour: 50 }).jobs, [
    "downsample 0-2 to 5m: late",
  ]);
});

test("series with periods of their own: the block stays as long as the longest", () => {
  const rules = [
    { selector: '{__name__=~"slo:.*"}', periodMs: 0 },
    { selector: '{job="debug"}', periodMs: 3 * DAY_MS },
  ];
  const retention = { ...FOR_EVER, rules, periodMs: 30 * DAY_MS };
  assert.deepEqual(plan([day], { nowHour: 9000, retention }).expired, []);
  assert.equal(seriesExpiry(day, retention, 3 * DAY_MS), undefined);
  assert.deepEqual(seriesExpiry(day, retention, 4 * DAY_MS), {
    rules: [
      { selector: '{__name__=~"slo:.*"}', hasExpired: false },
      { selector: '{job="debug"}', hasExpired: true },
    ],
    othersExpired: false,
  });
  assert.equal(seriesExpiry(day, retention, 31 * DAY_MS)?.othersExpired, true);
});

test("a block is written again once for each deletion that touches its time", () => {
  const deletions = [
    {
      id: "d1",
      selectors: ["up"],
      minTimeMs: 0,
      maxTimeMs: 24 * HOUR_MS - 1,
      requestedAtMs: 0,
    },
  ];
  const next = block("next 24-48", { level: 3 });
  assert.deepEqual(plan([day, next], { nowHour: 100, deletions }).jobs, ["rewrite 0-24: day"]);
  const edits = editsOf(day, { deletions, retention: FOR_EVER }, 0);
  const hints = hintsAfter([day], edits.ids);
  const rewritten = block("new 0-24", { sources: ["day"], level: 4, hints });
  assert.deepEqual(plan([rewritten, next], { nowHour: 100, deletions }).jobs, []);
  // A source that was not marked is merged with its successor again.
  const interrupted = plan([day, rewritten, next], { nowHour: 100, deletions });
  assert.deepEqual([interrupted.redundant, interrupted.jobs], [[], ["merge 0-24: day new"]]);
  // What is merged anyway goes through it on the way.
  const jobs = plan([block("a 0-2"), block("b 0-2")], { nowHour: 100, deletions }).jobs;
  assert.deepEqual(jobs, ["merge 0-2: a b"]);
});

test("what was made of a block that is written again is made again, and written again itself when it stands alone", () => {
  const deletion = { id: "d1", selectors: ["up"], minTimeMs: 0, maxTimeMs: 5, requestedAtMs: 0 };
  const options = { nowHour: 100, deletions: [deletion], retention: { isDownsampled: true } };
  const jobs = (...blocks: ReturnType<typeof block>[]) => plan(blocks, options).jobs;
  assert.deepEqual(jobs(day, fiveMinutes, hour), ["rewrite 0-24: day"]);
  const made = { sources: ["day"], level: 4, hints: hintsAfter([day], ["d1"]) };
  const [day2, five2] = [
    block("day2 0-24", made),
    block("e2 0-24", {
      ...made,
      hints: [...made.hints, copyOfHint("day2"), LOSSLESS_HINT],
      origin: { ancestors: ["day2", "day"] },
      resolutionMs: 300_000,
    }),
  ];
  assert.deepEqual(jobs(day2, fiveMinutes, hour), ["downsample 0-24 to 5m: day2"]);
  assert.deepEqual(jobs(day2, five2, hour), ["downsample 0-24 to 60m: e2"]);
  assert.deepEqual(jobs(hour), ["rewrite 0-24: hour"]);
});

test("a block is written again when the time of some of its series is over", () => {
  const retention = { rules: [{ selector: "debug", periodMs: 2 * DAY_MS }] };
  assert.deepEqual(plan([day], { nowHour: 71, retention }).jobs, []);
  assert.deepEqual(plan([day], { nowHour: 72, retention }).jobs, ["rewrite 0-24: day"]);
  const edits = editsOf(
    day,
    { deletions: [], retention: { ...FOR_EVER, ...retention } },
    72 * HOUR_MS,
  );
  const rewritten = block("new 0-24", { sources: ["day"], hints: hintsAfter([day], edits.ids) });
  assert.deepEqual(plan([rewritten], { nowHour: 1000, retention }).jobs, []);
});

test("blocks of the future are named and left alone", () => {
  const { ofTheFuture, jobs } = plan([block("a 50-52"), block("b 50-52")], { nowHour: 10 });
  assert.deepEqual(ofTheFuture, ["a", "b"]);
  assert.deepEqual(jobs, []);
});

test("raw data does not expire on the strength of a copy that may be incomplete, damaged or missing", () => {
  const retention = { isDownsampled: true, byResolution: new Map([[0, DAY_MS]]) };
  const options = { nowHour: 100, retention };
  const oldFive = block("a 0-24", { sources: ["day"], resolutionMs: 300_000 });
  const oldHour = block("b 0-24", { sources: ["day"], resolutionMs: 3_600_000 });
  const { expired, jobs } = plan([day, oldFive, oldHour], options);
  assert.deepEqual([expired, jobs], [[], ["downsample 0-24 to 5m: day"]]);
  assert.deepEqual(plan([fiveMinutes, oldHour], options).jobs, ["downsample 0-24 to 60m: five"]);
  assert.deepEqual(plan([oldFive, oldHour], options).jobs, []);
  assert.deepEqual(plan([day, fiveMinutes], { ...options, notToCompact: ["five"] }).expired, []);
  const off = {
    byResolution: new Map([
      [0, DAY_MS],
      [3_600_000, 10 * DAY_MS],
    ]),
  };
  assert.deepEqual(plan([day], { nowHour: 100, retention: off }).expired, []);
  assert.deepEqual(plan([day], { nowHour: 11 * 24, retention: off }).expired, ["day"]);
});

test("a copy that only names more sources does not stand in for a block", () => {
  const wider = { sources: ["day", "other"] };
  const copies = [300_000, 3_600_000].map((resolutionMs) =>
    block(`c${resolutionMs} 0-24`, { ...wider, resolutionMs }),
  );
  const retention = { isDownsampled: true, byResolution: new Map([[0, DAY_MS]]) };
  const { expired, jobs } = plan([day, ...copies], { nowHour: 100, retention });
  assert.deepEqual([expired, jobs], [[], ["downsample 0-24 to 5m: day"]]);
});

test("a day is not downsampled while its copy would hide a marked block", () => {
  const blocks = [day, block("marked 2-4"), block("next 24-48")];
  const options = { nowHour: 100, retention: { isDownsampled: true }, notToCompact: ["marked"] };
  assert.deepEqual(plan(blocks, options).jobs, ["downsample 24-48 to 5m: next"]);
});

test("a block does not expire in favour of a descendant that a merge or rewrite may have cut", () => {
  const byResolution = new Map([0, 300_000].map((resolutionMs) => [resolutionMs, DAY_MS]));
  const circumstances = { nowHour: 100, retention: { isDownsampled: true, byResolution } };
  const cut = { ...hour, compaction: { ...hour.compaction, level: 4 } };
  for (const ancestor of [day, fiveMinutes]) {
    assert.deepEqual(plan([ancestor, hour], circumstances).expired, [ancestor.ulid]);
    const { expired, jobs } = plan([ancestor, cut], circumstances);
    assert.deepEqual([expired, jobs.length], [[], 1]);
  }
});

test("of two results of one downsampling job neither is marked, since either may be corrupt", () => {
  const twins = ["a", "b"].map((ulid) => ({ ...fiveMinutes, ulid }));
  const circumstances = { nowHour: 100, retention: { isDownsampled: true } };
  assert.deepEqual(plan([day, ...twins], circumstances).redundant, []);
});

for (const [name, history] of Object.entries({
  "made after an upload reset the level": { sources: ["upload"] },
  "made with tombstones that are gone": {
    hints: [...ofDay.hints, LOSSLESS_HINT, "muninn:without:tombstones-1"],
  },
})) {
  test(`a block does not expire in favour of a copy of its own level that was ${name}`, () => {
    const retention = { isDownsampled: true, byResolution: new Map([[0, DAY_MS]]) };
    const cut = { ...fiveMinutes, compaction: { ...fiveMinutes.compaction, ...history } };
    assert.deepEqual(plan([day, cut], { nowHour: 100, retention }).expired, []);
  });
}

test("a copy without a record that queries do not trust is made again", () => {
  const jobsBeside = (level: number): number => {
    const copy = block("five 0-24", { ...ofDay, resolutionMs: 300_000, level: 3 });
    const last = block("hour 0-24", { ...ofDay, resolutionMs: 3_600_000, level });
    return plan([copy, last], { nowHour: 100, retention: { isDownsampled: true } }).jobs.length;
  };
  assert.deepEqual([jobsBeside(3), jobsBeside(4)], [0, 1]);
});

test("a block's new copy is compared with one that descends from an upload of the block", () => {
  const copy = block("five 0-24", {
    resolutionMs: 300_000,
    sources: ["upload"],
    hints: [copyOfHint("rewritten")],
    origin: { ancestors: ["rewritten", "day"] },
  });
  const options = { ...OPTIONS, retention: { ...FOR_EVER, isDownsampled: true } };
  const blocks = { blocks: [day, copy], notToCompact: new Set<string>() };
  assert.deepEqual(planTenant(blocks, options, 100 * HOUR_MS).jobs[0]?.compared, [copy]);
});
