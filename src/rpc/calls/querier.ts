/** A frontend's calls to a querier. A new field does not compile without a schema here. */

import * as z from "zod";
import { OpError } from "../../base/errors.ts";
import { perform, type Work } from "../../base/work.ts";
import type {
  LabelsQuery,
  ListResult,
  ListStatus,
  ParentQuery,
  QueryRequest,
  QueryResult,
  QueryService,
  RemoteReadService,
} from "../../query/service.ts";
import {
  addChildStats,
  type ChildStats,
  newQueryStats,
  type QueryStats,
} from "../../query/stats.ts";
import { ESCAPINGS } from "../../wire/exposition.ts";
import type { ReadRequest } from "../../wire/remote-read.ts";
import type { Calls, RequestCodec, ResponseCodec } from "../http/call.ts";
import { listResponse, splitListResponse } from "../http/list-response.ts";
import {
  count,
  labelPolicy,
  matcher,
  parsed,
  queryShard,
  stringsOf,
  texts,
} from "../http/messages.ts";
import { bodyOf, preambleOf } from "../http/responses.ts";

export interface RemoteQuerier extends Omit<QueryService, "explain" | "query">, RemoteReadService {
  query: (
    tenant: string,
    request: QueryRequest,
    signal: AbortSignal,
    stats: QueryStats,
  ) => Promise<QueryResult>;
}

/** The query's deadline must fire first, or a slow query looks like a failed querier. */
const DEADLINE_GRACE_MS = 1000;

const timeSlice = z.object({ index: count, count }).refine((slice) => slice.index < slice.count);

/** Above the API's limit, even after step rounding. Steps cost memory before any data is read. */
const STEPS_MAX = 25_000;

/** Unknown fields are ignored, so one that changes the result needs a capability (docs/internals/rpc.md#versions). */
const queryFields = z.object({
  startMs: z.number(),
  endMs: z.number(),
  stepMs: z.number().nonnegative(),
  query: z.string(),
  policy: labelPolicy.optional(),
  lookbackMs: z.number().optional(),
  timeoutMs: z.number().optional(),
  limit: count,
  replicaLabels: texts.optional(),
  partialResponse: z.boolean().optional(),
  resolutionMaxMs: z.union([z.number(), z.literal("auto")]).optional(),
  noStore: z.boolean().exactOptional(),
  whole: z
    .object({
      startMs: z.number(),
      endMs: z.number(),
      nowMs: z.number(),
      pieces: count.exactOptional(),
      readBytesMax: count.exactOptional(),
    } satisfies Record<keyof ParentQuery, z.ZodType>)
    .exactOptional(),
  shard: queryShard.optional(),
  slice: timeSlice.optional(),
  /** The sizes of the partial results. */
  given: z.array(count).optional(),
} satisfies Record<keyof QueryRequest, z.ZodType>);

/** Compiled, like the response schema, because both are on every query's path. */
const queryRequest = z.compile(
  queryFields.refine(
    ({ startMs, endMs, stepMs }) => stepMs === 0 || (endMs - startMs) / stepMs <= STEPS_MAX,
    { path: ["stepMs"], error: `more than ${STEPS_MAX} steps` },
  ),
  { strict: true },
);

const labelsQuery = z.object({
  matcherSets: z.array(z.array(matcher)),
  policy: labelPolicy.optional(),
  startMs: z.number(),
  endMs: z.number(),
  limit: count,
  partialResponse: z.boolean().optional(),
  noStore: z.boolean().exactOptional(),
} satisfies Record<keyof LabelsQuery, z.ZodType>);

const labelValuesQuery = labelsQuery.extend({ name: z.string() });

const readRequest = z.object({
  questions: z.array(
    z.object({ minTimeMs: z.number(), maxTimeMs: z.number(), matchers: z.array(matcher) }),
  ),
  acceptedTypes: z.array(z.number()),
  showsParts: z.boolean().optional(),
  replicaLabels: texts.optional(),
  policy: labelPolicy.optional(),
  exposition: z
    .object({ format: z.enum(["text", "protobuf"]), escaping: z.enum(ESCAPINGS) })
    .optional(),
} satisfies Record<keyof ReadRequest, z.ZodType>);

/** Counters that another version does not send are 0. */
const amount = z.number().nonnegative().default(0);
const fetchedPart = z
  .object({ series: amount, chunks: amount, chunkBytes: amount })
  .default({ series: 0, chunks: 0, chunkBytes: 0 });

/** Stats that the frontend counts itself. */
type FrontendStats =
  | "stage"
  | "pieces"
  | "piecesWanted"
  | "cachedSteps"
  | "askedSteps"
  | "cachedBytes"
  | "askedBytes"
  | "estimatedSeries";

const queryStats = z.object({
  queueMs: amount,
  fetchMs: amount,
  evaluationMs: amount,
  cpuMs: amount,
  fetchedSeries: amount,
  fetchedChunks: amount,
  fetchedChunkBytes: amount,
  fromIngesters: fetchedPart,
  fromBlocks: fetchedPart,
  blocks: texts.default([]),
  resolutionsMs: z.array(z.number()).default([]),
  views: texts,
  shards: amount,
  bucketRequests: amount,
  bucketBytes: amount,
  decodedSamples: amount,
  peakSamples: amount,
} satisfies Record<Exclude<keyof QueryStats, FrontendStats>, z.ZodType>);

const SENT_STATS = queryStats.keyof().options;

const queryPreamble = z.compile(z.object({ warnings: texts, infos: texts, stats: queryStats }), {
  strict: true,
});
const readPreamble = z.object({
  format: z.enum(["samples", "chunks", "exposition"]),
  stats: queryStats,
});
const listStatus = z.object({ truncated: z.boolean(), warnings: texts, views: texts });
const listResult = listStatus.extend({ items: z.unknown() });

const LABELS_QUERY: RequestCodec<[string, LabelsQuery, AbortSignal]> = {
  forTenant: "several",
  encode: ([tenant, query, signal]) => ({
    tenant,
    body: JSON.stringify(only(labelsQuery, query)),
    signal,
  }),
  decode: ({ tenant, body, signal }) => [tenant, parsed("request", labelsQuery, body), signal],
};

const LIST: ResponseCodec<ListResult<string>> = {
  format: "json",
  encode: (list) => listResponse(list.items, { key: "items", rest: statusOf(list) }),
  decode: (response, budget) => perform(decodeList(bodyOf(response)), budget),
};

/** The querier fills in stats of its own, which the client adds to its caller's. */
export const QUERIER_CALLS: Calls<RemoteQuerier> = {
  query: {
    path: "querier/query",
    operation: "/muninn.Querier/Query",
    stream: "exclusive",
    timeoutMs: ({ readTimeoutMs }) => readTimeoutMs + DEADLINE_GRACE_MS,
    ownsResponse: true,
    request: {
      forTenant: "several",
      encode: ([tenant, request, signal]) => ({
        tenant,
        body: encodeQueryRequest(request),
        signal,
      }),
      decode: ({ tenant, body, signal }) => [
        tenant,
        decodeQueryRequest(body),
        signal,
        newQueryStats(),
      ],
    },
    response: {
      format: "bytes",
      encode: ({ body, warnings, infos }, [, , , stats]) => ({
        kind: "bytes",
        bytes: body,
        preamble: JSON.stringify({ warnings, infos, stats: plain(stats) }),
      }),
      decode: (response, _budget, [, , , stats]) => {
        const preamble = parsed("response", queryPreamble, preambleOf(response));
        addChildStats(stats, preamble.stats);
        return { warnings: preamble.warnings, infos: preamble.infos, body: bodyOf(response) };
      },
    },
  },
  read: {
    path: "querier/read",
    operation: "/muninn.Querier/RemoteRead",
    ownsResponse: true,
    request: {
      forTenant: "several",
      encode: ([tenant, request, signal]) => ({
        tenant,
        body: JSON.stringify(only(readRequest, request)),
        signal,
      }),
      decode: ({ tenant, body, signal }) => [
        tenant,
        parsed("request", readRequest, body),
        signal,
        newQueryStats(),
      ],
    },
    response: {
      format: "bytes",
      encode: ({ format, bytes }, [, , , stats]) => ({
        kind: "bytes",
        bytes,
        preamble: JSON.stringify({ format, stats: plain(stats) }),
      }),
      decode: (response, _budget, [, , , stats]) => {
        const preamble = parsed("response", readPreamble, preambleOf(response));
        addChildStats(stats, preamble.stats);
        return { format: preamble.format, bytes: bodyOf(response) };
      },
    },
  },
  labelNames: {
    path: "querier/label-names",
    operation: "/muninn.Querier/LabelNames",
    ownsResponse: true,
    request: LABELS_QUERY,
    response: LIST,
  },
  labelValues: {
    path: "querier/label-values",
    operation: "/muninn.Querier/LabelValues",
    ownsResponse: true,
    request: {
      forTenant: "several",
      encode: ([tenant, name, query, signal]) => ({
        tenant,
        body: JSON.stringify({ ...only(labelsQuery, query), name }),
        signal,
      }),
      decode: ({ tenant, body, signal }) => {
        const { name, ...query } = parsed("request", labelValuesQuery, body);
        return [tenant, name, query, signal];
      },
    },
    response: LIST,
  },
  series: {
    path: "querier/series",
    operation: "/muninn.Querier/Series",
    ownsResponse: true,
    request: LABELS_QUERY,
    response: {
      format: "bytes",
      encode: (result) => ({
        kind: "bytes",
        bytes: result.body,
        preamble: JSON.stringify(statusOf(result)),
      }),
      decode: (response) => ({
        ...parsed("response", listStatus, preambleOf(response)),
        body: bodyOf(response),
      }),
    },
  },
};

/** A line of JSON, then the partial results of `given`, whose sizes are in the JSON. */
function encodeQueryRequest(request: QueryRequest): Uint8Array {
  const { given } = request;
  const json = only(queryFields, request);
  if (given === undefined) return Buffer.from(JSON.stringify(json));
  const sizes = given.map(({ length }) => length);
  return Buffer.concat([Buffer.from(`${JSON.stringify({ ...json, given: sizes })}\n`), ...given]);
}

/** Picks the fields of the schema. */
function only({ shape }: z.ZodObject, request: object): object {
  const known: Record<string, unknown> = {};
  for (const key in request) {
    const value: unknown = request[key as keyof object];
    if (value !== undefined && Object.hasOwn(shape, key)) known[key] = value;
  }
  return known;
}

function decodeQueryRequest(body: Buffer): QueryRequest {
  const lineEnd = body.indexOf("\n");
  const line = lineEnd < 0 ? body : body.subarray(0, lineEnd);
  const { given: sizes, ...request } = parsed("request", queryRequest, line);
  const decoded = { lookbackMs: undefined, timeoutMs: undefined, ...request };
  return sizes === undefined
    ? decoded
    : { ...decoded, given: cut(body.subarray(line.length + 1), sizes) };
}

function cut(bytes: Buffer, sizes: readonly number[]): Uint8Array[] {
  let at = 0;
  const parts = sizes.map((size) => {
    at += size;
    return bytes.subarray(at - size, at);
  });
  if (at === bytes.length) return parts;
  throw new OpError(
    "rpc-malformed-request",
    `expected ${at} bytes of partial results, got ${bytes.length}`,
  );
}

function* decodeList(body: Buffer): Work<ListResult<string>> {
  const { items, rest } = yield* splitListResponse(body, { key: "items", nextKey: "truncated" });
  const result = parsed("response", listResult, rest);
  return { ...result, items: items ?? stringsOf(result.items) };
}

function statusOf({ truncated, warnings, views = [] }: ListStatus): ListStatus {
  return { truncated, warnings, views };
}

/** Error data that carries the stats of a failed query. */
export function statsForFailure(stats: QueryStats): Readonly<Record<string, unknown>> {
  return { stats: plain(stats) };
}

export function statsOfFailure({ data }: OpError): ChildStats | undefined {
  return queryStats.safeParse(data["stats"]).data;
}

/** Omits zero and empty fields, which are most of a small query's stats. */
function plain(stats: QueryStats): object {
  const sent: Record<string, unknown> = {};
  for (const name of SENT_STATS) {
    const value = stats[name];
    if (value instanceof Set) {
      if (value.size > 0 || name === "views") sent[name] = [...value];
    } else if (value !== 0) sent[name] = value;
  }
  return sent;
}
