/** Returns a query's plan and estimated reads without running it. */

import { OpError } from "../base/errors.ts";
import { inTurn } from "../base/work.ts";
import type { LabelPolicy } from "../model/label-policy.ts";
import type { SelectorPlan } from "../promql/plan/reads.ts";
import { QueryDeadline } from "../query/deadline.ts";
import type { ReadEstimate } from "../query/estimates.ts";
import type { QueryRequest } from "../query/service.ts";
import type { QueryWindow } from "../query/window.ts";
import type { Call } from "./api-route.ts";
import type { ApiDependencies } from "./dependencies.ts";
import { type JsonParts, NO_ANNOTATIONS, success } from "./json.ts";
import { limitOf, optionalTimeMs, rangeOf } from "./parameters.ts";

const LOOKUP_SERIES_MAX = 10_000;
const LOOKUP_TIMEOUT_MS = 2_000;

/** Takes the parameters of `query_range`, or of `query` if there is no `step`. */
export async function explainQuery(
  { querier, estimates, clock }: Pick<ApiDependencies, "querier" | "estimates" | "clock">,
  { tenant, policy, parameters, signal, budget }: Call,
  options: Omit<QueryRequest, keyof QueryWindow | "limit">,
  nowMs: number,
): Promise<JsonParts> {
  const limit = limitOf(parameters);
  const isRange = (parameters.get("step") ?? "") !== "";
  const window = isRange ? rangeOf(parameters) : instantOf(parameters, nowMs);
  const { plan, text, selectors } = await inTurn(budget, () =>
    querier.explain(tenant, { ...window, limit, ...options }),
  );
  const inIngesters = (await estimates.of(tenant, selectors, signal, policy)) ?? [];
  const reads: ReadEstimate[] = [];
  const lines = [text, ""];
  const deadline = new QueryDeadline(LOOKUP_TIMEOUT_MS, signal, clock);
  try {
    for (const [i, selector] of selectors.entries()) {
      const estimate = inIngesters[i];
      if (estimate === undefined) break;
      const read = corrected(estimate, await lookUp(querier, tenant, policy, selector, deadline));
      reads.push({ series: read.series, chunks: read.chunks });
      lines.push(`read ${i + 1}: ${read.text}`);
    }
  } finally {
    deadline.close();
  }
  return success(
    JSON.stringify({ plan, estimates: reads, text: lines.join("\n").trimEnd() }),
    NO_ANNOTATIONS,
  );
}

function instantOf(parameters: URLSearchParams, nowMs: number): QueryWindow {
  const timeMs = optionalTimeMs(parameters, "time", nowMs);
  return { startMs: timeMs, endMs: timeMs, stepMs: 0 };
}

interface Lookup {
  readonly series: number;
  readonly isComplete: boolean;
}

/** Counts the series in ingesters and blocks, from their indexes. */
async function lookUp(
  querier: ApiDependencies["querier"],
  tenant: string,
  policy: LabelPolicy | undefined,
  { matchers, minTimeMs: startMs, maxTimeMs: endMs }: SelectorPlan,
  deadline: QueryDeadline,
): Promise<Lookup> {
  const query = { matcherSets: [matchers], policy, startMs, endMs, limit: LOOKUP_SERIES_MAX };
  try {
    deadline.signal.throwIfAborted();
    const found = await deadline.race(querier.series(tenant, query, deadline.signal));
    const { length } = JSON.parse(new TextDecoder().decode(found.body)) as unknown[];
    return { series: length, isComplete: !found.truncated && found.warnings.length === 0 };
  } catch (error) {
    if (!(error instanceof OpError)) throw error;
    return { series: 0, isComplete: false };
  }
}

/** The estimate lacks the series that have left the ingesters; each has a chunk or more. */
function corrected(estimate: ReadEstimate, lookup: Lookup): ReadEstimate & { text: string } {
  const more = Math.max(0, lookup.series - estimate.series);
  const [series, chunks] = [estimate.series + more, estimate.chunks + more];
  const text = lookup.isComplete
    ? `about ${series} series, ${more > 0 ? "at least " : ""}${chunks} chunks`
    : `at least ${series} series, ${chunks} chunks; not all series in blocks were counted`;
  return { series, chunks, text };
}
