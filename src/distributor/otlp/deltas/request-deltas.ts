/** The delta points of one request, by stream. They are written as series once their totals are known. */
import { hash } from "node:crypto";
import { OpError } from "../../../base/errors.ts";
import type { OtlpLimits } from "../../../model/limits.ts";
import { type Attribute, valueOf } from "../../../wire/otlp/attributes.ts";
import type { DataPoint } from "../../../wire/otlp/data-point.ts";
import { ProtoReader, type Span } from "../../../wire/otlp/proto-reader.ts";
import { ProtoWriter } from "../../../wire/otlp/proto-writer.ts";
import type { Scope } from "../../../wire/otlp/request.ts";
import type { LabelTranslator } from "../labels.ts";
import { type Family, type PointLabels, SeriesWriter } from "../series.ts";
import type { DeltaPoint, DeltaStream, Sample } from "./stream.ts";
import { sumTotal } from "./totals.ts";

export interface RequestStream extends DeltaStream {
  /** Equal for the same labels of a tenant. */
  readonly key: string;
  readonly family: Family;
  readonly points: DeltaPoint[];
  /** Encoded, without the metric name. */
  readonly labels: Uint8Array;
  /** The same without `le`, where there is one. */
  readonly bucketLabels: Uint8Array | undefined;
}

export interface StreamWriter {
  write(stream: RequestStream, samples: readonly Sample[]): void;
  /** One float in its series. Of a classic histogram: in `_sum`, `_count` and the last bucket, since relabelling may keep only one. */
  writeProbe(stream: RequestStream, timeMs: number, value: number): void;
  /** Samples so far that only repeat or estimate a total before a delta. */
  repeatedSamples(): number;
  /** A remote write request. */
  body(): Buffer;
}

interface Options {
  readonly limits: OtlpLimits;
  readonly bytesMax: number;
  readonly tooLarge: () => Error;
}

/** Unlike other points, these are all in memory at once. */
export const HELD_BYTES_MAX = 64 * 2 ** 20;
const POINT_BYTES = 512;
const EXEMPLAR_BYTES = 256;
const ATTRIBUTE_BYTES = 128;
/** Of one request. With more series than fit, each gets fewer repeats. */
const REPEATED_BYTES_MAX = 32 * 2 ** 20;
const FLOAT_BYTES = 18;
const NATIVE_BYTES = 64;

export class RequestDeltas {
  readonly #reader: ProtoReader;
  readonly #labels: LabelTranslator;
  readonly #options: Options;
  readonly #scratch: ProtoWriter;
  readonly #streams = new Map<string, RequestStream>();
  /** By hash of a point: how often it has occurred. */
  readonly #occurrences = new Map<number, number>();
  #source: { readonly scope: Scope; readonly digest: Buffer } | undefined;
  #heldBytes = 0;
  /** An estimate, for one sample in each series. */
  #sampleBytes = 0;

  constructor(reader: ProtoReader, labels: LabelTranslator, options: Options) {
    this.#reader = reader;
    this.#labels = labels;
    this.#options = options;
    this.#scratch = new ProtoWriter(512, options.bytesMax, options.tooLarge);
  }

  /** An estimate. */
  get heldBytes(): number {
    return this.#heldBytes;
  }

  get streams(): RequestStream[] {
    return [...this.#streams.values()];
  }

  /** The label translator must be at the point's resource and scope. */
  add(
    family: Family,
    point: DataPoint,
    origin: { readonly span: Span; readonly resource: readonly Attribute[]; readonly scope: Scope },
  ): void {
    const { span, resource, scope } = origin;
    const labels = this.#written((out) => this.#labels.writePoint(out, point.attributes));
    const { positive, negative } = point.distribution;
    const buckets = positive.counts.length + negative.counts.length;
    this.#heldBytes += POINT_BYTES + labels.length + span.end - span.start + 8 * buckets;
    for (const { attributes } of point.exemplars) {
      this.#heldBytes += EXEMPLAR_BYTES + ATTRIBUTE_BYTES * attributes.length;
    }
    if (this.#heldBytes > HELD_BYTES_MAX) {
      const text = `the request's delta points need more than ${HELD_BYTES_MAX} bytes of memory; send smaller batches`;
      throw new OpError("otlp-too-large", text);
    }
    const identity = JSON.stringify([family.name, this.#formOf(family), sortedLabels(labels)]);
    const key = hash("sha256", identity, "base64");
    let stream = this.#streams.get(key);
    if (stream === undefined) {
      const bucketLabels = this.#labels.hasBoundName
        ? this.#written((out) => this.#labels.writePointWithout(out, point.attributes, "le"))
        : undefined;
      stream = { key, family, points: [], labels, bucketLabels };
      this.#streams.set(key, stream);
      if (family.kind === "sum") this.#sampleBytes += FLOAT_BYTES;
      else if (this.#formOf(family) === "classic") this.#sampleBytes += FLOAT_BYTES * (buckets + 2);
      // A total has more buckets than one delta.
      else this.#sampleBytes += NATIVE_BYTES + 10 * Math.max(buckets, 16);
    }
    // Senders that differ only in attributes that are no labels add to one stream.
    const bytes = [this.#digestOf(resource, scope), Buffer.from(key), this.#reader.slice(span)];
    const own = hash("sha256", Buffer.concat(bytes), "buffer").readUIntLE(0, 6);
    // Equal points in one request are no retry: a processor has removed the attribute in which they differed.
    const earlier = this.#occurrences.get(own) ?? 0;
    this.#occurrences.set(own, earlier + 1);
    stream.points.push({ point: { ...point, attributes: [] }, fingerprint: own + earlier });
  }

  newWriter(): StreamWriter {
    const { limits, bytesMax, tooLarge } = this.#options;
    const out = new ProtoWriter(4096, bytesMax, tooLarge);
    let current: RequestStream;
    const labels: PointLabels = {
      encoded: (name, value) => this.#labels.encoded(name, value),
      writePoint: () => out.raw(current.labels),
      writePointWithout: () => out.raw(current.bucketLabels ?? current.labels),
      get hasBoundName() {
        return current.bucketLabels !== undefined;
      },
    };
    const series = new SeriesWriter(this.#reader, out, labels, limits);
    const pointOf = ({ timeMs, total, isStale = false }: Sample): DataPoint => ({
      ...total,
      attributes: [],
      exemplars: [],
      startMs: 0,
      timeMs,
      isStale,
    });
    const repeatsMax = Math.ceil(REPEATED_BYTES_MAX / this.#sampleBytes);
    let repeatedSamples = 0;
    return {
      write: (stream, samples) => {
        current = stream;
        for (const sample of samples) {
          const { repeats } = sample;
          const exemplars =
            sample === samples.at(-1) ? stream.points.flatMap(({ point }) => point.exemplars) : [];
          const earlierMs = repeats
            ? timesBefore(sample.timeMs, Math.min(repeats, repeatsMax) - 1)
            : undefined;
          const before = series.samples;
          series.write(stream.family, { ...pointOf(sample), exemplars }, earlierMs);
          if (repeats || sample.isEstimate) repeatedSamples += series.samples - before;
        }
      },
      writeProbe: (stream, timeMs, value) => {
        current = stream;
        const point = pointOf({ timeMs, total: sumTotal(value) });
        if (this.#formOf(stream.family) !== "classic") series.writeFloat(stream.family, point);
        else {
          const distribution = { ...point.distribution, count: value };
          series.write(stream.family, { ...point, distribution });
        }
      },
      repeatedSamples: () => repeatedSamples,
      body: () => out.written,
    };
  }

  #formOf({ kind }: Family): string {
    return kind === "histogram" && !this.#options.limits.otelConvertHistogramsToNhcb
      ? "classic"
      : kind;
  }

  #written(write: (out: ProtoWriter) => void): Buffer {
    this.#scratch.length = 0;
    write(this.#scratch);
    return Buffer.from(this.#scratch.written);
  }

  #digestOf(resource: readonly Attribute[], scope: Scope): Buffer {
    if (this.#source?.scope !== scope) {
      const reader = this.#reader;
      const bytes = this.#written((out) => {
        out.field(1, reader.slice(scope.name));
        out.field(1, reader.slice(scope.version));
        for (const one of [...resource, ...(scope.attributes ?? [])]) {
          out.field(2, reader.slice(one.key));
          out.field(3, valueOf(one));
        }
      });
      this.#source = { scope, digest: hash("sha256", bytes, "buffer") };
    }
    return this.#source.digest;
  }
}

function timesBefore(lastMs: number, count: number): number[] {
  return Array.from({ length: count }, (_, at) => lastMs - count + at);
}

/** Neither the order of attributes nor an empty one makes another series. */
function sortedLabels(encoded: Buffer): string[] {
  const reader = new ProtoReader(encoded);
  const labels: string[] = [];
  for (reader.enter({ start: 0, end: encoded.length }); reader.hasMore;) {
    reader.int32();
    const start = reader.position;
    const outerEnd = reader.descend();
    reader.int32();
    reader.span();
    reader.int32();
    const value = reader.span();
    if (value.end > value.start) labels.push(encoded.toString("latin1", start, value.end));
    reader.end = outerEnd;
  }
  return labels.sort();
}
