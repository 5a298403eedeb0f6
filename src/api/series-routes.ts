/** Which series there are: `labels`, `label/…/values` and `series`. */
import type { OpError } from "../base/errors.ts";
import { perform } from "../base/work.ts";
import { TIME_MAX_MS, TIME_MIN_MS } from "../http/time-parameter.ts";
import { quoteGo } from "../promql/syntax/go-text.ts";
import { parseSelectors } from "../promql/syntax/series-selector.ts";
import { badData, invalidParameter } from "../query/errors.ts";
import type { LabelsQuery, ListResult, ListStatus } from "../query/service.ts";
import { listJson } from "../wire/list-json.ts";
import type { ApiRoute, Call } from "./api-route.ts";
import type { ApiDependencies } from "./dependencies.ts";
import { type JsonParts, type ResponseAnnotations, success, TRUNCATED } from "./json.ts";
import { labelNameOfPath } from "./label-name.ts";
import { limitOf, optionalBoolean, optionalTimeMs } from "./parameters.ts";

export function seriesRoutes({ querier }: ApiDependencies): readonly ApiRoute[] {
  const op = "label_names_and_values";
  return [
    {
      methods: ["GET", "POST"],
      path: "labels",
      op,
      policy: "filters",
      handle: async (call) => {
        const { tenant, signal } = call;
        return await listed(
          call,
          await querier.labelNames(tenant, await labelsQuery(call), signal),
        );
      },
    },
    {
      methods: ["GET"],
      path: "label/:name/values",
      op,
      policy: "filters",
      handle: async (call) => {
        const { tenant, signal, labelName } = call;
        const name = labelNameOfPath(labelName);
        if (name === undefined) throw badData(`invalid label name: ${quoteGo(labelName)}`);
        return await listed(
          call,
          await querier.labelValues(tenant, name, await labelsQuery(call), signal),
        );
      },
    },
    {
      methods: ["GET", "POST"],
      path: "series",
      op: "series",
      policy: "filters",
      ownsResponse: true,
      handle: async (call) => {
        const { tenant, parameters, signal } = call;
        if (parameters.getAll("match[]").length === 0) {
          throw badData("no match[] parameter provided");
        }
        const query = await labelsQuery(call, (reason) => invalidParameter("match[]", reason));
        const found = await querier.series(tenant, query, signal);
        return success([found.body], annotationsOf(found));
      },
    },
  ];
}

/** `start` and `end` default to all time. */
async function labelsQuery(
  { parameters, policy, noStore, budget }: Call,
  refuseMatchers: (reason: string) => OpError = badData,
): Promise<LabelsQuery> {
  const limit = limitOf(parameters);
  const startMs = optionalTimeMs(parameters, "start", TIME_MIN_MS);
  const endMs = optionalTimeMs(parameters, "end", TIME_MAX_MS);
  const matcherSets = await perform(
    parseSelectors(parameters.getAll("match[]"), refuseMatchers),
    budget,
  );
  const partialResponse = optionalBoolean(parameters, "partial_response");
  return { limit, startMs, endMs, matcherSets, policy, partialResponse, noStore };
}

async function listed({ budget }: Call, found: ListResult<string>): Promise<JsonParts> {
  return success(await perform(listJson(found.items), budget), annotationsOf(found));
}

function annotationsOf({ truncated, warnings }: ListStatus): ResponseAnnotations {
  return { warnings: truncated ? [...warnings, TRUNCATED] : warnings, infos: [] };
}
