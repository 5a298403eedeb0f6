/** Evaluates on the main thread what would take less time than the hand-over to a worker (decision 59). */
import { OTLP_LABEL } from "../model/hidden-labels.ts";
import { STOP_CHECKS_PER_HEAP_CHECK } from "../promql/engine/budget.ts";
import { type QueryAnswer, runPlanned } from "../promql/engine/worker.ts";
import { workOf } from "../promql/plan/work.ts";
import type { PlannedQuery } from "../query/planned-query.ts";
import { evaluateLimits } from "../query/planning.ts";
import { CHUNK_ENCODING, type EncodedSeriesSet } from "../storage/encoded-series.ts";
import { hasLabelOf } from "../storage/hidden-parts.ts";

/** These bound what the main thread evaluates in one step, which then takes a few milliseconds at most. */
export const SMALL = {
  series: 1024,
  operators: 64,
  /** A lookup of series takes about two steps for each matcher. */
  lookupSteps: 24,
  /** The steps of a regular expression are far longer than others. */
  lookupMs: 3,
  /** A program spends far less on a series. This counts the rows of all its operators. */
  programRows: 4096,
  /** Series × steps, summed over the operators. */
  cells: 2 ** 18,
  samples: 2 ** 18,
  /** This limits the chunks and the label text, each by itself. */
  inputBytes: 2 ** 19,
  memoryBytes: 2 ** 22,
} as const;

/** Writing a point as JSON takes as long as this many operators. */
export const JSON_OPERATORS = 4;

const RAW_SAMPLE_BYTES = 16;

export function isSmall(planned: PlannedQuery, sets: readonly EncodedSeriesSet[]): boolean {
  const { request, plan, options } = planned;
  if ((request.shard ?? request.slice ?? request.given) !== undefined) return false;
  if (options.replicaLabels.length > 0) return false;
  const work = workOf(plan);
  if (work === undefined || work.operators > SMALL.operators) return false;
  let [series, samples, chunkBytes, labelBytes] = [0, 0, 0, 0];
  for (const [read, set] of sets.entries()) {
    series += set.seriesCount;
    chunkBytes += set.data.length;
    labelBytes += set.symbolBytes.length;
    if (series > SMALL.series || Math.max(chunkBytes, labelBytes) > SMALL.inputBytes) return false;
    samples += floatSamples(set) * work.passes[read]!;
    if (samples > SMALL.samples || hasLabelOf(set, [OTLP_LABEL])) return false;
  }
  return (series + 1) * plan.grid.count * (work.operators + JSON_OPERATORS) <= SMALL.cells;
}

/** Returns Infinity for chunks of other kinds. */
function floatSamples(set: EncodedSeriesSet): number {
  const { chunkEncodings, chunkByteOffsets, chunkByteLengths, data } = set;
  let samples = 0;
  for (let chunk = 0; chunk < chunkEncodings.length; chunk++) {
    const at = chunkByteOffsets[chunk]!;
    if (chunkEncodings[chunk] === CHUNK_ENCODING.raw)
      samples += chunkByteLengths[chunk]! / RAW_SAMPLE_BYTES;
    else if (chunkEncodings[chunk] === CHUNK_ENCODING.xor)
      samples += (data[at]! << 8) | data[at + 1]!;
    else return Infinity;
  }
  return samples;
}

const NOT_SMALL = new Error("the evaluation has outgrown the main thread");

/** Returns undefined if the evaluation turns out to be larger than its input suggests, as a join may. */
export function evaluateSmall(
  { request, plan, limits, options }: PlannedQuery,
  sets: readonly EncodedSeriesSet[],
  isTyped: boolean,
): QueryAnswer | undefined {
  let checksLeft = (4 * SMALL.cells) / plan.grid.count;
  let isOver = false;
  const endIf = (isTooLarge: boolean): void => {
    isOver ||= isTooLarge;
    if (isOver) throw NOT_SMALL;
  };
  const own = {
    ...evaluateLimits(limits, options),
    reserve: (bytes: number): void => endIf(bytes > SMALL.memoryBytes),
    checkHeap: (): void => endIf((checksLeft -= STOP_CHECKS_PER_HEAP_CHECK) < 0),
  };
  const job = { query: request.query, sets, isTyped, limits: own };
  const answer = runPlanned(job, () => plan, SMALL.memoryBytes);
  return isOver ? undefined : answer;
}
