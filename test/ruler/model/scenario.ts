/** Draws the rules, the data and the faults of a run. Times are seconds from the start. */
import { SeededRandom } from "../../../src/base/random.ts";

export interface Span {
  readonly from: number;
  readonly to: number;
}

export type Definition = Readonly<Record<string, string | number | boolean>>;

export interface Setup {
  readonly groups: readonly { name: string; rules: Definition[]; more: Definition }[];
  /** The series of `raw`, by their label `i`. At most three exist at a time. */
  readonly series: ReadonlyMap<string, Span>;
  /** How far back a query of `raw` looks. */
  readonly range: number;
  readonly maxCatchUp: number;
}

/**
 * - `both`: reads recover halfway, writes at the end.
 * - `input`, `timeout`: only the query of the first recording rule fails.
 * - `slow`, `crawl`: that query takes less, or more, than its interval.
 * - `down`: no ruler runs, and senders cannot deliver.
 */
const OUTAGES = ["reads", "writes", "both", "input", "timeout", "slow", "crawl", "down"] as const;
const EVENTS = ["kill", "stop", "two owners", "edit"] as const;

export interface Outage extends Span {
  readonly kind: (typeof OUTAGES)[number];
}

export interface RulerEvent extends Span {
  /** `cut off`: it runs all groups without ingesters, and has the bucket. */
  readonly kind: (typeof EVENTS)[number] | "cut off";
  readonly ruler: string;
}

/** The rulers' state below `prefix` can be neither read nor written, from a restart on. */
export interface BucketOutage extends Span {
  readonly prefix: "" | "alerts/" | "progress/";
}

export interface Faults {
  readonly rulers: readonly string[];
  readonly outages: readonly Outage[];
  readonly events: readonly RulerEvent[];
  readonly unreadable: readonly BucketOutage[];
}

/** How long a query takes that begins in a `crawl`, even at its very end. */
export const CRAWL = 110;
export const FAULTS_END = 3000;
export const END = 4200;

interface Dice {
  readonly between: (from: number, to: number) => number;
  readonly oneOf: <Item>(items: readonly Item[]) => Item;
}

export function dice(seed: number): Dice {
  const random = new SeededRandom(seed);
  const between = (from: number, to: number): number => from + (random.uint32() % (to - from + 1));
  const oneOf = <Item>(items: readonly Item[]): Item => items[between(0, items.length - 1)] as Item;
  return { between, oneOf };
}

export function drawSetup(seed: number): Setup {
  const { between, oneOf } = dice(seed);
  const alert = (name: string, expr: string): Definition => ({
    alert: name,
    expr,
    for: oneOf(["0s", "1m", "4m"]),
    keep_firing_for: oneOf(["0s", "0s", "2m"]),
  });
  const group = (name: string, offsets: readonly string[], rules: Definition[]) => ({
    name: `${name}${seed}`,
    rules,
    more: {
      interval: oneOf(["30s", "1m", "1m"]),
      query_offset: oneOf(offsets),
      limit: oneOf([0, 3]),
      align_evaluation_time_on_interval: false,
    },
  });
  const series = new Map<string, Span>([["always", { from: -Infinity, to: Infinity }]]);
  for (const slot of ["a", "b"]) {
    for (let from = between(60, 900); from < FAULTS_END - 600; ) {
      const to = Math.min(from + between(600, 1500), FAULTS_END);
      series.set(`${slot}${from}`, { from, to });
      from = to + between(480, 900);
    }
  }
  const groups = [
    group("first", ["0s", "1m"], [{ record: "r", expr: "raw + 0" }, alert("Same", "r")]),
    group("direct", ["0s", "1m"], [alert("Direct", "raw")]),
    group("second", ["1m"], [{ record: "m", expr: "r" }]),
    group("readers", ["1m", "1m", "7m"], [alert("Other", "r"), alert("Chained", "m")]),
  ];
  return { groups, series, range: oneOf([120, 300]), maxCatchUp: oneOf([600, 1800]) };
}

export function drawFaults(seed: number): Faults {
  const { between, oneOf } = dice(~seed);
  const rulers = ["a", "b", "c"].slice(0, between(1, 3));
  const outages: Outage[] = [];
  // Senders deliver the backlog of one outage before the next begins.
  for (let from = between(900, 1500); from < FAULTS_END - 300; ) {
    const to = Math.min(from + oneOf([between(5, 120), between(120, 1200)]), FAULTS_END - 120);
    outages.push({ kind: oneOf(OUTAGES), from, to });
    from = to + between(400, 1500);
  }
  const events: RulerEvent[] = [];
  for (let from = between(600, 1800); from < FAULTS_END - 100; from += between(100, 1000)) {
    const kind = oneOf(EVENTS);
    const to = from + between(1, kind === "two owners" ? 60 : 15);
    const isDown = outages.some(
      (one) => one.kind === "down" && one.from <= to + 20 && from <= one.to,
    );
    if (!isDown) events.push({ kind, from, to, ruler: oneOf(rulers) });
  }
  // The other side is healthy, so the run must be as good as one with a hand-over.
  const from = between(300, FAULTS_END - 600);
  const to = from + between(30, 600);
  const isAlone = [...outages, ...events].every(
    (one) => to + 120 < one.from || one.to + 700 < from,
  );
  if (rulers.length > 1 && isAlone)
    events.push({ kind: "cut off", from, to, ruler: oneOf(rulers) });
  const restarts = [...outages, ...events].filter(({ kind }) => /^(down|kill|stop)$/.test(kind));
  const unreadable = restarts
    .filter(() => between(0, 1) === 0)
    .map(({ to }) => ({
      from: to - 0.5,
      to: to + oneOf([between(5, 55), between(55, 200), between(200, 900)]),
      prefix: oneOf(["", "", "alerts/", "progress/"] as const),
    }));
  return { rulers, outages, events, unreadable };
}

/** Senders deliver the samples of this span only at its end. */
export function backlogOf({ kind, from, to }: Outage): Span | undefined {
  if (kind !== "writes" && kind !== "both" && kind !== "down") return undefined;
  // The ruler knows an outage only to an interval, and takes a short one for none.
  return { from, to: to + Math.min(90, Math.max(0, (to - from - 180) / 5)) };
}
