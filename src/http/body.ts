/**
 * Request bodies: always the raw bytes, as one Buffer, never more than the route's `bodyLimit`.
 *
 * The announced Content-Length is checked before anything is read; a body without one (chunked) is counted while
 * it arrives and dropped at the first byte too many. In both cases the answer goes out at once, while the client
 * may still be sending: see `lingerAfter`.
 */

import type { IncomingMessage, ServerResponse } from "node:http";
import type { FastifyRequest } from "fastify";
import type { Clock } from "../base/clock.ts";
import { OpError } from "../base/errors.ts";
import type { MemoryBudget } from "../base/memory-budget.ts";

type Done = (error: Error | null, body?: Buffer) => void;

const SMALL_BODY_BYTES = 64 * 1024;
const JOINED_BYTES_MAX = 2 ** 20;

/** Emitted on the request when a client that sent "Expect: 100-continue" may start to send the body. */
export const BODY_WANTED = "muninn-body-wanted";

/** For bodies of any content type. Past the budget a body waits in its socket, which slows its sender down and loses nothing. */
export function readBody(
  request: FastifyRequest,
  budget: MemoryBudget | undefined,
  done: Done,
): void {
  const source = request.raw;
  const limitBytes = request.routeOptions.bodyLimit;
  const announcedBytes = Number(request.headers["content-length"]);
  if (announcedBytes > limitBytes) {
    done(tooLarge(request, limitBytes, announcedBytes));
    return;
  }
  // The server does not say "100 Continue" by itself, so that a refused body never travels.
  if (request.headers.expect !== undefined) source.emit(BODY_WANTED);

  // Joining a large body at its end would hold up the thread. Pages take no memory before they are written.
  const whole =
    announcedBytes > JOINED_BYTES_MAX ? Buffer.allocUnsafeSlow(announcedBytes) : undefined;
  const chunks: Buffer[] = [];
  let sizeBytes = 0;
  let isStopped = false;
  const stop = (error: Error | null, body?: Buffer): void => {
    if (isStopped) return;
    isStopped = true;
    source.off("data", onData);
    source.off("end", onEnd);
    source.off("error", onBroken);
    source.off("close", onBroken);
    done(error, body);
  };
  const onData = (chunk: Buffer): void => {
    sizeBytes += chunk.length;
    if (sizeBytes > limitBytes) return stop(tooLarge(request, limitBytes, undefined));
    if (whole === undefined) chunks.push(chunk);
    else chunk.copy(whole, sizeBytes - chunk.length);
    if (budget === undefined || sizeBytes <= SMALL_BODY_BYTES) return;
    // What has arrived counts, not what was announced: an idle sender must not hold the budget.
    request.bodyMemory ??= budget.open(request.tenant);
    // With half of the budget it is the only large one, and a slow sender leaves the rest to others.
    if (request.bodyMemory.heldBytes() + 2 * chunk.length > budget.limitBytes / 2) return;
    const reserved = request.bodyMemory.reserve((whole === undefined ? 2 : 1) * chunk.length);
    if (reserved === undefined) return;
    source.pause();
    reserved.then(() => source.resume(), stop);
  };
  // Node itself refuses a body that is shorter or longer than its Content-Length.
  const onEnd = (): void => {
    const only = chunks.length === 1 ? chunks[0] : whole?.subarray(0, sizeBytes);
    stop(null, only ?? Buffer.concat(chunks, sizeBytes));
  };
  const onBroken = (): void =>
    stop(new OpError("body-incomplete", "the request body ended early", { sizeBytes }));
  source.on("data", onData);
  source.on("end", onEnd);
  source.on("error", onBroken);
  source.on("close", onBroken);
}

function tooLarge(
  request: FastifyRequest,
  limitBytes: number,
  announcedBytes: number | undefined,
): OpError {
  const { bodyLimitFlag } = request.routeOptions.config;
  const size = announcedBytes === undefined ? "" : ` of ${announcedBytes} bytes`;
  const advice = bodyLimitFlag === undefined ? "" : `; the limit is set by ${bodyLimitFlag}`;
  return new OpError(
    "body-too-large",
    `the request body${size} is larger than the limit of ${limitBytes} bytes${advice}`,
    { limitBytes, announcedBytes },
  );
}

/**
 * Answers a request whose own body is still arriving, and closes the connection. The text goes out whole, then the
 * connection is held, and what still arrives is thrown away, until the client is done or `lingerMs` has passed.
 * Closing at once would make the kernel send a reset, and a reset can destroy the answer before the client has
 * read it (RFC 9112, 9.6). The head must have been written, with its Content-Length.
 */
export function lingerAfter(
  source: IncomingMessage,
  response: ServerResponse,
  { clock, lingerMs }: { readonly clock: Clock; readonly lingerMs: number },
): void {
  if (source.readableEnded || source.destroyed) {
    response.end();
    return;
  }
  const finish = (): void => {
    timer.cancel();
    source.off("end", finish);
    source.off("close", finish);
    source.off("error", finish);
    response.end();
  };
  const timer = clock.after(lingerMs, finish);
  source.on("end", finish);
  source.on("close", finish);
  source.on("error", finish);
  source.resume();
}
