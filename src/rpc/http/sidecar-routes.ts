import * as z from "zod";
import type { Queryable } from "../../storage/queryable.ts";
import type { SidecarReads } from "../sidecar.ts";
import { listResponse } from "./list-response.ts";
import {
  decodeLabelsRequest,
  decodeLabelValuesRequest,
  decodeSelectRequest,
  decodeSeriesRequest,
  parsed,
} from "./messages.ts";
import { SIDECAR_OPERATIONS, SIDECAR_PATHS, type SidecarCall } from "./protocol.ts";
import type { RouteResponse, RpcCall, RpcRoute } from "./rpc-route.ts";

const addressed = z.object({ sidecar: z.string() });

/** Serves the local sidecar to remote queriers. */
export function sidecarRoutes(reads: SidecarReads): RpcRoute[] {
  const route = (
    name: SidecarCall,
    handle: (sidecar: Queryable, call: RpcCall) => Promise<RouteResponse>,
  ): RpcRoute => ({
    method: "POST",
    path: SIDECAR_PATHS[name],
    operation: SIDECAR_OPERATIONS[name],
    forTenant: true,
    ownsResponse: true,
    handle: async (call) =>
      await handle(reads(parsed("request", addressed, call.body).sidecar), call),
  });
  return [
    route("select", async (sidecar, { tenant, body, signal }) => {
      const set = await sidecar.select(tenant, decodeSelectRequest(body, signal));
      return { kind: "series", set, preamble: JSON.stringify({ warnings: set.warnings }) };
    }),
    route("series", async (sidecar, { tenant, body, signal }) => ({
      kind: "series",
      set: await sidecar.series(tenant, decodeSeriesRequest(body, signal)),
    })),
    route("labelNames", async (sidecar, { tenant, body, signal }) =>
      listResponse(await sidecar.labelNames(tenant, decodeLabelsRequest(body, signal))),
    ),
    route("labelValues", async (sidecar, { tenant, body, signal }) => {
      const { name, request } = decodeLabelValuesRequest(body, signal);
      return listResponse(await sidecar.labelValues(tenant, name, request));
    }),
  ];
}
