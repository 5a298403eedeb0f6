/**
 * Remote read, both sides of it: questions, and the chunks of their answers as they lie in heads and blocks, or their samples.
 * https://github.com/prometheus/prometheus/blob/main/prompb/remote.proto
 *
 *     STREAMED_XOR_CHUNKS    frames, each: uvarint length | CRC-32C, big-endian | ChunkedReadResponse
 *     SAMPLES                ReadResponse, as a snappy block
 */

import protobuf from "protobufjs/light.js";
import { OpError } from "../base/errors.ts";
import { finish, type Work } from "../base/work.ts";
import { crc32c } from "../kernel/host/crc32c.ts";
import type { HistogramColumn } from "../model/histogram.ts";
import type { LabelPolicy } from "../model/label-policy.ts";
import type { Label } from "../model/labels.ts";
import { checkMatcherCount } from "../model/matcher-limits.ts";
import type { Matcher } from "../model/matchers.ts";
import type { Exposition } from "./exposition.ts";

export interface ReadQuestion {
  readonly minTimeMs: number;
  readonly maxTimeMs: number;
  readonly matchers: readonly Matcher[];
}

/** A series with many chunks is there several times, one after the other. */
export interface ReadSeries {
  readonly labels: readonly Label[];
  readonly chunks: readonly ReadChunk[];
}

export interface ReadChunk {
  readonly minTimeMs: number;
  readonly maxTimeMs: number;
  /** As in a block. */
  readonly encoding: number;
  readonly data: Uint8Array;
}

export interface ReadRequest {
  readonly questions: readonly ReadQuestion[];
  /** In the order in which the client wants them; empty: SAMPLES. Others than those of RESPONSE_TYPES may be among them. */
  readonly acceptedTypes: readonly number[];
  /** Not of the protocol: asks for the newest sample of each series, as `/federate` serves it. */
  readonly exposition?: Exposition | undefined;
  /** Not of the protocol either. */
  readonly policy?: LabelPolicy | undefined;
  /** Nor is this. It overrides the tenant's replica labels; empty: no deduplication. */
  readonly replicaLabels?: readonly string[] | undefined;
  /** Nor is this. It asks for the parts of OTLP series as they are stored, which another Muninn can import. */
  readonly showsParts?: boolean | undefined;
}

/** A remote read with this URL parameter set to `true` returns OTLP points as they are stored. Other servers ignore it. */
export const PARTS_PARAMETER = "otlp_parts";

export const READ_CONTENT_TYPE = "application/x-streamed-protobuf";

export const RESPONSE_TYPES = { samples: 0, streamedXorChunks: 1 } as const;

/** Prometheus sends one. */
export const READ_QUERIES_MAX = 16;
/** Of a request's fields other than its queries. */
const OTHER_BYTES_MAX = 4096;
const MATCHERS_FIELD_NUMBER = 3;

const MATCH_TYPES = ["=", "!=", "=~", "!~"] as const;

const root = protobuf.Root.fromJSON({
  nested: {
    ReadRequest: {
      fields: {
        queries: { rule: "repeated", type: "Query", id: 1 },
        acceptedResponseTypes: { rule: "repeated", type: "int32", id: 2 },
      },
    },
    Query: {
      fields: {
        minTimeMs: { type: "int64", id: 1 },
        maxTimeMs: { type: "int64", id: 2 },
        matchers: { rule: "repeated", type: "LabelMatcher", id: 3 },
        hints: { type: "ReadHints", id: 4 },
      },
    },
    ReadHints: { fields: { startMs: { type: "int64", id: 3 }, endMs: { type: "int64", id: 4 } } },
    LabelMatcher: {
      fields: {
        type: { type: "int32", id: 1 },
        name: { type: "string", id: 2 },
        value: { type: "string", id: 3 },
      },
    },
    ChunkedReadResponse: {
      fields: {
        series: { rule: "repeated", type: "ChunkedSeries", id: 1 },
        queryIndex: { type: "int64", id: 2 },
      },
    },
    ChunkedSeries: {
      fields: {
        labels: { rule: "repeated", type: "Label", id: 1 },
        chunks: { rule: "repeated", type: "Chunk", id: 2 },
      },
    },
    Label: { fields: { name: { type: "string", id: 1 }, value: { type: "string", id: 2 } } },
    Chunk: {
      fields: {
        minTimeMs: { type: "int64", id: 1 },
        maxTimeMs: { type: "int64", id: 2 },
        encoding: { type: "int32", id: 3 },
        data: { type: "bytes", id: 4 },
      },
    },
  },
});

const requestType = root.lookupType("ReadRequest");
const answerType = root.lookupType("ChunkedReadResponse");
const labelType = root.lookupType("Label");

export function encodeReadRequest(
  questions: ReadQuestion | readonly ReadQuestion[],
  acceptedResponseTypes: readonly number[] = [RESPONSE_TYPES.streamedXorChunks],
): Uint8Array {
  const queries = [questions].flat().map(({ matchers, ...times }) => ({
    ...times,
    matchers: matchers.map(({ type, name, value }) => ({
      type: MATCH_TYPES.indexOf(type),
      name,
      value,
    })),
  }));
  return requestType.encode({ queries, acceptedResponseTypes }).finish();
}

/** Throws OpError "bad-data". */
export function decodeReadRequest(bytes: Uint8Array): ReadRequest {
  try {
    checkCounts(bytes);
    const request = requestType.toObject(requestType.decode(bytes), {
      longs: Number,
      arrays: true,
      defaults: true,
    }) as {
      readonly queries: readonly (Omit<ReadQuestion, "matchers"> & {
        readonly matchers: readonly (Omit<Matcher, "type"> & { readonly type: number })[];
        readonly hints: { readonly startMs: number; readonly endMs: number } | null;
      })[];
      readonly acceptedResponseTypes: readonly number[];
    };
    // A query has the range of the client's whole expression, its hints that of one selector. 0 is unset.
    const questions = request.queries.map(({ minTimeMs, maxTimeMs, matchers, hints }) => ({
      minTimeMs: hints?.startMs || minTimeMs,
      maxTimeMs: hints?.endMs || maxTimeMs,
      matchers: matchers.map(({ type, name, value }) => ({ type: matchTypeOf(type), name, value })),
    }));
    return { questions, acceptedTypes: request.acceptedResponseTypes };
  } catch (cause) {
    if (cause instanceof OpError) throw cause;
    const reason = cause instanceof Error ? cause.message : String(cause);
    throw new OpError("bad-data", `malformed remote read request: ${reason}`, {}, { cause });
  }
}

/** Before decoding, in which two bytes can become an object. */
function checkCounts(bytes: Uint8Array): void {
  const request = protobuf.Reader.create(bytes);
  let [queries, matchers, otherBytes] = [0, 0, bytes.length];
  while (request.pos < request.len) {
    const [from, tag] = [request.pos, request.uint32()];
    if (tag !== FIRST_FIELD) {
      request.skipType(tag & 7);
      continue;
    }
    const query = protobuf.Reader.create(request.bytes());
    otherBytes -= request.pos - from;
    while (query.pos < query.len) {
      const field = query.uint32();
      if (field >>> 3 === MATCHERS_FIELD_NUMBER) checkMatcherCount(++matchers);
      query.skipType(field & 7);
    }
    queries++;
  }
  if (queries > READ_QUERIES_MAX) {
    const message = `too many queries in the remote read request: ${queries} (limit: ${READ_QUERIES_MAX})`;
    throw new OpError("bad-data", message);
  }
  if (otherBytes > OTHER_BYTES_MAX) throw new RangeError("too many response types");
}

function matchTypeOf(type: number): Matcher["type"] {
  const known = MATCH_TYPES[type];
  if (known === undefined) throw new RangeError(`there is no matcher of type ${type}`);
  return known;
}

/** One frame of a stream. `questionIndex`: which question of the request it answers. */
export function encodeReadFrame(series: ReadSeries, questionIndex: number): Uint8Array {
  const message = answerType.encode({ series: [series], queryIndex: questionIndex }).finish();
  const head = protobuf.Writer.create().uint32(message.length).finish();
  const frame = new Uint8Array(head.length + 4 + message.length);
  frame.set(head);
  new DataView(frame.buffer).setUint32(head.length, crc32c(message));
  frame.set(message, head.length + 4);
  return frame;
}

/** Tag of the first field of a message, which is a message or bytes itself. */
const FIRST_FIELD = 0x0a;
/** Of a sample: two bytes before it, nine of its value, at most eleven of its time. */
const SAMPLE_MAX_BYTES = 22;
const HISTOGRAMS_FIELD = 0x22;
const HISTOGRAM_TIME_FIELD = 0x78;

/** A TimeSeries. Values are copied bit by bit, so that staleness markers stay what they are. */
export function encodeTimeSeries(
  labels: readonly Label[],
  times: Float64Array,
  values: Float64Array,
  histograms?: HistogramColumn,
): Uint8Array {
  const writer = protobuf.Writer.create();
  for (const label of labels) writer.uint32(FIRST_FIELD).bytes(labelType.encode(label).finish());
  const isFloat = (i: number): boolean => histograms?.offsets[i] === histograms?.offsets[i + 1];
  for (let i = 0; histograms !== undefined && i < times.length; i++) {
    if (isFloat(i)) continue;
    const message = histograms.bytes.subarray(histograms.offsets[i], histograms.offsets[i + 1]);
    // The last occurrence of a field counts, so the time can be appended.
    const time = protobuf.Writer.create()
      .uint32(HISTOGRAM_TIME_FIELD)
      .int64(times[i] as number)
      .finish();
    writer.uint32(HISTOGRAMS_FIELD).bytes(Buffer.concat([message, time]));
  }
  const head = writer.finish();
  const bytes = new Uint8Array(head.length + times.length * SAMPLE_MAX_BYTES);
  bytes.set(head);
  const valueBytes = new Uint8Array(values.buffer, values.byteOffset, values.byteLength);
  let at = head.length;
  for (let i = 0; i < times.length; i++) {
    if (!isFloat(i)) continue;
    const begin = at;
    bytes[at] = 0x12;
    bytes[at + 2] = 0x09;
    for (let byte = 0; byte < 8; byte++) bytes[at + 3 + byte] = valueBytes[8 * i + byte] as number;
    bytes[at + 11] = 0x10;
    at = putVarint(bytes, at + 12, times[i] as number);
    bytes[begin + 1] = at - begin - 2;
  }
  // The rest is given back.
  return bytes.slice(0, at);
}

/** int64. Gives where the next byte goes. */
function putVarint(bytes: Uint8Array, start: number, value: number): number {
  let at = start;
  let left = value;
  if (value < 0) {
    let bits = BigInt.asUintN(64, BigInt(value));
    for (; bits >= 0x80n; bits >>= 7n) bytes[at++] = Number(bits & 0x7fn) | 0x80;
    left = Number(bits);
  }
  for (; left >= 0x80; left = Math.floor(left / 0x80)) bytes[at++] = (left % 0x80) | 0x80;
  bytes[at++] = left;
  return at;
}

/** A message that has others of one kind only: a QueryResult of TimeSeries, a ReadResponse of QueryResults. */
export function encodeList(messages: readonly Uint8Array[]): Uint8Array {
  const writer = protobuf.Writer.create();
  for (const message of messages) writer.uint32(FIRST_FIELD).bytes(message);
  return writer.finish();
}

/** Throws OpError "corruption". */
export function decodeReadAnswer(bytes: Uint8Array): ReadSeries[] {
  return finish(decodeReadAnswerInSteps(bytes));
}

export function* decodeReadAnswerInSteps(bytes: Uint8Array): Work<ReadSeries[]> {
  const all: ReadSeries[] = [];
  for (let at = 0; at < bytes.length;) {
    const frame = decodeReadFrame(bytes, at);
    if (frame === undefined) throw malformedResponse("a frame ends early");
    for (const series of frame.series) all.push(series);
    at = frame.end;
    yield;
  }
  return all;
}

export interface ReadFrame {
  readonly series: readonly ReadSeries[];
  /** Which question of the request it answers. */
  readonly queryIndex: number;
  /** Where the next frame begins. */
  readonly end: number;
}

/** Undefined: `bytes` end before the frame does. Throws OpError "corruption". */
export function decodeReadFrame(bytes: Uint8Array, begin: number): ReadFrame | undefined {
  // The shortest frame, and the longest length.
  if (bytes.length - begin < 5) return undefined;
  try {
    const reader = protobuf.Reader.create(bytes);
    reader.pos = begin;
    const end = reader.uint32() + reader.pos + 4;
    if (end > bytes.length) return undefined;
    const checksum = new DataView(bytes.buffer, bytes.byteOffset + reader.pos).getUint32(0);
    const frame = bytes.subarray(reader.pos + 4, end);
    if (crc32c(frame) !== checksum) throw new RangeError("a frame has a wrong checksum");
    const { series, queryIndex } = answerType.toObject(answerType.decode(frame), {
      longs: Number,
      arrays: true,
      defaults: true,
    }) as Omit<ReadFrame, "end">;
    return { series, queryIndex, end };
  } catch (cause) {
    throw malformedResponse(cause);
  }
}

export function malformedResponse(cause: unknown): OpError {
  const reason = cause instanceof Error ? cause.message : String(cause);
  return new OpError("corruption", `malformed remote read response: ${reason}`, {}, { cause });
}
