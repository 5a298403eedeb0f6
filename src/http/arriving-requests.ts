/** Bounds the memory of requests that are still arriving. No route has seen their heads, and no budget counts the start of a body. */
import type { IncomingMessage, ServerResponse } from "node:http";
import { type Clock, every, type Timer } from "../base/clock.ts";
import { UNCOUNTED_BYTES } from "../base/memory-budget.ts";

type Socket = IncomingMessage["socket"];

/** Of the process's memory. */
export const ARRIVING_SHARE = 1 / 16;
/** Node does not tell when bytes of a head arrive, and listening for them would slow down every push. */
const CHECK_MS = 20;
/** With few connections, even the largest heads fit, so an idle process has no timer. */
const CONNECTION_BYTES_MAX = 2 ** 21;

interface Connection {
  /** What the socket had read when this request began. */
  startBytes: number;
  /** Undefined while the head arrives. */
  request: { readonly response: ServerResponse; readonly bytesMax: number } | undefined;
}

export class ArrivingRequests {
  readonly #bytesMax: number;
  readonly #clock: Clock;
  readonly #connections = new Map<Socket, Connection>();
  #timer: Timer | undefined;

  constructor(clock: Clock, memoryBytes = Infinity) {
    this.#bytesMax = ARRIVING_SHARE * memoryBytes;
    this.#clock = clock;
  }

  /** With TLS, the socket after the handshake. */
  onConnection(socket: Socket): void {
    this.#connections.set(socket, { startBytes: 0, request: undefined });
    socket.once("close", () => {
      this.#connections.delete(socket);
      if (this.#mayExceed) return;
      this.#timer?.cancel();
      this.#timer = undefined;
    });
    if (this.#mayExceed) this.#timer ??= every(this.#clock, CHECK_MS, () => this.#check());
  }

  /** The head has arrived. `isPush`: the distributor bounds those. */
  onRequest(response: ServerResponse, isPush: boolean): void {
    const { socket } = response.req;
    const connection = this.#connections.get(socket);
    if (connection === undefined) return;
    const headBytes = socket.bytesRead - connection.startBytes;
    connection.request = { response, bytesMax: isPush ? 0 : headBytes + UNCOUNTED_BYTES };
    response.once("finish", () => {
      if (connection.request?.response !== response) return;
      // The rest of a refused body is thrown away.
      connection.request = { response, bytesMax: 0 };
      const rest = (): void => {
        if (connection.request?.response !== response) return;
        connection.startBytes = socket.bytesRead;
        connection.request = undefined;
      };
      if (response.req.complete) rest();
      else response.req.once("end", rest);
    });
  }

  get #mayExceed(): boolean {
    return this.#connections.size * CONNECTION_BYTES_MAX > this.#bytesMax;
  }

  #check(): void {
    let excessBytes = -this.#bytesMax;
    for (const entry of this.#connections) excessBytes += heldBytes(entry);
    if (excessBytes <= 0) return;
    for (const entry of [...this.#connections].sort((a, b) => heldBytes(b) - heldBytes(a))) {
      excessBytes -= heldBytes(entry);
      refuse(entry);
      if (excessBytes <= 0) return;
    }
  }
}

function heldBytes([socket, { startBytes, request }]: [Socket, Connection]): number {
  if (socket.destroyed || request?.response.req.complete === true) return 0;
  return Math.min(socket.bytesRead - startBytes, request?.bytesMax ?? Infinity);
}

function refuse([socket, { request }]: [Socket, Connection]): void {
  if (socket.writable && request?.response.headersSent !== true) {
    const body =
      "too many large requests are arriving for the memory of this process: retry, send fewer at a time, or give the process more memory\n";
    socket.write(
      `HTTP/1.1 503 Service Unavailable\r\nConnection: close\r\nContent-Type: text/plain\r\nContent-Length: ${body.length}\r\n\r\n${body}`,
    );
  }
  socket.destroy();
}
