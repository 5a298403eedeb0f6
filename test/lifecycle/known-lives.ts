/** Short lives that once lost data or gave a wrong answer, by what must happen instead. */
import type { BlockStep, Life, Meddling, Reader, Resolution, Step } from "./steps.ts";

const YEAR_HOURS = 365 * 24;
const ROUND: Step = { do: "round" };
const REST: Step = { do: "rest" };

function block(fields: Partial<BlockStep> = {}): Step {
  return { do: "block", via: "copy", keys: ["a", "b"], endsHoursAgo: 72, hours: 2, ...fields };
}

function life(steps: readonly Step[], fields: Partial<Life> = {}): Life {
  return { seed: 1, ...fields, steps };
}

const TWO_SITES = [block({ site: "eu" }), block({ site: "us" })];
const MERGED: Step[] = [block(), block({ endsHoursAgo: 74 }), { do: "round", afterHours: 1 }];
const WRONG_SERIES_RULE: Step[] = [
  block({ endsHoursAgo: 96 }),
  REST,
  { do: "settings", change: { series: [['m{k="b"}', 2]] } },
  ROUND,
  { do: "undo settings" },
];

const BACK_UP: Step = { do: "back up", afterRest: true };
const RAW_EXPIRES: Step[] = [{ do: "settings", change: { raw: 2 } }, REST];
const DELAYS_END: Step[] = [{ do: "wait", minutes: 8 * 24 * 60 }, REST];
/** The wrong rule is noticed after the delay. */
const CUT_FOR_GOOD: Step[] = [
  { do: "settings", change: { series: [['m{k="b"}', 2]] } },
  REST,
  ...DELAYS_END,
  { do: "undo settings" },
];

function restore(...resolutions: Resolution[]): Step {
  return { do: "restore backup", pick: 0, resolutions };
}

const PUT_BACK: Step = { do: "put back" };
const NEW_PANEL: Step = { do: "new panel" };
const CATCH_UP: Step = { do: "catch up" };
const LONG_WAIT: Step = { do: "wait", minutes: 100 };
const INDEXED: Step[] = [
  block(),
  block({ keys: ["h"], endsHoursAgo: 48 }),
  { do: "clean" },
  LONG_WAIT,
  LONG_WAIT,
];

function meddle(how: Meddling): Step {
  return { do: "meddle", how, pick: 0 };
}

function lag(reader: Reader): Step {
  return { do: "lag", reader };
}

/** The frontend has an index without the block, and the querier one with it. */
const BACK_UNSEEN: Step[] = [meddle("move out"), LONG_WAIT, lag("queryFrontend"), PUT_BACK];

export const KNOWN_LIVES: Record<string, Life> = {
  "cached series equal uncached ones while a deletion is pending": life([
    block({ endsHoursAgo: 24 }),
    lag("querier"),
    CATCH_UP,
    { do: "delete series", selector: 'm{k="b"}' },
  ]),
  "a deleted block that is copied back returns to cached results": life([
    ...INDEXED,
    lag("queryFrontend"),
    meddle("mark"),
    { do: "clean", afterHours: 13 },
    NEW_PANEL,
    PUT_BACK,
    CATCH_UP,
  ]),
  "a block that is moved out and back returns to cached results": life([
    ...INDEXED,
    lag("queryFrontend"),
    meddle("move out"),
    NEW_PANEL,
    PUT_BACK,
    CATCH_UP,
  ]),
  "a mark from the future does not keep a later removal out of cached lists": life([
    ...INDEXED,
    meddle("future mark"),
    PUT_BACK,
    ...BACK_UNSEEN,
    NEW_PANEL,
    meddle("mark"),
    { do: "wait", minutes: 61 },
    CATCH_UP,
  ]),
  "a block that is removed by hand leaves cached lists": life([
    ...INDEXED,
    ...BACK_UNSEEN,
    NEW_PANEL,
    meddle("move out"),
    CATCH_UP,
  ]),
  "a recent block that is removed by hand leaves the cache when the ingester drops it": life(
    [
      { do: "push", keys: ["a"], hoursAgo: [1] },
      { do: "flush" },
      { do: "clean" },
      meddle("move out"),
      ...[2, 8, 8, 8, 8].map((hours): Step => ({ do: "wait", minutes: hours * 60 })),
    ],
    { hour: 10 },
  ),
  "a hidden block that a querier still reads is not cached": life([
    ...INDEXED,
    ...BACK_UNSEEN,
    lag("querier"),
    meddle("mark"),
    { do: "wait", minutes: 61 },
    { do: "catch up", reader: "queryFrontend" },
    NEW_PANEL,
    CATCH_UP,
  ]),
  "tombstones that the frontend never saw leave cached results": life([
    ...INDEXED,
    lag("queryFrontend"),
    meddle("tombstones"),
    NEW_PANEL,
    PUT_BACK,
    CATCH_UP,
  ]),
  "tombstones that only a store-gateway saw leave cached results": life([
    ...INDEXED,
    lag("queryFrontend"),
    lag("querier"),
    meddle("tombstones"),
    NEW_PANEL,
    PUT_BACK,
    CATCH_UP,
  ]),
  "samples that expire as soon as they are uploaded leave the cache": life(
    [
      { do: "push", keys: ["a"], hoursAgo: [1] },
      { do: "wait", minutes: 3000 },
    ],
    { seed: 2154, hour: 22, settings: { raw: 2 } },
  ),
  "an interrupted deletion of a half-marked block leaves no marker": life(
    [
      { do: "push", keys: ["a"], hoursAgo: [1] },
      { do: "compact", afterHours: 13 },
      { do: "wait", minutes: 1 },
      { do: "round", afterHours: 7, interruption: { by: "crash", atWrite: 5 } },
      { do: "round", afterHours: 13, interruption: { by: "lost response", atWrite: 5 } },
    ],
    { seed: 3570, hour: 7, settings: { shards: 2 } },
  ),
  "a deletion spares the external label that it excludes": life([
    ...TWO_SITES,
    { do: "delete series", selector: 'm{site!="eu"}' },
  ]),
  "a deletion by external label is permanent": life([
    ...TWO_SITES,
    { do: "delete series", selector: 'm{site="us"}' },
  ]),
  "series retention sees external labels": life(TWO_SITES, {
    settings: { series: [['m{site!="eu"}', 2]] },
  }),
  "a disabled tenant is untouched": life([{ do: "plant", what: "excluded tenant" }]),
  "a tenant that is not enabled is untouched": life([{ do: "plant", what: "excluded tenant" }], {
    hasEnabledList: true,
  }),
  "default limits expire nothing while the runtime file is empty": life([
    block(),
    { do: "restart compactor", emptyRuntimeFile: true },
    ROUND,
  ]),
  "blocks of different days with the same sources all stay": life(
    [24, 48, 72].map((endsHoursAgo) => block({ endsHoursAgo, sharesSources: true })),
  ),
  "sources that are restored beside a corrupt merged block stay": life([
    ...MERGED,
    { do: "round", afterHours: 13 },
    { do: "restore sources", pick: 0 },
    ROUND,
    { do: "round", afterHours: 13 },
  ]),
  "the sources of a lost block are unmarked": life([...MERGED, { do: "lose successor", pick: 0 }]),
  "one version stays of a block from the future that is rewritten during a cleanup": life([
    block({ ulidAheadHours: YEAR_HOURS }),
    { do: "delete series", selector: 'm{k="b"}' },
    { do: "compact", interruption: { by: "pause", atWrite: 3, meanwhile: { do: "clean" } } },
  ]),
  "an indexed block that loses meta.json is kept, and queries say so": life([
    block(),
    REST,
    { do: "wait", minutes: 25 * 60 },
    ROUND,
    { do: "damage", what: "no meta.json", pick: 0 },
    { do: "wait", minutes: 140 },
    ROUND,
    { do: "round", afterHours: 26 },
    { do: "round", afterHours: 13 },
  ]),
  "a copy with old modification times is not taken for abandoned": life([
    block({ via: "slow copy" }),
    ROUND,
    { do: "finish copy" },
  ]),
  "a corrected series retention brings the series back": life(WRONG_SERIES_RULE),
  "a block that is unmarked after a wrong series retention stays": life([
    ...WRONG_SERIES_RULE,
    { do: "unmark" },
  ]),
  "a block that is uploaded again after a wrong series retention stays": life([
    ...WRONG_SERIES_RULE.slice(0, -1),
    { do: "round", afterHours: 8 * 24 },
    { do: "undo settings" },
    { do: "copy again", pick: 0 },
  ]),
  "a shortened retention destroys nothing for a week": life([
    block({ endsHoursAgo: 96 }),
    REST,
    { do: "settings", change: { period: 2 } },
    ROUND,
    { do: "round", afterHours: 6 * 24 },
    { do: "undo settings" },
  ]),
  "a clock that is a year ahead expires nothing": life(
    [block(), ROUND, { do: "clock", aheadMinutes: 60 * YEAR_HOURS }, ROUND],
    { settings: { period: 30 } },
  ),
  "a clock that is a year ahead does not shorten the deletion delay": life([
    ...MERGED,
    { do: "clock", aheadMinutes: 60 * YEAR_HOURS },
    ROUND,
  ]),
  "a job that failed while the clock was ahead is retried": life([
    block(),
    block({ endsHoursAgo: 74 }),
    { do: "clean", afterHours: 1 },
    { do: "damage", what: "chunks", pick: 0 },
    { do: "clock", aheadMinutes: 60 * YEAR_HOURS },
    { do: "compact" },
  ]),
  "deleted samples are not served when the list of deletions is corrupt": life([
    block(),
    REST,
    { do: "delete series", selector: 'm{k="b"}' },
    { do: "damage deletions" },
    { do: "restart server" },
  ]),
  "an abandoned deletion leaves no gap in cached results": life([
    block(),
    REST,
    { do: "delete series", selector: 'm{k="b"}' },
    { do: "abandon deletions" },
  ]),
  "a recent block is read whatever its source": life([
    REST,
    { do: "wait", minutes: 6 * 60 },
    block({ endsHoursAgo: 0, source: "receive" }),
    { do: "wait", minutes: 90 },
  ]),
  "a block that is unmarked and marked again gets a new delay": life(
    [block(), { do: "round", afterHours: 1 }, { do: "unmark" }, { do: "round", afterHours: 13 }],
    { settings: { shards: 2 } },
  ),
  "a meta.json that turns out corrupt during a query is reported": life(
    [
      // The index is loaded before the block exists, so the store-gateway has not opened it.
      { do: "wait", minutes: 1 },
      block({ hours: 12 }),
      { do: "clean" },
      { do: "damage", what: "meta.json", pick: 0 },
      { do: "round", afterHours: 26, on: 1 },
    ],
    { hour: 9 },
  ),
  "two versions of a raw block do not take turns in being expired": life(
    [
      block({ source: "compactor" }),
      { do: "settings", change: { series: [['m{site="us"}', 2]] } },
      ROUND,
      { do: "undo settings" },
    ],
    { settings: { raw: 2, downsampling: true } },
  ),
  "two versions of a 5 m block do not take turns in being expired": life(
    [block({ endsHoursAgo: 96 }), { do: "round", afterHours: 1 }, { do: "copy again", pick: 0 }],
    { settings: { raw: 2, fiveMinutes: 3, downsampling: true, shards: 2 } },
  ),
  "a block that Thanos rewrote hides no other block's downsampled copy": life(
    [block({ keys: ["a"] }), block({ keys: ["b"], hours: 30, source: "bucket.rewrite" })],
    { settings: { downsampling: true } },
  ),
  "restored copies are read once the raw block that was cut has expired": life(
    [block(), BACK_UP, ...CUT_FOR_GOOD, restore("fiveMinutes", "hour"), REST, ...RAW_EXPIRES],
    { settings: { downsampling: true } },
  ),
  "a 1 h copy from before tombstones is replaced though its 5 m block expires first": life(
    [
      block(),
      REST,
      { do: "settings", change: { downsampling: false } },
      { do: "tombstones" },
      { do: "settings", change: { downsampling: true, raw: 2, fiveMinutes: 2 } },
    ],
    { settings: { downsampling: true } },
  ),
  "a corrected rule does not bring a copy from before tombstones back into use": life(
    [
      block({ endsHoursAgo: 76 }),
      REST,
      { do: "settings", change: { downsampling: false } },
      { do: "tombstones" },
      { do: "settings", change: { series: [['m{site="us"}', 2]] } },
      block({ keys: ["a"], endsHoursAgo: 74, hours: 6 }),
      REST,
      { do: "undo settings" },
    ],
    { hour: 8, settings: { downsampling: true } },
  ),
  "copies from before tombstones that two rules cut differently are not read": life(
    [
      block({ keys: ["a"], site: "us" }),
      REST,
      { do: "settings", change: { downsampling: false } },
      { do: "tombstones" },
      { do: "settings", change: { series: [['m{k="b"}', 2]] } },
      REST,
      { do: "settings", change: { series: [['{k=~"a|h",site=""}', 2]] } },
    ],
    { hour: 15, settings: { downsampling: true } },
  ),
  "all copies from before tombstones that corrected rules bring back are replaced": life(
    [
      block({ keys: ["a", "b", "h"], endsHoursAgo: 74 }),
      REST,
      { do: "settings", change: { downsampling: false } },
      { do: "tombstones" },
      { do: "settings", change: { series: [['m{site="us"}', 2]] } },
      REST,
      { do: "settings", change: { series: [['m{site!="eu"}', 2]] } },
      REST,
      { do: "settings", change: { series: [['m{k="b"}', 2]], downsampling: true, raw: 2 } },
    ],
    { hour: 10, settings: { downsampling: true } },
  ),
  "a block that is restored with a replaced copy is not downsampled without end": life(
    [
      block(),
      BACK_UP,
      block({ keys: ["h"] }),
      REST,
      ...RAW_EXPIRES,
      ...DELAYS_END,
      restore("raw", "fiveMinutes"),
    ],
    { settings: { downsampling: true } },
  ),
  "a restored block does not hide the copies of its merge with a block of the same sources": life(
    [
      block({ keys: ["a"], sharesSources: true }),
      block({ keys: ["b"], sharesSources: true }),
      REST,
      ...RAW_EXPIRES,
      ...DELAYS_END,
      { do: "undo settings" },
      { do: "copy again", pick: 0 },
      { do: "wait", minutes: 100 },
    ],
    { settings: { downsampling: true } },
  ),
  "a block that comes back is cut by the series rule that took the default period's place": life([
    block(),
    { do: "settings", change: { period: 2 } },
    REST,
    { do: "settings", change: { period: 0, series: [['m{k="b"}', 2]] } },
    ROUND,
    { do: "clean", afterHours: 3 },
    REST,
  ]),
  "a compactor without its settings does not mark restored copies": life(
    [
      block({ endsHoursAgo: 77, hours: 30, via: "upload" }),
      BACK_UP,
      { do: "settings", change: { series: [['{k=~"a|h",site=""}', 2]] } },
      REST,
      ...DELAYS_END,
      { do: "undo settings" },
      { do: "settings", change: { raw: 2 } },
      { do: "restore backup", pick: 80, resolutions: ["fiveMinutes", "hour"] },
      REST,
      { do: "restart compactor", on: 1, emptyRuntimeFile: true },
      { do: "clean", on: 1 },
      { do: "round", afterHours: 13 },
    ],
    { seed: 3291, hour: 3, settings: { downsampling: true, shards: 4 } },
  ),
  "a copy that a rule has yet to cut is not downsampled without end": life(
    [
      block({ keys: ["b", "h"], endsHoursAgo: 31, hours: 12, via: "upload" }),
      { do: "push", keys: ["a", "b"], hoursAgo: [1, 4] },
      { do: "compact", afterHours: 1 },
      block({ endsHoursAgo: 75 }),
      { do: "settings", change: { downsampling: true } },
      { do: "back up", afterRest: false },
      { do: "settings", change: { series: [['m{k="b"}', 2]] } },
      ...DELAYS_END,
      { do: "undo settings" },
      restore("raw", "hour"),
      { do: "settings", change: { raw: 2, fiveMinutes: 2 } },
    ],
    { seed: 3916, hour: 3, settings: { downsampling: false, series: [['m{site="us"}', 2]] } },
  ),
  "an expired block does not return when a rule leaves nothing of its copies": life(
    [
      block({ endsHoursAgo: 79, hours: 6 }),
      REST,
      ...RAW_EXPIRES,
      { do: "settings", change: { series: [["m", 5]] } },
      { do: "round", afterHours: 48 },
      { do: "round", afterHours: 13 },
      { do: "round", afterHours: 13 },
      { do: "wait", minutes: 100 },
    ],
    { settings: { downsampling: true } },
  ),
  "a block that an emptied copy still needs is not marked and restored without end": life(
    [
      block({ keys: ["a", "b", "h"], endsHoursAgo: 79, site: "us" }),
      REST,
      { do: "settings", change: { downsampling: false } },
      { do: "tombstones" },
      { do: "settings", change: { series: [['m{site="us"}', 2]] } },
      { do: "settings", change: { raw: 2, fiveMinutes: 0 } },
    ],
    { seed: 116, hour: 0, settings: { downsampling: true } },
  ),
  "a shipped block that no index lists yet is read from an ingester whose clock is behind": life(
    [
      { do: "block", keys: ["a"], endsHoursAgo: 0, hours: 2, via: "upload" },
      { do: "push", keys: ["h"], hoursAgo: [3] },
      { do: "compact", afterHours: 13 },
      { do: "round", afterHours: 13 },
      { do: "server clock", aheadMinutes: -30 },
    ],
    { seed: 1205, hour: 1, settings: { downsampling: true }, isAuto: true },
  ),
  "an ingester whose clock is days behind notices the end of a series deletion": life(
    [
      { do: "push", keys: ["a", "b", "h"], hoursAgo: [1, 4] },
      { do: "delete series", selector: '{k=~"a|h",site=""}' },
      { do: "delete series", selector: "m", hoursAgo: [52, 50] },
      REST,
      { do: "server clock", aheadMinutes: -4320 },
      { do: "wait", minutes: 780 },
      { do: "wait", minutes: 780 },
      ROUND,
    ],
    { seed: 1539, hour: 13 },
  ),
  "another program's folder is untouched": life([{ do: "plant", what: "uploads" }]),
  "a block at the root of the bucket is untouched": life([{ do: "plant", what: "root block" }]),
  "other files in the tenant's folder are untouched": life([{ do: "plant", what: "in tenant" }]),
  ...Object.fromEntries(
    ["receive", "compactor"].map((source) => [
      `a block with the source ${source} fills a cached gap`,
      life([
        block({ endsHoursAgo: 96 }),
        REST,
        block({ endsHoursAgo: 24, source }),
        ROUND,
        { do: "wait", minutes: 16 },
      ]),
    ]),
  ),
};
