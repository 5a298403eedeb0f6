import { must } from "../../base/assert.ts";
import type { Grid } from "../plan/grid.ts";
import { calculateRow, filterRow } from "../plan/operators.ts";
import { type Binary, type Expr, isComparison, isSetOp, isTrim } from "../syntax/ast.ts";
import { valueType } from "../syntax/signatures.ts";
import { combineHistograms } from "./binary-histograms.ts";
import { SeriesMerger } from "./duplicates.ts";
import { droppingNames, type EvalContext, emitInOrder, keepsOrder } from "./eval-context.ts";
import { IdIndex } from "./hash-index.ts";
import { evaluateJoin } from "./join.ts";
import type { LabelMapper } from "./label-table.ts";
import type { Row } from "./rows.ts";
import { copySeries, type Emit, hasValue, type Series } from "./series.ts";

/** Operators between a vector and a scalar, and between two vectors. */
export function evaluateBinary(context: EvalContext, expr: Binary, grid: Grid, emit: Emit): void {
  const leftIsScalar = valueType(expr.left) === "scalar";
  const rightIsScalar = valueType(expr.right) === "scalar";
  if (leftIsScalar || rightIsScalar) {
    withScalar(context, expr, grid, emit, leftIsScalar);
  } else if (isSetOp(expr.op)) {
    setOperation(context, expr, grid, emit);
  } else {
    evaluateJoin(context, expr, grid, emit);
  }
}

function withScalar(
  context: EvalContext,
  expr: Binary,
  grid: Grid,
  emit: Emit,
  scalarIsLeft: boolean,
): void {
  const scalarSide = scalarIsLeft ? expr.left : expr.right;
  const vectorSide = scalarIsLeft ? expr.right : expr.left;
  const scalars = context.scalar(scalarSide, grid);
  if (isComparison(expr.op)) {
    compareWithScalar(context, expr, { vectorSide, scalars, scalarIsLeft }, grid, emit);
    return;
  }
  if (isTrim(expr.op)) {
    context.lifetimes.stream();
    context.vector(vectorSide, grid, (operand) => {
      const series = copySeries(operand);
      const sides = scalarSides(operand, scalars, scalarIsLeft);
      const histograms = combineHistograms(context, expr, sides, series);
      if (series.present.includes(1)) emit({ ...series, histograms });
    });
    return;
  }
  const dropping = droppingNames(context, vectorSide, emit);
  context.vector(vectorSide, grid, (series) => {
    const { values, present } = series;
    const operand = series.histograms && copySeries(series);
    if (scalarIsLeft) calculateRow(expr.op, scalars, values, values);
    else calculateRow(expr.op, values, scalars, values);
    if (operand === undefined) {
      dropping.emit(series);
      return;
    }
    const sides = scalarSides(operand, scalars, scalarIsLeft);
    const histograms = combineHistograms(context, expr, sides, series);
    if (present.includes(1)) dropping.emit({ ...series, histograms });
  });
  dropping.finish();
}

function scalarSides(vector: Row, scalars: Float64Array, scalarIsLeft: boolean): [Row, Row] {
  const scalar = { values: scalars, present: vector.present };
  return scalarIsLeft ? [scalar, vector] : [vector, scalar];
}

function compareWithScalar(
  context: EvalContext,
  expr: Binary,
  sides: { vectorSide: Expr; scalars: Float64Array; scalarIsLeft: boolean },
  grid: Grid,
  emit: Emit,
): void {
  const { vectorSide, scalars, scalarIsLeft } = sides;
  const dropping = expr.returnBool ? droppingNames(context, vectorSide, emit) : undefined;
  if (dropping === undefined) context.lifetimes.stream();
  const compare = (row: Row): void => {
    const { values } = row;
    const left = scalarIsLeft ? scalars : values;
    const right = scalarIsLeft ? values : scalars;
    if (expr.returnBool) calculateRow(expr.op, left, right, values);
    else filterRow(expr.op, left, right, scalarIsLeft, row);
  };
  const filter: Emit = (operand) => {
    let series = operand;
    if (operand.histograms !== undefined) {
      // No histogram can be compared with a number, so this only drops them and says so.
      series = { ...copySeries(operand), histograms: undefined };
      combineHistograms(context, expr, scalarSides(operand, scalars, scalarIsLeft), series);
      if (!series.present.includes(1)) return;
    }
    compare(series);
    if (dropping !== undefined) dropping.emit(series);
    else if (hasValue(series.present)) emit(series);
  };
  // An alert's condition drops nearly every series.
  const ignores: Emit["ignores"] = (values, present) => {
    compare({ values, present });
    return !hasValue(present);
  };
  context.vector(vectorSide, grid, expr.returnBool ? filter : Object.assign(filter, { ignores }));
  dropping?.finish();
}

/** and, or, unless: which series of one side have a partner with the same signature on the other, step by step. */
function setOperation(context: EvalContext, expr: Binary, grid: Grid, emit: Emit): void {
  const matching = must(expr.matching, "set operators stand between vectors");
  const masks = new StepMasks(context.labels.signature(matching.labels, matching.on), grid.count);
  if (expr.op === "or") {
    const merger = new SeriesMerger(context.budget);
    const addLeft: Emit = (series) => {
      masks.mark(series);
      merger.add(series);
    };
    const addRight: Emit = (series) => {
      if (masks.filter(series, false)) merger.add(series);
    };
    if (keepsOrder(context, expr, grid)) {
      emitInOrder(context, expr.left, grid, addLeft);
      emitInOrder(context, expr.right, grid, addRight);
    } else {
      context.vector(expr.left, grid, addLeft);
      context.vector(expr.right, grid, addRight);
    }
    merger.emitTo(emit);
    return;
  }
  const notesOfRight = context.annotations.overhear(() =>
    context.vector(expr.right, grid, (series) => masks.mark(series)),
  );
  context.lifetimes.stream();
  context.vector(expr.left, grid, (series) => {
    if (masks.filter(series, expr.op === "and")) emit(series);
  });
  // An annotation that both sides give has the position of the right one.
  for (const note of notesOfRight) context.annotations.add(note);
}

/** A page of masks has about so many steps, and at least one mask. */
const MASK_PAGE_STEPS = 4096;

/** For each signature, the steps at which one side has a series. */
class StepMasks {
  readonly #signature: LabelMapper;
  readonly #steps: number;
  readonly #masksPerPage: number;
  readonly #index = new IdIndex();
  readonly #pages: Uint8Array[] = [];

  constructor(signature: LabelMapper, steps: number) {
    this.#signature = signature;
    this.#steps = steps;
    this.#masksPerPage = Math.ceil(MASK_PAGE_STEPS / steps);
  }

  mark({ labels, present }: Series): void {
    const number = this.#index.add(this.#signature(labels));
    const perPage = this.#masksPerPage;
    const page = (this.#pages[Math.floor(number / perPage)] ??= new Uint8Array(
      perPage * this.#steps,
    ));
    const at = (number % perPage) * this.#steps;
    for (let s = 0; s < present.length; s++) page[at + s]! |= present[s]!;
  }

  /** Leaves the series the steps that are marked, or those that are not. False if it has none left. */
  filter({ labels, present }: Series, keepsMarked: boolean): boolean {
    const number = this.#index.find(this.#signature(labels));
    if (number < 0) return !keepsMarked && hasValue(present);
    const page = this.#pages[Math.floor(number / this.#masksPerPage)]!;
    const at = (number % this.#masksPerPage) * this.#steps;
    const flip = keepsMarked ? 0 : 1;
    for (let s = 0; s < present.length; s++) present[s]! &= page[at + s]! ^ flip;
    return hasValue(present);
  }
}
