/** The response of `/federate`: the newest sample of each series, as a scrape. Runs on a worker thread. */
import { Buffer } from "node:buffer";
import { joinBytes } from "../../base/concat-bytes.ts";
import { compareText } from "../../base/text-order.ts";
import type { Histogram } from "../../model/histogram.ts";
import { type Labels, METRIC_NAME } from "../../model/labels.ts";
import { labelOrder } from "../../promql/engine/label-order.ts";
import { type LabelSet, LabelTable } from "../../promql/engine/label-table.ts";
import { SetReader } from "../../promql/engine/set-reader.ts";
import { formatShort } from "../../promql/syntax/go-text.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import { SampleCodec } from "../../tsdb/block/sample-codec.ts";
import { chunksOf } from "../../tsdb/block/series-chunks.ts";
import {
  type Exposition,
  encodeFamily,
  encodeMetric,
  escapedName,
  familyTypeOf,
  sampleText,
  typeLine,
} from "../../wire/exposition.ts";
import { decodeHistogram, STALE_BITS } from "../../wire/histogram.ts";

interface Selected {
  readonly set: EncodedSeriesSet;
  readonly minTimeMs: number;
  readonly maxTimeMs: number;
}

interface Sample {
  readonly timeMs: number;
  readonly value: number | Histogram;
}

/** Without it, a scraper with `honor_labels` would add its own. */
const NO_INSTANCE = { name: "instance", value: "" };

/** A series that several parts select is there once. `onGrowth` is told the bytes and samples so far, and may throw. */
export function exposeNewest(
  parts: readonly Selected[],
  { format, escaping }: Exposition,
  onGrowth: (bytes: number, samples: number) => void,
): Uint8Array<ArrayBuffer> {
  const table = new LabelTable();
  const codec = new SampleCodec();
  /** Encoded samples, by metric name and type. */
  const metrics = new Map<string, Map<number, Uint8Array[]>>();
  let sizeBytes = 0;
  let samples = 0;
  let leftOut = 0;
  for (const [labelSet, part, series] of distinctSeries(parts, table)) {
    const sample = newestOf(codec, part, series);
    const name = escapedName(table.value(labelSet, METRIC_NAME), escaping);
    if (sample === undefined || name === "") continue;
    const { value, timeMs } = sample;
    const labels = exposedLabels(table.toLabels(labelSet), escaping);
    let bytes: Uint8Array;
    if (format === "protobuf") bytes = encodeMetric(labels, value, timeMs);
    else {
      const text = sampleText(name, labels, value, timeMs, formatShort);
      if (text === undefined) {
        leftOut++;
        continue;
      }
      bytes = Buffer.from(text);
    }
    const families = metrics.get(name) ?? new Map<number, Uint8Array[]>();
    const family = families.get(familyTypeOf(value)) ?? [];
    metrics.set(name, families.set(familyTypeOf(value), family));
    family.push(bytes);
    sizeBytes += bytes.length;
    onGrowth(sizeBytes, ++samples);
  }
  const pieces: Uint8Array[] = leftOut === 0 ? [] : [Buffer.from(leftOutComment(leftOut))];
  for (const [name, families] of [...metrics].sort(([a], [b]) => compareText(a, b))) {
    for (const [type, family] of families) {
      if (format === "protobuf") pieces.push(encodeFamily(name, type, family));
      else pieces.push(Buffer.from(typeLine(name, type)), Buffer.concat(family));
    }
  }
  return joinBytes(pieces);
}

function leftOutComment(count: number): string {
  return `# ${count} series of native histograms are left out, because this format has none: put PrometheusProto first in scrape_protocols\n`;
}

/** In the order of their labels. */
function* distinctSeries(
  parts: readonly Selected[],
  table: LabelTable,
): Generator<[LabelSet, Selected, number]> {
  const sets: LabelSet[] = [];
  const partOf: Selected[] = [];
  const indexOf: number[] = [];
  for (const part of parts) {
    const reader = new SetReader(part.set, undefined, part, undefined, table);
    for (let series = 0; series < reader.seriesCount; series++) {
      sets.push(reader.labels(series));
      partOf.push(part);
      indexOf.push(series);
    }
  }
  let last: LabelSet | undefined;
  for (const at of labelOrder(table, sets)) {
    const labels = sets[at] as LabelSet;
    if (labels !== last) yield [labels, partOf[at] as Selected, indexOf[at] as number];
    last = labels;
  }
}

/** Undefined if there is none, or if it is a staleness marker. */
function newestOf(codec: SampleCodec, part: Selected, series: number): Sample | undefined {
  const { times, values, histograms } = codec.decode(chunksOf(part.set, series, part));
  const last = times.length - 1;
  const timeMs = times[last];
  if (timeMs === undefined) return undefined;
  const message = histograms?.bytes.subarray(
    histograms.offsets[last],
    histograms.offsets[last + 1],
  );
  if (message !== undefined && message.length > 0) {
    const { histogram } = decodeHistogram(message);
    return histogram.isStale === true ? undefined : { timeMs, value: histogram };
  }
  const value = values[last] as number;
  const isStale =
    Number.isNaN(value) &&
    new DataView(values.buffer, values.byteOffset).getBigUint64(8 * last, true) === STALE_BITS;
  return isStale ? undefined : { timeMs, value };
}

function exposedLabels(labels: Labels, escaping: Exposition["escaping"]): Labels {
  const exposed = labels
    .filter(({ name }) => name !== METRIC_NAME)
    .map(({ name, value }) => ({ name: escapedName(name, escaping), value }));
  if (!labels.some(({ name }) => name === NO_INSTANCE.name)) exposed.push(NO_INSTANCE);
  return exposed;
}
