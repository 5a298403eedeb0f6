/**
 * Evaluates a selector, or a function of its range, for the series of OTLP points. The points of each lane are loaded into the kernel like
 * the samples of any series, so only the rate of deltas needs arithmetic of its own.
 */
import type { EvalContext } from "../engine/eval-context.ts";
import { addHistogramNotes } from "../engine/histogram-notes.ts";
import type { LabelSet } from "../engine/label-table.ts";
import type { Row } from "../engine/rows.ts";
import type { Emit } from "../engine/series.ts";
import type { LoadRange, SeriesReader } from "../engine/set-reader.ts";
import { type Grid, sampleBounds, windowEnds } from "../plan/grid.ts";
import type { VectorSelector } from "../syntax/ast.ts";
import { type DeltaRate, rateOfDeltas } from "./delta-rate.ts";
import { KernelSamples, loadPoints } from "./kernel-points.ts";
import { type EvaluatePart, Pieces, partOfGrid } from "./pieces.ts";
import {
  comparePoints,
  type Point,
  readAt,
  type StepWindows,
  type Stretch,
  withDistinctEnds,
  zeroLike,
} from "./point.ts";
import type { PointGroup, PointGroups } from "./point-groups.ts";
import { PointWarnings } from "./point-warnings.ts";
import { type GroupPoints, readGroup } from "./read-points.ts";
import { adopts, type WindowNames, Writers, withStartZeros } from "./writers.ts";

export interface PointUse {
  readonly selector: VectorSelector;
  /** It is 0 for an instant selector. */
  readonly rangeMs: number;
  readonly grid: Grid;
  /** This is how an ordinary series is loaded, apart from the times. */
  readonly load: Omit<LoadRange, "minTimeMs" | "maxTimeMs">;
  /** The samples themselves are the result. */
  readonly isShown?: boolean;
  /** It evaluates the series of the selector's reader. */
  readonly evaluate: EvaluatePart;
  /** This replaces `evaluate` for deltas. `emitTo` makes a series of the result from a series' labels and its row. */
  readonly rate?:
    | {
        readonly name: DeltaRate["name"];
        emitTo(emit: Emit): (labels: LabelSet, row: Row) => void;
      }
    | undefined;
}

/** Does nothing unless the selector has found OTLP points. */
export function overPoints(context: EvalContext, use: PointUse, emit: Emit): void {
  const groups = context.pointsOf(use.selector);
  if (groups === undefined) return;
  const evaluation = new PointEvaluation(context, groups, use);
  for (const group of groups.groups) evaluation.evaluate(group, emit);
}

class PointEvaluation {
  readonly #context: EvalContext;
  readonly #groups: PointGroups;
  readonly #use: PointUse;
  readonly #load: LoadRange;
  readonly #warnings: PointWarnings;
  /** These windows have all that a step reads, which includes the lookback of an instant selector or a modifier. */
  readonly #windows: StepWindows;
  readonly #pieces: Pieces;

  constructor(context: EvalContext, groups: PointGroups, use: PointUse) {
    const { selector, rangeMs, grid } = use;
    const { lookbackMs } = context.plan.options;
    const first = sampleBounds(selector, rangeMs, { ...grid, count: 1 }, lookbackMs);
    this.#context = context;
    this.#groups = groups;
    this.#use = use;
    this.#pieces = new Pieces(context, grid.count);
    this.#load = { ...use.load, ...sampleBounds(selector, rangeMs, grid, lookbackMs) };
    this.#warnings = new PointWarnings(context, selector);
    this.#windows = {
      firstEndMs: first.maxTimeMs,
      endStepMs: windowEnds(selector, grid).endStepMs,
      rangeMs: first.maxTimeMs - first.minTimeMs + 1,
    };
  }

  evaluate(group: PointGroup, emit: Emit): void {
    const context = this.#context;
    context.budget.checkStop();
    // A slice of a range does not know the writers of the others.
    context.needsWhole ||= group.shared.length > 0 && context.plan.options.slice !== undefined;
    context.kernel.prepare(this.#use.grid.count);
    const source = new KernelSamples(context, this.#groups.all, this.#load);
    const points = readGroup(group, source, this.#load, this.#use.rate !== undefined);
    const hasDeltas = this.#stepsOf(points.deltas);
    if (hasDeltas.includes(1)) this.#deltas(group, points, hasDeltas);
    const taken = this.#writers(group, points, hasDeltas, source);
    source.release();
    // At steps without points, the other series are read as if the group did not exist.
    for (const { series } of group.started) this.#ordinary(series, taken.started);
    const hasPoints = hasDeltas.map((has, step) => has | taken.plain[step]!);
    if (group.plain !== undefined) this.#ordinary(group.plain, hasPoints);
    this.#pieces.drainTo(emit);
  }

  /** Returns 1 for each step that reads one of the points. */
  #stepsOf(points: readonly Point[]): Uint8Array {
    const steps = new Uint8Array(this.#use.grid.count);
    for (let step = 0; points.length > 0 && step < steps.length; step++) {
      const { from, to } = readAt(points, this.#windows, step);
      if (from < to) steps[step] = 1;
    }
    return steps;
  }

  #deltas(group: PointGroup, { deltas, plain }: GroupPoints, isRead: Uint8Array): void {
    const { selector, rangeMs, grid, rate } = this.#use;
    const labels = this.#groups.labels(group, "");
    this.#warnings.ofDeltas(labels);
    const { maxTimeMs } = this.#load;
    if (deltas.some(({ wholeMs, dueMs = -Infinity }) => wholeMs && dueMs <= maxTimeMs))
      this.#warnings.ofShares(labels);
    if (rate === undefined) {
      const all = plain.length === 0 ? deltas : [...plain, ...deltas].sort(comparePoints);
      const keep = this.#pieces.keeping(0, (step) => isRead[step] === 1);
      this.#lane(labels, all, { from: 0, to: grid.count }, keep);
      return;
    }
    const windows = { ...windowEnds(selector, grid), rangeMs };
    const request = { name: rate.name, modifier: selector.modifier, windows, isRead };
    const { row, notes } = rateOfDeltas(this.#context, request, deltas, plain);
    addHistogramNotes(this.#context, notes, labels, selector);
    if (row.present.includes(1)) rate.emitTo(this.#pieces.keeping(0))(labels, row);
  }

  /** Returns 1 for each step at which the lanes have the samples of the group's other series. */
  #writers(
    group: PointGroup,
    all: GroupPoints,
    hasDeltas: Uint8Array,
    source: KernelSamples,
  ): Record<"started" | "plain", Uint8Array> {
    const { shared, started, plain } = all;
    const isRead = this.#stepsOf(shared);
    if (!isRead.includes(1)) return { started: isRead, plain: isRead };
    const isCounter = this.#load.isCounter === true;
    const writers = new Writers(
      [...started, ...shared],
      plain,
      isCounter ? source.addGrowth : undefined,
    );
    const fixed = this.#namesInSubquery(writers, all);
    if (fixed !== undefined) isRead.fill(1);
    const runs = writers.runs({
      ...{ windows: this.#windows, isRead, hasDeltas, names: fixed?.names },
      checkStop: () => this.#context.budget.checkStop(),
    });
    for (const { steps, lanes } of runs) {
      for (const [name, points] of lanes) {
        const labels = this.#groups.labels(group, name);
        if (name !== "") this.#warnings.ofOverlap(labels);
        const lane = isCounter ? withStartZeros(points, zeroLike) : points;
        this.#lane(labels, lane, steps, this.#pieces.keeping(steps.from));
      }
    }
    const isTwin = ({ startMs, endMs }: Point, i: number): boolean =>
      startMs === undefined && endMs === shared[i + 1]?.endMs;
    if (shared.some(isTwin))
      this.#warnings.ofProcesses(this.#groups.labels(group, ""), "their values are mixed");
    return { started: isRead, plain: fixed?.hasDeltas === true ? hasDeltas : isRead };
  }

  /** Returns the names that hold throughout the windows of the subquery around the selector. Undefined lets each step decide. */
  #namesInSubquery(writers: Writers, points: GroupPoints): WindowNames | undefined {
    const { selector, rangeMs } = this.#use;
    const windows = this.#context.subqueryWindows.get(selector);
    if (windows === undefined) return undefined;
    let agreed: WindowNames | undefined;
    for (const [i, grid] of windows.grids.entries()) {
      this.#context.budget.checkStop();
      const bounds = sampleBounds(selector, rangeMs, grid, this.#context.plan.options.lookbackMs);
      const own = grid.count === 0 ? undefined : writers.namesThroughout(points, bounds);
      if (i > 0 && agreed?.hasDeltas === own?.hasDeltas && adopts(agreed?.names, own?.names))
        continue;
      if (i > 0) windows.splits.add(i);
      agreed = own;
    }
    return agreed;
  }

  #lane(labels: LabelSet, points: readonly Point[], steps: Stretch, emit: Emit): void {
    const { all } = this.#groups;
    const { grid, isShown = false } = this.#use;
    const { shown, minTimeMs } = this.#load;
    const loaded = isShown ? withDistinctEnds(points, minTimeMs) : points;
    const reader: SeriesReader = {
      set: all.set,
      seriesCount: 1,
      // Downsampled counters have become points, which need no spans.
      resolutionMs: shown === "counter" ? 0 : all.resolutionMs,
      labels: () => labels,
      labelsWithoutMetadata: () => this.#context.labels.dropMetadata(labels),
      members: () => [],
      load: (kernel, _, range) =>
        loadPoints(kernel, loaded, range.shown === "count" && shown !== "count"),
    };
    this.#run(reader, partOfGrid(grid, steps), steps.from, emit);
  }

  #ordinary(series: number, isTaken: Uint8Array): void {
    if (!isTaken.includes(0)) return;
    const keep = this.#pieces.keeping(0, (step) => isTaken[step] === 0);
    this.#run(this.#groups.only([series]), this.#use.grid, 0, keep);
  }

  #run(reader: SeriesReader, part: Grid, firstStep: number, emit: Emit): void {
    this.#context.withNarrowedReader(
      this.#use.selector,
      () => reader,
      () => this.#use.evaluate(part, firstStep, emit),
    );
  }
}
