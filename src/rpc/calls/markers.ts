/** The call with which a distributor finds overtaken stale markers (docs/internals/decisions/0047-overtaken-stale-markers.md). */
import * as z from "zod";
import type { Calls } from "../http/call.ts";
import { jsonRequest, jsonResponse } from "../http/codecs.ts";

export interface Marker {
  /** The SeriesId, as four words. */
  readonly id: readonly number[];
  readonly timeMs: number;
}

export interface MarkerLookup {
  readonly markers: readonly Marker[];
  /** Samples that are further apart than this have a gap between them, with or without a marker. */
  readonly lookbackMs: number;
}

/** A series' last sample at or before a marker's time. */
export interface Predecessor {
  readonly timeMs: number;
  /** It arrived out of order, as part of a backlog. */
  readonly isLate: boolean;
}

export interface MarkerReader {
  /** For each marker: its predecessor, or null unless the series' next sample is stored and within the lookback of that. */
  markerPredecessors(
    tenant: string,
    lookup: MarkerLookup,
    signal?: AbortSignal,
  ): Promise<readonly (Predecessor | null)[]>;
}

export const MARKER_CALLS: Calls<MarkerReader> = {
  markerPredecessors: {
    path: "ingester/marker-predecessors",
    operation: "/muninn.Ingester/MarkerPredecessors",
    timeoutMs: 5_000,
    request: jsonRequest<MarkerLookup>(
      z.object({
        markers: z.array(z.object({ id: z.array(z.uint32()).length(4), timeMs: z.number() })),
        lookbackMs: z.number(),
      }),
    ),
    response: jsonResponse<readonly (Predecessor | null)[]>(
      z.array(z.object({ timeMs: z.number(), isLate: z.boolean() }).nullable()),
    ),
  },
};
