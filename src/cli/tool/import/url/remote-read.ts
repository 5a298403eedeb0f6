/**
 * Reads with Prometheus' remote read, as streamed chunks or as samples.
 *
 * A stream has no end marker, and a proxy may turn a broken one into a short one. So each request has a second query, for a series
 * that is known to exist. Its frame comes last, and proves that the first query was answered in full.
 */
import snappy from "snappyjs";
import type { TimeRange } from "../../../../base/time-range.ts";
import {
  decodeReadFrame,
  encodeReadRequest,
  PARTS_PARAMETER,
  READ_CONTENT_TYPE,
  RESPONSE_TYPES,
  type ReadQuestion,
  type ReadSeries,
} from "../../../../wire/remote-read.ts";
import { decodeSampledResponse } from "../../../../wire/remote-read-samples.ts";
import { CommandError } from "../../../command.ts";
import { harmless } from "../../table.ts";
import {
  matchersOf,
  type OnSeries,
  type Protocol,
  type RemoteSeries,
  Unfinished,
} from "./protocol.ts";
import { incomplete, type SourceClient, tooLarge } from "./source-client.ts";

/** Servers end a frame at about 1 MiB. */
export const FRAME_BYTES_MAX = 16 << 20;
/** A response of samples is one block, which is in memory whole. */
export const COMPRESSED_BYTES_MAX = 32 << 20;
export const UNCOMPRESSED_BYTES_MAX = 96 << 20;

const HEADERS = {
  "content-type": "application/x-protobuf",
  "content-encoding": "snappy",
  "x-prometheus-remote-read-version": "0.1.0",
};

export class RemoteRead implements Protocol {
  /** Wide enough for microseconds that were taken for milliseconds. */
  readonly times: TimeRange = { minTimeMs: -(2 ** 52), maxTimeMs: 2 ** 52 };
  readonly #client: SourceClient;
  #sentinel: ReadQuestion | undefined;

  constructor(client: SourceClient) {
    this.#client = client;
  }

  async read(question: ReadQuestion, onSeries: OnSeries): Promise<void> {
    const sentinel = this.#sentinel;
    const questions = sentinel === undefined ? [question] : [question, sentinel];
    const types = [RESPONSE_TYPES.streamedXorChunks, RESPONSE_TYPES.samples];
    const bytes = snappy.compress(encodeReadRequest(questions, types));
    const consume = async (body: AsyncIterable<Uint8Array>, type: string): Promise<void> => {
      if (!type.startsWith(READ_CONTENT_TYPE)) await readSamples(body, type, onSeries);
      else if (sentinel === undefined) this.#sentinel = await sentinelOf(question, body);
      else if (!(await readUntilSentinel(body, onSeries))) {
        // The source may have deleted that series.
        this.#sentinel = undefined;
        throw incomplete("the stream ends early");
      }
    };
    // Otherwise Muninn returns OTLP deltas as plain samples, whose rate would be wrong.
    const search = `?${PARTS_PARAMETER}=true`;
    await this.#client.stream({ method: "POST", headers: HEADERS, bytes }, consume, search);
    if (sentinel === undefined && this.#sentinel !== undefined) await this.read(question, onSeries);
  }
}

async function readUntilSentinel(
  body: AsyncIterable<Uint8Array>,
  onSeries: OnSeries,
): Promise<boolean> {
  let isComplete = false;
  for await (const { series, hasSentinel } of batchesOf(body)) {
    if (!(await onSeries(series))) return true;
    isComplete ||= hasSentinel;
  }
  return isComplete;
}

/** A query for the first chunk of the response. Undefined: it has none. */
async function sentinelOf(
  { matchers }: ReadQuestion,
  body: AsyncIterable<Uint8Array>,
): Promise<ReadQuestion | undefined> {
  for await (const { series } of batchesOf(body)) {
    for (const { labels, chunks } of series) {
      if (chunks[0] === undefined) continue;
      const { minTimeMs, maxTimeMs } = chunks[0];
      const endMs = Math.min(maxTimeMs, minTimeMs + 86_400_000);
      return { minTimeMs, maxTimeMs: endMs, matchers: [...matchers, ...matchersOf(labels)] };
    }
  }
  return undefined;
}

/** The series of the first query, as they arrive. */
async function* batchesOf(
  body: AsyncIterable<Uint8Array>,
): AsyncGenerator<{ readonly series: ReadSeries[]; readonly hasSentinel: boolean }> {
  const rest = new Unfinished();
  for await (const part of body) {
    rest.add(part);
    if (rest.length > FRAME_BYTES_MAX) throw tooLarge("a frame", FRAME_BYTES_MAX);
    const bytes = rest.take();
    const batch = { series: [] as ReadSeries[], hasSentinel: false };
    let at = 0;
    for (let frame = decodeReadFrame(bytes, at); frame; frame = decodeReadFrame(bytes, at)) {
      if (frame.queryIndex === 0) for (const series of frame.series) batch.series.push(series);
      else batch.hasSentinel = true;
      at = frame.end;
    }
    rest.add(bytes.subarray(at));
    yield batch;
  }
  if (rest.length === 0) return;
  // Prometheus and Mimir append the text of an error to the frames.
  const text = rest.take().toString("utf8", 0, 1000).trim();
  throw incomplete(/[\p{Cc}\uFFFD]/u.test(text) ? "a frame ends early" : text);
}

async function readSamples(
  body: AsyncIterable<Uint8Array>,
  type: string,
  onSeries: OnSeries,
): Promise<void> {
  if (/html|json/.test(type)) {
    throw new CommandError(`the response is ${harmless(type)}, not that of remote read`);
  }
  const all = new Unfinished();
  for await (const part of body) {
    all.add(part);
    if (all.length > COMPRESSED_BYTES_MAX) throw tooLarge("the response", COMPRESSED_BYTES_MAX);
  }
  const response = decodeSampledResponse(all.take(), UNCOMPRESSED_BYTES_MAX);
  for (const { labels, floats, histograms } of response) {
    const { times, messages } = histograms;
    const values = new Float64Array(times.length);
    const parts: RemoteSeries[] = [
      { labels, samples: floats },
      { labels, samples: { times, values, histograms: messages } },
    ].filter(({ samples }) => samples.times.length > 0);
    if (!(await onSeries(parts))) return;
  }
}
