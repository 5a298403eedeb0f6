/** Runs a query's shards or time slices, then has a querier merge their partial results. */
import { mapConcurrently } from "../../base/map-concurrently.ts";
import { toldNotes } from "../../promql/engine/annotations.ts";
import { PARTIAL_RESULTS_MAX_BYTES } from "../../promql/partial/partial-result.ts";
import { checkFetched } from "../../query/fetched.ts";
import type { PlannedQuery } from "../../query/planned-query.ts";
import type { QueryRequest, QueryResult } from "../../query/service.ts";
import { addChildStats, newQueryStats } from "../../query/stats.ts";
import type { FrontendQuery, Handler } from "../stage.ts";

export interface PartitionedQuery {
  readonly planned: PlannedQuery;
  /** All shards, or all slices. */
  readonly parts: readonly QueryPart[];
}

export type QueryPart = Pick<QueryRequest, "shard" | "slice">;

export function shardsOf(count: number): readonly QueryPart[] {
  return Array.from({ length: count }, (_, index) => ({ shard: { index, count } }));
}

export function slicesOf(count: number): readonly QueryPart[] {
  return Array.from({ length: count }, (_, index) => ({ slice: { index, count } }));
}

/** Partitioning is worthwhile only if partial results are much smaller than the chunks read. */
const GROUP_SHARE_MAX = 1 / 4;

export interface PartitionedResult {
  /** Undefined: too many groups or a tie in topk, so the query must run unsharded. */
  readonly result: QueryResult | undefined;
  readonly isWorthwhile: boolean;
}

/** `query.stats` must be new. The caller aborts the parts still in flight after a failure. */
export async function runPartitioned(
  query: FrontendQuery,
  parts: PartitionedQuery,
  next: Handler,
): Promise<PartitionedResult> {
  const { memory } = query;
  let heldBytes = 0;
  try {
    return await runParts(query, parts, next, async (run) => {
      const result = await memory.receive(run);
      heldBytes += result.body.length;
      return result;
    });
  } finally {
    memory.release(heldBytes);
  }
}

async function runParts(
  query: FrontendQuery,
  { planned, parts }: PartitionedQuery,
  next: Handler,
  hold: (run: () => Promise<QueryResult>) => Promise<QueryResult>,
): Promise<PartitionedResult> {
  const { nowMs, stats } = query;
  const { request, window, limits } = planned;
  const { startMs, endMs } = window;
  const whole = request.whole ?? { startMs, endMs, nowMs };
  const run = async (part: QueryPart & Pick<QueryRequest, "given">): Promise<QueryResult> => {
    let own = newQueryStats();
    const attempt = (): Promise<QueryResult> => {
      // A dropped attempt must not count against the limits.
      own = newQueryStats();
      return next({ ...query, request: { ...request, ...window, whole, ...part }, stats: own });
    };
    try {
      return await (part.given === undefined ? hold(attempt) : attempt());
    } finally {
      addChildStats(stats, own);
    }
  };
  const isOfTime = parts[0]?.slice !== undefined;
  stats[isOfTime ? "pieces" : "shards"] = parts.length;
  let groupBytes = 0;
  const results = await mapConcurrently(parts, limits.maxQueryParallelism, async (part) => {
    if (groupBytes > PARTIAL_RESULTS_MAX_BYTES) return undefined;
    const result = await run(part);
    groupBytes += result.body.length || Infinity;
    // Slices read the same series.
    checkFetched(isOfTime ? { ...stats, fetchedSeries: 0 } : stats, limits);
    return result;
  });
  const gathered = results.filter((result) => result !== undefined);
  if (groupBytes > PARTIAL_RESULTS_MAX_BYTES) return { result: undefined, isWorthwhile: false };
  const rest = await run({ slice: parts[0]?.slice, given: gathered.map(({ body }) => body) });
  if (rest.body.length === 0) return { result: undefined, isWorthwhile: false };
  const warnings = [...gathered, rest].flatMap((result) => result.warnings);
  const infos = [...gathered, rest].flatMap((result) => result.infos);
  const annotations =
    request.whole === undefined
      ? { warnings: toldNotes(warnings), infos: toldNotes(infos) }
      : { warnings, infos };
  const isWorthwhile = groupBytes < stats.fetchedChunkBytes * GROUP_SHARE_MAX;
  return { result: { body: rest.body, ...annotations }, isWorthwhile };
}
