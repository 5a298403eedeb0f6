/**
 * JSON requests and responses, validated field by field. Pushes and `select` responses are binary
 * frames instead (docs/internals/formats).
 */

import * as z from "zod";
import { OpError } from "../../base/errors.ts";
import type { Work } from "../../base/work.ts";
import type { Matcher } from "../../model/matchers.ts";
import type {
  LabelStatistics,
  LabelStatisticsRequest,
  UserStats,
} from "../../storage/label-statistics.ts";
import type { LateSamples } from "../../storage/late-samples.ts";
import {
  AGGREGATES,
  type LabelsRequest,
  type MatchRequest,
  type SelectRequest,
  type SeriesRequest,
} from "../../storage/queryable.ts";
import { QUERY_SHARDS_MAX } from "../../storage/series-shard.ts";
import { readPushFrameHeader } from "../../wire/push-frame.ts";
import type { PushResponse } from "../ingester.ts";
import { decodeLastSamples } from "../last-samples.ts";
import { splitListResponse } from "./list-response.ts";

const count = z.int().nonnegative();

export const matcher = z.object({
  type: z.enum(["=", "!=", "=~", "!~"]),
  name: z.string(),
  value: z.string(),
});

export const queryShard = z
  .object({ index: count, count: count.min(1).max(QUERY_SHARDS_MAX) })
  .refine((shard) => shard.index < shard.count && Number.isInteger(Math.log2(shard.count)));

const selectRequest = z.object({
  matchers: z.array(matcher),
  minTimeMs: z.number(),
  maxTimeMs: z.number(),
  labelsWanted: z.array(z.string()).optional(),
  labelsWithIds: z.array(z.string()).optional(),
  shard: queryShard.optional(),
  hints: z
    .object({
      resolutionMaxMs: z.number(),
      aggregates: z.array(z.enum(AGGREGATES)),
      listedBlocks: z.object({ ulids: z.array(z.string()), maxTimeMs: z.number() }).optional(),
      readBytesMax: count.optional(),
      checksChunks: z.literal(true).optional(),
      newestOnly: z.literal(true).optional(),
    })
    .optional(),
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

const statisticsRequest = z.object({
  matchers: z.array(matcher),
  names: z.array(z.string()),
  activeSinceMs: z.number().optional(),
  deleted: z
    .array(z.object({ matchers: z.array(matcher), minTimeMs: z.number(), maxTimeMs: z.number() }))
    .optional(),
  valuesMax: count,
  sizeMaxBytes: count,
});

const statistics = z.object({
  seriesCount: count,
  chunkCount: count,
  minTimeMs: z.number().nullable(),
  maxTimeMs: z.number().nullable(),
  labels: z.array(
    z.object({
      name: z.string(),
      seriesCount: count,
      valueCount: count,
      valueBytes: count,
      values: z.array(z.string()),
      valueSeriesCounts: z.array(count),
    }),
  ),
});

const pushResponse = z.object({
  unknownSeries: z.array(z.uint32()),
  rejected: z.array(
    z.object({
      reason: z.enum([
        "sample-out-of-order",
        "sample-timestamp-too-old",
        "sample-duplicate-timestamp",
        "max-series-per-user",
        "max-series-per-metric",
        "ingester-max-series",
      ]),
      count,
      histograms: count.optional(),
      seriesIndex: count,
      timestampMs: z.number(),
      limit: z.number().optional(),
      rows: z.array(z.tuple([count, count, count, z.number()])).optional(),
      perMetric: z.boolean().optional(),
      memory: z.object({ text: z.string(), isFinal: z.boolean() }).optional(),
    }),
  ),
});

const userStats = z.array(
  z.object({ tenant: z.string(), seriesCount: count, samplesPerSecond: z.number() }),
);

const failure = z.object({
  code: z.string().regex(/^[a-z0-9-]{1,64}$/),
  message: z.string(),
  data: z.record(z.string(), z.unknown()).default({}),
});

export type Failure = z.infer<typeof failure>;

/** JSON has no infinity, so open bounds become the extreme safe integers. */
function timesOf(request: { readonly minTimeMs: number; readonly maxTimeMs: number }): object {
  return {
    minTimeMs: Math.max(request.minTimeMs, Number.MIN_SAFE_INTEGER),
    maxTimeMs: Math.min(request.maxTimeMs, Number.MAX_SAFE_INTEGER),
  };
}

function matchersOf(matchers: readonly Matcher[]): Matcher[] {
  return matchers.map(({ type, name, value }) => ({ type, name, value }));
}

function matchFields(request: MatchRequest): object {
  return { matcherSets: request.matcherSets.map(matchersOf), ...timesOf(request) };
}

/** `more`, here and below: additional keys for store-gateways and sidecars. */
export function encodeSelectRequest(request: SelectRequest, more: object = {}): string {
  const { labelsWanted, labelsWithIds, shard, hints, limits } = request;
  return JSON.stringify({
    matchers: matchersOf(request.matchers),
    ...timesOf(request),
    labelsWanted,
    labelsWithIds,
    shard,
    hints,
    limits: {
      seriesMax: limits.seriesMax,
      chunksMax: limits.chunksMax,
      chunkBytesMax: limits.chunkBytesMax,
    },
    ...more,
  });
}

export function decodeSelectRequest(body: Buffer, signal: AbortSignal): SelectRequest {
  const { labelsWanted, hints, ...request } = parsed("request", selectRequest, body);
  return {
    ...request,
    ...(labelsWanted === undefined ? {} : { labelsWanted }),
    ...(hints === undefined ? {} : { hints }),
    signal,
  };
}

export function encodeLabelsRequest(request: LabelsRequest, more: object = {}): string {
  return JSON.stringify({ ...matchFields(request), limit: request.limit, ...more });
}

export function decodeLabelsRequest(body: Buffer, signal: AbortSignal): LabelsRequest {
  return { ...parsed("request", labelsRequest, body), signal };
}

export function encodeLabelValuesRequest(
  name: string,
  request: LabelsRequest,
  more: object = {},
): string {
  return JSON.stringify({ ...matchFields(request), limit: request.limit, name, ...more });
}

export function decodeLabelValuesRequest(
  body: Buffer,
  signal: AbortSignal,
): { readonly name: string; readonly request: LabelsRequest } {
  const { name, ...request } = parsed("request", labelValuesRequest, body);
  return { name, request: { ...request, signal } };
}

export function encodeSeriesRequest(request: SeriesRequest, more: object = {}): string {
  // `limit` is a hint: a release that does not know it ignores it and returns every series.
  const { seriesMax, limit } = request;
  return JSON.stringify({ ...matchFields(request), seriesMax, limit, ...more });
}

export function decodeSeriesRequest(body: Buffer, signal: AbortSignal): SeriesRequest {
  return { ...parsed("request", seriesRequest, body), signal };
}

export function encodeStatisticsRequest(request: LabelStatisticsRequest): string {
  const { matchers, names, activeSinceMs, valuesMax, sizeMaxBytes } = request;
  const deleted = request.deleted?.map((one) => ({ ...one, matchers: matchersOf(one.matchers) }));
  const body = { names, activeSinceMs, deleted, valuesMax, sizeMaxBytes };
  return JSON.stringify({ matchers: matchersOf(matchers), ...body });
}

export function decodeStatisticsRequest(body: Buffer, signal: AbortSignal): LabelStatisticsRequest {
  return { ...parsed("request", statisticsRequest, body), signal };
}

export function decodeStatistics(body: Buffer): LabelStatistics {
  return parsed("response", statistics, body);
}

export function encodePushResponse({ unknownSeries, rejected }: PushResponse): string {
  return JSON.stringify({
    unknownSeries: [...unknownSeries],
    // A distributor of release 0.4.0 knows these reasons only in this form.
    rejected: rejected.map((one) => {
      if (one.reason === "memory-full") return { ...one, reason: "ingester-max-series" };
      if (one.reason !== "max-series-per-metric") return one;
      return { ...one, reason: "max-series-per-user", perMetric: true };
    }),
  });
}

export function decodePushResponse(body: Buffer): PushResponse {
  const { unknownSeries, rejected } = parsed("response", pushResponse, body);
  return {
    unknownSeries: Uint32Array.from(unknownSeries),
    rejected: rejected.map(({ limit, perMetric, histograms, ...rest }) => ({
      ...rest,
      ...(perMetric === true ? { reason: "max-series-per-metric" as const } : {}),
      ...(rest.memory === undefined ? {} : { reason: "memory-full" as const }),
      ...(limit === undefined ? {} : { limit }),
      ...(histograms === undefined ? {} : { histograms }),
    })),
  };
}

const lateSamples = z.object({
  knownSinceMs: z.number(),
  isIncomplete: z.literal(true).optional(),
  hours: z.array(z.object({ startMs: z.number(), changedAtMs: z.number() })),
  nowMs: z.number(),
});

export function decodeLateSamples(body: Buffer): LateSamples {
  return parsed("response", lateSamples, body);
}

export function lastSamplesOf(body: Buffer, frame: Uint8Array): BigInt64Array {
  const header = readPushFrameHeader(frame);
  const rowCount = "malformed" in header ? 0 : header.seriesCount;
  const words = body.length % 8 === 0 && new BigInt64Array(new Uint8Array(body).buffer);
  if (words && (words.length === 2 * rowCount || decodeLastSamples(words, rowCount))) return words;
  throw malformed(
    "response",
    `expected ${16 * rowCount} bytes of samples and whole histograms, got ${body.length} bytes`,
  );
}

export function decodeUserStats(body: Buffer): readonly UserStats[] {
  return parsed("response", userStats, body);
}

/** There may be a million strings, so a plain loop checks them instead of a schema. */
export function decodeStrings(body: Buffer): string[] {
  return stringsOf(json("response", body));
}

export function* decodeList(body: Buffer): Work<string[]> {
  return (yield* splitListResponse(body)).items ?? decodeStrings(body);
}

export function stringsOf(texts: unknown): string[] {
  if (isStrings(texts)) return texts;
  throw malformed("response", "an array of strings is expected");
}

/** Data that JSON cannot represent (functions, cycles) is dropped. */
export function encodeFailure({ code, message, data }: Failure): string {
  try {
    return JSON.stringify({ code, message, data }, withoutBigInts);
  } catch {
    return JSON.stringify({ code, message });
  }
}

/** Undefined if the body is not an RPC error, for example a proxy's. */
export function decodeFailure(body: Buffer): Failure | undefined {
  try {
    return failure.safeParse(JSON.parse(body.toString("utf8"))).data;
  } catch {
    return undefined;
  }
}

function withoutBigInts(_key: string, value: unknown): unknown {
  return typeof value === "bigint" ? String(value) : value;
}

function isStrings(value: unknown): value is string[] {
  return Array.isArray(value) && value.every((text) => typeof text === "string");
}

type Side = "request" | "response";

export function parsed<Value>(side: Side, schema: z.ZodType<Value>, body: Buffer): Value {
  const result = schema.safeParse(json(side, body));
  if (result.success) return result.data;
  const issue = result.error.issues[0];
  throw malformed(side, `${issue?.path.join(".")}: ${issue?.message}`);
}

function json(side: Side, body: Buffer): unknown {
  try {
    return JSON.parse(body.toString("utf8"));
  } catch (error) {
    throw malformed(side, `it is not JSON: ${(error as Error).message.slice(0, 200)}`);
  }
}

function malformed(side: Side, message: string): OpError {
  return side === "request"
    ? new OpError(
        "rpc-malformed-request",
        `the request of the other member is malformed: ${message}`,
      )
    : new OpError("rpc-malformed-answer", `the response is malformed: ${message}`);
}
