/** Arithmetic and comparisons at the steps where an operand is a native histogram, and the trim operators at all steps. */
import type { HistogramRow } from "../../kernel/host/histogram-row.ts";
import { HISTOGRAM_NOTE } from "../../kernel/host/query-histograms.ts";
import { type Binary, isTrim, type TrimOp } from "../syntax/ast.ts";
import type { EvalContext } from "./eval-context.ts";
import { addHistogramNotes, resetConflictWarning } from "./histogram-notes.ts";
import { isHistogramAt, overlaidHistograms } from "./histogram-steps.ts";
import { NO_LABELS } from "./label-table.ts";
import { reportedNotes } from "./reset-conflicts.ts";
import type { Row } from "./rows.ts";

/** `result` has the operator's result for floats. Corrects the steps with a histogram operand, and gives the histogram results. */
export function combineHistograms(
  context: EvalContext,
  expr: Binary,
  [left, right]: readonly [Row, Row],
  result: Row,
): HistogramRow | undefined {
  const { op } = expr;
  const { histograms: kernel } = context.kernel;
  const { both, onlyLeft, onlyRight } = takeHistogramSteps(left, right, result);
  const refuse = (mask: Uint8Array, leftType: string, rightType: string): void => {
    if (!mask.includes(1)) return;
    context.annotations.inform(
      `incompatible sample types encountered for binary operator "${op}": ${leftType} ${op} ${rightType}`,
      expr,
    );
  };
  const scaled = (
    by: "*" | "/" | TrimOp,
    mask: Uint8Array,
    { histograms }: Row,
    { values }: Row,
  ): Row => {
    for (let s = 0; s < mask.length; s++) result.present[s]! |= mask[s]!;
    const row = histograms && kernel.calculate(by, { mask, left: histograms, first: values });
    return { values, present: mask, histograms: row?.histograms };
  };
  if (op !== "*") refuse(onlyRight, "float", "histogram");
  if (isTrim(op)) {
    refuse(result.present, "float", "float");
    result.present.fill(0);
  }
  if (op === "*" || op === "/" || isTrim(op)) {
    refuse(both, "histogram", "histogram");
    const ofLeft = scaled(op, onlyLeft, left, right);
    if (op !== "*" || !onlyRight.includes(1)) return ofLeft.histograms;
    const ofRight = scaled(op, onlyRight, right, left);
    return onlyLeft.includes(1) ? overlaidHistograms(ofLeft, ofRight) : ofRight.histograms;
  }
  refuse(onlyLeft, "histogram", "float");
  if (left.histograms === undefined || !both.includes(1)) return undefined;
  const operands = { mask: both, left: left.histograms, right: right.histograms };
  if (op === "+" || op === "-") {
    const { histograms, notes } = kernel.calculate(op, operands);
    annotateSum(context, expr, reportedNotes(context.plan, expr, notes));
    for (let s = 0; s < both.length; s++) if (histograms?.offsets[s]) result.present[s] = 1;
    return histograms;
  }
  if (op !== "==" && op !== "!=") {
    refuse(both, "histogram", "histogram");
    return undefined;
  }
  const { values: equal } = kernel.measure("equal", operands);
  for (let s = 0; s < both.length; s++) {
    if (both[s] === 0) continue;
    const holds = op === "==" ? equal[s]! : 1 - equal[s]!;
    result.values[s] = expr.returnBool ? holds : 0;
    result.present[s] = expr.returnBool ? 1 : holds;
  }
  return expr.returnBool ? undefined : left.histograms;
}

/** `notes`: the HISTOGRAM_NOTE bits of `+` or `-`. */
function annotateSum(context: EvalContext, expr: Binary, notes: number): void {
  const { annotations } = context;
  const { mixedSchemas, resetConflict } = HISTOGRAM_NOTE;
  if ((notes & mixedSchemas) !== 0) {
    annotations.warn(`incompatible bucket layout encountered for binary operator ${expr.op}`, expr);
  }
  if ((notes & resetConflict) !== 0) {
    annotations.warn(resetConflictWarning(expr.op === "+" ? "addition" : "subtraction"), expr);
  }
  addHistogramNotes(context, notes & ~(mixedSchemas | resetConflict), NO_LABELS, expr);
}

/** Clears the steps of `result` with a histogram operand, and gives them by the side that has one. */
function takeHistogramSteps(
  left: Row,
  right: Row,
  result: Row,
): Record<"both" | "onlyLeft" | "onlyRight", Uint8Array> {
  const steps = result.present.length;
  const both = new Uint8Array(steps);
  const onlyLeft = new Uint8Array(steps);
  const onlyRight = new Uint8Array(steps);
  for (let s = 0; s < steps; s++) {
    if (left.present[s] === 0 || right.present[s] === 0) continue;
    if (isHistogramAt(left, s)) (isHistogramAt(right, s) ? both : onlyLeft)[s] = 1;
    else if (isHistogramAt(right, s)) onlyRight[s] = 1;
    else continue;
    result.present[s] = 0;
    result.values[s] = 0;
  }
  return { both, onlyLeft, onlyRight };
}
