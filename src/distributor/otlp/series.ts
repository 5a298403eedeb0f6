/** Writes the TimeSeries messages of one data point. */
import type { OtlpLimits } from "../../model/limits.ts";
import type { DataPoint, Exemplar } from "../../wire/otlp/data-point.ts";
import { FIXED64, type ProtoReader, VARINT } from "../../wire/otlp/proto-reader.ts";
import { type ProtoWriter, varintSize } from "../../wire/otlp/proto-writer.ts";
import type { MetricKind } from "../../wire/otlp/request.ts";
import { writeExemplar } from "./exemplars.ts";
import { writeCustomBuckets, writeExponential } from "./histograms.ts";
import { CACHE_ENTRIES_MAX, type LabelTranslator } from "./labels.ts";
import { boundText } from "./names.ts";

/** The decoder ignores older start times, as it does those of remote write. */
const START_AGE_MAX_MS = 3_600_000;
/** The SDKs' default export interval. An older start may be that of the process, and its zero outside a query's window. */
const RECENT_START_MS = 60_000;
/** Most series are longer than 127 bytes. */
const SERIES_LENGTH_BYTES = 2;
const NO_EXEMPLARS: readonly Exemplar[] = [];
const NO_TIMES: readonly number[] = [];

export interface Family {
  readonly kind: MetricKind;
  readonly name: string;
  /** Its deltas are stored as they are. */
  readonly isDelta: boolean;
  /** It counts from a start time, when it was zero. */
  readonly isCounter: boolean;
  /** Encoded `__name__` labels by suffix, filled as needed. */
  readonly nameLabels: Record<Suffix, Uint8Array | undefined>;
}

/** Series whose start may be too old for a zero that counts. */
export interface OldCounters {
  /** Where each ends in the output. */
  readonly ends: number[];
  /** The start that each has there, or 0. */
  readonly startsMs: number[];
  /** Of their earliest point. */
  timeMs: number;
}

type Suffix = "" | "_sum" | "_count" | "_bucket";
type BoundName = "le" | "quantile";

export type PointLabels = Pick<
  LabelTranslator,
  "encoded" | "writePoint" | "writePointWithout" | "hasBoundName"
>;

export class SeriesWriter {
  /** Floats and histograms written for points. */
  samples = 0;
  /** Series written for points. */
  seriesCount = 0;
  #oldCounters: OldCounters = { ends: [], startsMs: [], timeMs: Infinity };
  readonly #reader: ProtoReader;
  readonly #out: ProtoWriter;
  readonly #labels: PointLabels;
  readonly #limits: OtlpLimits;
  readonly #boundLabels = {
    le: new Map<number, Uint8Array>(),
    quantile: new Map<number, Uint8Array>(),
  };
  /** Where the current point's labels stand in the output, once its first series is written. */
  #labelsStart = -1;
  #labelsEnd = 0;
  #earlierMs = NO_TIMES;

  constructor(reader: ProtoReader, out: ProtoWriter, labels: PointLabels, limits: OtlpLimits) {
    this.#reader = reader;
    this.#out = out;
    this.#labels = labels;
    this.#limits = limits;
  }

  /** Returns those written since the last call. */
  takeOldCounters(): OldCounters {
    const taken = this.#oldCounters;
    this.#oldCounters = { ends: [], startsMs: [], timeMs: Infinity };
    return taken;
  }

  isNative({ kind }: Family): boolean {
    return (
      kind === "exponentialHistogram" ||
      (kind === "histogram" && this.#limits.otelConvertHistogramsToNhcb)
    );
  }

  /** The point's values also get a sample at each of `earlierMs`. */
  write(family: Family, point: DataPoint, earlierMs = NO_TIMES): void {
    this.#labelsStart = -1;
    this.#earlierMs = earlierMs;
    const exemplars =
      point.exemplars.length === 0
        ? NO_EXEMPLARS
        : point.exemplars
            .filter(({ value }) => value !== undefined)
            .sort((a, b) => a.timeMs - b.timeMs);
    if (this.isNative(family)) this.#native(family, point, exemplars);
    else if (family.kind === "histogram") this.#classic(family, point, exemplars);
    else if (family.kind === "summary") this.#summary(family, point);
    else {
      const opened = this.#open(family, point, "");
      this.#sample(point, point.value ?? 0);
      this.#close(opened, family, point, exemplars);
    }
  }

  /** The point's value alone, whatever its kind. */
  writeFloat(family: Family, point: DataPoint): void {
    this.#labelsStart = -1;
    this.#earlierMs = NO_TIMES;
    this.#total(family, point, "", point.value ?? 0);
  }

  writeTargetInfo(labels: Uint8Array, timesMs: Iterable<number>): void {
    const opened = this.#out.open(1, SERIES_LENGTH_BYTES);
    this.#out.raw(TARGET_INFO_LABEL);
    this.#out.raw(labels);
    for (const timeMs of timesMs) writeSample(this.#out, timeMs, 1, false);
    this.#out.close(opened, SERIES_LENGTH_BYTES);
  }

  #native(family: Family, point: DataPoint, exemplars: readonly Exemplar[]): void {
    const opened = this.#open(family, point, "");
    for (const timeMs of this.#earlierMs) this.#histogram(family, { ...point, timeMs });
    this.#histogram(family, point);
    this.#close(opened, family, point, exemplars);
  }

  #histogram(family: Family, point: DataPoint): void {
    const histogram = this.#out.open(4);
    const write = family.kind === "histogram" ? writeCustomBuckets : writeExponential;
    write(this.#out, point, family.isDelta);
    this.#out.close(histogram);
    this.samples++;
  }

  #classic(family: Family, point: DataPoint, exemplars: readonly Exemplar[]): void {
    const { bounds, positive, count } = point.distribution;
    this.#totals(family, point);
    const finite = bounds.at(-1) === Infinity ? bounds.length - 1 : bounds.length;
    const byBucket =
      exemplars.length === 0
        ? undefined
        : Map.groupBy(exemplars, ({ value = 0 }) => bucketOf(value, bounds, finite));
    let cumulative = 0;
    for (let at = 0; at <= finite; at++) {
      cumulative += positive.counts[at] ?? 0;
      const opened = this.#open(family, point, "_bucket", "le");
      this.#out.raw(this.#boundLabel("le", at < finite ? (bounds[at] as number) : Infinity));
      this.#sample(point, at < finite ? cumulative : count);
      this.#close(opened, family, point, byBucket?.get(at) ?? NO_EXEMPLARS);
    }
  }

  #summary(family: Family, point: DataPoint): void {
    this.#totals(family, point);
    for (const { quantile, value } of point.distribution.quantiles) {
      const opened = this.#open(family, point, "", "quantile");
      this.#out.raw(this.#boundLabel("quantile", quantile));
      this.#sample(point, value);
      // No start time: a quantile does not begin at zero.
      this.#end(opened);
    }
  }

  #totals(family: Family, point: DataPoint): void {
    if (point.value !== undefined) this.#total(family, point, "_sum", point.value);
    this.#total(family, point, "_count", point.distribution.count);
  }

  #total(family: Family, point: DataPoint, suffix: Suffix, value: number): void {
    const opened = this.#open(family, point, suffix);
    this.#sample(point, value);
    this.#close(opened, family, point, NO_EXEMPLARS);
  }

  /** The caller adds the label `boundName`, which replaces an attribute of that name. */
  #open(family: Family, point: DataPoint, suffix: Suffix, boundName?: BoundName): number {
    const out = this.#out;
    const opened = out.open(1, SERIES_LENGTH_BYTES);
    family.nameLabels[suffix] ??= this.#labels.encoded(
      "__name__",
      Buffer.from(family.name + suffix),
    );
    out.raw(family.nameLabels[suffix]);
    if (boundName !== undefined && this.#labels.hasBoundName) {
      this.#labels.writePointWithout(out, point.attributes, boundName);
    } else if (this.#labelsStart >= 0) out.repeat(this.#labelsStart, this.#labelsEnd);
    else {
      this.#labelsStart = out.length;
      this.#labels.writePoint(out, point.attributes);
      this.#labelsEnd = out.length;
    }
    return opened;
  }

  #sample(point: DataPoint, value: number): void {
    for (const timeMs of this.#earlierMs) writeSample(this.#out, timeMs, value, false);
    writeSample(this.#out, point.timeMs, value, point.isStale);
    this.samples += 1 + this.#earlierMs.length;
  }

  #close(opened: number, family: Family, point: DataPoint, exemplars: readonly Exemplar[]): void {
    const out = this.#out;
    for (const exemplar of exemplars) writeExemplar(out, this.#reader, exemplar);
    const wantsZero =
      this.#limits.otelCreatedTimestampZeroIngestionEnabled && family.isCounter && !point.isStale;
    const ageMs = wantsZero && point.startMs > 0 ? point.timeMs - point.startMs : 0;
    if (ageMs > 0 && ageMs <= START_AGE_MAX_MS) writeStart(out, point.startMs);
    this.#end(opened);
    if (ageMs <= RECENT_START_MS) return;
    this.#oldCounters.ends.push(out.length);
    this.#oldCounters.startsMs.push(ageMs <= START_AGE_MAX_MS ? point.startMs : 0);
    this.#oldCounters.timeMs = Math.min(this.#oldCounters.timeMs, point.timeMs);
  }

  #end(opened: number): void {
    const out = this.#out;
    const length = out.length;
    out.close(opened, SERIES_LENGTH_BYTES);
    this.seriesCount++;
    // A long series has moved, and its labels with it.
    if (out.length !== length) this.#labelsStart = -1;
  }

  #boundLabel(name: BoundName, bound: number): Uint8Array {
    const known = this.#boundLabels[name];
    let label = known.get(bound);
    if (label === undefined) {
      if (known.size >= CACHE_ENTRIES_MAX) known.clear();
      label = this.#labels.encoded(name, Buffer.from(boundText(bound)));
      known.set(bound, label);
    }
    return label;
  }
}

const TARGET_INFO_LABEL = Buffer.from("\x0a\x17\x0a\x08__name__\x12\x0btarget_info");

export function writeStart(out: ProtoWriter, startMs: number): void {
  out.byte((6 << 3) | VARINT);
  out.varint(startMs);
}

export function writeSample(
  out: ProtoWriter,
  timeMs: number,
  value: number,
  isStale: boolean,
): void {
  out.byte(0x12);
  out.byte(10 + varintSize(timeMs));
  out.byte((1 << 3) | FIXED64);
  if (isStale) out.staleMarker();
  else out.double(value);
  out.byte((2 << 3) | VARINT);
  out.varint(timeMs);
}

/** The first of `count` rising bounds that is not below the value, or `count`. */
function bucketOf(value: number, bounds: readonly number[], count: number): number {
  let [low, high] = [0, count];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (value <= (bounds[middle] as number)) high = middle;
    else low = middle + 1;
  }
  return low;
}
