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
 * - `ingesters`: reads and writes fail. `disk`: only writes. The ring shows both.
 * - `reads`, `writes`: they fail, and the ring does not show it.
 * - `input`, `timeout`: only the query of the first recording rule fails, for less than the lookback.
 * - `slow`: that query takes most of its interval.
 * - `down`: no ruler runs, and senders cannot deliver.
 * - `cut off`: a ruler runs all groups without ingesters, and has the bucket.
 */
const FAULTS = [
  ...["ingesters", "disk", "reads", "writes", "input", "timeout", "slow"],
  ...["down", "bucket", "kill", "pause", "cut off"],
] as const;
/** `two owners`: rulers see different rings for a while, as when one joins. */
const OPERATIONS = ["restart", "restart", "two owners", "edit"] as const;

export interface Fault extends Span {
  readonly kind: (typeof FAULTS)[number];
  readonly ruler: string;
}

export interface Operation extends Span {
  readonly kind: (typeof OPERATIONS)[number];
  readonly ruler: string;
}

export interface Faults {
  readonly rulers: readonly string[];
  /** One at a time. */
  readonly faults: readonly Fault[];
  readonly operations: readonly Operation[];
}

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
      limit: oneOf([0, 5]),
      align_evaluation_time_on_interval: false,
    },
  });
  const series = new Map<string, Span>([["always", { from: -Infinity, to: Infinity }]]);
  for (const slot of ["a", "b"]) {
    for (let from = between(60, 900); from < FAULTS_END - 600;) {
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
  const faults: Fault[] = [];
  // The next begins once the rulers have recovered.
  for (let from = between(400, 1200); from < FAULTS_END - 300;) {
    const kind = oneOf(FAULTS);
    const longest = { kill: 15, input: 120, timeout: 120 }[kind as string] ?? 1200;
    const length = Math.min(longest, oneOf([between(5, 120), between(120, 1200)]));
    const to = Math.min(from + length, FAULTS_END - 120);
    if (kind !== "cut off" || rulers.length > 1)
      faults.push({ kind, from, to, ruler: oneOf(rulers) });
    from = to + between(400, 1200);
  }
  const operations: Operation[] = [];
  for (let from = between(300, 1200); from < FAULTS_END - 100; from += between(100, 700)) {
    const kind = oneOf(OPERATIONS);
    const to = from + between(1, kind === "two owners" ? 60 : 15);
    const operation = { kind, from, to, ruler: oneOf(rulers) };
    if (faults.every((fault) => mayMeet(operation, fault))) operations.push(operation);
  }
  return { rulers, faults, operations };
}

/** The limits of the contract, and operations on a ruler that is not there. */
function mayMeet(operation: Operation, { kind, from, to }: Fault): boolean {
  const isWithin = (first: number, last: number): boolean =>
    first <= operation.to + 20 && operation.from <= last;
  if (operation.kind === "edit" && kind !== "down") return true;
  if (kind === "cut off" && operation.kind === "restart") return true;
  if (["down", "kill", "pause", "cut off"].includes(kind)) return !isWithin(from, to + 30);
  // The next owner has no time to learn which series a slow rule wrote.
  if (kind === "slow") return !isWithin(from - 90, to);
  // The next owner would find an outdated state.
  return kind !== "bucket" || !isWithin(to - 30, to + 90);
}

/** Senders deliver the samples of this span only at its end. */
export function backlogOf({ kind, from, to }: Fault): Span | undefined {
  if (!["ingesters", "disk", "writes", "down"].includes(kind)) return undefined;
  // A ruler may notice an outage only with its next evaluation.
  return { from, to: to + Math.min(90, Math.max(0, (to - from - 90) / 5)) };
}
