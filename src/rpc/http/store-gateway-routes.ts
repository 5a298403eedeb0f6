import type { StoreGatewayClient } from "../store-gateway.ts";
import {
  decodeLabelsRequest,
  decodeLabelValuesRequest,
  decodeSelectRequest,
  decodeSeriesRequest,
} from "./messages.ts";
import {
  STORE_GATEWAY_OPERATIONS,
  STORE_GATEWAY_PATHS,
  type StoreGatewayCall,
} from "./protocol.ts";
import type { RpcRoute } from "./rpc-route.ts";
import {
  decodeRequestedBlocks,
  encodeBlocksRead,
  encodeBlocksResponse,
} from "./store-gateway-messages.ts";

/** Serves the local store-gateway to remote queriers. */
export function storeGatewayRoutes(gateway: StoreGatewayClient): RpcRoute[] {
  return [
    route("select", async ({ tenant, body, signal }) => {
      const request = { ...decodeSelectRequest(body, signal), ...decodeRequestedBlocks(body) };
      const { answer: set, ...read } = await gateway.select(tenant, request);
      return { kind: "series", set, preamble: encodeBlocksRead(read, set.warnings) };
    }),
    route("labelNames", async ({ tenant, body, signal }) => {
      const request = { ...decodeLabelsRequest(body, signal), ...decodeRequestedBlocks(body) };
      const { answer, ...read } = await gateway.labelNames(tenant, request);
      return encodeBlocksResponse(read, answer);
    }),
    route("labelValues", async ({ tenant, body, signal }) => {
      const { name, request } = decodeLabelValuesRequest(body, signal);
      const wanted = { ...request, ...decodeRequestedBlocks(body) };
      const { answer, ...read } = await gateway.labelValues(tenant, name, wanted);
      return encodeBlocksResponse(read, answer);
    }),
    route("series", async ({ tenant, body, signal }) => {
      const request = { ...decodeSeriesRequest(body, signal), ...decodeRequestedBlocks(body) };
      const { answer: set, ...read } = await gateway.series(tenant, request);
      return { kind: "series", set, preamble: encodeBlocksRead(read) };
    }),
  ];
}

function route(call: StoreGatewayCall, handle: RpcRoute["handle"]): RpcRoute {
  return {
    method: "POST",
    path: STORE_GATEWAY_PATHS[call],
    operation: STORE_GATEWAY_OPERATIONS[call],
    forTenant: true,
    ownsResponse: true,
    handle,
  };
}
