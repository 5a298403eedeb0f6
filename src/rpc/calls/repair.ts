import * as z from "zod";
import { finish } from "../../base/work.ts";
import type { Calls } from "../http/call.ts";
import { jsonRequest, jsonResponse } from "../http/codecs.ts";
import { base64, count, parsed } from "../http/messages.ts";
import { JSON_MAX_BYTES } from "../http/response-json.ts";
import { preambleOf, seriesInSteps } from "../http/responses.ts";
import {
  type ExemplarPage,
  PAGE_SERIES_MAX,
  type RepairPageRequest,
  type RepairPeer,
  type RepairPlan,
} from "../repair.ts";

/** A page takes milliseconds. A hung peer delays repair from the others for this long. */
const PAGE_TIMEOUT_MS = 30_000;

const cursor = z.object({ part: z.string(), at: count }).optional();
const times = { minTimeMs: z.number(), maxTimeMs: z.number() };

const planRequest = z.object({ sinceMs: z.number(), rangeMs: z.int().positive() });
const plan = z.object({
  nowMs: z.number(),
  tasks: z.array(z.object({ tenant: z.string(), ...times, seriesCount: count })),
  exemplarTenants: z.array(z.string()).optional(),
});
const pageRequest = z.object({
  sinceMs: z.number(),
  ...times,
  keyRanges: z.array(z.uint32()),
  seriesMax: count.min(1).max(PAGE_SERIES_MAX),
  cursor,
});
const pagePreamble = z.object({
  scannedSeries: count,
  createdAtMs: z.number(),
  next: cursor,
});
const exemplarRequest = z.object({ afterMs: z.number(), afterMetric: z.string().optional() });
const exemplarPage = z.object({
  createdAtMs: count,
  records: z.array(z.object({ type: count, timeMs: count, batch: base64 })),
  next: exemplarRequest.optional(),
});

export const REPAIR_CALLS: Calls<RepairPeer> = {
  plan: {
    path: "ingester/repair-plan",
    operation: "/muninn.Ingester/RepairPlan",
    responseMaxBytes: JSON_MAX_BYTES,
    request: {
      forTenant: false,
      encode: ([request, signal]) => ({ body: JSON.stringify(request), signal }),
      decode: ({ body, signal }) => [parsed("request", planRequest, body), signal],
    },
    response: jsonResponse<RepairPlan>(plan),
  },
  page: {
    path: "ingester/repair-page",
    operation: "/muninn.Ingester/RepairPage",
    timeoutMs: PAGE_TIMEOUT_MS,
    request: jsonRequest<RepairPageRequest>(pageRequest),
    response: {
      format: "series",
      encode: ({ set, ...rest }) => ({ kind: "series", set, preamble: JSON.stringify(rest) }),
      decode: (response) => ({
        set: finish(seriesInSteps(response)),
        ...parsed("response", pagePreamble, preambleOf(response)),
      }),
    },
  },
  exemplarPage: {
    path: "ingester/repair-exemplars",
    operation: "/muninn.Ingester/RepairExemplars",
    timeoutMs: PAGE_TIMEOUT_MS,
    responseMaxBytes: JSON_MAX_BYTES,
    request: jsonRequest(exemplarRequest),
    response: jsonResponse<ExemplarPage>(exemplarPage, (page) => ({
      ...page,
      records: page.records.map((one) => ({
        ...one,
        batch: Buffer.from(one.batch).toString("base64"),
      })),
    })),
  },
};
