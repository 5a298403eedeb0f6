/** Draws a life from a seed. */
import { Dice } from "../sim/dice.ts";
import { oneFaultAtATime } from "./one-fault.ts";
import {
  type BlockStep,
  type Interruption,
  type Key,
  type Life,
  READERS,
  type Resolution,
  type RunStep,
  SELECTORS,
  type Selector,
  type Settings,
  type Step,
} from "./steps.ts";

type Draw = (dice: Dice) => Step | Step[];
type Weighted = readonly [weight: number, draw: Draw];

const YEAR_MINUTES = 365 * 24 * 60;

const ALWAYS: readonly Weighted[] = [
  [3, push],
  [3, block],
  [7, run],
  [1, () => ({ do: "flush" })],
  [1, (dice) => ({ do: "wait", minutes: dice.oneOf([16, 61, 140, 13 * 60, 50 * 60]) })],
  [1, () => ({ do: "rest" })],
];

/** A life has a few of these, so that each pair meets often and for long. */
const FEATURES: Record<string, readonly Weighted[]> = {
  retention: [
    [3, (dice) => ({ do: "settings", change: retention(dice) })],
    [1, () => ({ do: "undo settings" })],
    [
      2,
      (dice) => [{ do: "settings", change: retention(dice) }, run(dice), { do: "undo settings" }],
    ],
  ],
  layout: [[2, (dice) => ({ do: "settings", change: layout(dice) })]],
  deletions: [
    [3, deleteSeries],
    [1, () => ({ do: "abandon deletions" })],
    [1, (dice) => [deleteSeries(dice), { do: "damage deletions" }, { do: "restart server" }]],
  ],
  tenant: [[1, (dice) => [{ do: "delete tenant", on: which(dice) }, run(dice), run(dice)]]],
  restores: [
    [2, () => ({ do: "unmark" })],
    [2, (dice) => ({ do: "copy again", pick: dice.between(0, 99) })],
  ],
  copies: [
    [2, (dice) => [{ ...block(dice), via: "slow copy" }, run(dice)]],
    [2, () => ({ do: "finish copy" })],
  ],
  damage: [
    [3, damage],
    [1, () => ({ do: "damage bucket index" })],
    [1, () => ({ do: "repair" })],
  ],
  successors: [
    [2, (dice) => [run(dice), { do: "lose successor", pick: dice.between(0, 99) }]],
    [2, (dice) => [run(dice), { do: "restore sources", pick: dice.between(0, 99) }]],
  ],
  crashes: [
    [4, (dice) => ({ ...run(dice), interruption: fault(dice) })],
    [1, (dice) => [push(dice), { do: "flush", interruption: fault(dice) }]],
    [1, () => ({ do: "restart server" })],
    [1, (dice) => ({ do: "outage", minutes: dice.oneOf([1, 20, 90]) })],
  ],
  races: [[5, race]],
  emptyFile: [
    [1, (dice) => onOne(dice, (on) => ({ do: "restart compactor", on, emptyRuntimeFile: true }))],
    [1, (dice) => ({ do: "restart compactor", on: which(dice) })],
  ],
  clocks: [
    [2, (dice) => onOne(dice, (on) => ({ do: "clock", on, aheadMinutes: skew(dice) }))],
    [1, (dice) => ({ do: "clock", on: which(dice), aheadMinutes: 0 })],
  ],
  foreign: [
    [
      2,
      (dice) => ({
        do: "plant",
        what: dice.oneOf(["uploads", "root block", "in tenant", "excluded tenant"]),
      }),
    ],
  ],
};

export function drawLife(seed: number): Life {
  const life = seed % 3 === 0 ? drawHistory(seed) : drawAnyLife(seed);
  return { ...life, steps: oneFaultAtATime(life.steps) };
}

function drawAnyLife(seed: number): Life {
  const dice = new Dice(seed);
  const features = Object.entries(FEATURES).filter(([name]) =>
    dice.chance(name === "retention" || name === "deletions" ? 0.55 : 0.25),
  );
  const draws = [...ALWAYS, ...features.flatMap(([, weighted]) => weighted)].flatMap(
    ([weight, draw]) => Array.from({ length: weight }, () => draw),
  );
  const steps: Step[] = [block(dice), block(dice), push(dice)];
  const length = dice.between(9, 18);
  while (steps.length < length) steps.push(...[dice.oneOf(draws)(dice)].flat());
  const life = {
    seed,
    hour: dice.between(0, 23),
    settings: { ...layout(dice), ...(dice.chance(0.25) && retention(dice)) },
    isAuto: dice.chance(0.3),
    hasEnabledList: dice.chance(0.3),
    isAwake: dice.chance(0.3),
    steps,
  };
  if (dice.chance(0.3)) steps.splice(dice.between(3, steps.length), 0, ...disagreement(dice));
  if (dice.chance(0.3)) steps.splice(dice.between(3, steps.length), 0, ...partialRestore(dice));
  if (dice.chance(0.08)) return { ...life, settings: {}, steps: tombstones(dice) };
  if (dice.chance(0.08)) return { ...life, steps: [...steps, ...mixedRestore(dice)] };
  if (dice.chance(0.3)) steps.splice(dice.between(3, steps.length), 0, ...wrongServerClock(dice));
  if (dice.chance(0.2)) steps.splice(dice.between(3, steps.length), 0, ...restoredTenant(dice));
  return life;
}

/** Weeks of blocks whose copies are merged, and then everything that makes a compactor take one day out again. */
function drawHistory(seed: number): Life {
  const dice = new Dice(seed);
  const set = (change: Partial<Settings>): Step => ({ do: "settings", change });
  const rest: Step = { do: "rest" };
  const hoursAgo = (): number => 24 * dice.oneOf([3, 4, 8, 9, 10, 12, 17, 18, 25]);
  const old = (): Step => ({ ...block(dice), endsHoursAgo: hoursAgo() + dice.between(0, 3) });
  const days = (): number => dice.oneOf([2, 9, 11, 20, 30]);
  const deletion = (): Step => {
    const until = hoursAgo();
    return { do: "delete series", selector: selector(dice), hoursAgo: [until + 30, until] };
  };
  const copyJob = (): RunStep => ({ ...run(dice), do: "compact" });
  const change = (): Step[] =>
    dice.oneOf<Step[]>([
      [old()],
      [old(), old()],
      [deletion()],
      [deletion(), run(dice), { do: "abandon deletions" }],
      [set({ raw: days() })],
      [set({ raw: 2, fiveMinutes: days() })],
      [set({ period: days() })],
      [set({ series: [[selector(dice), days()]] })],
      [set({ series: [[selector(dice), days()]] }), run(dice), { do: "undo settings" }],
      [set({ downsampling: dice.chance(0.5) })],
      [damage(dice), run(dice), { do: "repair" }],
      [{ do: "unmark" }],
    ]);
  const work = (): Step[] =>
    dice.oneOf<Step[]>([
      [run(dice)],
      [rest],
      [{ ...copyJob(), interruption: { by: "crash", atWrite: dice.between(0, 30) } }, run(dice)],
      [
        {
          ...copyJob(),
          interruption: { by: "pause", atWrite: dice.between(0, 20), meanwhile: run(dice) },
        },
      ],
    ]);
  const blocks = Array.from({ length: dice.between(5, 8) }, old);
  const steps = dice.chance(0.2)
    ? [rest, { do: "tombstones" } as const, old(), ...work(), set({ raw: 2 })]
    : Array.from({ length: dice.between(3, 5) }, () => [...work(), ...change()]).flat();
  return {
    seed,
    hour: dice.between(0, 23),
    settings: { downsampling: true, shards: dice.oneOf([0, 0, 0, 2]) },
    steps: [...blocks, { do: "wait", minutes: 30 }, ...steps, ...work()],
  };
}

function restoredTenant(dice: Dice): Step[] {
  const some = (...steps: Step[]): Step[] => steps.filter(() => dice.chance(0.4));
  const round: Step = { do: "round", afterHours: dice.oneOf([0, 1, 7]), on: which(dice) };
  return [
    ...some(push(dice)),
    { do: "delete and restore tenant", meanwhile: some(round, { do: "restart server" }) },
    ...some({ do: "clean" }, push(dice), { do: "restart server" }),
    { do: "wait", minutes: dice.oneOf([16, 100]) },
  ];
}

/** The server's clock is wrong for a few steps. */
function wrongServerClock(dice: Dice): Step[] {
  const aheadMinutes = dice.oneOf([
    30,
    -30,
    3 * 60,
    -8 * 60,
    3 * 24 * 60,
    -3 * 24 * 60,
    YEAR_MINUTES,
  ]);
  const draws: Draw[] = [
    block,
    run,
    run,
    deleteSeries,
    () => ({ do: "flush" }),
    () => ({ do: "restart server" }),
    () => ({ do: "new panel" }),
    () => ({ do: "outage", minutes: 20 }),
    () => [{ do: "delete tenant" }, { do: "round", afterHours: 13 }, run(dice)],
    () => ({ do: "wait", minutes: dice.oneOf([16, 140, 13 * 60]) }),
    // With the clock behind, the samples would be refused as too new.
    ...(aheadMinutes > 0 ? [push] : []),
  ];
  return [
    { do: "server clock", aheadMinutes },
    ...Array.from({ length: dice.between(0, 3) }, () => dice.oneOf(draws)(dice)).flat(),
    { do: "server clock", aheadMinutes: 0 },
    ...(dice.chance(0.5) ? [push(dice)] : []),
  ];
}

/** Downsampled days get tombstones, and go through merges and edits before their raw blocks expire. */
function tombstones(dice: Dice): Step[] {
  const set = (change: Partial<Settings>): Step => ({ do: "settings", change });
  const late = (): Step => ({ ...block(dice), endsHoursAgo: dice.between(72, 80) });
  const rest: Step = { do: "rest" };
  const change = (): Step[] =>
    dice.oneOf<Step[]>([
      [late(), rest],
      [late(), run(dice)],
      [deleteSeries(dice), rest],
      [set({ series: [[selector(dice), 2]] }), rest],
      [set({ series: [] }), { do: "wait", minutes: 26 * 60 }, rest],
      [set({ downsampling: dice.chance(0.3) })],
    ]);
  return [
    set({ downsampling: true }),
    late(),
    late(),
    rest,
    set({ downsampling: dice.chance(0.2) }),
    { do: "tombstones" },
    ...Array.from({ length: dice.between(2, 6) }, change).flat(),
    set({ downsampling: dice.chance(0.7), raw: 2, fiveMinutes: dice.oneOf([0, 2]) }),
    rest,
  ];
}

/** Copies come back from before and after a wrong rule, when their raw blocks are gone. */
function mixedRestore(dice: Dice): Step[] {
  const set = (change: Partial<Settings>): Step => ({ do: "settings", change });
  const rest: Step = { do: "rest" };
  const destroy: Step[] = [{ do: "wait", minutes: 8 * 24 * 60 }, rest];
  const restore = (pick: number): Step => ({
    do: "restore backup",
    pick,
    resolutions: [dice.oneOf(["fiveMinutes", "hour"] as const)],
  });
  return [
    set({ downsampling: true, period: 0, series: [], raw: 0, fiveMinutes: 0, hour: 0 }),
    { ...block(dice), endsHoursAgo: 72 },
    { do: "back up", afterRest: true },
    set({ raw: 2 }),
    rest,
    set({ series: [[selector(dice), 2]] }),
    { do: "back up", afterRest: true },
    set({ fiveMinutes: dice.oneOf([0, 2]) }),
    ...destroy,
    ...destroy,
    set({ series: [], fiveMinutes: 0 }),
    ...dice
      .oneOf([
        [0, 1],
        [1, 0],
      ])
      .map(restore),
    rest,
  ];
}

/** Days change after a backup. Some of its resolutions come back, and the finer ones expire. */
function partialRestore(dice: Dice): Step[] {
  const some = (...steps: Step[]): Step[] => steps.filter(() => dice.chance(0.5));
  const set = (change: Partial<Settings>): Step => ({ do: "settings", change });
  const backUp = (): Step => ({ do: "back up", afterRest: dice.chance(0.8) });
  const late = (): Step => ({ ...block(dice), endsHoursAgo: dice.between(72, 80) });
  const rest: Step = { do: "rest" };
  const wrongRule = set({ series: [[selector(dice), 2]] });
  const destroy: Step[] = [{ do: "wait", minutes: 8 * 24 * 60 }, rest];
  const changes = dice.oneOf<Step[]>([
    [wrongRule, rest, ...destroy, { do: "undo settings" }],
    [wrongRule, backUp(), { do: "undo settings" }, rest],
    [deleteSeries(dice), rest, ...(dice.chance(0.5) ? destroy : [])],
    [late(), backUp(), late(), rest],
  ]);
  const resolutions = dice.oneOf<Resolution[]>([
    ["raw"],
    ["fiveMinutes"],
    ["hour"],
    ["fiveMinutes", "hour"],
    ["raw", "hour"],
    ["raw", "fiveMinutes", "hour"],
  ]);
  return [
    set({ downsampling: true }),
    // Only data that has expired at the finer resolutions has a 1 h copy to back up.
    ...(resolutions.join() === "hour" ? [set({ raw: 2, fiveMinutes: 2 })] : []),
    backUp(),
    ...changes,
    ...(dice.chance(0.4) ? [set({ raw: 2 }), rest, ...some({ do: "undo settings" })] : []),
    { do: "restore backup", pick: dice.between(0, 99), resolutions },
    ...some(
      ...dice.oneOf([[run(dice)], [{ do: "copy again", pick: dice.between(0, 99) } as const]]),
    ),
    ...some(rest),
    set({ raw: 2, fiveMinutes: dice.oneOf([0, 2]), hour: 0 }),
    rest,
  ];
}

/** A block changes back and forth while readers have different indexes. */
function disagreement(dice: Dice): Step[] {
  const how = dice.oneOf(["move out", "move out", "tombstones", "mark", "future mark"] as const);
  const [meddle, putBack] = [
    { do: "meddle", how, pick: dice.between(0, 99) },
    { do: "put back" },
  ] as const;
  const some = (...steps: Step[]): Step[] => steps.filter(() => dice.chance(0.4));
  const lags = (): Step[] => some(...READERS.map((reader) => ({ do: "lag", reader }) as const));
  const wait = (): Step => ({ do: "wait", minutes: dice.oneOf([1, 61, 100]) });
  const isReversed = dice.chance(0.4);
  return [
    ...(isReversed ? [meddle] : []),
    { do: "wait", minutes: 100 },
    { do: "lag", reader: dice.oneOf(["queryFrontend", ...READERS] as const) },
    ...lags(),
    isReversed ? putBack : meddle,
    ...some(wait(), run(dice), { do: "catch up", reader: dice.oneOf(READERS) }),
    ...lags(),
    { do: "new panel" },
    isReversed ? meddle : putBack,
    ...some(wait(), { do: "catch up", reader: dice.oneOf(READERS) }, { do: "new panel" }),
    { do: "catch up" },
  ];
}

function which(dice: Dice): 0 | 1 {
  return dice.chance(0.7) ? 0 : 1;
}

/** Something happens to a compactor, which then runs. */
function onOne(dice: Dice, step: (on: 0 | 1) => Step): Step[] {
  const on = which(dice);
  return [step(on), { ...run(dice), on }];
}

function skew(dice: Dice): number {
  return dice.oneOf([4, -4, 3 * 60, 3 * 24 * 60, -3 * 24 * 60, YEAR_MINUTES]);
}

function keys(dice: Dice): Key[] {
  return dice.oneOf<Key[]>([["a"], ["b"], ["a", "b"], ["b", "h"], ["a", "b", "h"]]);
}

function selector(dice: Dice): Selector {
  return dice.oneOf(Object.keys(SELECTORS) as Selector[]);
}

function push(dice: Dice): Step {
  return { do: "push", keys: keys(dice), hoursAgo: dice.oneOf([[1], [2, 1], [1, 4], [5], [3]]) };
}

function block(dice: Dice): BlockStep {
  const common = {
    do: "block",
    keys: keys(dice),
    // Close together, so that blocks share days.
    endsHoursAgo: dice.oneOf([0, 24, 24, 48, 72, 72]) + dice.between(0, 8),
    hours: dice.oneOf([1, 2, 2, 2, 2, 6, 12, 30]),
  } as const;
  if (dice.chance(0.12)) return { ...common, via: "upload" };
  return {
    ...common,
    via: "copy",
    site: dice.oneOf(["", "", "", "eu", "us"]),
    source: dice.oneOf(["sidecar", "sidecar", "receive", "compactor", "bucket.rewrite", ""]),
    ...(dice.chance(0.15) && { sharesSources: true }),
    ...(dice.chance(0.12) && { ulidAheadHours: dice.oneOf([1, 24 * 365]) }),
  };
}

function run(dice: Dice): RunStep {
  return {
    do: dice.oneOf(["round", "round", "round", "compact", "clean"]),
    afterHours: dice.oneOf([0, 0, 0, 1, 3, 7, 13, 13, 26]),
    on: which(dice),
  };
}

function fault(dice: Dice): Interruption {
  if (dice.chance(0.3)) {
    return { by: "errors", atCall: dice.between(0, 40), count: dice.oneOf([1, 1, 3, 1000]) };
  }
  return { by: dice.oneOf(["crash", "crash", "lost response"]), atWrite: dice.between(0, 9) };
}

function race(dice: Dice): Step {
  const meanwhile = dice.oneOf<(dice: Dice) => Step>([
    run,
    run,
    run,
    deleteSeries,
    block,
    () => ({ do: "settings", change: retention(dice) }),
    () => ({ do: "undo settings" }),
  ])(dice);
  return {
    ...run(dice),
    do: dice.oneOf(["compact", "compact", "clean"]),
    interruption: { by: "pause", atWrite: dice.between(0, 6), meanwhile },
  };
}

function retention(dice: Dice): Partial<Settings> {
  const days = (): number => dice.oneOf([2, 2, 3, 5, 30]);
  switch (dice.between(0, 4)) {
    case 0:
      return { period: dice.oneOf([0, days(), days()]) };
    case 1:
      return { raw: days(), fiveMinutes: 0, hour: 0, downsampling: true };
    case 2:
      return { raw: 2, fiveMinutes: dice.oneOf([2, 3, 5]), hour: dice.oneOf([0, 5, 30]) };
    case 3:
      return { series: [[selector(dice), days()]] };
    default: {
      const first = selector(dice);
      const second = first === "m" ? 'm{k="b"}' : "m";
      const series = [[first, dice.oneOf([0, days()])] as const, [second, days()] as const];
      return { period: dice.oneOf([0, days()]), series: series.slice(0, dice.between(1, 2)) };
    }
  }
}

function layout(dice: Dice): Partial<Settings> {
  return { downsampling: dice.chance(0.5), shards: dice.oneOf([0, 0, 0, 2, 4]) };
}

function deleteSeries(dice: Dice): Step {
  const until = dice.oneOf([0, 2, 26, 50]);
  return {
    do: "delete series",
    selector: selector(dice),
    ...(dice.chance(0.6) && { hoursAgo: [until + dice.oneOf([2, 6, 24, 60]), until] }),
  };
}

function damage(dice: Dice): Step {
  const what = dice.oneOf(["chunks", "index", "meta.json", "no meta.json", "no index"] as const);
  return { do: "damage", what, pick: dice.between(0, 99) };
}
