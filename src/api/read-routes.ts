/** The remote read endpoint. */

import { Buffer } from "node:buffer";
import snappy from "snappyjs";
import { assert } from "../base/assert.ts";
import { inTurn } from "../base/work.ts";
import { METRIC_NAME } from "../model/labels.ts";
import { MatcherLimits } from "../model/matcher-limits.ts";
import type { Matcher } from "../model/matchers.ts";
import { selectorText } from "../promql/syntax/printer.ts";
import { badData } from "../query/errors.ts";
import type { RemoteReadService } from "../query/service.ts";
import type { WindowedQuery } from "../query/window.ts";
import {
  decodeReadRequest,
  PARTS_PARAMETER,
  READ_CONTENT_TYPE,
  type ReadQuestion,
  type ReadRequest,
} from "../wire/remote-read.ts";
import type { ApiRoute } from "./api-route.ts";
import type { ApiDependencies } from "./dependencies.ts";
import { optionalBoolean } from "./parameters.ts";
import { replicaLabelsOf } from "./query-routes.ts";

/** A request holds only matchers. */
export const READ_REQUEST_BYTES_MAX = 4 * 1024 * 1024;

/** Metric names that need no quoting. */
const PLAIN_NAME = /^[a-zA-Z_:][a-zA-Z0-9_:]*$/;

const HEADERS = {
  samples: { "content-type": "application/x-protobuf", "content-encoding": "snappy" },
  chunks: { "content-type": `${READ_CONTENT_TYPE}; proto=prometheus.ChunkedReadResponse` },
} as const;

export interface ReadRouteDependencies extends Pick<ApiDependencies, "admission"> {
  readonly reader: RemoteReadService;
}

export function readRoutes({ reader, admission }: ReadRouteDependencies): readonly ApiRoute[] {
  return [
    {
      methods: ["POST"],
      path: "read",
      op: "query_remote_read",
      policy: "filters",
      ownsResponse: true,
      handle: async (call) => {
        const { tenant, policy, signal, stats } = call;
        const request = await inTurn(call.budget, () => requestOf(call.body));
        for (const query of request.questions.map(asQuery)) {
          call.request ??= query;
          await inTurn(call.budget, () => admission.checkBlocked(tenant, query));
        }
        const replicaLabels = replicaLabelsOf(call.parameters);
        const showsParts = optionalBoolean(call.parameters, PARTS_PARAMETER);
        const { format, bytes } = await reader.read(
          tenant,
          { ...request, policy, replicaLabels, showsParts },
          signal,
          stats,
        );
        const result = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
        assert(format !== "exposition", "a remote read request cannot ask for it");
        return { body: result, headers: HEADERS[format] };
      },
    },
  ];
}

/** Remote read carries only a selector, not the original query. */
export function asQuery({ matchers, minTimeMs, maxTimeMs }: ReadQuestion): WindowedQuery {
  const isMetric = ({ type, name, value }: Matcher): boolean =>
    name === METRIC_NAME && type === "=" && PLAIN_NAME.test(value);
  const metric = matchers.find(isMetric);
  const others = matchers.filter((matcher) => matcher !== metric);
  const query = selectorText(
    metric === undefined
      ? { metric: "", matchers }
      : { metric: metric.value, matchers: [...others, metric] },
  );
  return { query, startMs: minTimeMs, endMs: maxTimeMs, stepMs: 0 };
}

function requestOf(body: Buffer): ReadRequest {
  let bytes: Uint8Array;
  try {
    bytes = snappy.uncompress(body, READ_REQUEST_BYTES_MAX);
  } catch {
    throw badData(
      "the remote read body must be a snappy block containing a prometheus.ReadRequest of at most 4 MiB",
    );
  }
  const request = decodeReadRequest(bytes);
  const limits = new MatcherLimits();
  for (const { matchers } of request.questions) limits.add(matchers);
  return request;
}
