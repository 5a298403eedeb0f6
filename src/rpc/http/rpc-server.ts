/**
 * The RPC server (`-server.rpc-listen-port`). It uses plain node:http, because fastify doubles the
 * CPU cost of a 52 kB push (docs/internals/decisions/0011-rpc-over-plain-http.md).
 *
 *     headers → secret, version, cluster, epoch → path → tenant → size → body → handler → response
 */

import { once } from "node:events";
import type { IncomingMessage, Server, ServerResponse } from "node:http";
import { createServer as createTlsServer, type Server as TlsServer } from "node:https";
import type { Duplex } from "node:stream";
import type { Registry } from "prom-client";
import { assert } from "../../base/assert.ts";
import { Bag } from "../../base/bag.ts";
import type { Clock } from "../../base/clock.ts";
import { OpError } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import { TimeSlicer } from "../../base/time-slicer.ts";
import { lingerAfter } from "../../http/body.ts";
import { listenError } from "../../http/listen-error.ts";
import type { HttpMetrics, RouteMetrics } from "../../http/metrics.ts";
import { HEADER_BYTES_MAX } from "../../http/options.ts";
import type { ListenAddress } from "../../http/server.ts";
import { TENANT_HEADER } from "../../http/tenancy.ts";
import { createServer } from "../../sys/node-http.ts";
import { newRpcServerMetrics, type RpcServerMetrics } from "../metrics.ts";
import { Admission, tenantOf } from "./admission.ts";
import { BodyLimiter } from "./body-limiter.ts";
import { pathOf } from "./call.ts";
import {
  announcedBytes,
  failureText,
  holdResponse,
  readBody,
  sendResponse,
  sendText,
} from "./exchange.ts";
import { IncomingStream, type StreamResponse, streamResponse } from "./incoming-stream.ts";
import type { RpcServerOptions, RpcServerTls } from "./options.ts";
import type { Socket } from "./outbox.ts";
import { RING_HEADER, STREAM_PROTOCOL } from "./protocol.ts";
import { PskListener } from "./psk-listener.ts";
import type { RpcCall, RpcRoute } from "./rpc-route.ts";

type AnyServer = Server | TlsServer;

export interface RpcServerDependencies {
  readonly clock: Clock;
  readonly slicer?: TimeSlicer | undefined;
  readonly logger: Logger;
  readonly registry: Registry;
  /** Shared with the public server; calls are counted under Mimir's route names. */
  readonly httpMetrics: Pick<HttpMetrics, "forRoute">;
  /** The local ingester's registration epoch; undefined if it is not in the ring. */
  readonly epochMs: () => number | undefined;
  /** For RING_HEADER. */
  readonly ringDigest?: () => string;
  /** Called with the size of each body on a stream. */
  readonly noteGarbage?: ((bytes: number) => void) | undefined;
}

interface Endpoint {
  readonly route: RpcRoute;
  readonly metrics: RouteMetrics;
  readonly limiter: BodyLimiter;
}

/** An admitted request, whose body is counted in the limiter. */
interface AdmittedCall {
  readonly endpoint: Endpoint;
  readonly tenant: string;
  readonly sizeBytes: number;
}

const FLAGS = "-server.rpc-listen-address and -server.rpc-listen-port";
/**
 * Each refusal code is logged at most this often, so that unauthenticated peers cannot flood the
 * log.
 */
const REFUSAL_LOG_PERIOD_MS = 60_000;
/** The status that nginx and Mimir record for a client that disconnected. */
const STATUS_CALLER_GONE = 499;

const HEALTH: RpcRoute = {
  method: "GET",
  path: pathOf({ path: "health" }),
  operation: "/grpc.health.v1.Health/Check",
  forTenant: false,
  handle: () => Promise.resolve({ kind: "json", text: '{"status":"ok"}' }),
};

export class RpcServer {
  readonly #options: RpcServerOptions;
  readonly #clock: Clock;
  readonly #slicer: TimeSlicer;
  readonly #logger: Logger;
  readonly #httpMetrics: Pick<HttpMetrics, "forRoute">;
  readonly #metrics: RpcServerMetrics;
  readonly #admission: Admission;
  readonly #noteGarbage: RpcServerDependencies["noteGarbage"];
  readonly #ringDigest: RpcServerDependencies["ringDigest"];
  readonly #server: AnyServer;
  readonly #psk: PskListener | undefined;
  readonly #endpoints = new Map<string, Endpoint>();
  readonly #sockets = new Set<Socket>();
  readonly #unfinished = new Bag<ServerResponse>();
  readonly #streams = new Set<IncomingStream>();
  readonly #refusalsLoggedMs = new Map<string, number>();
  readonly #limiters: Readonly<Record<"pushes" | "reads", BodyLimiter>>;
  #shutdown: Promise<void> | undefined;

  /** Throws if the certificate or key is invalid. */
  constructor(options: RpcServerOptions, deps: RpcServerDependencies) {
    this.#options = options;
    this.#clock = deps.clock;
    this.#slicer = deps.slicer ?? new TimeSlicer(deps.clock);
    this.#logger = deps.logger;
    this.#httpMetrics = deps.httpMetrics;
    this.#metrics = newRpcServerMetrics(deps.registry, () => this.#sockets.size);
    this.#admission = new Admission(options, deps.epochMs);
    this.#ringDigest = deps.ringDigest;
    this.#noteGarbage = deps.noteGarbage;
    this.#limiters = { pushes: new BodyLimiter(options), reads: new BodyLimiter(options) };
    this.#server = newServer(options);
    const { tls, keys = [], readTimeoutMs } = options;
    const hasKey = tls === undefined && keys.length > 0;
    this.#psk = hasKey ? new PskListener(this.#server, keys, readTimeoutMs) : undefined;
    this.#prepareServer();
    this.register([HEALTH]);
  }

  register(routes: readonly RpcRoute[]): void {
    for (const route of routes) {
      assert(!this.#endpoints.has(route.path), `${route.path} is registered twice`);
      const metrics = this.#httpMetrics.forRoute(route.method, route.operation);
      const limiter = this.#limiters[route.isPush === true ? "pushes" : "reads"];
      this.#endpoints.set(route.path, { route, metrics, limiter });
    }
  }

  /** Applies to new connections of a TLS server. */
  replaceCertificates(tls: RpcServerTls): void {
    (this.#server as TlsServer).setSecureContext(secureContext(tls));
  }

  async listen(): Promise<ListenAddress> {
    const { listenAddress, listenPort, connectionsMax } = this.#options;
    const server = this.#server;
    if (connectionsMax > 0) server.maxConnections = connectionsMax;
    try {
      server.listen({ port: listenPort, ...(listenAddress === "" ? {} : { host: listenAddress }) });
      await once(server, "listening");
    } catch (error) {
      throw listenError(error, `${listenAddress}:${listenPort}`, FLAGS);
    }
    const { address, port } = server.address() as ListenAddress;
    const tls = this.#options.tls !== undefined || this.#psk !== undefined;
    this.#logger.info({ address, port, tls }, "RPC listening");
    return { address, port };
  }

  /** Stops accepting connections and lets calls in flight finish. Idempotent. */
  shutdown(): Promise<void> {
    this.#shutdown ??= this.#drain();
    return this.#shutdown;
  }

  async #drain(): Promise<void> {
    for (const response of this.#unfinished.items()) {
      if (!response.headersSent) response.setHeader("connection", "close");
    }
    for (const stream of this.#streams) stream.goAway();
    // Node treats a connection that has sent nothing as a request in flight, and would wait for it.
    for (const socket of this.#sockets) if (socket.bytesRead === 0) socket.destroy();
    this.#psk?.closeUnused();
    const deadline = this.#clock.after(this.#options.shutdownTimeoutMs, () => {
      this.#logger.warn({ calls: this.#unfinished.size }, "forcibly closing RPC connections");
      for (const socket of this.#sockets) socket.destroy();
    });
    await new Promise<void>((resolve) => this.#server.close(() => resolve()));
    deadline.cancel();
  }

  #prepareServer(): void {
    const server: AnyServer = this.#server;
    server.on("request", (request: IncomingMessage, response: ServerResponse) => {
      this.#admission.whenDecidable(request, () => this.#onRequest(request, response));
    });
    server.on("upgrade", (request: IncomingMessage, socket: Duplex, head: Buffer) => {
      socket.on("error", () => undefined);
      this.#admission.whenDecidable(request, () =>
        this.#onUpgrade(request, socket as Socket, head),
      );
    });
    server.on("connection", (socket: Socket) => {
      this.#sockets.add(socket);
      socket.setKeepAlive(true, this.#options.idleTimeoutMs);
      socket.once("close", () => this.#sockets.delete(socket));
    });
    server.on("clientError", (error: NodeJS.ErrnoException, socket: Duplex) => {
      this.#onClientError(error, socket);
    });
    server.on("tlsClientError", (error: Error) => {
      this.#metrics.rejected.inc({ reason: "tls" });
      this.#logRefusal("tls", `the TLS handshake of a caller failed: ${error.message}`);
    });
  }

  #onRequest(request: IncomingMessage, response: ServerResponse): void {
    response.sendDate = false;
    if (this.#shutdown !== undefined) response.setHeader("connection", "close");
    const admitted = this.#admit(request);
    if (admitted instanceof OpError) {
      this.#refuse(admitted, request, response);
      return;
    }
    if (this.#ringDigest !== undefined) response.setHeader(RING_HEADER, this.#ringDigest());
    void this.#serve(admitted, request, response);
  }

  /** Opens a stream, which multiplexes calls of one route (docs/internals/rpc.md). */
  #onUpgrade(request: IncomingMessage, socket: Socket, head: Buffer): void {
    const path = request.url ?? "";
    const endpoint = this.#endpoints.get(path);
    const refusal = this.#admission.refusal(request);
    if (refusal !== undefined || endpoint === undefined || !isStreamOf(endpoint.route, request)) {
      this.#refuseStream(
        refusal ?? new OpError("not-found", `no such stream: ${shown(path)}`),
        socket,
      );
      return;
    }
    const gone = new AbortController();
    socket.write(
      `HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: ${STREAM_PROTOCOL}\r\n\r\n`,
    );
    const stream = new IncomingStream(socket, head, {
      limiter: endpoint.limiter,
      hold: (tenant, bytes) => holdResponse(this.#slicer, endpoint.route, tenant, [bytes]),
      tenantOf: (name) => tenantOf(name, endpoint.route.forTenant === "several"),
      handle: (tenant, body) =>
        this.#handleOnStream(endpoint, { tenant, body, signal: gone.signal }),
      refusal: (error) => this.#refusalOnStream(error, socket),
    });
    this.#streams.add(stream);
    socket.once("close", () => {
      this.#streams.delete(stream);
      gone.abort(new OpError("canceled", "the caller disconnected"));
    });
    if (this.#shutdown !== undefined) stream.goAway();
  }

  #refuseStream(error: OpError, socket: Socket): void {
    const { status, text } = this.#refusalOnStream(error, socket);
    socket.end(
      `HTTP/1.1 ${status} Refused\r\nconnection: close\r\ncontent-type: application/json\r\ncontent-length: ${Buffer.byteLength(text)}\r\n\r\n${text}`,
      () => socket.destroy(),
    );
  }

  #refusalOnStream(error: OpError, { remoteAddress }: Socket): StreamResponse {
    this.#metrics.rejected.inc({ reason: error.code });
    this.#logRefusal(error.code, error.message, remoteAddress);
    const { failure, text } = failureText(error);
    return { status: failure.status, text };
  }

  async #handleOnStream({ route, metrics }: Endpoint, call: RpcCall): Promise<StreamResponse> {
    const startMs = this.#clock.monotonicMs();
    metrics.inflight = (metrics.inflight ?? 0) + 1;
    metrics.requestBytes.observe(call.body.length);
    this.#noteGarbage?.(call.body.length);
    let result: StreamResponse;
    try {
      result = streamResponse(await route.handle(call));
    } catch (error) {
      result = this.#failure(error, route, call.tenant);
    }
    metrics.inflight--;
    metrics.durationFor(result.status).observe((this.#clock.monotonicMs() - startMs) / 1000);
    metrics.responseBytes.observe(result.text.length + (result.bytes?.length ?? 0));
    return result;
  }

  #admit(request: IncomingMessage): AdmittedCall | OpError {
    const path = request.url ?? "";
    const refusal = this.#admission.refusal(request);
    if (refusal !== undefined) return refusal;
    const endpoint = this.#endpoints.get(path);
    if (endpoint === undefined) return new OpError("not-found", `no such RPC path: ${shown(path)}`);
    const { method, forTenant } = endpoint.route;
    if (request.method !== method) {
      return new OpError("method-not-allowed", `${path} takes ${method} only`);
    }
    const tenant =
      forTenant === false ? "" : tenantOf(tenantHeader(request), forTenant === "several");
    if (tenant instanceof OpError) return tenant;
    const sizeBytes = announcedBytes(request);
    if (sizeBytes === undefined) {
      return new OpError("rpc-malformed-request", "the call has no Content-Length");
    }
    const { limiter } = endpoint;
    return limiter.tryAcquire(sizeBytes)
      ? { endpoint, tenant, sizeBytes }
      : limiter.limitError(sizeBytes);
  }

  async #serve(
    call: AdmittedCall,
    request: IncomingMessage,
    response: ServerResponse,
  ): Promise<void> {
    const { endpoint, tenant, sizeBytes } = call;
    const gone = new AbortController();
    this.#watch(endpoint.metrics, sizeBytes, response, gone);
    try {
      const body = await readBody(request);
      if (body === undefined) return;
      const result = await endpoint.route.handle({ tenant, body, signal: gone.signal });
      if (response.destroyed) return;
      const hold = (parts: readonly ArrayBufferView[]): void => {
        if (response.destroyed) return;
        const end = holdResponse(this.#slicer, endpoint.route, tenant, parts);
        let isSent = false;
        response.once("finish", () => (isSent = !request.socket.destroyed));
        response.once("close", () => end(isSent));
      };
      await sendResponse(response, result, this.#slicer.budgetFor(tenant, gone.signal), hold);
    } catch (error) {
      this.#fail(error, call, response);
    } finally {
      endpoint.limiter.release(sizeBytes);
    }
  }

  /** Records the call's metrics, and aborts its handler if the caller disconnects. */
  #watch(
    metrics: RouteMetrics,
    sizeBytes: number,
    response: ServerResponse,
    gone: AbortController,
  ): void {
    const startMs = this.#clock.monotonicMs();
    metrics.inflight = (metrics.inflight ?? 0) + 1;
    metrics.requestBytes.observe(sizeBytes);
    const forget = this.#unfinished.add(response);
    response.once("close", () => {
      metrics.inflight = (metrics.inflight ?? 1) - 1;
      forget();
      const hasResponded = response.writableEnded;
      if (!hasResponded) gone.abort(new OpError("canceled", "the caller disconnected"));
      const status = hasResponded ? response.statusCode : STATUS_CALLER_GONE;
      metrics.durationFor(status).observe((this.#clock.monotonicMs() - startMs) / 1000);
      metrics.responseBytes.observe(Number(response.getHeader("content-length") ?? 0));
    });
  }

  #fail(error: unknown, { endpoint, tenant }: AdmittedCall, response: ServerResponse): void {
    const { status, text } = this.#failure(error, endpoint.route, tenant);
    // Closing the connection marks a partly sent response as failed.
    if (response.headersSent) response.destroy();
    else if (!response.destroyed) sendText(response, status, text);
  }

  /** Logs the error and encodes it. */
  #failure(error: unknown, { operation }: RpcRoute, tenant: string): StreamResponse {
    const { failure, text } = failureText(error);
    const fields = { call: operation, user: tenant, status: failure.status };
    if (error instanceof OpError) {
      this.#logger[failure.level](
        { ...fields, code: error.code, reason: error.message },
        "call failed",
      );
    } else {
      this.#logger.error({ ...fields, err: error }, "BUG: call failed");
    }
    return { status: failure.status, text };
  }

  /** Responds without reading the body, and closes the connection. */
  #refuse(error: OpError, request: IncomingMessage, response: ServerResponse): void {
    const { failure, text } = failureText(error);
    this.#metrics.rejected.inc({ reason: error.code });
    this.#logRefusal(error.code, error.message, request.socket.remoteAddress);
    response.writeHead(failure.status, {
      "content-type": "application/json",
      "content-length": Buffer.byteLength(text),
      connection: "close",
    });
    response.write(text);
    lingerAfter(request, response, { clock: this.#clock, lingerMs: this.#options.readTimeoutMs });
  }

  #onClientError(error: NodeJS.ErrnoException, socket: Duplex): void {
    if (error.code === "ECONNRESET" || !socket.writable) {
      socket.destroy();
      return;
    }
    const isTimeout = error.code === "ERR_HTTP_REQUEST_TIMEOUT";
    this.#metrics.rejected.inc({ reason: isTimeout ? "timeout" : "garbage" });
    const status = isTimeout ? "408 Request Timeout" : "400 Bad Request";
    socket.end(`HTTP/1.1 ${status}\r\nconnection: close\r\n\r\n`, () => socket.destroy());
  }

  #logRefusal(code: string, reason: string, caller?: string): void {
    const nowMs = this.#clock.monotonicMs();
    const lastMs = this.#refusalsLoggedMs.get(code);
    if (lastMs !== undefined && nowMs - lastMs < REFUSAL_LOG_PERIOD_MS) return;
    this.#refusalsLoggedMs.set(code, nowMs);
    this.#logger.warn({ code, reason, caller }, "refused a call");
  }
}

function newServer({ tls, readTimeoutMs, idleTimeoutMs }: RpcServerOptions): AnyServer {
  const options = {
    maxHeaderSize: HEADER_BYTES_MAX,
    requestTimeout: readTimeoutMs,
    headersTimeout: readTimeoutMs,
    connectionsCheckingInterval: Math.max(1, Math.min(readTimeoutMs, 30_000)),
    keepAliveTimeout: idleTimeoutMs,
  };
  if (tls === undefined) return createServer(options);
  return createTlsServer({
    ...options,
    ...secureContext(tls),
    handshakeTimeout: readTimeoutMs,
    ...(tls.clientCa === undefined ? {} : { requestCert: true, rejectUnauthorized: true }),
  });
}

function secureContext({ cert, key, clientCa, minVersion = "TLSv1.2" }: RpcServerTls) {
  return { cert, key, ca: clientCa, minVersion };
}

function tenantHeader({ headers }: IncomingMessage): string | undefined {
  const header = headers[TENANT_HEADER];
  return typeof header === "string" ? header : header?.join(",");
}

function isStreamOf({ isStreamed }: RpcRoute, { headers }: IncomingMessage): boolean {
  return isStreamed === true && headers.upgrade === STREAM_PROTOCOL;
}

function shown(path: string): string {
  return path.length < 200 ? path : `${path.slice(0, 200)}…`;
}
