import * as z from "zod";
import { perform } from "../../base/work.ts";
import type { UserStats } from "../../storage/label-statistics.ts";
import type { LateSamples } from "../../storage/late-samples.ts";
import { readPushFrameHeader } from "../../wire/push-frame.ts";
import type { Calls } from "../http/call.ts";
import { jsonResponse, NO_ARGUMENTS, TENANT_ONLY } from "../http/codecs.ts";
import { count, labelPolicy, malformed, matcher, parsed, texts } from "../http/messages.ts";
import { bodyOf } from "../http/responses.ts";
import { ALL_STORED, type IngesterClient, type PushResponse } from "../ingester.ts";
import { decodeLastSamples } from "../last-samples.ts";
import { matchersOf, readRequests, SERIES_SET, STRING_LIST } from "./reads.ts";
import { decodeStatisticsInSteps, statisticsResponse } from "./statistics-response.ts";

const statisticsRequest = z.object({
  matchers: z.array(matcher),
  policy: labelPolicy.optional(),
  names: texts,
  activeSinceMs: z.number().optional(),
  deleted: z
    .array(z.object({ matchers: z.array(matcher), minTimeMs: z.number(), maxTimeMs: z.number() }))
    .optional(),
  valuesMax: count,
  sizeMaxBytes: count,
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
        "memory-full",
      ]),
      count,
      histograms: count.optional(),
      seriesIndex: count,
      timestampMs: z.number(),
      limit: z.number().optional(),
      rows: z.array(z.tuple([count, count, count, z.number()])).optional(),
      // Release 0.5.0 sends max-series-per-metric as max-series-per-user with this field.
      perMetric: z.boolean().optional(),
      memory: z.object({ text: z.string(), isFinal: z.boolean() }).optional(),
    }),
  ),
});

const userStats = z.array(
  z.object({ tenant: z.string(), seriesCount: count, samplesPerSecond: z.number() }),
);

const lateSamples = z.object({
  knownSinceMs: z.number(),
  isIncomplete: z.literal(true).optional(),
  hours: z.array(z.object({ startMs: z.number(), changedAtMs: z.number() })),
  nowMs: z.number(),
});

const REQUESTS = readRequests<object>({ encode: () => ({}), decode: () => ({}) });

export const INGESTER_CALLS: Calls<IngesterClient> = {
  pushFrame: {
    path: "ingester/push",
    operation: "/cortex.Ingester/Push",
    stream: "push",
    responseMaxBytes: 64 * 2 ** 20,
    request: {
      forTenant: true,
      encode: ([tenant, body, isNeeded]) => ({ tenant, body, isNeeded }),
      decode: ({ tenant, body }) => [tenant, body],
    },
    response: {
      format: "json",
      encode: (result) =>
        result.unknownSeries.length === 0 && result.rejected.length === 0
          ? { kind: "done" }
          : { kind: "json", text: encodePushResponse(result) },
      decode: (response) =>
        response.kind === "bytes" && response.status === 204
          ? ALL_STORED
          : decodePushResponse(bodyOf(response)),
    },
  },
  select: {
    path: "ingester/select",
    operation: "/cortex.Ingester/QueryStream",
    ownsResponse: true,
    request: REQUESTS.select,
    response: SERIES_SET,
  },
  series: {
    path: "ingester/series",
    operation: "/cortex.Ingester/MetricsForLabelMatchers",
    ownsResponse: true,
    request: REQUESTS.series,
    response: SERIES_SET,
  },
  labelNames: {
    path: "ingester/label-names",
    operation: "/cortex.Ingester/LabelNames",
    ownsResponse: true,
    request: REQUESTS.labelNames,
    response: STRING_LIST,
  },
  labelValues: {
    path: "ingester/label-values",
    operation: "/cortex.Ingester/LabelValues",
    ownsResponse: true,
    request: REQUESTS.labelValues,
    response: STRING_LIST,
  },
  labelStatistics: {
    path: "ingester/label-statistics",
    operation: "/cortex.Ingester/LabelValuesCardinality",
    ownsResponse: true,
    request: {
      forTenant: true,
      encode: ([tenant, request]) => {
        const { matchers, names, activeSinceMs, valuesMax, sizeMaxBytes, signal, budget } = request;
        const deleted = request.deleted?.map((one) => ({
          ...one,
          matchers: matchersOf(one.matchers),
        }));
        const fields = {
          policy: request.policy,
          names,
          activeSinceMs,
          deleted,
          valuesMax,
          sizeMaxBytes,
        };
        const body = JSON.stringify({ matchers: matchersOf(matchers), ...fields });
        return { tenant, body, signal, budget };
      },
      decode: ({ tenant, body, signal }) => [
        tenant,
        { ...parsed("request", statisticsRequest, body), signal },
      ],
    },
    response: {
      format: "json",
      encode: statisticsResponse,
      decode: (response, budget) => perform(decodeStatisticsInSteps(bodyOf(response)), budget),
    },
  },
  lastSamples: {
    path: "ingester/last-other-samples",
    operation: "/muninn.Ingester/LastSamples",
    ownsResponse: true,
    request: {
      forTenant: true,
      encode: ([tenant, body, signal]) => ({ tenant, body, signal }),
      decode: ({ tenant, body, signal }) => [tenant, body, signal],
    },
    response: {
      format: "bytes",
      encode: ({ buffer, byteOffset, byteLength }) => ({
        kind: "bytes",
        bytes: new Uint8Array(buffer, byteOffset, byteLength),
        preamble: "",
      }),
      decode: (response, _budget, [, frame]) => lastSamplesOf(bodyOf(response), frame),
    },
  },
  lateSamples: {
    path: "ingester/late-samples",
    operation: "/muninn.Ingester/LateSamples",
    request: TENANT_ONLY,
    response: jsonResponse<LateSamples>(lateSamples),
  },
  allUserStats: {
    path: "ingester/user-stats",
    operation: "/cortex.Ingester/AllUserStats",
    request: NO_ARGUMENTS,
    response: jsonResponse<readonly UserStats[]>(userStats),
  },
};

function encodePushResponse({ unknownSeries, rejected }: PushResponse): string {
  return JSON.stringify({
    unknownSeries: [...unknownSeries],
    // A distributor of release 0.5.0 refuses the reason memory-full, and recognises it by the field `memory`.
    rejected: rejected.map((one) =>
      one.reason === "memory-full" ? { ...one, reason: "ingester-max-series" } : one,
    ),
  });
}

function decodePushResponse(body: Buffer): PushResponse {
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

function lastSamplesOf(body: Buffer, frame: Uint8Array): BigInt64Array {
  const header = readPushFrameHeader(frame);
  const rowCount = "malformed" in header ? 0 : header.seriesCount;
  const words = body.length % 8 === 0 && new BigInt64Array(new Uint8Array(body).buffer);
  if (words && (words.length === 2 * rowCount || decodeLastSamples(words, rowCount))) return words;
  throw malformed(
    "response",
    `expected ${16 * rowCount} bytes of samples and whole histograms, got ${body.length} bytes`,
  );
}
