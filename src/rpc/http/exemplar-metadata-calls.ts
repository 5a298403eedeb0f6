/** Both sides of the calls for exemplars and metadata. */
import * as z from "zod";
import type { Clock } from "../../base/clock.ts";
import { OpError } from "../../base/errors.ts";
import {
  type ExemplarMetadataClient,
  type ExemplarMetadataReads,
  type ExemplarMetadataWrites,
  type ExemplarsRequest,
  METADATA_LIMITS,
  type MetadataRequest,
  type RejectedMetadata,
} from "../exemplars-metadata.ts";
import type { GuardOptions } from "../guard.ts";
import type { CallMetrics } from "../metrics.ts";
import { ClientPool } from "./client-pool.ts";
import { matcher, parsed } from "./messages.ts";
import { type CallObserver, observedCall } from "./observed-call.ts";
import type { RpcClientOptions } from "./options.ts";
import { OutgoingStreams } from "./outgoing-stream.ts";
import { type Peer, peerName } from "./peer-error.ts";
import { PROTOCOL_VERSION } from "./protocol.ts";
import { bodyOf } from "./responses.ts";
import { RpcConnection } from "./rpc-connection.ts";
import type { RouteResponse, RpcRoute } from "./rpc-route.ts";

type Component = "ingester" | "sidecar";
type Read = keyof ExemplarMetadataReads;

const PUSH = {
  path: `/rpc/v${PROTOCOL_VERSION}/ingester/push-extras`,
  operation: "/muninn.Ingester/PushExtras",
};

const OPERATIONS = {
  ingester: {
    exemplars: "/cortex.Ingester/QueryExemplars",
    metadata: "/cortex.Ingester/MetricsMetadata",
  },
  sidecar: { exemplars: "/muninn.Sidecar/Exemplars", metadata: "/muninn.Sidecar/Metadata" },
} as const;

/** A list of rejections for the largest batch that a distributor sends is far smaller. */
const PUSH_RESPONSE_MAX_BYTES = 1024 * 1024;

function readPath(component: Component, read: Read): string {
  return `/rpc/v${PROTOCOL_VERSION}/${component}/${read}`;
}

const metadataRequest = z.object({ instance: z.string(), metric: z.string() });
const exemplarsRequest = z.object({
  instance: z.string(),
  matcherSets: z.array(z.array(matcher)),
  minTimeMs: z.number(),
  maxTimeMs: z.number(),
  exemplarsMax: z.int().nonnegative(),
});
const rejections = z.array(
  z.object({ index: z.int().nonnegative(), reason: z.enum(METADATA_LIMITS) }),
);

export function exemplarMetadataPushRoute(writes: ExemplarMetadataWrites): RpcRoute {
  return {
    ...PUSH,
    method: "POST",
    forTenant: true,
    isStreamed: true,
    isPush: true,
    handle: async ({ tenant, body }) => {
      const rejected = await writes.push(tenant, body);
      if (rejected.length === 0) return { kind: "done" };
      return { kind: "json", text: JSON.stringify(rejected) };
    },
  };
}

/** `readsOf` receives the id of the addressed instance. */
export function exemplarMetadataReadRoutes(
  component: Component,
  readsOf: (instanceId: string) => ExemplarMetadataReads,
): RpcRoute[] {
  const route = (read: Read, handle: RpcRoute["handle"]): RpcRoute => ({
    method: "POST",
    path: readPath(component, read),
    operation: OPERATIONS[component][read],
    forTenant: true,
    handle,
  });
  const batch = (bytes: Uint8Array): RouteResponse => ({ kind: "bytes", bytes, preamble: "" });
  return [
    route("exemplars", async ({ tenant, body, signal }) => {
      const { instance, ...request } = parsed("request", exemplarsRequest, body);
      return batch(await readsOf(instance).exemplars(tenant, { ...request, signal }));
    }),
    route("metadata", async ({ tenant, body, signal }) => {
      const { instance, metric } = parsed("request", metadataRequest, body);
      return batch(await readsOf(instance).metadata(tenant, { metric, signal }));
    }),
  ];
}

export interface ExemplarMetadataPoolDependencies {
  readonly options: () => RpcClientOptions;
  readonly bulkhead: Pick<GuardOptions, "inflightRequestsMax" | "inflightBytesMax">;
  readonly clock: Clock;
  readonly metrics: CallMetrics;
}

/** Clients to the members of one ring. */
export class ExemplarMetadataPool extends ClientPool<{
  readonly http: HttpExemplarMetadataClient;
}> {
  readonly #deps: ExemplarMetadataPoolDependencies;

  constructor(deps: ExemplarMetadataPoolDependencies) {
    super();
    this.#deps = deps;
  }

  clientFor(peer: Peer): ExemplarMetadataClient {
    const known = this.entries.get(peer.instanceId)?.http;
    if (known?.peer.address === peer.address && known.peer.epochMs === peer.epochMs) return known;
    const http = new HttpExemplarMetadataClient(peer, this.#deps);
    this.replace(peer.instanceId, { http });
    return http;
  }
}

class HttpExemplarMetadataClient implements ExemplarMetadataClient {
  readonly peer: Peer;
  readonly #options: RpcClientOptions;
  readonly #bulkhead: ExemplarMetadataPoolDependencies["bulkhead"];
  readonly #observer: CallObserver;
  readonly #pushes: OutgoingStreams;
  readonly #reads: RpcConnection;
  readonly #inflight = { requests: 0, bytes: 0 };

  constructor(peer: Peer, { options, bulkhead, clock, metrics }: ExemplarMetadataPoolDependencies) {
    this.peer = peer;
    this.#options = options();
    this.#bulkhead = bulkhead;
    this.#observer = { peer, clock, metrics };
    const stream = {
      path: PUSH.path,
      timeoutMs: this.#options.pushTimeoutMs,
      responseMaxBytes: PUSH_RESPONSE_MAX_BYTES,
      isExclusive: false,
    };
    this.#pushes = new OutgoingStreams(peer, { ...this.#options, ...stream }, clock);
    this.#reads = new RpcConnection(peer, this.#options, clock);
  }

  async push(tenant: string, message: Uint8Array): Promise<readonly RejectedMetadata[]> {
    const inflight = this.#inflight;
    const { inflightRequestsMax: requestsMax, inflightBytesMax: bytesMax } = this.#bulkhead;
    if (
      inflight.requests >= (requestsMax || Infinity) ||
      inflight.bytes >= (bytesMax || Infinity)
    ) {
      throw new OpError(
        "ingester-overloaded",
        `${peerName(this.peer)} has ${inflight.requests} pushes of exemplars or metadata in flight; see -ingester.client.max-inflight-requests and -ingester.client.max-inflight-bytes`,
      );
    }
    inflight.requests++;
    inflight.bytes += message.length;
    try {
      return await observedCall(
        this.#observer,
        PUSH.operation,
        () => this.#pushes.call(tenant, message),
        (response) =>
          response.status === 204 ? [] : parsed("response", rejections, bodyOf(response)),
      );
    } finally {
      inflight.requests--;
      inflight.bytes -= message.length;
    }
  }

  exemplars(tenant: string, request: ExemplarsRequest): Promise<Uint8Array> {
    return this.#read("exemplars", tenant, request);
  }

  metadata(tenant: string, request: MetadataRequest): Promise<Uint8Array> {
    return this.#read("metadata", tenant, request);
  }

  async close(): Promise<void> {
    await Promise.all([this.#pushes.close(), this.#reads.close()]);
  }

  #read(
    read: Read,
    tenant: string,
    { signal, ...fields }: ExemplarsRequest | MetadataRequest,
  ): Promise<Uint8Array> {
    const component = this.peer.component === "sidecar" ? "sidecar" : "ingester";
    const call = {
      path: readPath(component, read),
      tenant,
      body: JSON.stringify({ ...fields, instance: this.peer.instanceId }),
      timeoutMs: this.#options.readTimeoutMs,
      responseMaxBytes: this.#options.responseSizeMaxBytes,
      signal,
    };
    const operation = OPERATIONS[component][read];
    return observedCall(this.#observer, operation, () => this.#reads.call(call), bodyOf);
  }
}
