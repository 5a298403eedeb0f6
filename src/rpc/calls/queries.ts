/** The calls by which a member lists and cancels the queries that clients have sent to another. */
import * as z from "zod";
import type { Calls, RequestCodec } from "../http/call.ts";
import { jsonResponse } from "../http/codecs.ts";
import { parsed } from "../http/messages.ts";

export interface MemberQueries {
  running(viewer: QueryViewer): Promise<z.infer<typeof runningResponse>>;
  finished(request: FinishedRequest): Promise<z.infer<typeof finishedResponse>>;
  cancel(request: z.infer<typeof cancelRequest>): Promise<z.infer<typeof cancelResponse>>;
}

/** Each field that is present narrows what is listed and can be canceled. */
const viewer = z.object({
  /** A query across several tenants needs them all. */
  tenants: z.array(z.string()).readonly().optional(),
  /** The digest of a label policy. */
  policy: z.string().optional(),
});

/** "" stands for what the request did not say. */
const caller = z.object({
  clientAddress: z.string(),
  userAgent: z.string(),
  credential: z.string(),
  grafanaUser: z.string(),
  dashboardUid: z.string(),
  dashboardTitle: z.string(),
  panelId: z.string(),
  panelTitle: z.string(),
  /** The digests of the label policies whose holders may see the query. */
  policies: z.array(z.string()).readonly(),
});

const windowedQuery = z.object({
  query: z.string(),
  startMs: z.number(),
  endMs: z.number(),
  stepMs: z.number(),
});

const runningQuery = z.object({
  id: z.string(),
  op: z.string(),
  tenant: z.string(),
  caller,
  startedAtMs: z.number(),
  /** Absent until the parameters are parsed. */
  request: windowedQuery.optional(),
  isShortened: z.boolean(),
  stage: z.string(),
  pieces: z.number(),
  piecesWanted: z.number(),
  fetchedSeries: z.number(),
  fetchedChunkBytes: z.number(),
});

const cost = z.object({
  wallMs: z.number(),
  cpuMs: z.number(),
  samples: z.number(),
  chunkBytes: z.number(),
  cachedSteps: z.number(),
  askedSteps: z.number(),
});

const finishedQuery = cost.extend({
  tenant: z.string(),
  caller,
  request: windowedQuery,
  isShortened: z.boolean(),
  endedAtMs: z.number(),
  error: z.string().optional(),
});

const shape = cost.extend({
  id: z.string(),
  count: z.number(),
  failedCount: z.number(),
  slowestMs: z.number(),
  last: finishedQuery,
});

const runningResponse = z.object({
  nowMs: z.number(),
  /** Newer queries that were left out. */
  omitted: z.number(),
  queries: z.array(runningQuery),
});

const finishedRequest = viewer.extend({
  /** Only the queries that name exactly these tenants. */
  tenant: z.string().optional(),
  recentMax: z.number(),
});

const finishedResponse = z.object({
  nowMs: z.number(),
  shapes: z.array(shape),
  recent: z.array(finishedQuery),
});

const cancelRequest = viewer.extend({ id: z.string() });
const cancelResponse = z.object({ isCanceled: z.boolean() });

export type QueryViewer = z.infer<typeof viewer>;
export type QueryCaller = z.infer<typeof caller>;
export type RunningQuery = z.infer<typeof runningQuery>;
export type FinishedRequest = z.infer<typeof finishedRequest>;

const LIMITS = { timeoutMs: 2_000, responseMaxBytes: 32 * 2 ** 20 };

function body<Request>(schema: z.ZodType<Request>): RequestCodec<[Request]> {
  return {
    forTenant: false,
    encode: ([request]) => ({ body: JSON.stringify(request) }),
    decode: (request) => [parsed("request", schema, request.body)],
  };
}

export const QUERIES_CALLS: Calls<MemberQueries> = {
  running: {
    path: "queries/running",
    operation: "/muninn.Queries/Running",
    ...LIMITS,
    request: body(viewer),
    response: jsonResponse(runningResponse),
  },
  finished: {
    path: "queries/finished",
    operation: "/muninn.Queries/Finished",
    ...LIMITS,
    request: body(finishedRequest),
    response: jsonResponse(finishedResponse),
  },
  cancel: {
    path: "queries/cancel",
    operation: "/muninn.Queries/Cancel",
    ...LIMITS,
    request: body(cancelRequest),
    response: jsonResponse(cancelResponse),
  },
};
