/**
 * Evaluates a selector, or a function of its range, for the series of OTLP points. The points of each lane are loaded into the kernel like
 * the samples of any series, so only the rate of deltas needs arithmetic of its own.
 */
import { emptyLike, recordAt, rowOfRecords } from "../../kernel/host/histogram-row.ts";
import type { EvalContext } from "../engine/eval-context.ts";
import { addHistogramNotes } from "../engine/histogram-notes.ts";
import type { LabelSet } from "../engine/label-table.ts";
import type { Row } from "../engine/rows.ts";
import { copySeries, type Emit, type Series } from "../engine/series.ts";
import type { LoadRange, SeriesReader } from "../engine/set-reader.ts";
import { type Grid, sampleBounds, windowEnds } from "../plan/grid.ts";
import type { VectorSelector } from "../syntax/ast.ts";
import { type DeltaRate, rateOfDeltas } from "./delta-rate.ts";
import { KernelSamples, loadPoints } from "./kernel-points.ts";
import {
  comparePoints,
  type Point,
  readAt,
  type StepWindows,
  type Stretch,
  sampleAt,
  withDistinctEnds,
} from "./point.ts";
import type { PointGroup, PointGroups } from "./point-groups.ts";
import { PointWarnings } from "./point-warnings.ts";
import { type GroupPoints, readGroup } from "./read-points.ts";
import { Writers, withStartZeros } from "./writers.ts";

export interface PointUse {
  readonly selector: VectorSelector;
  /** It is 0 for an instant selector. */
  readonly rangeMs: number;
  readonly grid: Grid;
  /** This is how an ordinary series is loaded, apart from the times. */
  readonly load: Omit<LoadRange, "minTimeMs" | "maxTimeMs">;
  /** The samples themselves are the result. */
  readonly isShown?: boolean;
  /** Evaluates the series of the selector's reader on a part of the grid, which begins at `firstStep`. */
  evaluate(part: Grid, firstStep: number, emit: Emit): void;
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

/** This is a result for some of the steps. */
interface Piece {
  readonly firstStep: number;
  readonly series: Series;
}

class PointEvaluation {
  readonly #context: EvalContext;
  readonly #groups: PointGroups;
  readonly #use: PointUse;
  readonly #load: LoadRange;
  readonly #warnings: PointWarnings;
  /** These windows have all that a step reads, which includes the lookback of an instant selector or a modifier. */
  readonly #windows: StepWindows;
  #pieces = new Map<LabelSet, Piece[]>();

  constructor(context: EvalContext, groups: PointGroups, use: PointUse) {
    const { selector, rangeMs, grid } = use;
    const { lookbackMs } = context.plan.options;
    const first = sampleBounds(selector, rangeMs, { ...grid, count: 1 }, lookbackMs);
    this.#context = context;
    this.#groups = groups;
    this.#use = use;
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
    const points = readGroup(group, source, this.#load);
    const [hasDeltas, hasShared] = [this.#stepsOf(points.deltas), this.#stepsOf(points.shared)];
    if (hasDeltas.includes(1)) this.#deltas(group, points, hasDeltas);
    if (hasShared.includes(1)) this.#writers(group, points, hasShared, hasDeltas);
    source.release();
    // At steps without points, the other series are read as if the group did not exist.
    for (const { series } of group.started) this.#ordinary(series, hasShared);
    const hasPoints = hasShared.map((has, step) => has | hasDeltas[step]!);
    if (group.plain !== undefined) this.#ordinary(group.plain, hasPoints);
    this.#emitPieces(emit);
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
    if (rate === undefined) {
      const all = plain.length === 0 ? deltas : [...plain, ...deltas].sort(comparePoints);
      const keep = this.#keeping(0, (step) => isRead[step] === 1);
      this.#lane(labels, all, { from: 0, to: grid.count }, keep);
      return;
    }
    const windows = { ...windowEnds(selector, grid), rangeMs };
    const request = { name: rate.name, modifier: selector.modifier, windows, isRead };
    const { row, notes } = rateOfDeltas(this.#context, request, deltas, plain);
    addHistogramNotes(this.#context, notes, labels, selector);
    if (row.present.includes(1)) rate.emitTo(this.#keeping(0))(labels, row);
  }

  #writers(
    group: PointGroup,
    { shared, started, plain }: GroupPoints,
    isRead: Uint8Array,
    hasDeltas: Uint8Array,
  ): void {
    const isCounter = this.#load.isCounter === true;
    const runs = new Writers([...started, ...shared], plain).runs({
      ...{ windows: this.#windows, isRead, hasDeltas, isCounter },
      checkStop: () => this.#context.budget.checkStop(),
    });
    for (const { steps, lanes } of runs) {
      for (const [name, points] of lanes) {
        const labels = this.#groups.labels(group, name);
        if (name !== "") this.#warnings.ofOverlap(labels);
        const lane = isCounter ? withStartZeros(points, zeroLike) : points;
        this.#lane(labels, lane, steps, this.#keeping(steps.from));
      }
    }
    const isTwin = ({ startMs, endMs }: Point, i: number): boolean =>
      startMs === undefined && endMs === shared[i + 1]?.endMs;
    if (shared.some(isTwin))
      this.#warnings.ofProcesses(this.#groups.labels(group, ""), "their values are mixed");
  }

  #lane(labels: LabelSet, points: readonly Point[], { from, to }: Stretch, emit: Emit): void {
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
    const part = { ...grid, startMs: grid.startMs + from * grid.stepMs, count: to - from };
    this.#run(reader, part, from, emit);
  }

  #ordinary(series: number, isTaken: Uint8Array): void {
    if (!isTaken.includes(0)) return;
    const keep = this.#keeping(0, (step) => isTaken[step] === 0);
    this.#run(this.#groups.only([series]), this.#use.grid, 0, keep);
  }

  #run(reader: SeriesReader, part: Grid, firstStep: number, emit: Emit): void {
    this.#context.withNarrowedReader(
      this.#use.selector,
      () => reader,
      () => this.#use.evaluate(part, firstStep, emit),
    );
  }

  #keeping(firstStep: number, isKept?: (step: number) => boolean): Emit {
    return (result) => {
      const series = copySeries(result);
      const { present } = series;
      if (isKept) for (let s = 0; s < present.length; s++) if (!isKept(s)) present[s] = 0;
      if (!present.includes(1)) return;
      this.#context.budget.holdSeries(series);
      this.#context.lifetimes.hold(series.labels);
      this.#pieces.getOrInsert(series.labels, []).push({ firstStep, series });
    };
  }

  #emitPieces(emit: Emit): void {
    const all = this.#pieces;
    this.#pieces = new Map();
    for (const pieces of all.values()) {
      for (const { series } of pieces) this.#context.budget.releaseSeries(series);
      emit(joined(pieces, this.#use.grid.count));
    }
  }
}

function zeroLike({ histogram }: Point, timeMs: number): Point {
  return sampleAt(timeMs, 0, histogram && emptyLike(histogram));
}

/** No two pieces have a value at the same step. */
function joined(pieces: readonly Piece[], steps: number): Series {
  const first = pieces[0]!.series;
  if (pieces.length === 1 && first.values.length === steps) return first;
  const [values, present] = [new Float64Array(steps), new Uint8Array(steps)];
  const hasHistograms = pieces.some(({ series }) => series.histograms !== undefined);
  const records = Array.from<Uint8Array | undefined>({ length: hasHistograms ? steps : 0 });
  for (const { firstStep, series } of pieces) {
    for (const [s, isPresent] of series.present.entries()) {
      if (isPresent === 0) continue;
      values[firstStep + s] = series.values[s]!;
      present[firstStep + s] = 1;
      if (hasHistograms) records[firstStep + s] = recordAt(series.histograms, s);
    }
  }
  return { ...first, values, present, histograms: rowOfRecords(records) };
}
