import * as z from "zod";
import {
  type ExemplarMetadataClient,
  type ExemplarMetadataReads,
  type ExemplarsRequest,
  METADATA_LIMITS,
  type MetadataRequest,
} from "../exemplars-metadata.ts";
import { type Calls, type RequestCodec, type ResponseCodec, routesBy } from "../http/call.ts";
import { count, matcher, parsed } from "../http/messages.ts";
import { bodyOf } from "../http/responses.ts";
import type { RpcRoute } from "../http/rpc-route.ts";

const addressed = z.object({ instance: z.string() });
const rejections = z.array(z.object({ index: count, reason: z.enum(METADATA_LIMITS) }));

/** A read also names the instance that it is meant for. */
function readRequest<Request extends ExemplarsRequest | MetadataRequest>(
  schema: z.ZodType<Request>,
): RequestCodec<[string, Request]> {
  return {
    forTenant: true,
    encode: ([tenant, { signal, ...fields }], peer) => ({
      tenant,
      body: JSON.stringify({ ...fields, instance: peer.instanceId }),
      signal,
    }),
    decode: ({ tenant, body, signal }) => [tenant, { ...parsed("request", schema, body), signal }],
  };
}

const EXEMPLARS = readRequest<ExemplarsRequest>(
  z.object({
    matcherSets: z.array(z.array(matcher)),
    minTimeMs: z.number(),
    maxTimeMs: z.number(),
    exemplarsMax: count,
  }),
);
const METADATA = readRequest<MetadataRequest>(z.object({ metric: z.string() }));

const BATCH: ResponseCodec<Uint8Array> = {
  format: "bytes",
  encode: (bytes) => ({ kind: "bytes", bytes, preamble: "" }),
  decode: bodyOf,
};

export const INGESTER_EXEMPLAR_CALLS: Calls<ExemplarMetadataClient> = {
  push: {
    path: "ingester/push-extras",
    operation: "/muninn.Ingester/PushExtras",
    stream: "push",
    // The rejections of the largest batch that a distributor sends are far smaller.
    responseMaxBytes: 2 ** 20,
    request: {
      forTenant: true,
      encode: ([tenant, body]) => ({ tenant, body }),
      decode: ({ tenant, body }) => [tenant, body],
    },
    response: {
      format: "json",
      encode: (rejected) =>
        rejected.length === 0 ? { kind: "done" } : { kind: "json", text: JSON.stringify(rejected) },
      decode: (response) =>
        response.kind === "bytes" && response.status === 204
          ? []
          : parsed("response", rejections, bodyOf(response)),
    },
  },
  exemplars: {
    path: "ingester/exemplars",
    operation: "/cortex.Ingester/QueryExemplars",
    request: EXEMPLARS,
    response: BATCH,
  },
  metadata: {
    path: "ingester/metadata",
    operation: "/cortex.Ingester/MetricsMetadata",
    request: METADATA,
    response: BATCH,
  },
};

export const SIDECAR_EXEMPLAR_CALLS: Calls<ExemplarMetadataReads> = {
  exemplars: {
    path: "sidecar/exemplars",
    operation: "/muninn.Sidecar/Exemplars",
    request: EXEMPLARS,
    response: BATCH,
  },
  metadata: {
    path: "sidecar/metadata",
    operation: "/muninn.Sidecar/Metadata",
    request: METADATA,
    response: BATCH,
  },
};

export function sidecarExemplarRoutes(
  readsOf: (instanceId: string) => ExemplarMetadataReads,
): RpcRoute[] {
  return routesBy(SIDECAR_EXEMPLAR_CALLS, ({ body }) =>
    readsOf(parsed("request", addressed, body).instance),
  );
}
