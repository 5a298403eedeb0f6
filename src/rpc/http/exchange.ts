/** Reads one RPC request and writes its response, on node:http. */

import { once } from "node:events";
import type { IncomingMessage, ServerResponse } from "node:http";
import { OpError } from "../../base/errors.ts";
import { freeLargeBytes } from "../../base/free-bytes.ts";
import type { TimeSlicer } from "../../base/time-slicer.ts";
import type { RequestBudget } from "../../base/work.ts";
import { answerFor, type ErrorAnswer } from "../../http/errors.ts";
import { lengthOf } from "../../http/long-body.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import { encodeSeriesSet, frameBlocks, frameSizeBytes } from "../../storage/series-set-frame.ts";
import { encodeListResponse } from "./list-response.ts";
import { encodeFailure } from "./messages.ts";
import { PREAMBLE_HEADER } from "./protocol.ts";
import type { RouteResponse, RpcRoute } from "./rpc-route.ts";

/** Frames up to this size are sent in one piece: copying them costs less than many small writes. */
const ONE_PIECE_BYTES = 64 * 1024;
const JSON_TYPE = "application/json";
const BYTES_TYPE = "application/octet-stream";

/** The request's Content-Length, if known. */
export function announcedBytes(request: IncomingMessage): number | undefined {
  const header = request.headers["content-length"];
  if (header !== undefined) return Number(header);
  return request.method === "GET" && request.headers["transfer-encoding"] === undefined
    ? 0
    : undefined;
}

/** node:http enforces the Content-Length. Undefined: the caller disconnected. */
export function readBody(request: IncomingMessage): Promise<Buffer | undefined> {
  return new Promise((resolve) => {
    const chunks: Buffer[] = [];
    request.on("data", (chunk: Buffer) => chunks.push(chunk));
    request.on("end", () => {
      const only = chunks.length === 1 ? chunks[0] : undefined;
      resolve(only ?? Buffer.concat(chunks));
    });
    // No effect after "end".
    request.on("close", () => resolve(undefined));
    request.on("error", () => resolve(undefined));
  });
}

/** `hold` receives the buffers that stay in memory until the response is sent. */
export async function sendResponse(
  response: ServerResponse,
  result: RouteResponse,
  budget: RequestBudget,
  hold: (parts: readonly ArrayBufferView[]) => void,
): Promise<void> {
  if (result.kind === "done") response.writeHead(204).end();
  else if (result.kind === "json") sendText(response, 200, result.text);
  else if (result.kind === "list") {
    const parts = await budget.run(encodeListResponse(result));
    hold(parts);
    sendParts(response, parts);
  } else if (result.kind === "bytes") {
    hold([result.bytes]);
    sendBytes(response, result.bytes, Buffer.from(result.preamble));
  } else {
    hold(Object.values(result.set).filter((column) => ArrayBuffer.isView(column)));
    await sendSeries(response, result.set, Buffer.from(result.preamble ?? "", "utf8"));
  }
}

/**
 * Counts a response against the memory budget until the returned function is called. `isSent`: no
 * pending write refers to its buffers.
 */
export function holdResponse(
  slicer: TimeSlicer,
  { forTenant, ownsResponse }: RpcRoute,
  tenant: string,
  parts: readonly ArrayBufferView[],
): (isSent: boolean) => void {
  const sizeBytes = parts.reduce((sum, { byteLength }) => sum + byteLength, 0);
  // Only a querier is called for several tenants.
  const release = slicer.hold(tenant, sizeBytes, forTenant === "several" ? "queries" : "peers");
  return (isSent) => {
    if (isSent && ownsResponse === true) freeLargeBytes(parts);
    release();
  };
}

/** The error body for anything thrown, with its status and log level. */
export function failureText(error: unknown): {
  readonly failure: ErrorAnswer;
  readonly text: string;
} {
  const failure = answerFor(error);
  const { message } = failure;
  const text =
    error instanceof OpError
      ? encodeFailure({ code: error.code, message, data: { ...error.data } })
      : encodeFailure({ code: "ingester-bug", message, data: {} });
  return { failure, text };
}

export function sendText(response: ServerResponse, status: number, text: string): void {
  const body = Buffer.from(text, "utf8");
  response.writeHead(status, { "content-type": JSON_TYPE, "content-length": body.length });
  response.end(body);
}

function sendBytes(response: ServerResponse, bytes: Uint8Array, preamble: Buffer): void {
  response.writeHead(200, {
    "content-type": BYTES_TYPE,
    "content-length": preamble.length + bytes.length,
    [PREAMBLE_HEADER]: preamble.length,
  });
  response.write(preamble);
  response.end(bytes);
}

async function sendSeries(
  response: ServerResponse,
  set: EncodedSeriesSet,
  preamble: Buffer,
): Promise<void> {
  const frameBytes = frameSizeBytes(set);
  response.writeHead(200, {
    "content-type": BYTES_TYPE,
    "content-length": preamble.length + frameBytes,
    ...(preamble.length === 0 ? {} : { [PREAMBLE_HEADER]: preamble.length }),
  });
  if (preamble.length > 0) response.write(preamble);
  if (frameBytes <= ONE_PIECE_BYTES) {
    response.end(encodeSeriesSet(set));
    return;
  }
  for (const block of frameBlocks(set)) {
    if (response.destroyed) return;
    if (!response.write(block)) await drained(response);
  }
  response.end();
}

/** Also resolves when the caller disconnects. */
async function drained(response: ServerResponse): Promise<void> {
  const ended = new AbortController();
  const { signal } = ended;
  const settled = [once(response, "drain", { signal }), once(response, "close", { signal })];
  try {
    await Promise.race(settled);
  } finally {
    ended.abort();
    await Promise.allSettled(settled);
  }
}

function sendParts(response: ServerResponse, parts: readonly Buffer[]): void {
  response.writeHead(200, {
    "content-type": "application/json",
    "content-length": lengthOf(parts),
  });
  response.cork();
  for (const part of parts) response.write(part);
  response.end();
}
