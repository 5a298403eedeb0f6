/** One request of another member and its answer, on node:http's objects. */

import { once } from "node:events";
import type { IncomingMessage, ServerResponse } from "node:http";
import { OpError } from "../../base/errors.ts";
import { freeLargeBytes } from "../../base/free-bytes.ts";
import type { Turns } from "../../base/turns.ts";
import type { Share } from "../../base/work.ts";
import { answerFor, type ErrorAnswer } from "../../http/errors.ts";
import { lengthOf } from "../../http/long-body.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import { encodeSeriesSet, frameBlocks, frameSizeBytes } from "../../storage/series-set-frame.ts";
import { encodeListAnswer } from "./list-answer.ts";
import { encodeFailure } from "./messages.ts";
import { PREAMBLE_HEADER } from "./protocol.ts";
import type { RpcAnswer, RpcRoute } from "./rpc-route.ts";

/** Frames up to this size are sent in one piece: copying them costs less than many small writes. */
const ONE_PIECE_BYTES = 64 * 1024;
const JSON_TYPE = "application/json";
const BYTES_TYPE = "application/octet-stream";

/** Bytes that a request announces; undefined if it does not say. */
export function announcedBytes(request: IncomingMessage): number | undefined {
  const header = request.headers["content-length"];
  if (header !== undefined) return Number(header);
  return request.method === "GET" && request.headers["transfer-encoding"] === undefined
    ? 0
    : undefined;
}

/** The body, which node:http holds to the announced length. Undefined: the caller went away. */
export function readBody(request: IncomingMessage): Promise<Buffer | undefined> {
  return new Promise((resolve) => {
    const chunks: Buffer[] = [];
    request.on("data", (chunk: Buffer) => chunks.push(chunk));
    request.on("end", () => {
      const only = chunks.length === 1 ? chunks[0] : undefined;
      resolve(only ?? Buffer.concat(chunks));
    });
    // After "end" this means nothing.
    request.on("close", () => resolve(undefined));
    request.on("error", () => resolve(undefined));
  });
}

/** `hold` is told what stays in memory while the answer is sent. */
export async function sendAnswer(
  response: ServerResponse,
  answer: RpcAnswer,
  share: Share,
  hold: (parts: readonly ArrayBufferView[]) => void,
): Promise<void> {
  if (answer.kind === "done") response.writeHead(204).end();
  else if (answer.kind === "json") sendText(response, 200, answer.text);
  else if (answer.kind === "list") {
    const parts = await share.run(encodeListAnswer(answer));
    hold(parts);
    sendParts(response, parts);
  } else if (answer.kind === "bytes") {
    hold([answer.bytes]);
    sendBytes(response, answer.bytes, Buffer.from(answer.preamble));
  } else {
    hold(Object.values(answer.set).filter((column) => ArrayBuffer.isView(column)));
    await sendSeries(response, answer.set, Buffer.from(answer.preamble ?? "", "utf8"));
  }
}

/** Counts an answer in the part of the budget that its work used, until the result is called. `isSent`: no write refers to it any more. */
export function holdAnswer(
  turns: Turns,
  { forTenant, ownsAnswer }: RpcRoute,
  tenant: string,
  parts: readonly ArrayBufferView[],
): (isSent: boolean) => void {
  const sizeBytes = parts.reduce((sum, { byteLength }) => sum + byteLength, 0);
  // Only a querier is called for several tenants.
  const release = turns.hold(tenant, sizeBytes, forTenant === "several" ? "queries" : "peers");
  return (isSent) => {
    if (isSent && ownsAnswer === true) freeLargeBytes(parts);
    release();
  };
}

/** What the caller gets for anything that was thrown; also the status and how loudly to log it. */
export function failureText(error: unknown): {
  readonly answer: ErrorAnswer;
  readonly text: string;
} {
  const answer = answerFor(error);
  const { message } = answer;
  const text =
    error instanceof OpError
      ? encodeFailure({ code: error.code, message, data: { ...error.data } })
      : encodeFailure({ code: "ingester-bug", message, data: {} });
  return { answer, text };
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

/** Resolves too when the caller has gone. */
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
