/** The four reads of a `Queryable`, which ingesters, store-gateways and sidecars all serve. */
import * as z from "zod";
import { perform, type Work } from "../../base/work.ts";
import type { Matcher } from "../../model/matchers.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import {
  AGGREGATES,
  type LabelsRequest,
  type MatchRequest,
  type SelectRequest,
  type SeriesRequest,
} from "../../storage/queryable.ts";
import type { EncodedRequest, RequestCodec, ResponseCodec } from "../http/call.ts";
import { listResponse, splitListResponse } from "../http/list-response.ts";
import { count, matcher, parsed, queryShard, stringsOf, texts } from "../http/messages.ts";
import type { Peer } from "../http/peer-error.ts";
import { bodyOf, seriesInSteps } from "../http/responses.ts";
import type { RpcCall } from "../http/rpc-route.ts";

const selectRequest = z.object({
  matchers: z.array(matcher),
  minTimeMs: z.number(),
  maxTimeMs: z.number(),
  labelsWanted: texts.exactOptional(),
  labelsWithIds: texts.optional(),
  shard: queryShard.optional(),
  hints: z
    .object({
      resolutionMaxMs: z.number(),
      aggregates: z.array(z.enum(AGGREGATES)),
      listedBlocks: z.object({ ulids: texts, maxTimeMs: z.number() }).optional(),
      readBytesMax: count.optional(),
      checksChunks: z.literal(true).optional(),
      newestOnly: z.literal(true).optional(),
    })
    .exactOptional(),
  limits: z.object({ seriesMax: count, chunksMax: count, chunkBytesMax: count }),
});

const matchRequest = z.object({
  matcherSets: z.array(z.array(matcher)),
  minTimeMs: z.number(),
  maxTimeMs: z.number(),
});

const labelsRequest = matchRequest.extend({ limit: count });
const seriesRequest = matchRequest.extend({ seriesMax: count, limit: count.optional() });
const labelValuesRequest = labelsRequest.extend({ name: z.string() });

/** The fields that a component adds to each of its read requests. */
interface MoreFields<More> {
  readonly encode: (request: More, peer: Peer) => object;
  readonly decode: (body: Buffer) => More;
}

interface ReadRequests<More> {
  readonly select: RequestCodec<[string, SelectRequest & More]>;
  readonly series: RequestCodec<[string, SeriesRequest & More]>;
  readonly labelNames: RequestCodec<[string, LabelsRequest & More]>;
  readonly labelValues: RequestCodec<[string, string, LabelsRequest & More]>;
}

export function readRequests<More>(more: MoreFields<More>): ReadRequests<More> {
  const encode = (
    tenant: string,
    request: Pick<MatchRequest, "signal" | "budget"> & More,
    peer: Peer,
    fields: object,
  ): EncodedRequest => ({
    tenant,
    body: JSON.stringify({ ...fields, ...more.encode(request, peer) }),
    signal: request.signal,
    budget: request.budget,
  });
  const decode = <Request>(schema: z.ZodType<Request>, { body, signal }: RpcCall) => ({
    ...parsed("request", schema, body),
    ...more.decode(body),
    signal,
  });
  return {
    select: {
      forTenant: true,
      encode: ([tenant, request], peer) => encode(tenant, request, peer, selectFields(request)),
      decode: (call) => [call.tenant, decode(selectRequest, call)],
    },
    series: {
      forTenant: true,
      encode: ([tenant, request], peer) => {
        const { seriesMax, limit } = request;
        return encode(tenant, request, peer, { ...matchFields(request), seriesMax, limit });
      },
      decode: (call) => [call.tenant, decode(seriesRequest, call)],
    },
    labelNames: {
      forTenant: true,
      encode: ([tenant, request], peer) =>
        encode(tenant, request, peer, { ...matchFields(request), limit: request.limit }),
      decode: (call) => [call.tenant, decode(labelsRequest, call)],
    },
    labelValues: {
      forTenant: true,
      encode: ([tenant, name, request], peer) =>
        encode(tenant, request, peer, { ...matchFields(request), limit: request.limit, name }),
      decode: ({ tenant, body, signal }) => {
        const { name, ...request } = parsed("request", labelValuesRequest, body);
        return [tenant, name, { ...request, ...more.decode(body), signal }];
      },
    },
  };
}

function selectFields(request: SelectRequest): object {
  const { matchers, labelsWanted, labelsWithIds, shard, hints } = request;
  const { seriesMax, chunksMax, chunkBytesMax } = request.limits;
  const limits = { seriesMax, chunksMax, chunkBytesMax };
  const fields = { labelsWanted, labelsWithIds, shard, hints, limits };
  return { matchers: matchersOf(matchers), ...timesOf(request), ...fields };
}

/** JSON has no infinity, so open bounds become the extreme safe integers. */
function timesOf(request: { readonly minTimeMs: number; readonly maxTimeMs: number }): object {
  return {
    minTimeMs: Math.max(request.minTimeMs, Number.MIN_SAFE_INTEGER),
    maxTimeMs: Math.min(request.maxTimeMs, Number.MAX_SAFE_INTEGER),
  };
}

export function matchersOf(matchers: readonly Matcher[]): Matcher[] {
  return matchers.map(({ type, name, value }) => ({ type, name, value }));
}

function matchFields(request: MatchRequest): object {
  return { matcherSets: request.matcherSets.map(matchersOf), ...timesOf(request) };
}

export const SERIES_SET: ResponseCodec<EncodedSeriesSet> = {
  format: "series",
  encode: (set) => ({ kind: "series", set }),
  decode: (response, budget) => perform(seriesInSteps(response), budget),
};

const warned = z.object({ warnings: texts.optional() });
const anyJson = z.unknown();

/** The series set frame has no field for warnings, so they travel in the preamble. */
export function withWarningsOf(preamble: Buffer, set: EncodedSeriesSet): EncodedSeriesSet {
  const { warnings } = preamble.length === 0 ? {} : parsed("response", warned, preamble);
  return warnings === undefined ? set : { ...set, warnings };
}

export const STRING_LIST: ResponseCodec<string[]> = {
  format: "json",
  encode: (items) => listResponse(items),
  decode: (response, budget) => perform(decodeList(bodyOf(response)), budget),
};

function* decodeList(body: Buffer): Work<string[]> {
  return (yield* splitListResponse(body)).items ?? stringsOf(parsed("response", anyJson, body));
}
