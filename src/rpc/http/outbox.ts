import type { IncomingMessage } from "node:http";

export type Socket = IncomingMessage["socket"];

/** Writes of one turn of the event loop go out together. */
export class Outbox {
  readonly #socket: Socket;
  #isCorked = false;

  constructor(socket: Socket) {
    this.#socket = socket;
  }

  write(...parts: readonly Uint8Array[]): void {
    const socket = this.#socket;
    if (!socket.writable) return;
    if (!this.#isCorked) {
      this.#isCorked = true;
      socket.cork();
      queueMicrotask(() => {
        this.#isCorked = false;
        socket.uncork();
      });
    }
    for (const part of parts) if (part.length > 0) socket.write(part);
  }
}
