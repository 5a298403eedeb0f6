/** Both ends of the call with which a distributor forwards an OTLP request to the owner of its deltas. */
import * as z from "zod";
import type { Clock } from "../../base/clock.ts";
import { ConnectionPool } from "./connection-pool.ts";
import { parsed } from "./messages.ts";
import type { RpcClientOptions } from "./options.ts";
import type { Peer } from "./peer-error.ts";
import { OTLP_PATH } from "./protocol.ts";
import { bodyOf, failureOf, withPeer } from "./responses.ts";
import type { RpcConnection } from "./rpc-connection.ts";
import type { RpcRoute } from "./rpc-route.ts";

const RESPONSE_MAX_BYTES = 2 ** 20;

const exportHead = z.object({
  encoding: z.enum(["protobuf", "json"]),
  compression: z.enum(["identity", "gzip", "zstd", "lz4"]),
});

/** A request as its client sent it. */
export interface ForwardedExport extends z.infer<typeof exportHead> {
  readonly tenant: string;
  readonly bytes: Buffer;
}

const exportResult = z.object({
  /** Of a partial success. `data` is that of an OpError. */
  loss: z
    .object({ points: z.number(), message: z.string(), data: z.record(z.string(), z.unknown()) })
    .optional(),
});

export type ExportResult = z.infer<typeof exportResult>;

export function otlpRoute(
  store: (request: ForwardedExport, signal: AbortSignal) => Promise<ExportResult>,
): RpcRoute {
  return {
    method: "POST",
    path: OTLP_PATH,
    operation: "/muninn.Distributor/Otlp",
    forTenant: true,
    handle: async ({ tenant, body, signal }) => {
      const start = body.indexOf("\n") + 1;
      const head = parsed("request", exportHead, body.subarray(0, start));
      const result = await store({ ...head, tenant, bytes: body.subarray(start) }, signal);
      return { kind: "json", text: JSON.stringify(result) };
    },
  };
}

export class OtlpPool extends ConnectionPool<RpcConnection> {
  readonly #timeoutMs: number;

  constructor(options: () => RpcClientOptions, clock: Clock, timeoutMs: number) {
    super("member", options, clock);
    this.#timeoutMs = timeoutMs;
  }

  /** Rejects with the owner's OpError, or with one that names it. */
  async export(peer: Peer, request: ForwardedExport): Promise<ExportResult> {
    const { tenant, bytes, encoding, compression } = request;
    const http = this.clientFor(peer);
    const result = await http.call({
      path: OTLP_PATH,
      tenant,
      body: Buffer.concat([Buffer.from(`${JSON.stringify({ encoding, compression })}\n`), bytes]),
      timeoutMs: this.#timeoutMs,
      responseMaxBytes: RESPONSE_MAX_BYTES,
    });
    if (result.kind === "bytes" && result.status >= 300) throw failureOf(http.peer, result);
    try {
      return parsed("response", exportResult, bodyOf(result));
    } catch (error) {
      throw withPeer(error, http.peer);
    }
  }

  protected clientOn(http: RpcConnection): RpcConnection {
    return http;
  }
}
