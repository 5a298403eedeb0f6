/**
 * The declaration of a call between members. `routesOf` derives its server from it, and `connect`
 * its client. The declarations are in src/rpc/calls; docs/internals/rpc.md says how to add one.
 */
import type { RequestBudget } from "../../base/work.ts";
import type { RpcClientOptions } from "./options.ts";
import type { Peer } from "./peer-error.ts";
import { PROTOCOL_VERSION } from "./protocol.ts";
import type { RpcResponse } from "./rpc-connection.ts";
import type { RouteResponse, RpcCall, RpcRoute } from "./rpc-route.ts";

/** One call for each method of the interface `Api`. */
export type Calls<Api> = {
  readonly [Name in keyof Api]: Api[Name] extends (...args: infer Args) => Promise<infer Result>
    ? Call<Args, Result>
    : never;
};

export interface Call<Args extends unknown[] = unknown[], Result = unknown> {
  /** Below /rpc/v1/. */
  readonly path: string;
  /** Its name in metrics: Mimir's where it has one, so that its dashboards find it. */
  readonly operation: string;
  /** The decoder may append arguments that the method does not take, such as a signal. */
  readonly request: RequestCodec<Args, [...Args, ...unknown[]]>;
  readonly response: ResponseCodec<Result, Args>;
  /** Default: the client's `pushTimeoutMs` on a push stream, and otherwise its `readTimeoutMs`. */
  readonly timeoutMs?: number | ((options: RpcClientOptions) => number);
  /** Default: the client's `responseSizeMaxBytes`, and for JSON at most JSON_MAX_BYTES. */
  readonly responseMaxBytes?: number;
  /**
   * Absent: each call is an HTTP request. "push": calls share one stream, are never cancelled, and
   * count against the server's limit on pushed bodies. "exclusive": each call has a stream to itself.
   */
  readonly stream?: "push" | "exclusive";
  /** Nothing else refers to the result's buffers, so they are freed once sent. */
  readonly ownsResponse?: boolean;
}

/** Turns a method's arguments into a request, and back. */
export interface RequestCodec<Sent extends unknown[], Received = Sent> {
  readonly forTenant: RpcRoute["forTenant"];
  readonly encode: (args: Sent, peer: Peer) => EncodedRequest;
  readonly decode: (request: RpcCall) => Received;
}

export interface EncodedRequest {
  /** Absent if the call is for no tenant. */
  readonly tenant?: string;
  readonly body: Uint8Array | string;
  readonly signal?: AbortSignal | undefined;
  /** Reserves memory for the response. If that has to wait the call is repeated, so it must be a read. */
  readonly budget?: RequestBudget | undefined;
  /** The quorum depends on this push, so it passes an open circuit breaker. */
  readonly isNeeded?: boolean | undefined;
}

/** Turns a method's result into a response, and back. */
export interface ResponseCodec<Result, Args = unknown> {
  readonly format: "json" | "bytes" | "series";
  readonly encode: (result: Result, args: Args) => RouteResponse;
  /** `budget` is the request's, for decoding a large response in steps. */
  readonly decode: (
    response: RpcResponse,
    budget: RequestBudget | undefined,
    args: Args,
  ) => Result | Promise<Result>;
}

export function pathOf({ path }: Pick<Call, "path">): string {
  return `/rpc/v${PROTOCOL_VERSION}/${path}`;
}

/** Serves the calls with the implementation's methods. */
export function routesOf<Api>(calls: Calls<Api>, implementation: NoInfer<Api>): RpcRoute[] {
  return routesBy(calls, () => implementation);
}

/** The same where the request says which implementation it is for. */
export function routesBy<Api>(
  calls: Calls<Api>,
  implementationFor: (request: RpcCall) => NoInfer<Api>,
): RpcRoute[] {
  return Object.entries(calls as Record<string, Call>).map(([name, call]) => ({
    method: "POST",
    path: pathOf(call),
    operation: call.operation,
    forTenant: call.request.forTenant,
    isStreamed: call.stream !== undefined,
    isPush: call.stream === "push",
    ownsResponse: call.ownsResponse === true,
    handle: async (request) => {
      const args = call.request.decode(request);
      const implementation = implementationFor(request);
      const method = implementation[name as keyof Api] as (...args: unknown[]) => unknown;
      return call.response.encode(await method.apply(implementation, args), args);
    },
  }));
}
