/** `query_exemplars` and `metadata`. */

import { Buffer } from "node:buffer";
import { inTurn, perform, type Work } from "../base/work.ts";
import { TIME_MAX_MS, TIME_MIN_MS } from "../http/time-parameter.ts";
import { type MetricMetadata, unpackLabels } from "../model/exemplars-metadata.ts";
import type { Labels } from "../model/labels.ts";
import type { Matcher } from "../model/matchers.ts";
import { formatSample, formatTimestamp } from "../promql/engine/result-json.ts";
import { type Expr, inputsOf } from "../promql/syntax/ast.ts";
import { parseExpr } from "../promql/syntax/parser.ts";
import { badData } from "../query/errors.ts";
import type { SeriesExemplars } from "../query/exemplar-metadata-service.ts";
import { parseOptions } from "../query/planning.ts";
import { checkExpressionSize } from "../query/window.ts";
import type { ApiRoute } from "./api-route.ts";
import type { ApiDependencies } from "./dependencies.ts";
import { type JsonParts, NO_ANNOTATIONS, success } from "./json.ts";
import { optionalBoolean, optionalInteger, optionalTimeMs } from "./parameters.ts";
import { replicaLabelsOf } from "./query-routes.ts";

const PART_LENGTH = 64 * 1024;
/** The text, and the objects that it is made from. */
const COPIES = 3;

export function exemplarMetadataRoutes({
  exemplarsAndMetadata,
  limits,
}: ApiDependencies): readonly ApiRoute[] {
  return [
    {
      methods: ["GET", "POST"],
      path: "query_exemplars",
      op: "exemplars",
      policy: "filters",
      handle: async ({ tenant, policy, parameters, signal, budget, stats }) => {
        const startMs = optionalTimeMs(parameters, "start", TIME_MIN_MS);
        const endMs = optionalTimeMs(parameters, "end", TIME_MAX_MS);
        if (endMs < startMs) throw badData("end timestamp must not be before start timestamp");
        const query = parameters.get("query") ?? "";
        const own = limits.forTenant(tenant);
        checkExpressionSize(Buffer.byteLength(query), own);
        const matcherSets = await inTurn(budget, () =>
          selectorsOf(parseExpr(query, parseOptions(own))),
        );
        if (matcherSets.length === 0) return success("[]", NO_ANNOTATIONS);
        const { items, warnings } = await exemplarsAndMetadata.exemplars(tenant, {
          matcherSets,
          startMs,
          endMs,
          partialResponse: optionalBoolean(parameters, "partial_response"),
          replicaLabels: replicaLabelsOf(parameters),
          policy,
          signal,
          stats,
        });
        const data = await perform(partsOf(exemplarsJson(items), signal), budget);
        return success(data, { warnings, infos: [] });
      },
    },
    {
      methods: ["GET"],
      path: "metadata",
      op: "metadata",
      policy: "filters",
      handle: async ({ tenant, policy, parameters, signal, budget, stats }) => {
        const limit = optionalInteger(parameters, "limit") ?? -1;
        const perMetric = optionalInteger(parameters, "limit_per_metric") ?? -1;
        const metric = parameters.get("metric") ?? "";
        const { items, warnings } = await exemplarsAndMetadata.metadata(tenant, {
          metric,
          policy,
          signal,
          stats,
        });
        // As in Prometheus, a `limit` of 0 means none and a `limit_per_metric` of 0 means all.
        const metrics = limit < 0 ? items : items.slice(0, limit);
        const json = metadataJson(metrics, perMetric > 0 ? perMetric : Infinity);
        return success(await perform(partsOf(json, signal), budget), { warnings, infos: [] });
      },
    },
  ];
}

/** Offsets, ranges and `@` do not matter. */
function selectorsOf(root: Expr): Matcher[][] {
  const selectors = new Map<string, Matcher[]>();
  const nodes = [root];
  for (const node of nodes) {
    const selector = node.kind === "matrix-selector" ? node.selector : node;
    if (selector.kind === "vector-selector") {
      const matchers = selector.matchers.map(({ type, name, value }) => ({ type, name, value }));
      selectors.set(JSON.stringify(matchers), matchers);
    }
    for (const input of inputsOf(node)) nodes.push(input);
  }
  return [...selectors.values()];
}

function* exemplarsJson(found: readonly SeriesExemplars[]): Generator<string, void> {
  yield "[";
  for (const [index, series] of found.entries()) {
    yield `${index === 0 ? "" : ","}{"seriesLabels":${labelsJson(series.labels)},"exemplars":[`;
    for (const [at, { labels, value, timestampMs }] of series.exemplars.entries()) {
      yield `${at === 0 ? "" : ","}{"labels":${labelsJson(unpackLabels(labels))},"value":"${formatSample(value)}","timestamp":${formatTimestamp(timestampMs)}}`;
    }
    yield "]}";
  }
  yield "]";
}

function labelsJson(labels: Labels): string {
  const pairs = labels.map(({ name, value }) => `${JSON.stringify(name)}:${JSON.stringify(value)}`);
  return `{${pairs.join(",")}}`;
}

function* metadataJson(
  metrics: readonly (readonly MetricMetadata[])[],
  perMetricMax: number,
): Generator<string, void> {
  yield "{";
  for (const [index, entries] of metrics.entries()) {
    const shown = entries
      .slice(0, perMetricMax)
      .map(({ type, unit, help }) => ({ type, unit, help }));
    yield `${index === 0 ? "" : ","}${JSON.stringify(entries[0]?.metricFamily)}:${JSON.stringify(shown)}`;
  }
  yield "}";
}

function* partsOf(texts: Iterable<string>, signal: AbortSignal): Work<JsonParts> {
  const parts: Buffer[] = [];
  let part = "";
  for (const text of texts) {
    part += text;
    if (part.length < PART_LENGTH) continue;
    parts.push(Buffer.from(part));
    part = "";
    yield COPIES * PART_LENGTH;
    signal.throwIfAborted();
  }
  parts.push(Buffer.from(part));
  return parts;
}
