/** A worker runs a program that is too large for the main thread, and first compiles it if need be. */
import { OpError } from "../../base/errors.ts";
import { isStopRaised, type StopFlag } from "../../base/stop-flag.ts";
import type { ProgramRun } from "../../kernel/host/program-kernel.ts";
import { planQuery, type QueryOptions } from "../../promql/plan/plan.ts";
import { type Compiled, compileProgram, type Program } from "../../promql/prepared/compile.ts";
import { type ProgramResult, runProgram } from "../../promql/prepared/run.ts";
import { type ParseOptions, parseExpr } from "../../promql/syntax/parser.ts";
import type { SeriesLabels } from "../../storage/encoded-series.ts";

export interface Uncompiled {
  readonly options: QueryOptions & ParseOptions;
  readonly sets: readonly SeriesLabels[];
  readonly sizeMaxBytes: number;
}

export interface ProgramJob {
  readonly kind: "program";
  readonly query: string;
  readonly program: Program | Uncompiled;
  readonly run: Omit<ProgramRun, "onBlock" | "onGrowth">;
  /** A program whose matrices would have more cells is not run. */
  readonly cellsMax: number;
  readonly stop: StopFlag;
}

export interface ProgramOutcome {
  /** It is set if the job had to compile, and could. */
  readonly compiled?: Compiled | undefined;
  readonly result?: ProgramResult | undefined;
  readonly cpuMs?: number;
}

export function programJobBuffers({ run }: ProgramJob): ArrayBuffer[] {
  return run.blocks.flat().flatMap(({ words, closed }) => {
    const own = [words.buffer as ArrayBuffer];
    return closed.length === 0 ? own : own.concat(closed.buffer as ArrayBuffer);
  });
}

export function runProgramJob(
  job: ProgramJob,
  reserve: (totalBytes: number) => void,
  keptBytesMax: number,
): ProgramOutcome {
  const { query, run, stop } = job;
  let [tableBytes, grownBytes] = [0, 0];
  const onBlock = (): void => {
    if (isStopRaised(stop)) throw new OpError("canceled", "the query is over");
  };
  const onGrowth = (bytes: number): void => reserve(tableBytes + (grownBytes += bytes));
  const resultOf = (program: Program): ProgramResult | undefined =>
    program.heldRows * run.steps > job.cellsMax
      ? undefined
      : runProgram(query, program, { ...run, onBlock, onGrowth }, keptBytesMax);
  try {
    if ("code" in job.program) return { result: resultOf(job.program) };
    const { options, sets, sizeMaxBytes } = job.program;
    const plan = planQuery(parseExpr(query, options), options);
    // The program and its text take about as much as the table of labels.
    const onTable = (bytes: number): void => reserve((tableBytes = 2 * bytes));
    const compiled = compileProgram(plan, sets, run.isTyped, sizeMaxBytes, onTable);
    return { compiled, result: compiled && resultOf(compiled.program) };
  } catch (error) {
    if (error instanceof OpError) return {};
    throw error;
  }
}
