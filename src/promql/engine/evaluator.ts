import { must } from "../../base/assert.ts";
import type { QueryKernel, WindowFunction, Windows } from "../../kernel/host/query-kernel.ts";
import { OTLP_LABEL } from "../../model/hidden-labels.ts";
import { METRIC_NAME } from "../../model/labels.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import { hasLabelOf } from "../../storage/hidden-parts.ts";
import { dedupMarginMs, withDedupMargin } from "../dedup/margin.ts";
import { ReplicaReader } from "../dedup/replica-reader.ts";
import { evaluateSmoothed } from "../functions/extended-ranges.ts";
import { averageGroups, evaluateRangeFunction } from "../functions/range-functions.ts";
import { evaluateVectorFunction } from "../functions/vector-functions.ts";
import { type GroupSource, LOCAL_GROUPS } from "../partial/partial-groups.ts";
import { selectorUse, selectorView } from "../plan/downsampled.ts";
import { type Grid, windowEnds } from "../plan/grid.ts";
import { scalarBinary, scalarExtreme } from "../plan/operators.ts";
import type { QueryPlan } from "../plan/plan.ts";
import type { ReadPart } from "../plan/reads.ts";
import { isStepInvariant } from "../plan/step-invariant.ts";
import { overPoints } from "../points/over-points.ts";
import { PointGroups } from "../points/point-groups.ts";
import {
  type Aggregate,
  type Call,
  type Expr,
  unwrapParens,
  type VectorSelector,
} from "../syntax/ast.ts";
import { valueType } from "../syntax/signatures.ts";
import { evaluateAggregate } from "./aggregate.ts";
import { Annotations } from "./annotations.ts";
import { COARSER } from "./approximate.ts";
import { Attempt } from "./attempt.ts";
import { evaluateBinary } from "./binary.ts";
import { type EvaluateLimits, QueryBudget, tooMuchMemory } from "./budget.ts";
import {
  droppingNames,
  type EvalContext,
  type Narrow,
  notImplemented,
  type SubqueryWindows,
  stepTimesMs,
} from "./eval-context.ts";
import { finishGroup, type Group, type GroupOp, newGroup } from "./group.ts";
import { isHistogramAt, repeatedHistogram, stepsByType } from "./histogram-steps.ts";
import { LabelLifetimes } from "./label-lifetimes.ts";
import { LabelTable } from "./label-table.ts";
import { MemoizedResults } from "./memoized-results.ts";
import { copySeries, type Emit } from "./series.ts";
import type { SeriesList } from "./series-list.ts";
import { type SeriesReader, SetReader } from "./set-reader.ts";

interface Readers {
  readonly reader: SeriesReader;
  readonly points?: PointGroups;
}

/**
 * Walks the tree of one query. Vectors are pushed series by series, each with all of its steps; scalars are rows of
 * steps. Selectors decode one series at a time in the kernel, so what is held is what operators gather.
 */
export class Evaluator implements EvalContext {
  readonly plan: QueryPlan;
  readonly kernel: QueryKernel;
  readonly annotations: Annotations;
  readonly budget: QueryBudget;
  readonly labels: LabelTable;
  readonly lifetimes: LabelLifetimes;
  attempt = new Attempt();
  groups: GroupSource = LOCAL_GROUPS;
  needsWhole = false;
  readonly subqueryWindows = new Map<VectorSelector, SubqueryWindows>();
  readonly #sets: readonly EncodedSeriesSet[];
  readonly #readers = new Map<string, Readers>();
  readonly #narrowed = new Map<VectorSelector, SeriesReader | undefined>();
  readonly #kept: MemoizedResults;

  constructor(
    query: string,
    plan: QueryPlan,
    sets: readonly EncodedSeriesSet[],
    kernel: QueryKernel,
    limits: EvaluateLimits,
  ) {
    this.plan = plan;
    this.kernel = kernel;
    this.annotations = new Annotations(query);
    this.budget = new QueryBudget(
      limits,
      sets.reduce((sum, { data }) => sum + data.length, 0),
    );
    this.labels = new LabelTable({ onGrowth: (bytes) => this.budget.holdLabelTable(bytes) });
    this.lifetimes = new LabelLifetimes(this.labels, plan.expr, limits.freesLabelsEagerly);
    kernel.histograms.limit(this.budget.memoryBytes, () =>
      tooMuchMemory(limits.memoryBytesMax ?? 0),
    );
    this.#sets = sets;
    this.#kept = new MemoizedResults(this.annotations, this.budget, this.lifetimes);
  }

  readerOf(selector: VectorSelector): SeriesReader {
    const part = must(this.plan.parts.get(selector), "the selector was planned");
    const { reader } = this.#readersOf(part);
    const { hints } = must(this.plan.selectors[part.index], "the read was planned");
    const wantedMs = this.plan.options.lacksRaw === true ? 0 : hints.resolutionMaxMs;
    if (reader.resolutionMs > wantedMs) this.annotations.inform(COARSER, selector);
    return this.#narrowed.get(selector) ?? reader;
  }

  pointsOf(selector: VectorSelector): PointGroups | undefined {
    return this.#readersOf(must(this.plan.parts.get(selector), "the selector was planned")).points;
  }

  withNarrowedReader<Result>(selector: VectorSelector, narrow: Narrow, run: () => Result): Result {
    const before = this.#narrowed.get(selector);
    this.#narrowed.set(selector, narrow(this.readerOf(selector)));
    try {
      return run();
    } finally {
      this.#narrowed.set(selector, before);
    }
  }

  /** Selectors that look at the same samples have one together, which knows the labels already. */
  #readersOf(part: ReadPart): Readers {
    const key = `${part.index} ${part.minTimeMs} ${part.maxTimeMs}`;
    let readers = this.#readers.get(key);
    if (readers === undefined) {
      const read = must(this.plan.selectors[part.index], "the read was planned");
      const { hints, matchers } = read;
      const { replicaLabels = [] } = this.plan.options;
      const set = must(this.#sets[part.index], "one set per read");
      const hasPoints = hasLabelOf(set, [OTLP_LABEL]);
      const labelsWanted = hasPoints ? undefined : read.labelsWanted;
      const hasReplicas = replicaLabels.length > 0;
      const nearMs = dedupMarginMs(hints);
      const times = hasReplicas ? withDedupMargin(part, nearMs) : part;
      const named = matchers.find(({ name, type }) => name === METRIC_NAME && type === "=");
      const plain = new SetReader(set, labelsWanted, times, named?.value, this.labels);
      // Where finer data has expired, windows are longer than the plan asked for.
      const foundNearMs = dedupMarginMs({ resolutionMaxMs: plain.resolutionMs });
      const all = hasReplicas
        ? new ReplicaReader(plain, replicaLabels, Math.max(nearMs, foundNearMs))
        : plain;
      const points = hasPoints ? new PointGroups(all, this.labels) : undefined;
      readers = points ? { reader: points.only(points.others), points } : { reader: all };
      this.#readers.set(key, readers);
    }
    return readers;
  }

  vector(expr: Expr, grid: Grid, emit: Emit): void {
    if (grid.count === 0) return;
    this.budget.checkSteps(grid.count);
    // No callback here: a query may be nested 1,000 deep, and each stack frame counts.
    const tracked = this.lifetimes.enter(emit);
    try {
      // Such a subquery is evaluated on other grids than planned, and gives its series labels of its own.
      const shared = this.subqueryWindows.size > 0 ? undefined : this.plan.shared.get(expr);
      if (grid.count > 1 && isStepInvariant(expr)) this.#onceForAll(expr, grid, tracked);
      else if (shared === undefined) this.#evaluate(expr, grid, tracked);
      else {
        const evaluate = (each: Emit): void => this.#evaluate(expr, grid, each);
        this.#kept.vector(shared, expr, grid.count, tracked, evaluate);
      }
    } finally {
      this.lifetimes.leave();
    }
  }

  #evaluate(expr: Expr, grid: Grid, emit: Emit): void {
    switch (expr.kind) {
      case "paren":
        this.lifetimes.stream();
        this.vector(expr.expr, grid, emit);
        return;
      case "vector-selector":
        if (expr.modifier === "smoothed") evaluateSmoothed(this, expr, grid, emit);
        else this.#selector(expr, grid, emit, false);
        return;
      case "unary":
        this.#negate(expr.expr, grid, emit, expr.op === "-");
        return;
      case "binary":
        evaluateBinary(this, expr, grid, emit);
        return;
      case "aggregate":
        evaluateAggregate(this, expr, grid, emit);
        return;
      case "call": {
        const op = this.groups.opOf(expr);
        if (op === undefined) this.#call(expr, grid, emit);
        else this.#slicedCall(expr, op, grid, emit);
        return;
      }
      default:
        throw notImplemented(`${expr.kind} as an instant vector`);
    }
  }

  scalar(expr: Expr, grid: Grid): Float64Array {
    this.budget.checkSteps(grid.count);
    switch (expr.kind) {
      case "number":
        return new Float64Array(grid.count).fill(expr.value);
      case "paren":
        return this.scalar(expr.expr, grid);
      case "unary": {
        const values = this.scalar(expr.expr, grid);
        return expr.op === "-" ? values.map((value) => -value) : values;
      }
      case "binary":
        return scalarBinary(expr.op, this.scalar(expr.left, grid), this.scalar(expr.right, grid));
      case "call":
        if (expr.name === "pi") return new Float64Array(grid.count).fill(Math.PI);
        if (expr.name === "time") return stepTimesMs(grid).map((timeMs) => timeMs / 1000);
        if (expr.name === "min_of" || expr.name === "max_of") {
          const [left, right] = expr.args.map((arg) => this.scalar(arg, grid));
          return scalarExtreme(expr.name, must(left, "two scalars"), must(right, "two scalars"));
        }
        if (expr.name === "scalar")
          return this.#scalarOf(must(expr.args[0], "scalar has a vector"), grid);
        break;
      default:
        break;
    }
    throw notImplemented(`${expr.kind} as a scalar`);
  }

  /** A row of the value of the only series at each step, NaN where there is none or more than one. */
  #scalarOf(expr: Expr, grid: Grid): Float64Array {
    const values = new Float64Array(grid.count);
    const counts = new Uint32Array(grid.count);
    this.vector(expr, grid, (series) => {
      for (let s = 0; s < grid.count; s++) {
        if (series.present[s] === 0 || isHistogramAt(series, s)) continue;
        counts[s]! += 1;
        values[s] = series.values[s]!;
      }
    });
    return values.map((value, step) => (counts[step] === 1 ? value : Number.NaN));
  }

  /** A step-invariant expression: evaluated at the first step, repeated at the others. */
  #onceForAll(expr: Expr, grid: Grid, emit: Emit): void {
    this.lifetimes.stream();
    this.vector(expr, { ...grid, count: 1 }, (series) => {
      if (series.present[0] === 0) return;
      emit({
        ...series,
        values: new Float64Array(grid.count).fill(series.values[0]!),
        present: new Uint8Array(grid.count).fill(1),
        histograms: repeatedHistogram(series, grid.count),
      });
    });
  }

  #selector(selector: VectorSelector, grid: Grid, emit: Emit, wantTimes: boolean): void {
    const { lookbackMs } = this.plan.options;
    const load = { keepStale: true, lookbackMs, ...selectorView(selectorUse(false), lookbackMs) };
    const evaluate = (part: Grid, _: number, each: Emit): void =>
      this.#overReader(selector, part, each, wantTimes);
    evaluate(grid, 0, emit);
    overPoints(this, { selector, rangeMs: 0, grid, load, evaluate }, emit);
  }

  #overReader(selector: VectorSelector, grid: Grid, emit: Emit, wantTimes: boolean): void {
    const { kernel } = this;
    const reader = this.readerOf(selector);
    const rangeMs = this.plan.options.lookbackMs;
    const ends = windowEnds(selector, grid);
    const windows: Windows = {
      firstEndMs: ends.firstEndMs,
      endStepMs: ends.endStepMs,
      rangeMs,
      evalStartMs: grid.startMs,
      evalStepMs: grid.stepMs,
    };
    const minTimeMs = ends.firstEndMs - rangeMs + 1;
    const view = selectorView(selectorUse(false), rangeMs);
    const fn: WindowFunction = wantTimes ? "instant_time" : "instant";
    const range = {
      minTimeMs,
      maxTimeMs: ends.lastEndMs,
      keepStale: true,
      lookbackMs: rangeMs,
      runs: reader.resolutionMs === 0 ? { fn, windows } : undefined,
      ...view,
    };
    kernel.prepare(grid.count);
    for (let i = 0; i < reader.seriesCount; i++) {
      this.budget.checkStop();
      if (reader.load(kernel, i, range) === 0) continue;
      const count = kernel.run(fn, windows);
      const hasHistograms = kernel.histograms.sampleCount > 0;
      const histograms = hasHistograms
        ? kernel.runOverHistograms(fn, windows).histograms
        : undefined;
      const { values, presence: present } = kernel;
      if (hasHistograms ? !present.includes(1) : count === 0) continue;
      if (!hasHistograms && emit.ignores?.(values, present)) continue;
      const series = { labels: reader.labels(i), dropName: false, values, present, histograms };
      emit(histograms === undefined ? series : copySeries(series));
    }
  }

  get isWhole(): boolean {
    return this.groups === LOCAL_GROUPS;
  }

  groupsOf(expr: Aggregate | Call, gather: () => readonly Group[]): readonly Group[] {
    return this.groups.groupsOf(expr, () => {
      const groups = gather();
      if (!this.isWhole) for (const { labels } of groups) this.lifetimes.keep(labels);
      return groups;
    });
  }

  candidatesOf(expr: Aggregate, gather: () => SeriesList): SeriesList {
    return this.groups.candidatesOf(expr, () => {
      const candidates = gather();
      if (!this.isWhole) for (const labels of candidates.labels) this.lifetimes.keep(labels);
      return candidates;
    });
  }

  sampleTimes(selector: VectorSelector, grid: Grid, emit: Emit): void {
    this.#selector(selector, grid, emit, true);
  }

  #negate(input: Expr, grid: Grid, emit: Emit, negative: boolean): void {
    if (!negative) {
      this.lifetimes.stream();
      this.vector(input, grid, emit);
      return;
    }
    const dropping = droppingNames(this, input, emit);
    this.vector(input, grid, (series) => {
      const { values, histograms: left } = series;
      for (let s = 0; s < values.length; s++) values[s] = -values[s]!;
      if (left === undefined) {
        dropping.emit(series);
        return;
      }
      const mask = stepsByType(series).histogramSteps;
      const { histograms } = this.kernel.histograms.calculate("negate", { mask, left });
      dropping.emit({ ...series, histograms });
    });
    dropping.finish();
  }

  /** A series of the call is a group, to which other slices of the time add theirs. */
  #slicedCall(call: Call, op: GroupOp, grid: Grid, emit: Emit): void {
    const groups = this.groupsOf(call, () => {
      if (op === "avg") return averageGroups(this, call, grid);
      const gathered: Group[] = [];
      this.#call(call, grid, (series) => {
        this.budget.holdSeries(series);
        const group = newGroup(op, grid.count, series);
        group.histograms = series.histograms;
        group.values.set(series.values);
        group.present.set(series.present);
        gathered.push(group);
      });
      return gathered;
    });
    for (const group of groups) {
      finishGroup(op, group);
      emit(group);
    }
  }

  #call(call: Call, grid: Grid, emit: Emit): void {
    if (call.args.some((arg) => valueType(arg) === "matrix")) {
      evaluateRangeFunction(this, call, grid, emit);
      return;
    }
    const [input] = call.args;
    if (call.name === "timestamp" && input !== undefined) {
      const inner = unwrapParens(input);
      if (inner.kind === "vector-selector") {
        const dropping = droppingNames(this, inner, emit);
        this.#selector(inner, grid, dropping.emit, true);
        dropping.finish();
        return;
      }
    }
    evaluateVectorFunction(this, call, grid, emit);
  }
}
