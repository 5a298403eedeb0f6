import type { IngesterClient } from "../ingester.ts";
import { listResponse } from "./list-response.ts";
import {
  decodeLabelsRequest,
  decodeLabelValuesRequest,
  decodeSelectRequest,
  decodeSeriesRequest,
  decodeStatisticsRequest,
  encodePushResponse,
} from "./messages.ts";
import { type IngesterCall, OPERATIONS, PATHS } from "./protocol.ts";
import { responseJson } from "./response-json.ts";
import type { RouteResponse, RpcRoute } from "./rpc-route.ts";
import { statisticsResponse } from "./statistics-response.ts";

const DONE: RouteResponse = { kind: "done" };

/** Serves the local ingester to remote distributors and queriers. */
export function ingesterRoutes(ingester: IngesterClient): RpcRoute[] {
  return [
    {
      // A push is not cancelled when its caller disconnects: its rows should still be stored.
      ...forTenant("push", async ({ tenant, body }) => {
        const result = await ingester.pushFrame(tenant, body);
        const isAllStored = result.unknownSeries.length === 0 && result.rejected.length === 0;
        return isAllStored ? DONE : json(encodePushResponse(result));
      }),
      isStreamed: true,
      isPush: true,
    },
    forTenant("select", async ({ tenant, body, signal }) => ({
      kind: "series",
      set: await ingester.select(tenant, decodeSelectRequest(body, signal)),
    })),
    forTenant("labelNames", async ({ tenant, body, signal }) =>
      listResponse(await ingester.labelNames(tenant, decodeLabelsRequest(body, signal))),
    ),
    forTenant("labelValues", async ({ tenant, body, signal }) => {
      const { name, request } = decodeLabelValuesRequest(body, signal);
      return listResponse(await ingester.labelValues(tenant, name, request));
    }),
    forTenant("series", async ({ tenant, body, signal }) => ({
      kind: "series",
      set: await ingester.series(tenant, decodeSeriesRequest(body, signal)),
    })),
    forTenant("labelStatistics", async ({ tenant, body, signal }) =>
      statisticsResponse(
        await ingester.labelStatistics(tenant, decodeStatisticsRequest(body, signal)),
      ),
    ),
    forTenant("lastSamples", async ({ tenant, body, signal }) => {
      const last = await ingester.lastSamples(tenant, body, signal);
      const bytes = new Uint8Array(last.buffer, last.byteOffset, last.byteLength);
      return { kind: "bytes", bytes, preamble: "" };
    }),
    forTenant("lateSamples", async ({ tenant, signal }) =>
      jsonOf(await ingester.lateSamples(tenant, signal)),
    ),
    {
      ...forTenant("userStats", async ({ signal }) => jsonOf(await ingester.allUserStats(signal))),
      forTenant: false,
    },
  ];
}

function forTenant(call: IngesterCall, handle: RpcRoute["handle"]): RpcRoute {
  const operation = OPERATIONS[call];
  return {
    method: "POST",
    path: PATHS[call],
    operation,
    forTenant: true,
    ownsResponse: true,
    handle,
  };
}

function json(text: string): RouteResponse {
  return { kind: "json", text };
}

function jsonOf(value: unknown): RouteResponse {
  return json(responseJson(value));
}
