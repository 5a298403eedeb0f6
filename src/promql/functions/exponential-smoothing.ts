import type { Windows } from "../../kernel/host/query-kernel.ts";
import { type EvalContext, executionError } from "../engine/eval-context.ts";

/** double_exponential_smoothing, over the columns. */
export function smoothe(
  evaluator: EvalContext,
  windows: Windows,
  smoothing: Float64Array,
  trend: Float64Array,
): number {
  const { kernel } = evaluator;
  const { times, values } = kernel.columns();
  const { values: out, presence } = kernel;
  let low = 0;
  let high = 0;
  let count = 0;
  for (let s = 0; s < out.length; s++) {
    const end = windows.firstEndMs + s * windows.endStepMs;
    while (high < times.length && times[high]! <= end) high++;
    while (low < high && times[low]! <= end - windows.rangeMs) low++;
    presence[s] = 0;
    if (low === high && kernel.histograms.sampleCount === 0) continue;
    checkFactor("smoothing", smoothing[s]!);
    checkFactor("trend", trend[s]!);
    if (high - low < 2) continue;
    out[s] = smoothed(values.subarray(low, high), smoothing[s]!, trend[s]!);
    presence[s] = 1;
    count++;
  }
  return count;
}

function checkFactor(what: string, factor: number): void {
  if (!(factor <= 0 || factor >= 1)) return;
  const letter = what === "smoothing" ? "sf" : "tf";
  throw executionError(
    `invalid ${what} factor. Expected: 0 < ${letter} < 1, got: ${factor.toFixed(6)}`,
  );
}

function smoothed(values: Float64Array, smoothing: number, trend: number): number {
  let before = 0;
  let level = values[0]!;
  let slope = values[1]! - values[0]!;
  for (let i = 1; i < values.length; i++) {
    if (i > 1) slope = trend * (level - before) + (1 - trend) * slope;
    const next = smoothing * values[i]! + (1 - smoothing) * (level + slope);
    before = level;
    level = next;
  }
  return level;
}
