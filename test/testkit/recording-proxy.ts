/** A TCP proxy on loopback that keeps all that passes, as a listener on the network could. */
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";

export class RecordingProxy implements Disposable {
  port = 0;
  /** Where new connections go. */
  targetPort = 0;
  connectionCount = 0;
  /** What happens to new connections. */
  mode: "pass" | "reset" | "silence" = "pass";
  #pieces: Buffer[] = [];
  readonly #sockets = new Set<Socket>();
  readonly #server = createServer({ noDelay: true }, (caller) => this.#accept(caller));

  static async open(targetPort: number): Promise<RecordingProxy> {
    const proxy = new RecordingProxy();
    proxy.targetPort = targetPort;
    await once(proxy.#server.listen(0, "127.0.0.1"), "listening");
    proxy.port = (proxy.#server.address() as AddressInfo).port;
    return proxy;
  }

  /** Both directions since the last call, as Latin-1. */
  take(): string {
    const text = Buffer.concat(this.#pieces).toString("latin1");
    this.#pieces = [];
    return text;
  }

  #accept(caller: Socket): void {
    this.connectionCount++;
    this.#record(caller);
    if (this.mode === "reset") caller.once("data", () => caller.resetAndDestroy());
    if (this.mode !== "pass") return;
    const target = connect({ port: this.targetPort, host: "127.0.0.1", noDelay: true });
    this.#record(target);
    caller.pipe(target).pipe(caller);
    caller.once("close", () => target.destroySoon());
    target.once("close", () => caller.destroySoon());
  }

  #record(socket: Socket): void {
    this.#sockets.add(socket);
    socket.on("data", (piece: Buffer) => this.#pieces.push(piece));
    socket.on("error", () => undefined);
    socket.once("close", () => this.#sockets.delete(socket));
  }

  [Symbol.dispose](): void {
    this.#server.close();
    for (const socket of this.#sockets) socket.destroy();
  }
}
