/** Returns a query's plan and estimated reads without running it. */

import type { ReadEstimate } from "../query/estimates.ts";
import type { QueryRequest } from "../query/service.ts";
import type { QueryWindow } from "../query/window.ts";
import type { Call } from "./api-route.ts";
import type { ApiDependencies } from "./dependencies.ts";
import { type JsonParts, NO_ANNOTATIONS, success } from "./json.ts";
import { limitOf, optionalTimeMs, rangeOf } from "./parameters.ts";

/** Takes the parameters of `query_range`, or of `query` if there is no `step`. */
export async function explainQuery(
  { querier, estimates }: Pick<ApiDependencies, "querier" | "estimates">,
  { tenant, parameters, signal }: Call,
  options: Omit<QueryRequest, keyof QueryWindow | "limit">,
  nowMs: number,
): Promise<JsonParts> {
  const limit = limitOf(parameters);
  const isRange = (parameters.get("step") ?? "") !== "";
  const window = isRange ? rangeOf(parameters) : instantOf(parameters, nowMs);
  const { plan, text, selectors } = querier.explain(tenant, { ...window, limit, ...options });
  const reads = (await estimates.of(tenant, selectors, signal)) ?? [];
  const lines = [text, "", ...reads.map(estimateText)];
  return success(
    JSON.stringify({ plan, estimates: reads, text: lines.join("\n").trimEnd() }),
    NO_ANNOTATIONS,
  );
}

function instantOf(parameters: URLSearchParams, nowMs: number): QueryWindow {
  const timeMs = optionalTimeMs(parameters, "time", nowMs);
  return { startMs: timeMs, endMs: timeMs, stepMs: 0 };
}

function estimateText({ series, chunks }: ReadEstimate, i: number): string {
  return `read ${i + 1}: about ${series} series, ${chunks} chunks`;
}
