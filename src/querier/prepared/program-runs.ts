/** Prepares and runs programs. Every method may decline by giving undefined, and then leaves the query's stats as they were. */
import type { Clock } from "../../base/clock.ts";
import { OpError } from "../../base/errors.ts";
import type { ProcessMemory } from "../../base/process-memory.ts";
import { newStopFlag } from "../../base/stop-flag.ts";
import { finish, inTurn, type RequestBudget, type Work } from "../../base/work.ts";
import type { RowBlock } from "../../kernel/host/row-block.ts";
import { PAIR_LABELS } from "../../model/replica-labels.ts";
import { planQuery, type QueryOptions, type QueryPlan } from "../../promql/plan/plan.ts";
import { type Compiled, compileProgram } from "../../promql/prepared/compile.ts";
import { isProgrammable } from "../../promql/prepared/programmable.ts";
import { type ProgramResult, runProgram } from "../../promql/prepared/run.ts";
import type { QuerierOptions } from "../../query/options.ts";
import { parsedQuery, parseOptions } from "../../query/planning.ts";
import type { QueryStats } from "../../query/stats.ts";
import type { DirectHead, DirectSource } from "../../storage/direct-source.ts";
import type { SeriesLabels } from "../../storage/encoded-series.ts";
import { hasLabelOf } from "../../storage/hidden-parts.ts";
import type { Queryable } from "../../storage/queryable.ts";
import { withPairLabels } from "../pair-tenants.ts";
import { SMALL } from "../small-evaluations.ts";
import type { Attempt } from "./attempt.ts";
import { type Preparation, Preparations, type Prepared, rowLabels } from "./preparations.ts";
import type { ProgramJob, ProgramOutcome, Uncompiled } from "./program-job.ts";

export interface ProgramRunsDependencies {
  readonly queryable: Queryable;
  readonly clock: Clock;
  readonly memory?: ProcessMemory | undefined;
}

export interface Ran extends ProgramResult {
  readonly prepared: Prepared;
}

/** A request that may wait has these. */
export interface Waiting {
  readonly budget: RequestBudget;
  readonly stats: QueryStats;
  readonly inThread: (job: ProgramJob) => Promise<ProgramOutcome>;
}

/** A worker compiles programs of up to so many series, and runs those whose matrices have up to so many cells. Others stream. */
const WIDE = { series: 2 ** 17, cells: 2 ** 20 };

/** Preparing the labels of a wide result costs about as much as this many runs save. */
const PAYBACK_RUNS = 10;

/** The series of a program that a worker has yet to compile. */
interface Selected extends Pick<Prepared, "numbering" | "series" | "closed"> {
  readonly sets: readonly SeriesLabels[];
}

interface Found {
  readonly preparation: Preparation;
  readonly made: Prepared | Selected;
  readonly head: DirectHead;
}

export class ProgramRuns {
  readonly #options: QuerierOptions;
  readonly #deps: ProgramRunsDependencies;
  readonly #preparations: Preparations;

  constructor(options: QuerierOptions, dependencies: ProgramRunsDependencies) {
    this.#options = options;
    this.#deps = dependencies;
    this.#preparations = new Preparations(dependencies.clock, dependencies.memory);
  }

  /** Runs a small program that has all that it needs in memory, and first prepares it if need be. */
  now(attempt: Attempt, stats: QueryStats): Ran | undefined {
    const { clock } = this.#deps;
    const startMs = clock.monotonicMs();
    const found = this.#readyNow(attempt);
    if (found === undefined) return undefined;
    const { preparation, made: prepared, head } = found;
    if (!("program" in prepared) || !attempt.isSmall(prepared)) return undefined;
    const blocks: RowBlock[][] = [];
    for (const read of preparation.reads) {
      const block = head.rowsNow(attempt.rowsRequest(read, prepared, blocks.length));
      if (block === undefined || !attempt.admit(block.words) || !attempt.isSmall(prepared))
        return undefined;
      blocks.push([block]);
    }
    const fetchedMs = clock.monotonicMs();
    const result = runHere(attempt, prepared, blocks);
    return result && this.#finish(attempt, prepared, result, stats, startMs, fetchedMs);
  }

  #readyNow(attempt: Attempt): Found | undefined {
    const preparation = this.#preparations.get(attempt.tenant, attempt.key, attempt.limits);
    const made = preparation?.prepared;
    if (preparation !== undefined && made !== undefined) {
      const head = attempt.isSmall(made) ? this.#sourceFor(attempt, preparation)?.head : undefined;
      if (head === undefined) return undefined;
      if (isCurrentNow(attempt, preparation, made, head)) return { preparation, made, head };
    }
    if (preparation?.isWide === true || !this.#mayPrepare(attempt, preparation)) return undefined;
    try {
      return finish(this.#prepare(attempt, true));
    } catch (error) {
      // The ordinary path meets the same error, and words it.
      if (error instanceof OpError) return undefined;
      throw error;
    }
  }

  /** Tells at little cost whether `soon` is worth waiting for a slot. */
  isWorthTrying(attempt: Attempt): boolean {
    const preparation = this.#preparations.get(attempt.tenant, attempt.key, attempt.limits);
    if (preparation?.isDeferred !== true) return this.#mayPrepare(attempt, preparation);
    preparation.isDeferred = false;
    return false;
  }

  #mayPrepare(attempt: Attempt, known: Preparation | undefined): boolean {
    const { queryable, clock } = this.#deps;
    if (known === undefined)
      return queryable.direct?.(attempt.tenant, attempt.startMs, attempt.policy) !== undefined;
    return (
      clock.monotonicMs() >= known.restsUntilMs && this.#sourceFor(attempt, known) !== undefined
    );
  }

  /** Also prepares the query, reads from the disk, and uses a worker. It may reject with an OpError. */
  async soon(attempt: Attempt, { budget, stats, inThread }: Waiting): Promise<Ran | undefined> {
    const { clock } = this.#deps;
    const startMs = clock.monotonicMs();
    const found = await budget.run(this.#prepare(attempt, false));
    if (found === undefined) return undefined;
    const { preparation, made } = found;
    // Series that have appeared since are later than the request, but samples may have moved to a block.
    const head = this.#sourceFor(attempt, preparation)?.head;
    if (head?.numbering !== made.numbering) return undefined;
    const requests = preparation.reads.map((read, i) => attempt.rowsRequest(read, made, i));
    const blocks = await head.rows(requests, budget, (words) => attempt.admit(words));
    if (blocks === undefined) return this.#rest(attempt, preparation);
    const fetchedMs = clock.monotonicMs();
    if ("program" in made && attempt.isSmall(made)) {
      const result = await inTurn(budget, () => runHere(attempt, made, blocks));
      if (result) return this.#finish(attempt, made, result, stats, startMs, fetchedMs);
    }
    const { compiled, result, cpuMs } = await inThread({
      kind: "program",
      query: attempt.query,
      program: "program" in made ? made.program : this.#uncompiled(attempt, made),
      // Moving a block's bytes to the worker would take them from the cache.
      run: attempt.runOver(blocks.map(withOwnBytes), Infinity),
      cellsMax: WIDE.cells,
      stop: newStopFlag(),
    });
    const prepared =
      "program" in made ? made : await budget.run(this.#keep(attempt, preparation, made, compiled));
    if (prepared === undefined || result === undefined) return undefined;
    prepared.samples = result.decodedSamples;
    const ran = this.#finish(attempt, prepared, result, stats, startMs, fetchedMs);
    if (ran !== undefined) stats.cpuMs = cpuMs ?? 0;
    return ran;
  }

  /** It takes one step unless the query is known to be wide. After a first try, the same request may still call `soon`. */
  *#prepare(attempt: Attempt, isFirstTry: boolean): Work<Found | undefined> {
    const { tenant, key, limits } = attempt;
    const { clock } = this.#deps;
    let plan: QueryPlan | undefined;
    let preparation = this.#preparations.get(tenant, key, limits);
    // Another request may have ruled the text out while this one waited.
    if (preparation !== undefined && clock.monotonicMs() < preparation.restsUntilMs)
      return undefined;
    if (preparation === undefined) {
      const parsed = parsedQuery(attempt.query, limits);
      plan = planQuery(parsed, this.#planOptions(attempt));
      preparation = newPreparation(plan, attempt);
      if (!isProgrammable(parsed, plan)) {
        this.#preparations.set(tenant, key, { ...preparation, restsUntilMs: Infinity });
        return undefined;
      }
    }
    const source = this.#sourceFor(attempt, preparation);
    if (source === undefined) {
      // Its reads tell the next request, without a plan, that it reaches beyond the head.
      if (plan !== undefined) this.#preparations.set(tenant, key, preparation);
      return undefined;
    }
    const { head } = source;
    const { prepared, isWide } = preparation;
    if (prepared !== undefined) {
      const { program } = prepared;
      if (program.heldRows * attempt.steps > WIDE.cells || !attempt.mayHold(program, 0))
        return undefined;
      const check = isCurrent(attempt, preparation, prepared, head);
      if (isWide ? yield* check : briefly(check, clock))
        return { preparation, made: prepared, head };
      // Series that come and go this often would make each run dearer than an ordinary one.
      if (program.resultRows > SMALL.series && prepared.runs < PAYBACK_RUNS)
        return this.#rest(attempt, preparation);
    }
    plan ??= planQuery(parsedQuery(attempt.query, limits), this.#planOptions(attempt));
    const lookup = this.#select(attempt, preparation, plan, source);
    const selected = isWide ? yield* lookup : briefly(lookup, clock);
    if (selected === undefined && isWide) return this.#rest(attempt, preparation);
    if (selected === undefined || !(isWide || areFew(selected.sets))) {
      // A wide query is prepared only when it comes again, so that a single one costs no more than before.
      const wide = { ...preparation, prepared: undefined, isWide: true, isDeferred: isFirstTry };
      this.#preparations.set(tenant, key, wide);
      return undefined;
    }
    if (isWide && !areFew(selected.sets)) return { preparation, made: selected, head };
    const { programBytesMax } = this.#preparations;
    const compiled = compileProgram(plan, selected.sets, attempt.isTyped, programBytesMax);
    const made = yield* this.#keep(attempt, preparation, selected, compiled);
    if (made === undefined || made.program.heldRows * attempt.steps > WIDE.cells) return undefined;
    return { preparation, made, head };
  }

  *#select(
    attempt: Attempt,
    { reads, isWide }: Preparation,
    plan: QueryPlan,
    source: DirectSource,
  ): Work<Selected | undefined> {
    const { numbering } = source.head;
    const selected = { numbering, series: [], closed: [], sets: [] } as Building<Selected>;
    let seriesMax = isWide ? WIDE.series : SMALL.series;
    for (const [index, selector] of plan.selectors.entries()) {
      const { matchers, labelsWanted } = withPairLabels(selector);
      const minTimeMs = attempt.minTimeMs(reads[index]!);
      const found = yield* source.select({ matchers, labelsWanted, minTimeMs, seriesMax });
      if (found === undefined || hasLabelOf(found.labels, PAIR_LABELS)) return undefined;
      seriesMax -= found.series.refs.length;
      selected.series.push(found.series);
      selected.closed.push(
        this.#preparations.closedChunks(attempt.tenant, numbering, found.series),
      );
      const { symbolBytes, symbolOffsets, labelOffsets, labels } = found.labels;
      selected.sets.push({ symbolBytes, symbolOffsets, labelOffsets, labels });
    }
    return selected;
  }

  *#keep(
    attempt: Attempt,
    preparation: Preparation,
    { numbering, series, closed }: Selected,
    compiled: Compiled | undefined,
  ): Work<Prepared | undefined> {
    if (compiled === undefined) return this.#rest(attempt, preparation);
    const { program } = compiled;
    const { labels, labelBytes } = yield* rowLabels(compiled);
    const prepared = {
      numbering,
      program,
      series,
      closed,
      labels,
      labelBytes,
      samples: 0,
      runs: 0,
    };
    this.#preparations.set(attempt.tenant, attempt.key, { ...preparation, prepared });
    return prepared;
  }

  #rest({ tenant, key }: Attempt, preparation: Preparation): undefined {
    this.#preparations.rest(tenant, key, preparation);
    return undefined;
  }

  #sourceFor(attempt: Attempt, preparation: Preparation): DirectSource | undefined {
    if (!attempt.isInRange(preparation)) return undefined;
    const { tenant, policy } = attempt;
    return this.#deps.queryable.direct?.(tenant, attempt.minTimeMs(preparation), policy);
  }

  /** A program is planned for the shortest range at time 0, so its reads are relative, and joined only if every range joins them. */
  #planOptions({ stepMs, lookbackMs }: Attempt): QueryOptions {
    const { defaultSubqueryStepMs: subqueryStepMs, delayedNameRemoval } = this.#options;
    const endMs = Math.min(stepMs, 1);
    return { startMs: 0, endMs, stepMs: endMs, lookbackMs, subqueryStepMs, delayedNameRemoval };
  }

  #uncompiled(attempt: Attempt, { sets }: Selected): Uncompiled {
    const options = { ...this.#planOptions(attempt), ...parseOptions(attempt.limits) };
    return { options, sets, sizeMaxBytes: this.#preparations.programBytesMax };
  }

  #finish(
    attempt: Attempt,
    prepared: Prepared,
    result: ProgramResult,
    stats: QueryStats,
    startMs: number,
    fetchedMs: number,
  ): Ran | undefined {
    if (!attempt.mayHold(prepared.program, result.body.length + prepared.labelBytes))
      return undefined;
    prepared.runs++;
    attempt.report(stats, result);
    stats.fetchMs = fetchedMs - startMs;
    stats.cpuMs = stats.evaluationMs = this.#deps.clock.monotonicMs() - fetchedMs;
    return { ...result, prepared };
  }
}

type Building<Lists> = {
  [Key in keyof Lists]: Lists[Key] extends readonly (infer Item)[] ? Item[] : Lists[Key];
};

function newPreparation({ selectors, options }: QueryPlan, { limits }: Attempt): Preparation {
  const reads = selectors.map(({ minTimeMs, maxTimeMs, hints }) => ({
    fromMs: minTimeMs,
    toMs: maxTimeMs - options.endMs,
    newestOnly: hints.newestOnly === true,
  }));
  const fromMs = reads.reduce((least, read) => Math.min(least, read.fromMs), 0);
  return { limits, reads, fromMs, restsUntilMs: -Infinity, isWide: false, isDeferred: false };
}

/** Does a lookup without a pause, and gives it up once it is too long for that. So finding out that a query is wide costs little. */
function briefly<Result>(lookup: Work<Result>, clock: Clock): Result | undefined {
  const untilMs = clock.monotonicMs() + SMALL.lookupMs;
  for (let steps = 0, bytes = 0; steps < SMALL.lookupSteps && bytes <= SMALL.memoryBytes; steps++) {
    const step = lookup.next();
    if (step.done === true) return step.value;
    if (clock.monotonicMs() > untilMs) break;
    bytes += step.value ?? 0;
  }
  return undefined;
}

function isCurrentNow(
  attempt: Attempt,
  { reads }: Preparation,
  prepared: Prepared,
  head: DirectHead,
): boolean {
  if (prepared.numbering !== head.numbering) return false;
  for (let index = 0; index < reads.length; index++)
    if (!head.isCompleteNow(attempt.rowsRequest(reads[index]!, prepared, index))) return false;
  return true;
}

function* isCurrent(
  attempt: Attempt,
  { reads }: Preparation,
  prepared: Prepared,
  head: DirectHead,
): Work<boolean> {
  if (prepared.numbering !== head.numbering) return false;
  for (const [index, read] of reads.entries()) {
    const request = attempt.rowsRequest(read, prepared, index);
    if (!(yield* head.isComplete(request.series, request))) return false;
  }
  return true;
}

/** Whether the main thread may compile a program for them. */
function areFew(sets: readonly SeriesLabels[]): boolean {
  let [series, bytes] = [0, 0];
  for (const { labelOffsets, labels, symbolOffsets } of sets) {
    series += labelOffsets.length - 1;
    if (series > SMALL.series) return false;
    // A long value may be in the text of every result.
    for (const symbol of labels) bytes += symbolOffsets[symbol + 1]! - symbolOffsets[symbol]!;
  }
  return bytes <= SMALL.inputBytes;
}

function runHere(
  attempt: Attempt,
  prepared: Prepared,
  blocks: readonly (readonly RowBlock[])[],
): ProgramResult | undefined {
  const run = attempt.runOver(blocks, SMALL.samples);
  const result = runProgram(attempt.query, prepared.program, run, 2 * SMALL.memoryBytes);
  prepared.samples = result?.decodedSamples ?? Infinity;
  return result;
}

function withOwnBytes(blocks: readonly RowBlock[]): readonly RowBlock[] {
  return blocks.map(({ words, closed, isShared }) => ({
    words,
    closed: isShared === true ? closed.slice() : closed,
  }));
}
