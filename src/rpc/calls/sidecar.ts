/** A sidecar's reads are an ingester's, with the ID of the sidecar that they are meant for. */
import * as z from "zod";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import type { Queryable } from "../../storage/queryable.ts";
import { type Calls, type ResponseCodec, routesBy } from "../http/call.ts";
import { parsed } from "../http/messages.ts";
import { preambleOf } from "../http/responses.ts";
import type { RpcRoute } from "../http/rpc-route.ts";
import type { SidecarReads } from "../sidecar.ts";
import { readRequests, SERIES_SET, STRING_LIST, withWarningsOf } from "./reads.ts";

const addressed = z.object({ sidecar: z.string() });

const REQUESTS = readRequests<object>({
  encode: (_request, peer) => ({ sidecar: peer.instanceId }),
  decode: () => ({}),
});

const SERIES_WITH_WARNINGS: ResponseCodec<EncodedSeriesSet> = {
  format: "series",
  encode: (set) => ({ kind: "series", set, preamble: JSON.stringify({ warnings: set.warnings }) }),
  decode: async (response, budget, args) =>
    withWarningsOf(preambleOf(response), await SERIES_SET.decode(response, budget, args)),
};

export const SIDECAR_CALLS: Calls<Queryable> = {
  select: {
    path: "sidecar/select",
    operation: "/muninn.Sidecar/Select",
    ownsResponse: true,
    request: REQUESTS.select,
    response: SERIES_WITH_WARNINGS,
  },
  series: {
    path: "sidecar/series",
    operation: "/muninn.Sidecar/Series",
    ownsResponse: true,
    request: REQUESTS.series,
    response: SERIES_SET,
  },
  labelNames: {
    path: "sidecar/label-names",
    operation: "/muninn.Sidecar/LabelNames",
    ownsResponse: true,
    request: REQUESTS.labelNames,
    response: STRING_LIST,
  },
  labelValues: {
    path: "sidecar/label-values",
    operation: "/muninn.Sidecar/LabelValues",
    ownsResponse: true,
    request: REQUESTS.labelValues,
    response: STRING_LIST,
  },
};

export function sidecarRoutes(reads: SidecarReads): RpcRoute[] {
  return routesBy(SIDECAR_CALLS, ({ body }) => reads(parsed("request", addressed, body).sidecar));
}
