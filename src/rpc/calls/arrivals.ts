/** The call with which a ruler learns of late samples (docs/internals/decisions/0055-recording-rules-correct-themselves.md). */
import * as z from "zod";
import type { TimeRange } from "../../base/time-range.ts";
import type { Arrivals } from "../../storage/arrival-log.ts";
import { NAME_FILTER_WORDS } from "../../storage/name-filter.ts";
import type { Calls } from "../http/call.ts";
import { jsonRequest, jsonResponse } from "../http/codecs.ts";

export interface ArrivalsRequest {
  readonly withinMs: number;
}

export interface ArrivalsResponse extends Arrivals {
  /** If the log is younger than `withinMs`, these are the times of all samples that may have arrived before it began. */
  readonly held: readonly TimeRange[];
}

export interface ArrivalReader {
  arrivals(
    tenant: string,
    request: ArrivalsRequest,
    signal?: AbortSignal,
  ): Promise<ArrivalsResponse>;
}

export const ARRIVALS_TIMEOUT_MS = 10_000;

const range = z.object({ minTimeMs: z.number(), maxTimeMs: z.number() });

export const ARRIVAL_CALLS: Calls<ArrivalReader> = {
  arrivals: {
    path: "ingester/arrivals",
    operation: "/muninn.Ingester/Arrivals",
    timeoutMs: ARRIVALS_TIMEOUT_MS,
    request: jsonRequest<ArrivalsRequest>(z.object({ withinMs: z.number() })),
    response: jsonResponse<ArrivalsResponse>(
      z.object({
        nowMs: z.number(),
        sinceMs: z.number(),
        arrivals: z.array(
          range.extend({
            kind: z.enum(["push", "rule", "repair"]),
            arrivedMs: z.number(),
            lagMs: z.number(),
            names: z.array(z.uint32()).length(NAME_FILTER_WORDS).optional(),
          }),
        ),
        held: z.array(range),
      }),
    ),
  },
};
