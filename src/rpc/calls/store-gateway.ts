/** A store-gateway's reads are an ingester's, with the requested blocks and their outcomes added. */
import * as z from "zod";
import { perform, type Work } from "../../base/work.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import type { Calls, ResponseCodec } from "../http/call.ts";
import { listResponse, splitListResponse } from "../http/list-response.ts";
import { count, parsed, stringsOf, texts } from "../http/messages.ts";
import { bodyOf, preambleOf, seriesInSteps } from "../http/responses.ts";
import type { BlocksResponse, RequestedBlocks, StoreGatewayClient } from "../store-gateway.ts";
import { readRequests, withWarningsOf } from "./reads.ts";

const requestedBlocks = z.object({
  blocks: texts,
  versions: z.record(z.string(), z.string()).optional(),
});

const blocksRead = z.object({
  blocks: texts,
  failures: z.array(z.object({ block: z.string(), message: z.string() })),
  cost: z.object({ requests: count, bytes: count }),
  tombstones: z.record(z.string(), z.string()).optional(),
});

const blocksResponse = blocksRead.extend({ answer: z.unknown() });

const REQUESTS = readRequests<RequestedBlocks>({
  encode: ({ blocks, versions }) => ({ blocks, versions }),
  decode: (body) => parsed("request", requestedBlocks, body),
});

const SERIES: ResponseCodec<BlocksResponse<EncodedSeriesSet>> = {
  format: "series",
  encode: ({ answer: set, blocks, failures, cost, tombstones }) => ({
    kind: "series",
    set,
    preamble: JSON.stringify({ blocks, failures, cost, tombstones, warnings: set.warnings }),
  }),
  decode: async (response, budget) => {
    const set = await perform(seriesInSteps(response), budget);
    const preamble = preambleOf(response);
    return { ...parsed("response", blocksRead, preamble), answer: withWarningsOf(preamble, set) };
  },
};

const LIST: ResponseCodec<BlocksResponse<string[]>> = {
  format: "json",
  encode: ({ answer, blocks, failures, cost, tombstones }) =>
    listResponse(answer, { key: "answer", rest: { blocks, failures, cost, tombstones } }),
  decode: (response, budget) => perform(decodeList(bodyOf(response)), budget),
};

export const STORE_GATEWAY_CALLS: Calls<StoreGatewayClient> = {
  select: {
    path: "store-gateway/select",
    operation: "/gatewaypb.StoreGateway/Series",
    ownsResponse: true,
    request: REQUESTS.select,
    response: SERIES,
  },
  series: {
    path: "store-gateway/series",
    operation: "/gatewaypb.StoreGateway/SeriesLabels",
    ownsResponse: true,
    request: REQUESTS.series,
    response: SERIES,
  },
  labelNames: {
    path: "store-gateway/label-names",
    operation: "/gatewaypb.StoreGateway/LabelNames",
    ownsResponse: true,
    request: REQUESTS.labelNames,
    response: LIST,
  },
  labelValues: {
    path: "store-gateway/label-values",
    operation: "/gatewaypb.StoreGateway/LabelValues",
    ownsResponse: true,
    request: REQUESTS.labelValues,
    response: LIST,
  },
};

function* decodeList(body: Buffer): Work<BlocksResponse<string[]>> {
  const { items, rest } = yield* splitListResponse(body, { key: "answer", nextKey: "blocks" });
  const { answer, ...read } = parsed("response", blocksResponse, rest);
  return { ...read, answer: items ?? stringsOf(answer) };
}
