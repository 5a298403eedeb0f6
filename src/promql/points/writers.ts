/**
 * Divides the points of a series that several processes may send. Points with one start have one writer, and writers that follow each
 * other in time form a lane, which is one series of the result:
 *
 *     lane 1    A ──●───●───●   C ──●───●        a restart
 *     lane 2      B ──●───●───●───●───●          B overlaps both
 *
 * Lanes of different HA replicas stand for each other, and are joined.
 * Each step looks at its own window only, so the result does not depend on how a query is split.
 */
import type { TimeRange } from "../../base/time-range.ts";
import {
  comparePoints,
  endingIn,
  type Point,
  readAt,
  type StepWindows,
  type Stretch,
} from "./point.ts";
import type { GroupPoints } from "./read-points.ts";
import { type AddGrowth, firstReplica, fromOneReplica, hasOwnTimes } from "./replica-lanes.ts";

/** The value of `otel_start_time`, which is empty where there is one lane. */
type LaneName = string;

/** At these steps, each lane's points in the step's window are that step's series. */
export interface LaneRun {
  readonly steps: Stretch;
  readonly lanes: ReadonlyMap<LaneName, readonly Point[]>;
}

export interface WriterOptions {
  readonly windows: StepWindows;
  /** Steps with 0 are left out. */
  readonly isRead: Uint8Array;
  /** At steps with 1, deltas have the plain labels and the plain samples. */
  readonly hasDeltas: Uint8Array;
  /** These hold at all steps, in place of each step's own. */
  readonly names?: Names;
  readonly checkStop: () => void;
}

/** These are the numbers of the two writers that have no start. */
const [PLAIN, STARTLESS] = [0, 1];

/** This is what one window has of a writer. */
interface Writer {
  readonly number: number;
  readonly startMs: number;
  /** Processes that align their exports may have equal starts and ends. Their points are told apart by the rank of their values. */
  readonly rank: number;
  readonly firstEndMs: number;
  lastEndMs: number;
  lastValue: number;
  readonly firstValue: number;
  /** It is 0 if no point names its replicas. */
  replicas: bigint;
  lane?: Writer[];
}

/** A name for each writer's number. Undefined: all points are one lane. */
type Names = Map<number, LaneName | undefined> | undefined;

export interface WindowNames {
  readonly names: NonNullable<Names>;
  /** Deltas have the plain labels and the plain samples. */
  readonly hasDeltas: boolean;
}

export class Writers {
  readonly #isCounter: boolean;
  readonly #addGrowth: AddGrowth | undefined;
  readonly #hasOwnTimes: boolean;
  readonly #points: readonly Point[];
  readonly #numbers: Int32Array;
  readonly #ranks = [0, 0];
  /** For each point, this is the last index from which on the points up to it have an overlap, or -1. */
  readonly #overlapFrom: Int32Array;

  /** `plain` has the samples without a hidden label. They continue in the first lane. Functions of counters give `addGrowth`. */
  constructor(shared: readonly Point[], plain: readonly Point[], addGrowth?: AddGrowth) {
    this.#isCounter = addGrowth !== undefined;
    this.#addGrowth = addGrowth;
    this.#hasOwnTimes = hasOwnTimes(shared);
    const points = [...plain, ...shared].sort(comparePoints);
    const isPlain = new Set(plain);
    const byStart = new Map<number, number[]>();
    this.#points = points;
    this.#numbers = new Int32Array(points.length);
    this.#overlapFrom = new Int32Array(points.length);
    let [before, rank, overlapFrom] = [-1, 0, -1];
    for (const [i, point] of points.entries()) {
      const { startMs, endMs } = point;
      if (startMs === undefined) this.#numbers[i] = isPlain.has(point) ? PLAIN : STARTLESS;
      else {
        const last = points[before];
        rank = last?.endMs === endMs && last.startMs === startMs ? rank + 1 : 0;
        const numbers = byStart.getOrInsertComputed(startMs, () => []);
        this.#numbers[i] = numbers[rank] ??= this.#ranks.push(rank) - 1;
        const isOther = last !== undefined && this.#numbers[before] !== this.#numbers[i];
        if (isOther && !follows(last.endMs, startMs, endMs)) overlapFrom = before;
        before = i;
      }
      this.#overlapFrom[i] = overlapFrom;
    }
  }

  /** Neighbouring steps share a run as long as no writer changes its lane. */
  *runs(options: WriterOptions): Generator<LaneRun> {
    const { windows, isRead, hasDeltas } = options;
    let run: { steps: Stretch; points: Stretch; names: Names } | undefined;
    for (let step = 0; step < isRead.length; step++) {
      if (isRead[step] === 0) continue;
      options.checkStop();
      const points = readAt(this.#points, windows, step);
      const names = options.names ?? this.#namesIn(points, hasDeltas[step] === 1);
      // The choice between replicas depends on the window's edges, so such a step is a run of its own.
      if (this.#hasOwnTimes && hasOwnTimes(this.#points.slice(points.from, points.to))) {
        if (run !== undefined)
          yield { steps: run.steps, lanes: this.#lanes(run.points, run.names) };
        run = undefined;
        const endMs = windows.firstEndMs + step * windows.endStepMs;
        const window = { beginMs: endMs - windows.rangeMs, endMs };
        const lanes = new Map<LaneName, readonly Point[]>();
        for (const [name, lane] of this.#lanes(points, names))
          lanes.set(name, fromOneReplica(lane, window, this.#addGrowth));
        yield { steps: { from: step, to: step + 1 }, lanes };
        continue;
      }
      // An earlier step must not see the zero of a writer that it does not have.
      const hasNewZero = (from: number): boolean =>
        this.#isCounter && this.#points.slice(from, points.to).some(({ isFromZero }) => isFromZero);
      if (run?.steps.to === step && !hasNewZero(run.points.to) && adopts(run.names, names)) {
        run.steps = { from: run.steps.from, to: step + 1 };
        run.points = { from: run.points.from, to: points.to };
        continue;
      }
      if (run !== undefined) yield { steps: run.steps, lanes: this.#lanes(run.points, run.names) };
      run = { steps: { from: step, to: step + 1 }, points, names };
    }
    if (run !== undefined) yield { steps: run.steps, lanes: this.#lanes(run.points, run.names) };
  }

  /** Returns undefined if any steps within the range agree on the labels by themselves. */
  namesThroughout(
    group: GroupPoints,
    { minTimeMs, maxTimeMs }: TimeRange,
  ): WindowNames | undefined {
    const has = (points: readonly Point[]): boolean => {
      const { from, to } = endingIn(points, minTimeMs - 1, maxTimeMs);
      return from < to;
    };
    if (!has(group.shared)) return undefined;
    const inside = endingIn(this.#points, minTimeMs - 1, maxTimeMs);
    const hasDeltas = has(group.deltas);
    const names = this.#namesIn(inside, hasDeltas);
    if (names !== undefined) return { names, hasDeltas };
    // A step that has only samples of release 0.5.0 would show their stored label.
    if (!has(group.started)) return undefined;
    const numbers = this.#numbers.subarray(inside.from, inside.to);
    return { names: new Map(Array.from(numbers, (number) => [number, ""])), hasDeltas };
  }

  #lanes({ from, to }: Stretch, names: Names): Map<LaneName, Point[]> {
    const lanes = new Map<LaneName, Point[]>();
    if (names === undefined) return lanes.set("", this.#points.slice(from, to));
    for (let i = from; i < to; i++) {
      const name = names.get(this.#numbers[i]!);
      if (name !== undefined) lanes.getOrInsertComputed(name, () => []).push(this.#points[i]!);
    }
    return lanes;
  }

  #namesIn({ from, to }: Stretch, hasDeltas: boolean): Names {
    if (!hasDeltas && this.#overlapFrom[to - 1]! < from) return undefined;
    const writers = new Map<number, Writer>();
    const names: Names = new Map();
    for (let i = from; i < to; i++) {
      const { startMs, endMs, value, replicas = 0n } = this.#points[i]!;
      const number = this.#numbers[i]!;
      const known = writers.get(number);
      if (startMs === undefined) names.set(number, undefined);
      else if (known !== undefined) {
        [known.lastEndMs, known.lastValue] = [endMs, value];
        known.replicas |= replicas;
      } else {
        const rank = this.#ranks[number]!;
        writers.set(number, {
          number,
          startMs,
          rank,
          replicas,
          firstEndMs: endMs,
          lastEndMs: endMs,
          firstValue: value,
          lastValue: value,
        });
      }
    }
    const apart = lanesOf([...writers.values()]);
    const lanes = this.#hasOwnTimes
      ? withTwins(apart, this.#isCounter)
      : apart.map((lane) => [lane]);
    if (!hasDeltas && lanes.length === 1) return undefined;
    const laneNames = namesOf(lanes.map(([preferred]) => preferred!));
    for (const [i, twins] of lanes.entries())
      for (const { number } of twins.flat()) names.set(number, laneNames[i]);
    const first = laneNames[0] ?? "#0";
    if (names.has(PLAIN) && !hasDeltas) names.set(PLAIN, first);
    // In another writer's lane, a counter's point would be a false reset.
    if (names.has(STARTLESS) && !(this.#isCounter && lanes.length > 1)) names.set(STARTLESS, first);
    return names;
  }
}

function follows(lastEndMs: number, startMs: number, firstEndMs: number): boolean {
  return lastEndMs <= startMs && lastEndMs < firstEndMs;
}

/** Adds `next` to the run's names, unless they contradict each other. */
export function adopts(names: Names, next: Names): boolean {
  if (names === next) return true;
  if (names === undefined || next === undefined) return false;
  for (const [number, name] of next)
    if (names.has(number) && names.get(number) !== name) return false;
  for (const [number, name] of next) names.set(number, name);
  return true;
}

/** Each writer continues the lane that ended last before its start. */
function lanesOf(writers: Writer[]): Writer[][] {
  writers.sort((a, b) => a.startMs - b.startMs || a.rank - b.rank);
  const byEnd = writers.toSorted(
    (a, b) => a.lastEndMs - b.lastEndMs || a.startMs - b.startMs || b.rank - a.rank,
  );
  const lanes: Writer[][] = [];
  const ended: Writer[][] = [];
  let at = 0;
  for (const writer of writers) {
    for (let one = byEnd[at]; one?.lane !== undefined; one = byEnd[++at]) {
      if (!follows(one.lastEndMs, writer.startMs, writer.firstEndMs)) break;
      ended.push(one.lane);
    }
    writer.lane = ended.pop() ?? [];
    if (writer.lane.push(writer) === 1) lanes.push(writer.lane);
  }
  return lanes;
}

/**
 * Groups the lanes that stand for each other, each group with its preferred replica first. Two writers are different processes only if one
 * replica has both at the same time. Otherwise the lanes with the nearest values, or rates of counters, belong together.
 */
function withTwins(lanes: Writer[][], isCounter: boolean): Writer[][][] {
  const groups = lanes.map((lane) => [lane]);
  if (!hasOwnTimes(lanes.flat())) return groups;
  const areApart = (one: Writer[], other: Writer[]): boolean =>
    one.some((a) => other.some((b) => isBeside(a, b)));
  const sizes = lanes.map((lane) => {
    const { startMs, firstEndMs, lastEndMs, firstValue, lastValue } = lane.at(-1)!;
    if (!isCounter) return lastValue;
    if (firstEndMs === lastEndMs) return lastValue / (lastEndMs - startMs);
    return (lastValue - firstValue) / (lastEndMs - firstEndMs);
  });
  const pairs: { readonly a: number; readonly b: number; readonly distance: number }[] = [];
  for (let b = 1; b < lanes.length; b++) {
    for (let a = 0; a < b; a++)
      if (!areApart(lanes[a]!, lanes[b]!))
        pairs.push({ a, b, distance: Math.abs(sizes[a]! - sizes[b]!) });
  }
  for (const { a, b } of pairs.sort((x, y) => x.distance - y.distance)) {
    const [one, other] = [groups[a]!, groups[b]!];
    if (one === other || areApart(one.flat(), other.flat())) continue;
    const joined = [...one, ...other];
    for (const [i, group] of groups.entries())
      if (group === one || group === other) groups[i] = joined;
  }
  const replicaOf = (lane: Writer[]): bigint => firstReplica(lane.at(-1)!.replicas);
  return [...new Set(groups)].map((group) =>
    group.sort((a, b) => Number(replicaOf(a) - replicaOf(b))),
  );
}

function isBeside(a: Writer, b: Writer): boolean {
  if (((a.replicas || -1n) & (b.replicas || -1n)) === 0n) return false;
  return (
    !follows(a.lastEndMs, b.startMs, b.firstEndMs) && !follows(b.lastEndMs, a.startMs, a.firstEndMs)
  );
}

/**
 * A lane is named after its newest writer. A gauge with delta temporality has a new start in each point, so such lanes are numbered
 * instead, by when in their interval they export.
 */
function namesOf(lanes: readonly (readonly Writer[])[]): LaneName[] {
  const chained: { readonly lane: number; readonly phaseMs: number }[] = [];
  const names = lanes.map((writers, lane) => {
    const { startMs, rank, firstEndMs, lastEndMs } = writers.at(-1)!;
    if (firstEndMs === lastEndMs && startMs === writers.at(-2)?.lastEndMs) {
      const intervalMs = 1000 * Math.max(1, Math.round((lastEndMs - startMs) / 1000));
      chained.push({ lane, phaseMs: lastEndMs % intervalMs });
    }
    return rank === 0 ? `${startMs}` : `${startMs}#${rank + 1}`;
  });
  chained.sort((a, b) => a.phaseMs - b.phaseMs);
  for (const [i, { lane }] of chained.entries()) names[lane] = `#${i + 1}`;
  return names;
}

/** Prepares a lane for a function of counters: a new writer begins with a zero, unless the lane has a sample after its start. */
export function withStartZeros(
  lane: readonly Point[],
  zeroLike: (point: Point, timeMs: number) => Point,
): Point[] {
  const points: Point[] = [];
  for (const point of lane) {
    const [last, { startMs, endMs }] = [points.at(-1), point];
    if (last?.endMs === endMs) continue;
    if (point.isFromZero && startMs !== undefined) {
      const isFirst = last === undefined || (last.startMs !== startMs && last.endMs <= startMs);
      if (isFirst) points.push(zeroLike(point, Math.min(startMs, endMs - 1)));
    }
    points.push(point);
  }
  return points;
}
