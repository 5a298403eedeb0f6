/** `/federate`: the newest sample of each selected series, for another Prometheus to scrape. */
import { Buffer } from "node:buffer";
import { perform } from "../base/work.ts";
import { compileMatcher } from "../model/compiled-matcher.ts";
import { METRIC_NAME } from "../model/labels.ts";
import type { Matcher } from "../model/matchers.ts";
import { parseAnySelector, parseSelectors } from "../promql/syntax/series-selector.ts";
import { invalidParameter } from "../query/errors.ts";
import type { RemoteReadService } from "../query/service.ts";
import { expositionType, negotiateExposition } from "../wire/exposition.ts";
import type { ApiRoute } from "./api-route.ts";
import type { ApiDependencies } from "./dependencies.ts";
import { replicaLabelsOf } from "./query-routes.ts";
import { asQuery } from "./read-routes.ts";

export interface FederateDependencies extends Pick<ApiDependencies, "admission" | "clock"> {
  readonly reader: RemoteReadService;
}

const ANY_METRIC: Matcher = { type: "!=", name: METRIC_NAME, value: "" };

export function federateRoute(
  { reader, admission, clock }: FederateDependencies,
  { lookbackMs }: { readonly lookbackMs: number },
): ApiRoute {
  return {
    methods: ["GET"],
    path: "/federate",
    op: "query_federate",
    policy: "filters",
    isAlsoAtRoot: true,
    ownsResponse: true,
    handle: async (call) => {
      const { tenant, policy, parameters, signal, stats } = call;
      const exposition = negotiateExposition(call.accept);
      const headers = { "content-type": expositionType(exposition) };
      const selectors = await perform(
        parseSelectors(new Set(parameters.getAll("match[]")), refuse, parseOpenSelector),
        call.budget,
      );
      if (selectors.length === 0) return { body: Buffer.alloc(0), headers };
      const nowMs = clock.nowMs();
      for (const matchers of selectors) {
        const instant = asQuery({ matchers, minTimeMs: nowMs, maxTimeMs: nowMs });
        call.request ??= instant;
        await admission.admit(call, { ...instant, lookbackMs, timeoutMs: undefined, limit: 0 });
      }
      const times = { minTimeMs: nowMs - lookbackMs, maxTimeMs: nowMs };
      const questions = selectors.map((matchers) => ({ matchers, ...times }));
      const replicaLabels = replicaLabelsOf(parameters);
      const request = { questions, acceptedTypes: [], exposition, policy, replicaLabels };
      const { bytes } = await reader.read(tenant, request, signal, stats);
      return { body: Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length), headers };
    },
  };
}

/** Unlike a query, federation may select everything, as with `{job=~".*"}`. */
function parseOpenSelector(text: string): Matcher[] {
  const matchers = parseAnySelector(text, refuse);
  const isOpen = matchers.every((matcher) => compileMatcher(matcher).matchesEmpty);
  return isOpen ? [...matchers, ANY_METRIC] : matchers;
}

function refuse(reason: string): Error {
  return invalidParameter("match[]", reason);
}
