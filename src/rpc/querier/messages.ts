/** Frontend-querier messages (docs/internals/rpc.md). A new field does not compile without a schema here. */

import * as z from "zod";
import { OpError } from "../../base/errors.ts";
import type { Work } from "../../base/work.ts";
import type {
  LabelsQuery,
  ListResult,
  ListStatus,
  ParentQuery,
  QueryRequest,
  QueryResult,
  ReadResult,
} from "../../query/service.ts";
import type { ChildStats, QueryStats } from "../../query/stats.ts";
import { ESCAPINGS } from "../../wire/exposition.ts";
import type { ReadRequest } from "../../wire/remote-read.ts";
import { listResponse, splitListResponse } from "../http/list-response.ts";
import { matcher, parsed, queryShard, stringsOf } from "../http/messages.ts";
import type { ListResponse } from "../http/rpc-route.ts";

const texts = z.array(z.string());
const count = z.int().nonnegative();

const timeSlice = z.object({ index: count, count }).refine((slice) => slice.index < slice.count);

/** Above the API's limit, even after step rounding. Steps cost memory before any data is read. */
const STEPS_MAX = 25_000;

/** Unknown fields are ignored, so one that changes the result needs a capability (docs/internals/rpc.md#versions). */
const queryFields = z.object({
  startMs: z.number(),
  endMs: z.number(),
  stepMs: z.number().nonnegative(),
  query: z.string(),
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

/** A line of JSON, then the partial results of `given`, whose sizes are in the JSON. */
export function encodeQueryRequest(request: QueryRequest): Uint8Array {
  const { given } = request;
  // Without this field, a querier of release 0.4.0 refuses range results with native histograms.
  const json = { ...only(queryFields, request), readsHistograms: true };
  if (given === undefined) return Buffer.from(JSON.stringify(json));
  const sizes = given.map(({ length }) => length);
  return Buffer.concat([Buffer.from(`${JSON.stringify({ ...json, given: sizes })}\n`), ...given]);
}

export function encodeLabelsQuery(request: LabelsQuery): string {
  return JSON.stringify(only(labelsQuery, request));
}

export function encodeLabelValuesQuery(name: string, request: LabelsQuery): string {
  return JSON.stringify({ ...only(labelsQuery, request), name });
}

export function encodeReadRequest(request: ReadRequest): string {
  return JSON.stringify(only(readRequest, request));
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

export function decodeQueryRequest(body: Buffer): QueryRequest {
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

export function decodeLabelsQuery(body: Buffer): LabelsQuery {
  return parsed("request", labelsQuery, body);
}

export function decodeLabelValuesQuery(body: Buffer): {
  readonly name: string;
  readonly query: LabelsQuery;
} {
  const { name, ...query } = parsed("request", labelValuesQuery, body);
  return { name, query };
}

export function decodeReadRequest(body: Buffer): ReadRequest {
  return parsed("request", readRequest, body);
}

/** Precedes the result body, which is passed on unparsed. */
export function encodeQueryPreamble(
  { warnings, infos }: Omit<QueryResult, "body">,
  stats: QueryStats,
): string {
  return JSON.stringify({ warnings, infos, stats: plain(stats) });
}

export function decodeQueryPreamble(preamble: Buffer): WithStats<Omit<QueryResult, "body">> {
  return parsed("response", queryPreamble, preamble);
}

export function encodeReadPreamble(
  { format }: Pick<ReadResult, "format">,
  stats: QueryStats,
): string {
  return JSON.stringify({ format, stats: plain(stats) });
}

export function decodeReadPreamble(preamble: Buffer): WithStats<Pick<ReadResult, "format">> {
  return parsed("response", readPreamble, preamble);
}

export type WithStats<Result> = Result & { readonly stats: ChildStats };

export function encodeListResult({
  items,
  truncated,
  warnings,
  views = [],
}: ListResult<string>): ListResponse {
  return listResponse(items, { key: "items", rest: { truncated, warnings, views } });
}

export function* decodeListResult(body: Buffer): Work<ListResult<string>> {
  const { items, rest } = yield* splitListResponse(body, { key: "items", nextKey: "truncated" });
  const result = parsed("response", listResult, rest);
  return { ...result, items: items ?? stringsOf(result.items) };
}

export function encodeListStatus({ truncated, warnings, views = [] }: ListStatus): string {
  return JSON.stringify({ truncated, warnings, views });
}

export function decodeListStatus(preamble: Buffer): ListStatus {
  return parsed("response", listStatus, preamble);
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
