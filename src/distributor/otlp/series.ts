/** Writes the TimeSeries messages of one data point. */
import { OTLP_LABEL, OTLP_PART, type OtlpPart } from "../../model/hidden-labels.ts";
import type { OtlpLimits } from "../../model/limits.ts";
import { packTimes } from "../../model/point-times.ts";
import type { DataPoint, Exemplar } from "../../wire/otlp/data-point.ts";
import { FIXED64, type ProtoReader, VARINT } from "../../wire/otlp/proto-reader.ts";
import { type ProtoWriter, varintSize } from "../../wire/otlp/proto-writer.ts";
import type { MetricKind } from "../../wire/otlp/request.ts";
import { writeExemplar } from "./exemplars.ts";
import { writeCustomBuckets, writeExponential } from "./histograms.ts";
import { CACHE_ENTRIES_MAX, type LabelTranslator } from "./labels.ts";
import { boundText } from "./names.ts";
import type { Placement } from "./placement.ts";

/** Most series are longer than 127 bytes. */
const SERIES_LENGTH_BYTES = 2;
const NO_EXEMPLARS: readonly Exemplar[] = [];

export interface Family {
  readonly kind: MetricKind;
  readonly name: string;
  /** Its deltas are stored as gauges, without their starts. */
  readonly isPlainDelta: boolean;
  /** It counts from a start time, when it was zero. */
  readonly isCounter: boolean;
  /** Encoded `__name__` labels by suffix, filled as needed. */
  readonly nameLabels: Record<Suffix, Uint8Array | undefined>;
}

/** It says how the series of one point are stored. */
export interface Storage {
  /** They get this value of the hidden label. */
  readonly part?: OtlpPart | undefined;
  /** Each is followed by its start sample. */
  readonly placement?: Placement | undefined;
  /** Its counters were zero at this time. It is 0 if that is not known. */
  readonly zeroMs: number;
}

/** It is a series of a request, with the numbers of its resource and its point there. */
export interface ListedSeries {
  /** They are encoded. */
  readonly labels: Uint8Array;
  readonly resource: number;
  readonly point: number;
  readonly startMs: number;
  readonly timeMs: number;
  readonly isOldCounter: boolean;
  /** A total only grows from its start on. Any other cumulative value counts as a gauge. */
  readonly kind: "total" | "gauge" | "delta";
  /** A native histogram has its count here. */
  readonly value: number;
}

type Suffix = "" | "_sum" | "_count" | "_bucket";
type BoundName = "le" | "quantile";

export class SeriesWriter {
  /** Series written for points, without start samples. Each has one sample. */
  seriesCount = 0;
  /** If it is set, it gets the value of each series, and its labels as a view that lasts for the call. */
  onSeries: ((labels: Uint8Array, value: number, isQuantile: boolean) => void) | undefined;
  readonly #reader: ProtoReader;
  readonly #out: ProtoWriter;
  readonly #labels: LabelTranslator;
  readonly #partLabels: Partial<Record<OtlpPart, Uint8Array>> = {};
  readonly #limits: OtlpLimits;
  readonly #boundLabels = {
    le: new Map<number, Uint8Array>(),
    quantile: new Map<number, Uint8Array>(),
  };
  /** Where the current point's labels stand in the output, once its first series is written. */
  #labelsStart = -1;
  #labelsEnd = 0;
  /** The labels of the current series end here, before the hidden one. */
  #visibleEnd = 0;
  #storage: Storage = { zeroMs: 0 };

  constructor(reader: ProtoReader, out: ProtoWriter, labels: LabelTranslator, limits: OtlpLimits) {
    this.#reader = reader;
    this.#out = out;
    this.#labels = labels;
    this.#limits = limits;
  }

  isNative({ kind }: Family): boolean {
    return (
      kind === "exponentialHistogram" ||
      (kind === "histogram" && this.#limits.otelConvertHistogramsToNhcb)
    );
  }

  write(family: Family, point: DataPoint, storage: Storage): void {
    this.#labelsStart = -1;
    this.#storage = storage;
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
      this.#sample(opened, point, point.value ?? 0);
      this.#close(opened, exemplars);
    }
  }

  writeTargetInfo(labels: Uint8Array, timesMs: Iterable<number>): void {
    const out = this.#out;
    const opened = out.open(1, SERIES_LENGTH_BYTES);
    out.raw(TARGET_INFO_LABEL);
    out.raw(labels);
    for (const timeMs of timesMs) writeSample(out, timeMs, 1, false);
    out.close(opened, SERIES_LENGTH_BYTES);
  }

  #native(family: Family, point: DataPoint, exemplars: readonly Exemplar[]): void {
    const { part, placement } = this.#storage;
    const opened = this.#open(family, point, "");
    this.#endLabels(opened, point.distribution.count);
    const histogram = this.#out.open(4);
    const write = family.kind === "histogram" ? writeCustomBuckets : writeExponential;
    const stored = placement ? { ...point, timeMs: placement.storedMs } : point;
    // Deltas and the totals of several writers go up and down, and each fall would cut a counter's chunk.
    write(this.#out, stored, family.isPlainDelta || part !== undefined);
    this.#out.close(histogram);
    this.#close(opened, exemplars);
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
      this.#sample(opened, point, at < finite ? cumulative : count);
      this.#close(opened, byBucket?.get(at) ?? NO_EXEMPLARS);
    }
  }

  #summary(family: Family, point: DataPoint): void {
    this.#totals(family, point);
    for (const { quantile, value } of point.distribution.quantiles) {
      const opened = this.#open(family, point, "", "quantile");
      this.#out.raw(this.#boundLabel("quantile", quantile));
      this.#sample(opened, point, value, true);
      // A quantile does not begin at zero.
      this.#close(opened, NO_EXEMPLARS, 0);
    }
  }

  #totals(family: Family, point: DataPoint): void {
    if (point.value !== undefined) this.#total(family, point, "_sum", point.value);
    this.#total(family, point, "_count", point.distribution.count);
  }

  #total(family: Family, point: DataPoint, suffix: Suffix, value: number): void {
    const opened = this.#open(family, point, suffix);
    this.#sample(opened, point, value);
    this.#close(opened, NO_EXEMPLARS);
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

  #endLabels(opened: number, value: number, isQuantile = false): void {
    const { part } = this.#storage;
    this.#visibleEnd = this.#out.length;
    if (part !== undefined) this.#out.raw(this.#partLabel(part));
    this.onSeries?.(this.#out.written.subarray(opened + SERIES_LENGTH_BYTES), value, isQuantile);
  }

  #sample(opened: number, point: DataPoint, value: number, isQuantile = false): void {
    this.#endLabels(opened, value, isQuantile);
    writeSample(this.#out, this.#storage.placement?.storedMs ?? point.timeMs, value, point.isStale);
  }

  #close(opened: number, exemplars: readonly Exemplar[], zeroMs = this.#storage.zeroMs): void {
    const out = this.#out;
    const { placement } = this.#storage;
    for (const exemplar of exemplars) writeExemplar(out, this.#reader, exemplar);
    if (zeroMs > 0 && placement === undefined) {
      out.byte((6 << 3) | VARINT);
      out.varint(zeroMs);
    }
    const length = out.length;
    out.close(opened, SERIES_LENGTH_BYTES);
    this.seriesCount++;
    // A long series has moved, and its labels with it.
    const movedBytes = out.length - length;
    if (movedBytes > 0) this.#labelsStart = -1;
    if (placement === undefined) return;
    const { part, storedMs } = placement;
    const isFromZero = part === OTLP_PART.sharedStarts && zeroMs > 0;
    const times = isFromZero ? { ...placement, isFromZero } : placement;
    const sibling = out.open(1, SERIES_LENGTH_BYTES);
    out.repeat(opened + SERIES_LENGTH_BYTES + movedBytes, this.#visibleEnd + movedBytes);
    out.raw(this.#partLabel(part));
    writeSample(out, storedMs, packTimes(part, storedMs, times), false);
    out.close(sibling, SERIES_LENGTH_BYTES);
  }

  #partLabel(part: OtlpPart): Uint8Array {
    return (this.#partLabels[part] ??= this.#labels.encoded(OTLP_LABEL, Buffer.from(part)));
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

export const TARGET_INFO_LABEL = Buffer.from("\x0a\x17\x0a\x08__name__\x12\x0btarget_info");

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
