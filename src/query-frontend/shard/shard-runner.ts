/** One query in shards of its series or slices of its time: what these come to goes to a querier again, which evaluates the rest. */
import { mapConcurrently } from "../../base/map-concurrently.ts";
import { toldNotes } from "../../promql/engine/annotations.ts";
import { PART_ANSWERS_MAX_BYTES } from "../../promql/partial/partial-result.ts";
import { checkFetched } from "../../query/fetched.ts";
import type { QueryWork } from "../../query/planned-query.ts";
import type { QueryAnswer, QueryRequest } from "../../query/service.ts";
import { addPiece, newQueryStats } from "../../query/stats.ts";
import type { FrontendQuery, Handler } from "../stage.ts";

export interface QuestionInParts {
  readonly work: QueryWork;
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

/** Parts pay where they answer with far less than they have read. */
const GROUP_SHARE_MAX = 1 / 4;

export interface AnswerOfParts {
  /** undefined: there are too many groups, or topk finds a tie, and the query has to be asked as a whole. */
  readonly answer: QueryAnswer | undefined;
  readonly hasPaid: boolean;
}

/** `stats`: new ones. What is still under way in the end is not needed any more. */
export async function askInParts(
  query: FrontendQuery,
  { work, parts }: QuestionInParts,
  next: Handler,
): Promise<AnswerOfParts> {
  const { nowMs, stats } = query;
  const { request, window, limits } = work;
  const { startMs, endMs } = window;
  const whole = request.whole ?? { startMs, endMs, nowMs };
  const ask = async (part: QueryPart & Pick<QueryRequest, "given">): Promise<QueryAnswer> => {
    const own = newQueryStats();
    try {
      return await next({
        ...query,
        request: { ...request, ...window, whole, ...part },
        stats: own,
      });
    } finally {
      addPiece(stats, own);
    }
  };
  const isOfTime = parts[0]?.slice !== undefined;
  stats[isOfTime ? "pieces" : "shards"] = parts.length;
  let groupBytes = 0;
  const answers = await mapConcurrently(parts, limits.maxQueryParallelism, async (part) => {
    if (groupBytes > PART_ANSWERS_MAX_BYTES) return undefined;
    const answer = await ask(part);
    groupBytes += answer.json.length || Infinity;
    // Slices have the same series.
    checkFetched(isOfTime ? { ...stats, fetchedSeries: 0 } : stats, limits);
    return answer;
  });
  const gathered = answers.filter((answer) => answer !== undefined);
  if (groupBytes > PART_ANSWERS_MAX_BYTES) return { answer: undefined, hasPaid: false };
  const rest = await ask({ slice: parts[0]?.slice, given: gathered.map(({ json }) => json) });
  if (rest.json.length === 0) return { answer: undefined, hasPaid: false };
  const warnings = [...gathered, rest].flatMap((answer) => answer.warnings);
  const infos = [...gathered, rest].flatMap((answer) => answer.infos);
  const notes =
    request.whole === undefined
      ? { warnings: toldNotes(warnings), infos: toldNotes(infos) }
      : { warnings, infos };
  const hasPaid = groupBytes < stats.fetchedChunkBytes * GROUP_SHARE_MAX;
  return { answer: { json: rest.json, ...notes }, hasPaid };
}
