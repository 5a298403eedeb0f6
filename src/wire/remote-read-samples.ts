/** Decodes a remote read response of the type SAMPLES (remote-read.ts), a series at a time. */
import protobuf from "protobufjs/light.js";
import snappy from "snappyjs";
import { ByteWriter } from "../base/byte-writer.ts";
import type { HistogramColumn } from "../model/histogram.ts";
import type { Label } from "../model/labels.ts";
import { malformedResponse } from "./remote-read.ts";

export interface SampledSeries {
  readonly labels: readonly Label[];
  readonly floats: { readonly times: Float64Array; readonly values: Float64Array };
  readonly histograms: { readonly times: Float64Array; readonly messages: HistogramColumn };
}

const LIST = 0x0a;
const SERIES = { label: 0x0a, sample: 0x12, histogram: 0x22 } as const;
const LABEL = { name: 0x0a, value: 0x12 } as const;
const SAMPLE = { value: 0x09, time: 0x10 } as const;
const HISTOGRAM_TIME = 0x78;
const LITERAL_ONE = Uint8Array.of(0, 1);

/** The series of the first query. `bytesMax` limits the uncompressed size. Throws OpError "corruption". */
export function* decodeSampledResponse(
  compressed: Uint8Array,
  bytesMax: number,
): Generator<SampledSeries> {
  try {
    const [result] = listOf(uncompressWhole(compressed, bytesMax));
    if (result === undefined) throw new RangeError("it has no result");
    for (const series of listOf(result)) yield seriesOf(series);
  } catch (cause) {
    throw malformedResponse(cause);
  }
}

/** snappyjs fills a block that ends early with zeros. An added byte lands at the very end only if none is missing. */
function uncompressWhole(compressed: Uint8Array, bytesMax: number): Uint8Array {
  const reader = protobuf.Reader.create(compressed);
  const length = reader.uint32();
  const head = protobuf.Writer.create()
    .uint32(length + 1)
    .finish();
  const marked = Buffer.concat([head, compressed.subarray(reader.pos), LITERAL_ONE]);
  const bytes = snappy.uncompress(marked, bytesMax);
  if (bytes[length] !== 1) throw new RangeError("it ends early");
  return bytes.subarray(0, length);
}

function* listOf(bytes: Uint8Array): Generator<Uint8Array> {
  for (const reader = protobuf.Reader.create(bytes); reader.pos < reader.len;) {
    const tag = reader.uint32();
    if (tag === LIST) yield reader.bytes();
    else reader.skipType(tag & 7);
  }
}

function seriesOf(bytes: Uint8Array): SampledSeries {
  const reader = protobuf.Reader.create(bytes);
  const labels: Label[] = [];
  const times: number[] = [];
  // As bits, so that stale markers stay what they are.
  const valueWords: number[] = [];
  const histogramTimes: number[] = [];
  const offsets = [0];
  const messages = new ByteWriter(0);
  while (reader.pos < reader.len) {
    const kind = reader.uint32();
    if (kind !== SERIES.label && kind !== SERIES.sample && kind !== SERIES.histogram) {
      reader.skipType(kind & 7);
      continue;
    }
    const end = reader.uint32() + reader.pos;
    const begin = reader.pos;
    const isSample = kind === SERIES.sample;
    let [name, value, timeMs, low, high] = ["", "", 0, 0, 0];
    while (reader.pos < end) {
      const tag = reader.uint32();
      if (isSample && tag === SAMPLE.value) {
        low = reader.fixed32();
        high = reader.fixed32();
      } else if (tag === (isSample ? SAMPLE.time : HISTOGRAM_TIME)) {
        timeMs = protobuf.util.LongBits.from(reader.int64()).toNumber();
      } else if (kind === SERIES.label && tag === LABEL.name) name = reader.stringVerify();
      else if (kind === SERIES.label && tag === LABEL.value) value = reader.stringVerify();
      else reader.skipType(tag & 7);
    }
    if (reader.pos !== end) throw new RangeError("a field is longer than its message");
    if (kind === SERIES.label) labels.push({ name, value });
    else if (isSample) {
      times.push(timeMs);
      valueWords.push(low, high);
    } else {
      histogramTimes.push(timeMs);
      messages.appendPart(bytes, begin, end);
      offsets.push(messages.length);
    }
  }
  return {
    labels,
    floats: {
      times: new Float64Array(times),
      values: new Float64Array(new Uint32Array(valueWords).buffer),
    },
    histograms: {
      times: new Float64Array(histogramTimes),
      messages: { offsets: new Uint32Array(offsets), bytes: messages.written },
    },
  };
}
