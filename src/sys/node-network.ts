import { createSocket, type Socket as UdpSocket } from "node:dgram";
import { lookup } from "node:dns/promises";
import { once } from "node:events";
import { connect, createServer, isIPv4, isIPv6, type Server, type Socket } from "node:net";
import { networkInterfaces } from "node:os";
import type {
  DatagramHandler,
  DatagramSocket,
  InterfaceChoice,
  Network,
  NetworkAddress,
  Stream,
  StreamListener,
} from "../base/network.ts";
import { chooseHost } from "./choose-host.ts";
import { lookupSrv } from "./srv-lookup.ts";

/** A burst of packets waits in the operating system while we do something else. */
const RECEIVE_BUFFER_BYTES = 2 << 20;

/** The machine's network: UDP and TCP. */
export class NodeNetwork implements Network {
  async bindDatagrams(at: NetworkAddress, onDatagram: DatagramHandler): Promise<DatagramSocket> {
    const socket = createSocket({ type: isIPv6(at.host) ? "udp6" : "udp4" });
    socket.on("message", (bytes, { address, port }) =>
      onDatagram(bytes, { host: unmapped(address), port }),
    );
    socket.bind({ address: at.host, port: at.port, exclusive: true });
    await once(socket, "listening");
    // Errors of single packets (an unreachable port told by ICMP) are as good as a loss.
    socket.on("error", () => {});
    try {
      socket.setRecvBufferSize(RECEIVE_BUFFER_BYTES);
    } catch {
      // Less than wanted is fine: the operating system has its own limit.
    }
    socket.unref();
    return new NodeDatagrams(socket);
  }

  async listen(at: NetworkAddress, onStream: (stream: Stream) => void): Promise<StreamListener> {
    const server = createServer({ noDelay: true }, (socket) => onStream(new NodeStream(socket)));
    server.listen({ host: at.host, port: at.port, exclusive: true });
    await once(server, "listening");
    // A connection that could not be accepted (no file descriptors left) is the other side's to retry.
    server.on("error", () => {});
    server.unref();
    return new NodeListener(server);
  }

  async dial(to: NetworkAddress, timeoutMs: number): Promise<Stream> {
    const socket = connect({ host: to.host, port: to.port, noDelay: true });
    try {
      // What is left of a deadline has a fraction, which Node refuses here.
      const signal = AbortSignal.timeout(Math.max(1, Math.ceil(timeoutMs)));
      await once(socket, "connect", { signal });
    } catch (error) {
      socket.on("error", () => {});
      socket.destroy();
      throw error;
    }
    return new NodeStream(socket);
  }

  async lookup(name: string): Promise<string[]> {
    return (await lookup(name, { all: true })).map(({ address }) => address);
  }

  lookupService(name: string): Promise<NetworkAddress[]> {
    return lookupSrv(name);
  }

  reachableHost(choice: InterfaceChoice): string | undefined {
    return chooseHost(networkInterfaces(), choice);
  }
}

/** A socket on `::` also speaks IPv4, but only with addresses in this form. */
const IPV4_MAPPED = "::ffff:";

function unmapped(host: string): string {
  const rest = host.slice(IPV4_MAPPED.length);
  return host.startsWith(IPV4_MAPPED) && isIPv4(rest) ? rest : host;
}

class NodeDatagrams implements DatagramSocket {
  readonly address: NetworkAddress;
  readonly #socket: UdpSocket;
  readonly #inFlight = new Set<(isSent: boolean) => void>();
  #closed = false;

  constructor(socket: UdpSocket) {
    this.#socket = socket;
    const { address, port } = socket.address();
    this.address = { host: address, port };
  }

  send(bytes: Uint8Array, to: NetworkAddress): Promise<boolean> {
    if (this.#closed) return Promise.resolve(false);
    const host = isIPv6(this.address.host) && isIPv4(to.host) ? IPV4_MAPPED + to.host : to.host;
    return new Promise((resolve) => {
      const end = (isSent: boolean): void => {
        this.#inFlight.delete(end);
        resolve(isSent);
      };
      this.#inFlight.add(end);
      try {
        this.#socket.send(bytes, to.port, host, (error) => end(error === null));
      } catch {
        // A port or host that cannot be: nobody is there to get it.
        end(false);
      }
    });
  }

  async close(): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    const closed = once(this.#socket, "close");
    this.#socket.close();
    await closed;
    // Node never calls back for a packet whose address it had not looked up yet.
    for (const end of this.#inFlight) end(false);
  }
}

class NodeListener implements StreamListener {
  readonly address: NetworkAddress;
  readonly #server: Server;

  constructor(server: Server) {
    this.#server = server;
    const address = server.address();
    if (address === null || typeof address === "string") throw new Error("not a TCP address");
    this.address = { host: address.address, port: address.port };
  }

  close(): Promise<void> {
    // Not awaited until the last stream is closed: these belong to others.
    this.#server.close();
    return Promise.resolve();
  }
}

class NodeStream implements Stream {
  readonly remote: NetworkAddress;
  readonly #socket: Socket;
  readonly #chunks: AsyncIterator<Uint8Array>;

  constructor(socket: Socket) {
    this.#socket = socket;
    this.remote = { host: socket.remoteAddress ?? "", port: socket.remotePort ?? 0 };
    // Errors reach the reader and the writer; with neither, nobody is interested.
    socket.on("error", () => {});
    this.#chunks = socket[Symbol.asyncIterator]() as AsyncIterator<Uint8Array>;
  }

  async read(): Promise<Uint8Array | undefined> {
    const next = await this.#chunks.next();
    return next.done === true ? undefined : next.value;
  }

  write(bytes: Uint8Array): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#socket.write(bytes, (error) => (error ? reject(error) : resolve()));
    });
  }

  close(): void {
    this.#socket.destroySoon();
  }
}
