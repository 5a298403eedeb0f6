import { Buffer } from "node:buffer";
import { Readable } from "node:stream";
import { afterIo, type Clock } from "../base/clock.ts";

/** Compressed and written at a time. */
const PIECE_BYTES = 256 * 1024;

/**
 * What a handler gives to Fastify for a body that lies in parts. A large one is neither put together nor written in one go: that would hold
 * up the thread, and what compresses it would go on to the end for a client that has gone.
 */
export function bodyOf(parts: readonly Uint8Array[], clock: Clock): Buffer | Readable {
  if (lengthOf(parts) <= PIECE_BYTES) return Buffer.concat(parts);
  return streamOf([...pieces(parts)].reverse(), clock);
}

/** Lets go of each piece as it is read: a response's stream survives until a major GC. */
function streamOf(lastFirst: Buffer[], clock: Clock): Readable {
  return new Readable({
    highWaterMark: PIECE_BYTES,
    read() {
      // A socket whose client keeps up would take piece after piece in one tick.
      afterIo(clock, () => this.push(lastFirst.pop() ?? null));
    },
  });
}

export function lengthOf(parts: readonly Uint8Array[]): number {
  return parts.reduce((sum, { length }) => sum + length, 0);
}

function* pieces(parts: readonly Uint8Array[]): Generator<Buffer> {
  for (const { buffer, byteOffset, length } of parts) {
    for (let at = 0; at < length; at += PIECE_BYTES) {
      yield Buffer.from(buffer, byteOffset + at, Math.min(PIECE_BYTES, length - at));
    }
  }
}
