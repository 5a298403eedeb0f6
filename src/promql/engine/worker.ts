import { errorMessage, OpError } from "../../base/errors.ts";
import { QueryKernel } from "../../kernel/host/query-kernel.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import { encodePartialResult } from "../partial/partial-result.ts";
import { planQuery, type QueryOptions, type QueryPlan } from "../plan/plan.ts";
import { type ParseOptions, parseExpr } from "../syntax/parser.ts";
import type { EvaluateLimits } from "./budget.ts";
import { evaluate, evaluatePart, evaluateRest, type QueryResult } from "./engine.ts";
import { resultJson } from "./result-json.ts";
import { type PackedVector, packVector } from "./result-vector.ts";

/**
 * The entry of query worker threads. A job carries the text of the query, which was parsed and planned by the
 * caller to find what to select, and is parsed again here: trees with identity do not travel, texts do, and parsing
 * takes microseconds. Sets may be transferred (`transferList` of storage/encoded-series.ts). To stop a query, raise
 * `limits.stop`: it ends between two series. A single series that takes too long is ended with its thread (sys/worker-pool.ts).
 */
export interface QueryJob extends QueryOptions, ParseOptions {
  readonly query: string;
  readonly limits: EvaluateLimits;
  /** One per selector of the plan, in its order. */
  readonly sets: readonly EncodedSeriesSet[];
  /** Return `vector` in place of `json`. */
  readonly isTyped?: boolean;
  /** The sets have one shard of the series, or one slice of the time: the answer is what encodePartAnswer makes. */
  readonly isPart?: boolean;
  /** Such answers, in place of all sets. */
  readonly given?: readonly Uint8Array[] | undefined;
}

export type QueryAnswer = QuerySuccess | QueryFailure;

export interface QuerySuccess {
  readonly ok: true;
  /** The `data` object of the API's answer, UTF-8; of a part what it comes to. Empty: `given` does not say what the answer is. */
  readonly json: Uint8Array;
  readonly vector?: PackedVector;
  readonly warnings: readonly string[];
  readonly infos: readonly string[];
  readonly stats: {
    readonly peakSamples: number;
    readonly decodedSamples: number;
    /** Added by whoever knows the thread. */
    readonly cpuMs?: number;
  };
}

export interface QueryFailure {
  readonly ok: false;
  /** As in `stats`. */
  readonly cpuMs?: number;
  readonly kind: FailureKind;
  readonly message: string;
}

/** Codes of an OpError, except the last. */
type FailureKind = (typeof TOLD_KINDS)[number] | "internal";

const TOLD_KINDS = [
  "bad-data",
  "execution",
  "not-implemented",
  "max-estimated-memory-consumption-per-query",
  "canceled",
  "corruption",
] as const;

/** One kernel a thread. It is made anew when a query has left it with a large memory. */
let kernel: QueryKernel | undefined;

type PlannedJob = Omit<QueryJob, keyof QueryOptions | keyof ParseOptions>;

export default function runQuery(job: QueryJob, keptBytesMax = Infinity): QueryAnswer {
  return runPlanned(job, () => planQuery(parseExpr(job.query, job), job), keptBytesMax);
}

export function runPlanned(
  job: PlannedJob,
  planOf: () => QueryPlan,
  keptBytesMax: number,
): QueryAnswer {
  try {
    kernel ??= new QueryKernel();
    const limits = withGrowth(job.limits, kernel);
    const plan = planOf();
    const { json, vector, warnings, infos, budget } = answered({ ...job, limits }, plan, kernel);
    const decodedSamples = kernel.takeDecodedSamples();
    return {
      ok: true,
      json,
      ...(vector && { vector }),
      warnings,
      infos,
      stats: { peakSamples: budget.peak, decodedSamples },
    };
  } catch (error) {
    return { ok: false, ...classify(error) };
  } finally {
    kernel?.release();
    if ((kernel?.memoryBytes ?? 0) > keptBytesMax) kernel = undefined;
  }
}

/** Adds what the kernel's memory grows by, such as for one very long series, to what the query reserves. */
function withGrowth(limits: EvaluateLimits, growing: QueryKernel): EvaluateLimits {
  const { reserve } = limits;
  let [heldBytes, grownBytes] = [0, 0];
  growing.onGrowth = (bytes) => {
    // It stays dropped if this throws.
    kernel = undefined;
    reserve?.(heldBytes + (grownBytes += bytes));
    kernel = growing;
  };
  if (reserve === undefined) return limits;
  return { ...limits, reserve: (bytes) => reserve((heldBytes = bytes) + grownBytes) };
}

function answered(
  { query, sets, isPart, isTyped, given, limits }: PlannedJob,
  plan: QueryPlan,
  queryKernel: QueryKernel,
): Pick<QueryResult, "warnings" | "infos" | "budget"> & Pick<QuerySuccess, "json" | "vector"> {
  if (isPart === true) {
    const { table, groups, needsWhole, ...outcome } = evaluatePart(
      query,
      plan,
      sets,
      queryKernel,
      limits,
    );
    return {
      json: needsWhole ? new Uint8Array(0) : encodePartialResult(table, groups),
      ...outcome,
    };
  }
  const { data, ...outcome } =
    given === undefined
      ? evaluate(query, plan, sets, queryKernel, limits)
      : evaluateRest(query, plan, given, queryKernel, limits);
  if (data === undefined) return { json: new Uint8Array(0), ...outcome };
  if (isTyped === true) {
    const vector = packVector(data, (bytes) => outcome.budget.checkAnswer(bytes));
    return { json: new Uint8Array(0), vector, ...outcome };
  }
  return { json: resultJson(data, (bytes) => outcome.budget.checkAnswer(bytes)), ...outcome };
}

/** Names the limit of V8 or WebAssembly behind an error. A query can reach one once the tenant's limits are raised. */
function runtimeLimit(error: unknown): string | undefined {
  if (!(error instanceof Error)) return undefined;
  // The kernel traps when its memory cannot double again.
  if (error.name === "RuntimeError" && (kernel?.memoryBytes ?? 0) > 2 ** 30)
    return "one series needs more than 4 GiB";
  const isSize = /maximum size exceeded|Invalid string length|allocation failed/.test(
    error.message,
  );
  return error instanceof RangeError && isSize ? error.message : undefined;
}

function classify(error: unknown): { kind: FailureKind; message: string } {
  const limit = runtimeLimit(error);
  if (limit !== undefined) {
    return {
      kind: "execution",
      message: `the query is too large (${limit}): select fewer series or a shorter time range`,
    };
  }
  const code = error instanceof OpError ? error.code : undefined;
  const kind = TOLD_KINDS.find((told) => told === code) ?? "internal";
  return { kind, message: errorMessage(error) };
}
