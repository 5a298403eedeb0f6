import type { IncomingMessage } from "node:http";

export type Socket = IncomingMessage["socket"];

/** So little is sooner copied into one buffer than handed over in parts. */
const COPIED_MAX_BYTES = 4096;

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

  /** Calls back when all that was written so far has been sent, or the connection has ended. */
  afterWrites(done: (isSent: boolean) => void): void {
    const socket = this.#socket;
    if (socket.writable) socket.write("", (error) => done(!error && !socket.destroyed));
    else done(false);
  }

  /** For a message that no other one will follow in this turn. */
  writeNow(...parts: readonly Uint8Array[]): void {
    const sizeBytes = parts.reduce((sum, { length }) => sum + length, 0);
    if (sizeBytes > COPIED_MAX_BYTES) this.write(...parts);
    else if (this.#socket.writable) this.#socket.write(Buffer.concat(parts, sizeBytes));
  }
}
