/** Both ends of the calls by which members ask for each other's status. */
import * as z from "zod";
import type { Clock } from "../../base/clock.ts";
import type { SenderProgress } from "../sender-progress.ts";
import { ConnectionPool } from "./connection-pool.ts";
import { parsed } from "./messages.ts";
import type { RpcClientOptions } from "./options.ts";
import type { Peer } from "./peer-error.ts";
import { STATUS_PATHS } from "./protocol.ts";
import { bodyOf, failureOf, withPeer } from "./responses.ts";
import type { RpcConnection } from "./rpc-connection.ts";
import type { RpcRoute } from "./rpc-route.ts";

const TIMEOUT_MS = 2_000;
const RESPONSE_MAX_BYTES = 4 * 2 ** 20;

const clockResponse = z.object({ nowMs: z.number(), processId: z.string().optional() });

export type ClockResponse = z.infer<typeof clockResponse>;

const rejectionsRequest = z.object({ tenant: z.string().optional() });

const rejectionsResponse = z.object({
  nowMs: z.number(),
  /** Older entries that were left out. */
  omitted: z.number(),
  rejections: z.array(
    z.object({
      tenant: z.string(),
      reason: z.string(),
      pushes: z.number(),
      samples: z.number(),
      firstMs: z.number(),
      lastMs: z.number(),
      message: z.string(),
      series: z.string(),
    }),
  ),
});

export type RejectionsResponse = z.infer<typeof rejectionsResponse>;

const sendersRequest = z.object({ tenant: z.string() });

const sendersResponse = z.object({
  progress: z
    .object({
      sentMs: z.number(),
      idleMs: z.number(),
      pauseMs: z.number(),
      backlogMs: z.number().optional(),
    })
    .optional(),
});

function route(path: string, operation: string, respond: (body: Buffer) => object): RpcRoute {
  return {
    method: "POST",
    path,
    operation,
    forTenant: false,
    handle: async ({ body }) => ({ kind: "json", text: JSON.stringify(respond(body)) }),
  };
}

export function sendersRoute(progressOf: (tenant: string) => SenderProgress | undefined): RpcRoute {
  return route(STATUS_PATHS.senders, "/muninn.Ingester/Senders", (body) => ({
    progress: progressOf(parsed("request", sendersRequest, body).tenant),
  }));
}

/** `rejections` gets undefined for all tenants. */
export function statusRoutes(
  time: () => ClockResponse,
  rejections: (tenant: string | undefined) => RejectionsResponse,
): RpcRoute[] {
  return [
    route(STATUS_PATHS.rejections, "/muninn.Distributor/Rejections", (body) =>
      rejections(parsed("request", rejectionsRequest, body).tenant),
    ),
    route(STATUS_PATHS.clock, "/muninn.Member/Clock", time),
  ];
}

/** Calls reject with an OpError that names the peer: "not-found" if its release lacks the call. */
export class StatusPool extends ConnectionPool<RpcConnection> {
  constructor(options: () => RpcClientOptions, clock: Clock) {
    super("member", options, clock);
  }

  rejections(peer: Peer, tenant: string | undefined): Promise<RejectionsResponse> {
    return this.#call(peer, STATUS_PATHS.rejections, { tenant }, rejectionsResponse);
  }

  async senders(peer: Peer, tenant: string): Promise<SenderProgress | undefined> {
    return (await this.#call(peer, STATUS_PATHS.senders, { tenant }, sendersResponse)).progress;
  }

  time(peer: Peer): Promise<ClockResponse> {
    return this.#call(peer, STATUS_PATHS.clock, {}, clockResponse);
  }

  async nowMs(peer: Peer): Promise<number> {
    return (await this.time(peer)).nowMs;
  }

  async #call<Result>(
    peer: Peer,
    path: string,
    request: object,
    response: z.ZodType<Result>,
  ): Promise<Result> {
    const http = this.clientFor(peer);
    const result = await http.call({
      path,
      tenant: "",
      body: JSON.stringify(request),
      timeoutMs: TIMEOUT_MS,
      responseMaxBytes: RESPONSE_MAX_BYTES,
    });
    if (result.kind === "bytes" && result.status >= 300) throw failureOf(http.peer, result);
    try {
      return parsed("response", response, bodyOf(result));
    } catch (error) {
      throw withPeer(error, http.peer);
    }
  }

  protected clientOn(http: RpcConnection): RpcConnection {
    return http;
  }
}
