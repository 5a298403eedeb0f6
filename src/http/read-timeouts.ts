/**
 * The read timeout. Node's own is checked every 30 s, has no exception for a route, and counts wall time, so it blames a
 * client for a pause of this process. Here a client is charged only for time in which we ran and waited for its bytes.
 */
import type { IncomingMessage, ServerResponse } from "node:http";
import { type Clock, every, type Timer } from "../base/clock.ts";
import { formatDuration } from "../base/duration.ts";

type Socket = IncomingMessage["socket"];

interface Connection {
  /** "idle": between requests, where the idle timeout applies. "new": nothing has arrived yet. */
  phase: "new" | "head" | "body" | "idle";
  response: ServerResponse | undefined;
  bytesRead: number;
  /** Undefined until the first check, because the wait began at some time before it. */
  waitedMs: number | undefined;
}

const CHECKS_PER_TIMEOUT = 20;
const PERIOD_MAX_MS = 250;
/** A check that comes this late follows a pause, and bytes may be waiting unread. */
const LATE_MS = 100;

const streamed = new WeakSet<IncomingMessage>();

/** For a body of any size: until it is answered, only a silence as long as the read timeout ends the request. */
export function timeOutOnIdleness(request: IncomingMessage): void {
  streamed.add(request);
}

export class ReadTimeouts {
  readonly #timeoutMs: number;
  readonly #periodMs: number;
  readonly #clock: Clock;
  readonly #connections = new Map<Socket, Connection>();
  #timer: Timer | undefined;
  #checkedAtMs = 0;

  /** `timeoutMs` 0: no limit. */
  constructor(timeoutMs: number, clock: Clock) {
    this.#timeoutMs = timeoutMs;
    this.#periodMs = Math.min(PERIOD_MAX_MS, Math.ceil(timeoutMs / CHECKS_PER_TIMEOUT));
    this.#clock = clock;
  }

  /** With TLS, the socket after the handshake. */
  onConnection(socket: Socket): void {
    if (this.#timeoutMs === 0 || this.#connections.has(socket)) return;
    this.#connections.set(socket, {
      phase: "new",
      response: undefined,
      bytesRead: 0,
      waitedMs: undefined,
    });
    socket.once("close", () => {
      this.#connections.delete(socket);
      if (this.#connections.size > 0) return;
      this.#timer?.cancel();
      this.#timer = undefined;
    });
    if (this.#timer !== undefined) return;
    this.#checkedAtMs = this.#clock.monotonicMs();
    this.#timer = every(this.#clock, this.#periodMs, () => this.#check());
  }

  /** The head of a request has arrived. */
  onRequest(response: ServerResponse): void {
    const { socket } = response.req;
    const connection = this.#connections.get(socket);
    if (connection === undefined) return;
    if (connection.phase !== "head") connection.waitedMs = undefined;
    connection.phase = "body";
    connection.response = response;
    response.once("finish", () => {
      if (connection.response === response && response.req.complete) rest(connection, socket);
    });
  }

  #check(): void {
    const nowMs = this.#clock.monotonicMs();
    const elapsedMs = nowMs - this.#checkedAtMs;
    this.#checkedAtMs = nowMs;
    if (elapsedMs > this.#periodMs + LATE_MS) return;
    for (const [socket, connection] of this.#connections) {
      if (!isAwaited(connection, socket)) continue;
      connection.waitedMs = connection.waitedMs === undefined ? 0 : connection.waitedMs + elapsedMs;
      if (connection.waitedMs >= this.#timeoutMs) this.#cut(socket, connection.response);
    }
  }

  #cut(socket: Socket, response: ServerResponse | undefined): void {
    if (socket.writable && response?.headersSent !== true) {
      const what =
        response && streamed.has(response.req)
          ? "no more of the body arrived"
          : "the request did not arrive";
      const message = `${what} within ${formatDuration(this.#timeoutMs)} (-server.http-read-timeout)`;
      const body = JSON.stringify({ error: "Request Timeout", message, statusCode: 408 });
      socket.write(
        `HTTP/1.1 408 Request Timeout\r\nConnection: close\r\nContent-Type: application/json\r\nContent-Length: ${body.length}\r\n\r\n${body}`,
      );
    }
    socket.destroy();
  }
}

/** Notes what has arrived since the last check, and says whether we are waiting for the client. */
function isAwaited(connection: Connection, socket: Socket): boolean {
  const { response } = connection;
  const hasProgress = socket.bytesRead !== connection.bytesRead;
  connection.bytesRead = socket.bytesRead;
  if (response === undefined) {
    if (hasProgress && connection.phase !== "head") {
      connection.phase = "head";
      connection.waitedMs = undefined;
    }
    return connection.phase !== "idle";
  }
  const request = response.req;
  if (request.complete) {
    if (response.writableFinished) rest(connection, socket);
    return false;
  }
  if (hasProgress && !response.headersSent && streamed.has(request))
    connection.waitedMs = undefined;
  // The body is not wanted yet, or is held back by a memory budget or a slow disk.
  return request.readableFlowing !== null && !socket.isPaused();
}

function rest(connection: Connection, socket: Socket): void {
  connection.phase = "idle";
  connection.response = undefined;
  connection.bytesRead = socket.bytesRead;
}
