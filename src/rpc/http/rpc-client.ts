/** Derives the client of one peer from the declarations of its calls. */
import type { Clock } from "../../base/clock.ts";
import { OpError } from "../../base/errors.ts";
import { retryForMemory } from "../../base/retry-for-memory.ts";
import type { CallMetrics } from "../metrics.ts";
import { type Call, type Calls, type EncodedRequest, pathOf } from "./call.ts";
import type { RpcClientOptions } from "./options.ts";
import { OutgoingStreams } from "./outgoing-stream.ts";
import type { Peer } from "./peer-error.ts";
import { JSON_MAX_BYTES } from "./response-json.ts";
import { failureOf, withPeer } from "./responses.ts";
import { RpcConnection, type RpcResponse } from "./rpc-connection.ts";

/**
 * The peer's errors keep their codes. The client adds "ingester-unreachable", "ingester-timeout",
 * "ingester-answer-too-large", "canceled" and the "rpc-…" codes, and names the peer in them.
 */
export type RpcClient<Api> = Api & Closable & { readonly peer: Peer };

export interface Closable {
  /** Calls in flight may finish; later ones are rejected. */
  close(): Promise<void>;
  /** Fails calls in flight with the error. Only `close` may follow. */
  abandon(error: OpError): void;
}

/** Runs around each call of a client, and may refuse it. */
export type Interceptor = (
  call: Call,
  request: EncodedRequest,
  send: (request: EncodedRequest) => Promise<unknown>,
) => Promise<unknown>;

export interface ClientDependencies {
  readonly clock: Clock;
  readonly metrics?: CallMetrics | undefined;
  readonly intercept?: Interceptor | undefined;
}

interface Transport {
  readonly send: (request: EncodedRequest) => Promise<RpcResponse>;
  readonly connections: Closable;
}

/**
 * Connects on the first call. Clients share no connections, and each streamed call has its own, so
 * a long read delays no push.
 */
export function connect<Api>(
  calls: Calls<Api>,
  peer: Peer,
  options: RpcClientOptions,
  { clock, metrics, intercept = (_call, request, send) => send(request) }: ClientDependencies,
): RpcClient<Api> {
  const http = new RpcConnection(peer, options, clock);
  const connections = new Set<Closable>();
  const methods: Record<string, unknown> = {};
  for (const [name, call] of Object.entries(calls as Record<string, Call>)) {
    const transport = transportOf(call, http, options, clock);
    connections.add(transport.connections);
    const send = async (request: EncodedRequest, args: unknown[]): Promise<unknown> => {
      const startMs = clock.monotonicMs();
      let outcome = "error";
      try {
        const response = await transport.send(request);
        const status = response.kind === "series" ? 200 : response.status;
        outcome = `${Math.trunc(status / 100)}xx`;
        if (response.kind === "bytes" && status >= 300) throw failureOf(peer, response);
        return await call.response.decode(response, request.budget, args);
      } catch (error) {
        if (error instanceof OpError && error.code === "canceled") outcome = "cancel";
        throw withPeer(error, peer);
      } finally {
        metrics?.observe(call.operation, outcome, clock.monotonicMs() - startMs);
      }
    };
    methods[name] = (...args: unknown[]) =>
      intercept(call, call.request.encode(args, peer), (request) => send(request, args));
  }
  return {
    ...(methods as Api),
    peer,
    close: async () => {
      await Promise.all([...connections].map((one) => one.close()));
    },
    abandon: (error) => {
      for (const one of connections) one.abandon(error);
    },
  };
}

function transportOf(
  call: Call,
  http: RpcConnection,
  options: RpcClientOptions,
  clock: Clock,
): Transport {
  const { stream, response } = call;
  const { pushTimeoutMs, readTimeoutMs, responseSizeMaxBytes } = options;
  const {
    timeoutMs = stream === "push" ? pushTimeoutMs : readTimeoutMs,
    responseMaxBytes = Math.min(
      responseSizeMaxBytes,
      response.format === "json" ? JSON_MAX_BYTES : Infinity,
    ),
  } = call;
  const target = {
    path: pathOf(call),
    timeoutMs: typeof timeoutMs === "number" ? timeoutMs : timeoutMs(options),
    responseMaxBytes,
  };
  if (stream === undefined) {
    const expectsSeries = response.format === "series";
    return {
      connections: http,
      send: (request) => http.call({ tenant: "", ...request, ...target, expectsSeries }),
    };
  }
  const isExclusive = stream === "exclusive";
  const streams = new OutgoingStreams(http.peer, { ...options, ...target, isExclusive }, clock);
  return {
    connections: streams,
    send: ({ tenant = "", body, signal, budget }) => {
      const bytes = typeof body === "string" ? Buffer.from(body) : body;
      return isExclusive
        ? retryForMemory(budget, (admit) => streams.call(tenant, bytes, signal, admit))
        : streams.call(tenant, bytes);
    },
  };
}
