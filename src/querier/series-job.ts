/** Sorts label sets and encodes the `series` response on a worker thread. No text becomes a string unless it needs escaping. */
import { Buffer } from "node:buffer";
import { ByteWriter } from "../base/byte-writer.ts";
import { copyShort, viewOf } from "../base/data-view.ts";
import type { TextColumn } from "../base/text-column.ts";
import { inSteps, type Work } from "../base/work.ts";
import type { EncodedSeriesSet } from "../storage/encoded-series.ts";
import { sortTexts } from "../tsdb/cut/sort-texts.ts";

export interface SeriesJob {
  readonly kind: "series";
  readonly set: EncodedSeriesSet;
  /** 0 = all. */
  readonly limit: number;
}

const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const COMMA = 0x2c;
const COLON = 0x3a;
const OBJECT_START = 0x7b;
const SHORT_RUN_BYTES = 32;
/** For each series and symbol, in the arrays of a sort. */
const SORT_BYTES = 32;

/** What the job allocates, about: the response, the sort keys and the quoted symbols. */
export function* seriesJobBytes({ set, limit }: SeriesJob): Work<number> {
  const { labels, symbolOffsets, seriesCount } = set;
  let jsonBytes = 3 * labels.length;
  yield* inSteps(labels.length, 65_536, (from, to) => {
    for (let i = from; i < to; i++) jsonBytes += lengthOf(symbolOffsets, labels[i] as number);
  });
  const part = limit > 0 && limit < seriesCount ? limit / seriesCount : 1;
  const sortBytes = labels.byteLength + SORT_BYTES * (seriesCount + symbolOffsets.length);
  return Math.ceil(part * jsonBytes) + sortBytes + 2 * set.symbolBytes.length;
}

/** A JSON array of objects, UTF-8. */
export function runSeriesJob({ set, limit }: SeriesJob): Uint8Array<ArrayBuffer> {
  const order = seriesInOrder(set, ranksOf(set));
  return toJson(set, limit > 0 ? order.subarray(0, limit) : order, quotedSymbols(set));
}

function lengthOf(offsets: Uint32Array, index: number): number {
  return (offsets[index + 1] as number) - (offsets[index] as number);
}

function sorted(bytes: Uint8Array, offsets: Uint32Array): ReturnType<typeof sortTexts> {
  const starts = offsets.subarray(0, -1);
  const lengths = starts.map((_, i) => lengthOf(offsets, i));
  return sortTexts({ buffers: [bytes], bufferOf: new Uint32Array(starts.length), starts, lengths });
}

/** The sort rank of each symbol; equal texts have the same. */
function ranksOf({ symbolBytes, symbolOffsets }: EncodedSeriesSet): Uint32Array {
  const { order, isRepeat } = sorted(symbolBytes, symbolOffsets);
  const ranks = new Uint32Array(order.length);
  for (let i = 0, rank = 0; i < order.length; i++) {
    if (isRepeat[i] === 0) rank = i;
    ranks[order[i] as number] = rank;
  }
  return ranks;
}

/** The order of model/labels.ts, which is the byte order of the big-endian ranks of a series' symbols. */
function seriesInOrder(
  { labels, labelOffsets }: EncodedSeriesSet,
  ranks: Uint32Array,
): Uint32Array {
  const keys = new DataView(new ArrayBuffer(labels.byteLength));
  for (let i = 0; i < labels.length; i++)
    keys.setUint32(4 * i, ranks[labels[i] as number] as number);
  const offsets = labelOffsets.map((label) => 8 * label);
  return sorted(new Uint8Array(keys.buffer), offsets).order;
}

/** Each symbol as JSON, without its quotes. */
function quotedSymbols({ symbolBytes, symbolOffsets }: EncodedSeriesSet): TextColumn {
  if (isPlain(symbolBytes, 0, symbolBytes.length)) {
    return { bytes: symbolBytes, offsets: symbolOffsets };
  }
  const text = Buffer.from(symbolBytes.buffer, symbolBytes.byteOffset, symbolBytes.length);
  const quoted = new ByteWriter();
  const offsets = new Uint32Array(symbolOffsets.length);
  for (let symbol = 1; symbol < offsets.length; symbol++) {
    const [from, to] = [symbolOffsets[symbol - 1] as number, symbolOffsets[symbol] as number];
    quoted.append(
      isPlain(symbolBytes, from, to)
        ? symbolBytes.subarray(from, to)
        : Buffer.from(JSON.stringify(text.toString("utf8", from, to)).slice(1, -1)),
    );
    offsets[symbol] = quoted.length;
  }
  return { bytes: quoted.written, offsets };
}

function isPlain(bytes: Uint8Array, from: number, to: number): boolean {
  for (let i = from; i < to; i++) {
    const byte = bytes[i] as number;
    if (byte < 0x20 || byte > 0x7e || byte === QUOTE || byte === BACKSLASH) return false;
  }
  return true;
}

/** Series are read in stored order and written to their places, because reading them in sorted order misses the cache. */
function toJson(
  set: EncodedSeriesSet,
  order: Uint32Array,
  symbols: TextColumn,
): Uint8Array<ArrayBuffer> {
  const sizes = jsonSizes(set, symbols.offsets);
  // 0: the series is left out.
  const places = new Float64Array(set.seriesCount);
  let end = 1;
  for (let i = 0; i < order.length; i++) {
    const series = order[i] as number;
    places[series] = end;
    end += sizes[series] as number;
  }
  const json = new Uint8Array(Math.max(2, end));
  const writer = new SeriesWriter(set, symbols, json);
  for (let series = 0; series < places.length; series++) {
    const at = places[series] as number;
    if (at > 0) writer.write(series, at);
  }
  json[0] = 0x5b;
  json[json.length - 1] = 0x5d;
  return json;
}

/** Each with the comma that follows it. */
function jsonSizes(
  { labels, labelOffsets, seriesCount }: EncodedSeriesSet,
  offsets: Uint32Array,
): Uint32Array {
  const sizes = new Uint32Array(seriesCount);
  for (let series = 0; series < seriesCount; series++) {
    const end = 2 * (labelOffsets[series + 1] as number);
    let sizeBytes = 2;
    for (let i = 2 * (labelOffsets[series] as number); i < end; i++) {
      sizeBytes += 3 + lengthOf(offsets, labels[i] as number);
    }
    sizes[series] = Math.max(sizeBytes, "{},".length);
  }
  return sizes;
}

/** Neighbours share most of their symbols, so each run of those is copied from the series before. */
class SeriesWriter {
  readonly #set: EncodedSeriesSet;
  readonly #symbols: DataView;
  readonly #offsets: Uint32Array;
  readonly #bytes: Uint8Array;
  readonly #json: DataView;
  readonly #previous = { first: 0, count: 0, at: 0 };

  constructor(set: EncodedSeriesSet, { bytes, offsets }: TextColumn, json: Uint8Array) {
    this.#set = set;
    this.#symbols = viewOf(bytes);
    this.#offsets = offsets;
    this.#bytes = json;
    this.#json = viewOf(json);
  }

  /** Each symbol takes its quotes and the character before them. */
  write(series: number, start: number): void {
    const { labels, labelOffsets } = this.#set;
    const [json, offsets, previous] = [this.#json, this.#offsets, this.#previous];
    const first = 2 * (labelOffsets[series] as number);
    const count = 2 * (labelOffsets[series + 1] as number) - first;
    let at = start;
    let runStart = previous.at;
    let runEnd = runStart;
    for (let i = 0; i < count; i++) {
      const symbol = labels[first + i] as number;
      const other = i < previous.count ? (labels[previous.first + i] as number) : -1;
      const otherBytes = other < 0 ? 0 : 3 + lengthOf(offsets, other);
      if (symbol === other) {
        runEnd += otherBytes;
        continue;
      }
      at = this.#repeat(at, runStart, runEnd);
      runStart = runEnd += otherBytes;
      json.setUint8(at++, i === 0 ? OBJECT_START : i % 2 === 0 ? COMMA : COLON);
      json.setUint8(at++, QUOTE);
      const from = offsets[symbol] as number;
      at = copyShort(json, at, this.#symbols, from, offsets[symbol + 1] as number);
      json.setUint8(at++, QUOTE);
    }
    at = this.#repeat(at, runStart, runEnd);
    if (count === 0) json.setUint8(at++, OBJECT_START);
    json.setUint8(at++, 0x7d);
    json.setUint8(at, COMMA);
    previous.first = first;
    previous.count = count;
    previous.at = start;
  }

  #repeat(at: number, from: number, to: number): number {
    if (to - from <= SHORT_RUN_BYTES) return copyShort(this.#json, at, this.#json, from, to);
    this.#bytes.copyWithin(at, from, to);
    return at + to - from;
  }
}
