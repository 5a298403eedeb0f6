/** Lets one HTTP server take both plain connections and those that are encrypted with a pre-shared key. */
import type { Server } from "node:http";
import { pskServer, TLS_FIRST_BYTE } from "../../sys/psk-tls.ts";
import type { Socket } from "./outbox.ts";

export class PskListener {
  /** Those that have not sent their first byte, or are in their handshake. */
  readonly #undecided = new Map<string, Socket>();
  readonly #secure = new Set<Socket>();

  /** Call it before anything else listens to the server's "connection". Failed handshakes become its "tlsClientError". */
  constructor(server: Server, keys: readonly Uint8Array[], timeoutMs: number) {
    // The server keeps its own listener, so that its timeouts, limit and shutdown cover both kinds.
    const parsers = server.listeners("connection");
    server.removeAllListeners("connection");
    const serve = (socket: Socket): void => {
      this.#undecided.delete(endsOf(socket));
      for (const parse of parsers) parse.call(server, socket);
    };
    const tls = pskServer(keys, timeoutMs);
    tls.on("secureConnection", (socket) => {
      this.#secure.add(socket);
      socket.once("close", () => this.#secure.delete(socket));
      serve(socket);
    });
    tls.on("tlsClientError", (error, socket) => {
      socket.destroy();
      server.emit("tlsClientError", error);
    });
    server.on("connection", (socket: Socket) => {
      const ends = endsOf(socket);
      const close = (): void => void socket.destroy();
      this.#undecided.set(ends, socket);
      socket.once("close", () => {
        if (this.#undecided.get(ends) === socket) this.#undecided.delete(ends);
      });
      socket.on("error", close).setTimeout(timeoutMs, close);
      socket.once("readable", () => {
        socket.setTimeout(0, close);
        const head: Buffer | null = socket.read();
        if (head === null) return close();
        socket.unshift(head);
        if (head[0] === TLS_FIRST_BYTE) tls.emit("connection", socket);
        else serve(socket);
      });
    });
  }

  /** Closes the connections on which no request has begun, because a shutdown would wait for them. */
  closeUnused(): void {
    for (const socket of this.#undecided.values()) socket.destroy();
    for (const socket of this.#secure) if (socket.bytesRead === 0) socket.destroy();
  }
}

/** A TLS socket does not expose the socket below it, but has the same addresses. */
function endsOf({ localAddress, remoteAddress, remotePort }: Socket): string {
  return `${localAddress} ${remoteAddress} ${remotePort}`;
}
