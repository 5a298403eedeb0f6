import { once } from "node:events";
import { connect, type Socket } from "node:net";

const TCP_KEEP_ALIVE_MS = 60_000;

/** `address` is "host:port". The socket is closed on failure. */
export async function openTcp(address: string, signal: AbortSignal): Promise<Socket> {
  signal.throwIfAborted();
  const { hostname, port } = new URL(`http://${address}`);
  const socket = connect({
    host: hostname.replace(/^\[(.*)\]$/, "$1"),
    port: Number(port || 80),
    noDelay: true,
    keepAlive: true,
    keepAliveInitialDelay: TCP_KEEP_ALIVE_MS,
  });
  socket.on("error", () => undefined);
  try {
    await once(socket, "connect", { signal });
    return socket;
  } catch (error) {
    socket.destroy();
    throw error;
  }
}
