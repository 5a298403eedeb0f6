import { SeriesIdHasher } from "../../src/kernel/host/series-id.ts";
import type { Labels } from "../../src/model/labels.ts";
import type { SeriesBatch } from "../../src/rpc/ingester.ts";

/** Series with samples, as a test writes them down. */
export interface BatchSeries {
  readonly labels: Readonly<Record<string, string>>;
  readonly samples: readonly (readonly [timestampMs: number, value: number])[];
}

/** A batch as a distributor sends it. */
export function seriesBatch(series: readonly BatchSeries[], withLabels: boolean): SeriesBatch {
  const samples = series.flatMap((one) => one.samples);
  const ids = new Uint8Array(series.length * 16);
  const sampleOffsets = new Uint32Array(series.length + 1);
  const labelOffsets = new Uint32Array(series.length + 1);
  const labelBytes: number[] = [];
  for (const [index, one] of series.entries()) {
    const bytes = canonicalLabels(one.labels);
    labelBytes.push(...bytes);
    ids.set(idOf(one.labels), index * 16);
    sampleOffsets[index + 1] = (sampleOffsets[index] as number) + one.samples.length;
    labelOffsets[index + 1] = labelBytes.length;
  }
  return {
    seriesCount: series.length,
    ids,
    sampleOffsets,
    timestampsMs: BigInt64Array.from(samples, ([timestampMs]) => BigInt(timestampMs)),
    values: Float64Array.from(samples, ([, value]) => value),
    ...(withLabels
      ? { labels: { bytes: Uint8Array.from(labelBytes), offsets: labelOffsets } }
      : {}),
  };
}

export function canonicalLabels(labels: Readonly<Record<string, string>>): number[] {
  const bytes: number[] = [];
  for (const name of Object.keys(labels).sort((a, b) =>
    Buffer.compare(Buffer.from(a), Buffer.from(b)),
  )) {
    for (const text of [name, labels[name] as string]) {
      const encoded = new TextEncoder().encode(text);
      let length = encoded.length;
      for (; length >= 128; length >>= 7) bytes.push((length & 127) | 128);
      bytes.push(length, ...encoded);
    }
  }
  return bytes;
}

const hasher = new SeriesIdHasher();

function idOf(labels: Readonly<Record<string, string>>): Uint8Array {
  for (const { name, value } of labelsOf(labels)) {
    for (const bytes of [Buffer.from(name), Buffer.from(value)])
      hasher.text(bytes, 0, bytes.length);
  }
  return new Uint8Array(hasher.take().slice().buffer);
}

export function labelsOf(record: Readonly<Record<string, string>>): Labels {
  return Object.keys(record)
    .sort()
    .map((name) => ({ name, value: record[name] as string }));
}
