/** Bounds the connections on which no request is under way, which no other limit counts. Those that have rested longest are closed. */
import type { IncomingMessage, Server, ServerResponse } from "node:http";

type Socket = IncomingMessage["socket"];

/** The process may have one for each such part of its memory. A connection with TLS takes about a quarter of it. */
export const MEMORY_PER_IDLE_BYTES = 256 * 1024;
/** Of the limit on open files. The rest is for the disk, other members and requests. */
export const IDLE_FILES_SHARE = 1 / 2;

export interface ProcessLimits {
  readonly memoryBytes?: number | undefined;
  readonly openFilesMax?: number | undefined;
}

/** `isTls`: the server is an HTTPS server. A connection counts until the head of a request has arrived, so also during its handshake. */
export function limitIdleConnections(
  server: Server,
  isTls: boolean,
  { memoryBytes = Infinity, openFilesMax = Infinity }: ProcessLimits,
): void {
  const idleMax = Math.min(memoryBytes / MEMORY_PER_IDLE_BYTES, IDLE_FILES_SHARE * openFilesMax);
  /** The oldest first. */
  const idle = new Set<Socket>();
  /** Node does not tell which connection a TLS socket belongs to, but they have the same addresses. */
  const handshakes = new Map<string, Socket>();
  const lastResponses = new WeakMap<Socket, ServerResponse>();

  const rest = (socket: Socket): void => {
    idle.add(socket);
    if (idle.size <= idleMax) return;
    const [oldest = socket] = idle;
    idle.delete(oldest);
    oldest.destroy();
  };
  const open = (socket: Socket): void => {
    socket.once("close", () => idle.delete(socket));
    rest(socket);
  };

  server.on("connection", (socket) => {
    open(socket);
    if (!isTls) return;
    const key = keyOf(socket);
    handshakes.set(key, socket);
    socket.once("close", () => handshakes.get(key) === socket && handshakes.delete(key));
  });
  server.on("secureConnection", (socket: Socket) => {
    const plain = handshakes.get(keyOf(socket));
    if (plain !== undefined) idle.delete(plain);
    if (!socket.destroyed) open(socket);
  });
  server.prependListener("request", ({ socket }, response) => {
    idle.delete(socket);
    lastResponses.set(socket, response);
    response.once("close", () => {
      // A pipelined request may be under way.
      if (lastResponses.get(socket) !== response) return;
      lastResponses.delete(socket);
      if (!socket.destroyed) rest(socket);
    });
  });
}

function keyOf({ localAddress, remoteAddress, remotePort }: Socket): string {
  return `${localAddress} ${remoteAddress} ${remotePort}`;
}
