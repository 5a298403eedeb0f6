/** An OTLP request in protobuf becomes an uncompressed remote write 1.0 request, by Prometheus' rules (docs/send/opentelemetry.md). */
import { START_AGE_MAX_MS } from "../../kernel/layout/intake-control.ts";
import { OTLP_LABEL, OTLP_PART } from "../../model/hidden-labels.ts";
import type { StartsPart } from "../../model/point-times.ts";
import type { Attribute } from "../../wire/otlp/attributes.ts";
import { type DataPoint, readDataPoint } from "../../wire/otlp/data-point.ts";
import { ProtoReader, type Span, VARINT } from "../../wire/otlp/proto-reader.ts";
import { ProtoWriter } from "../../wire/otlp/proto-writer.ts";
import {
  ITEM_BYTES_MAX,
  type Metric,
  readMetric,
  readResource,
  readScope,
  resourcesOf,
  type Scope,
  TEMPORALITY,
} from "../../wire/otlp/request.ts";
import type { ValidTimes } from "../intake-limits.ts";
import { AllowanceExceeded } from "../push-memory.ts";
import { explicitProblem, nativeProblem } from "./histograms.ts";
import type { DerivedInstance } from "./instance.ts";
import { CACHE_ENTRIES_MAX, LabelTranslator, type TranslationLimits } from "./labels.ts";
import { ListedSeriesSet, type Listing } from "./listing.ts";
import { metricName, type NameRules, nameRules, unitName } from "./names.ts";
import { attributesHash, hasStart, type Placement, Placer, placeTotal } from "./placement.ts";
import { type Family, type ListedSeries, SeriesWriter, TARGET_INFO_LABEL } from "./series.ts";
import { joinedRuns, PointTimes, sampleTimes, type TimeSpan } from "./target-times.ts";

export interface Translation {
  readonly body: Buffer;
  /** The resources that have a start time, or a derived `instance`. */
  readonly exports: readonly ResourceExport[];
  /** It is empty unless the option `lists` is set. */
  readonly listed: readonly ListedSeries[];
  /** Data points in `body`, and their samples. */
  readonly points: number;
  readonly samples: number;
  /** In `body`, no series of a point follows a `target_info` or has its name. */
  readonly endsWithTargets: boolean;
  /** What is not in `body`, with the first example of each reason. */
  readonly omissions: readonly Omission[];
}

/** What one occurrence of a resource has in `body`. */
export interface ResourceExport {
  /** It is the number of this occurrence in the request. */
  readonly resource: number;
  readonly resourceHash: number;
  /** It leaves out deltas, which come and go. */
  readonly seriesCount: number;
  /** The start times of its points, some more than once. */
  readonly startsMs: readonly number[];
  /** Some counter has a start that is probably that of its process. */
  readonly hasOldCounters: boolean;
  /** It is the earliest start of its cumulative sums and distributions, or 0. */
  readonly totalsStartMs: number;
  /** It is the time of its last point. */
  readonly timeMs: number;
  readonly derived: DerivedInstance | undefined;
}

export interface Omission {
  /** 0 if only a part of a point is left out, or nothing. */
  points: number;
  readonly text: string;
  /** Nothing is left out, but results may be wrong. */
  readonly isWarning?: true;
}

export interface TranslationOptions {
  readonly limits: TranslationLimits;
  /** The result lists these series, and its body is of no use. */
  readonly lists?: Listing;
  /** This maps a point's number to the time at which its counters were zero, and overrides its start. The time 0 means no zero. */
  readonly zerosMs?: ReadonlyMap<number, number>;
  /** Points at other times will be rejected, and get no `target_info`. */
  readonly validTimes?: ValidTimes | undefined;
  /** A larger result throws `tooLarge()`: labels are repeated for each series, so it can be many times the request. */
  readonly bytesMax: number;
  readonly tooLarge: () => Error;
  /** This limits the memory for resources and points. A request that needs more throws AllowanceExceeded. */
  readonly objectBytesMax?: number;
  /** The generator yields after about this many bytes, read and written together. */
  readonly sliceBytes: number;
}

/** Throws `otlp-malformed`. */
export function translate(
  request: Buffer,
  options: TranslationOptions,
): Generator<void, Translation> {
  return new Translator(request, options).run();
}

/** Counted for each message, so that many empty ones fill a slice too. */
const MESSAGE_COST_BYTES = 64;
/** Heap of a ResourceExport, without its lists. */
const EXPORT_BYTES = 512;
/** Heap of a point's hash. */
const HASH_BYTES = 64;
/** The SDKs' default export interval. An older start may be that of the process. */
const RECENT_START_MS = 60_000;
/** The scopes of a Collector's receivers have such names. They often give a server's total their own start. */
const RECEIVER_SCOPE = /^otelcol\/|(^|\/)\w*receiver(\/|$)/;
const METADATA_TYPES = { unknown: 0, counter: 1, gauge: 2, histogram: 3, summary: 5 } as const;

const TOO_LONG = `is longer than ${ITEM_BYTES_MAX} bytes`;
const DELTA =
  "it has delta temporality, and -distributor.otel-convert-deltas-to-cumulative (otel_convert_deltas_to_cumulative for one tenant) is off. Turn that on, export cumulative metrics (OTEL_EXPORTER_OTLP_METRICS_TEMPORALITY_PREFERENCE=cumulative), or store the deltas as gauges with -distributor.otel-native-delta-ingestion";

const NO_START =
  "its points have no start time and its resource names no process, so the points of several processes would overwrite each other. Set the resource attribute service.instance.id";
const NOT_MONOTONIC =
  "it is a sum with delta temporality that can fall, so its total is not known, and only its changes are stored. Export it with cumulative temporality";

type Problem = readonly [reason: string, text: string];

interface Source {
  readonly scope: Scope;
  readonly isReceiver: boolean;
  /** It is made at the first point that needs it. */
  readonly placer: () => Placer;
}

class Translator {
  readonly #options: TranslationOptions;
  readonly #rules: NameRules;
  readonly #reader: ProtoReader;
  readonly #out: ProtoWriter;
  readonly #labels: LabelTranslator;
  readonly #series: SeriesWriter;
  readonly #families = new Map<string, Family>();
  readonly #omissions = new Map<string, Omission>();
  /** A resource may occur several times, in any order of time. The keys are its encoded labels. */
  readonly #targets = new Map<string, TimeSpan[]>();
  readonly #pointTimes = new PointTimes();
  readonly #exports: ResourceExport[] = [];
  readonly #listed: ListedSeriesSet;
  #resources = 0;
  #export = newExport();
  #objectBytes = 0;
  #points = 0;
  #endsWithTargets = true;
  #readBytes = 0;
  #sliceEnd: number;

  constructor(request: Buffer, options: TranslationOptions) {
    const { limits, bytesMax, tooLarge, sliceBytes } = options;
    this.#options = options;
    this.#rules = nameRules(limits);
    this.#reader = new ProtoReader(request);
    this.#out = new ProtoWriter(2 * Math.min(request.length, sliceBytes), bytesMax, tooLarge);
    const scratch = new ProtoWriter(512, bytesMax, tooLarge);
    this.#labels = new LabelTranslator(this.#reader, scratch, limits);
    this.#series = new SeriesWriter(this.#reader, this.#out, this.#labels, limits);
    this.#listed = new ListedSeriesSet(options.lists);
    this.#sliceEnd = sliceBytes;
  }

  *run(): Generator<void, Translation> {
    const resources = resourcesOf(this.#reader);
    for (let span = resources.next(); span !== undefined; span = resources.next()) {
      yield* this.#resource(span);
      if (this.#targets.size < CACHE_ENTRIES_MAX) continue;
      this.#writeTargets();
      this.#endsWithTargets = false;
    }
    this.#writeTargets();
    return {
      body: this.#out.written,
      exports: this.#exports,
      listed: this.#listed.series,
      points: this.#points,
      samples: this.#series.seriesCount,
      endsWithTargets: this.#endsWithTargets,
      omissions: [...this.#omissions.values()],
    };
  }

  *#resource(span: Span): Generator<void, void> {
    const reader = this.#reader;
    const { attributes, scopes } = readResource(reader, span);
    this.#labels.setResource(attributes ?? []);
    const resource = { span, attributes: attributes ?? [] };
    let made: Placer | undefined;
    const placer = (): Placer => (made ??= new Placer(reader, resource, this.#labels.namesProcess));
    for (let scopeSpan = scopes.next(); scopeSpan !== undefined; scopeSpan = scopes.next()) {
      const scope = readScope(reader, scopeSpan);
      this.#labels.setScope(scope);
      const isTooLong = attributes === undefined || scope.attributes === undefined;
      const problem: Problem | undefined = isTooLong
        ? ["size", `its resource or scope ${TOO_LONG}`]
        : undefined;
      const isReceiver = !isTooLong && RECEIVER_SCOPE.test(reader.text(scope.name));
      const source = { scope, isReceiver, placer };
      for (let one = scope.metrics.next(); one !== undefined; one = scope.metrics.next()) {
        yield* this.#metric(readMetric(reader, one), source, problem);
        if (this.#isSliceOver(0)) yield;
      }
      if (this.#isSliceOver(MESSAGE_COST_BYTES * (scope.attributes?.length ?? 0))) yield;
    }
    this.#noteExport(resource.attributes);
    this.#noteTarget();
    this.#resources++;
    if (this.#isSliceOver(MESSAGE_COST_BYTES * (attributes?.length ?? 0))) yield;
  }

  *#metric(metric: Metric, source: Source, inherited: Problem | undefined): Generator<void, void> {
    if (metric.kind === undefined) {
      this.#omit(metric, 0, ["kind", "it has no data of a known type"]);
      return;
    }
    const problem = inherited ?? this.#metricProblem(metric);
    const family = problem === undefined ? this.#familyOf(metric, metric.kind) : undefined;
    for (let span = metric.points.next(); span !== undefined; span = metric.points.next()) {
      const sizeBytes = span.end - span.start;
      if (family === undefined) this.#omit(metric, 1, problem as Problem);
      else if (sizeBytes > ITEM_BYTES_MAX)
        this.#omit(metric, 1, ["size", `the data point ${TOO_LONG}`]);
      else this.#point(metric, family, span, source);
      if (this.#isSliceOver(sizeBytes)) yield;
    }
  }

  #point(metric: Metric, family: Family, span: Span, source: Source): void {
    const point = readDataPoint(this.#reader, span, family.kind);
    const isDelta = metric.temporality === TEMPORALITY.delta;
    const problem = this.#pointProblem(family, point, isDelta);
    if (problem !== undefined) {
      this.#omit(metric, 1, problem);
      return;
    }
    for (const { value } of point.exemplars) {
      if (value === undefined) this.#omit(metric, 0, ["exemplar", "an exemplar has no value"]);
    }
    const { lists } = this.#options;
    if (lists !== undefined) this.#list(family, point, isDelta, source);
    else if (isDelta && !family.isPlainDelta) {
      if (family.kind === "sum" && !family.isCounter) this.#warn(metric, NOT_MONOTONIC);
      const placement = this.#place(OTLP_PART.deltaStarts, source, metric, span, point);
      this.#series.write(family, point, { part: OTLP_PART.deltas, placement, zeroMs: 0 });
    } else this.#counted(metric, family, span, point, source);
    this.#points++;
    this.#export.timeMs = point.timeMs;
    if (this.#isValidTime(point.timeMs)) this.#pointTimes.add(point.timeMs);
  }

  /** Writes a gauge or a total. */
  #counted(metric: Metric, family: Family, span: Span, point: DataPoint, source: Source): void {
    const [series, own] = [this.#series, this.#export];
    const ageMs = this.#counterAgeMs(family, point, source);
    const givenMs = this.#options.zerosMs?.get(this.#points);
    const zeroMs = givenMs ?? (ageMs <= START_AGE_MAX_MS ? point.startMs : 0);
    const part = OTLP_PART.shared;
    let countBefore = series.seriesCount;
    if (!this.#labels.isShared || family.isPlainDelta) {
      series.write(family, point, { zeroMs: zeroMs < point.timeMs ? zeroMs : 0 });
    } else if (!hasStart(point)) {
      if (!this.#labels.namesProcess) this.#warn(metric, NO_START);
      series.write(family, point, { part, zeroMs: 0 });
    } else if (family.kind === "gauge") {
      const placement = this.#place(OTLP_PART.sharedStarts, source, metric, span, point);
      series.write(family, point, { part, placement, zeroMs: 0 });
    } else {
      // A start sample can only say that a total was zero at its start, so a later zero is a point of its own.
      const zero = givenMs ? zeroOf(point, givenMs) : undefined;
      if (zero)
        series.write(family, zero, { part, placement: placeTotal(this.#reader, zero), zeroMs: 0 });
      countBefore = series.seriesCount;
      series.write(family, point, {
        part,
        placement: placeTotal(this.#reader, point),
        zeroMs: zero ? 0 : zeroMs,
      });
    }
    own.seriesCount += series.seriesCount - countBefore;
    own.hasOldCounters ||= ageMs > RECENT_START_MS;
    if (family.kind !== "gauge" && !family.isPlainDelta && hasStart(point))
      own.totalsStartMs = Math.min(own.totalsStartMs || Infinity, point.startMs);
    const isNewStart = point.startMs > 0 && point.startMs !== own.startsMs.at(-1);
    if (isNewStart && !family.isPlainDelta) own.startsMs.push(point.startMs);
  }

  #place(
    part: StartsPart,
    source: Source,
    metric: Metric,
    span: Span,
    point: DataPoint,
  ): Placement {
    const placer = source.placer();
    this.#checkObjects(HASH_BYTES * placer.pointCount);
    return placer.place(part, source.scope, metric, span, point);
  }

  /** Returns NaN unless the point is a total that counts from zero at its start. */
  #counterAgeMs(family: Family, point: DataPoint, { isReceiver }: Source): number {
    const wantsZero = this.#options.limits.otelCreatedTimestampZeroIngestionEnabled;
    const mayGetZero = wantsZero && family.isCounter && !isReceiver && !point.isStale;
    return mayGetZero && hasStart(point) ? point.timeMs - point.startMs : Number.NaN;
  }

  #list(family: Family, point: DataPoint, isDelta: boolean, source: Source): void {
    const { lists } = this.#options;
    if (lists === "counted" && isDelta && !family.isPlainDelta) return;
    const isOldCounter = this.#counterAgeMs(family, point, source) > RECENT_START_MS;
    const { startMs, timeMs } = point;
    this.#series.onSeries = (labels, value, isQuantile) => {
      const isTotal = family.isCounter && !isQuantile && !point.isStale;
      const kind = isDelta ? "delta" : isTotal ? "total" : "gauge";
      this.#addListed({ labels, point: this.#points, startMs, timeMs, isOldCounter, kind, value });
    };
    const isShared = this.#labels.isShared && !isDelta;
    this.#series.write(family, point, { part: isShared ? OTLP_PART.shared : undefined, zeroMs: 0 });
    this.#out.length = 0;
  }

  #addListed(series: Omit<ListedSeries, "resource">): void {
    this.#objectBytes += this.#listed.add({ ...series, resource: this.#resources });
    this.#checkObjects();
  }

  #isValidTime(timeMs: number): boolean {
    const valid = this.#options.validTimes;
    return valid === undefined || (timeMs >= valid.minTimeMs && timeMs <= valid.maxTimeMs);
  }

  #metricProblem({ name, unit, description, temporality }: Metric): Problem | undefined {
    const textBytes =
      name.end - name.start + unit.end - unit.start + description.end - description.start;
    if (textBytes > ITEM_BYTES_MAX) return ["size", `its name, unit or description ${TOO_LONG}`];
    this.#readBytes += textBytes;
    if (name.end === name.start) return ["name", "it has no name"];
    if (temporality === undefined || temporality === TEMPORALITY.cumulative) return undefined;
    if (temporality !== TEMPORALITY.delta)
      return ["temporality", "its aggregation temporality is not set"];
    const { otelConvertDeltasToCumulative, otelNativeDeltaIngestion } = this.#options.limits;
    return otelConvertDeltasToCumulative || otelNativeDeltaIngestion ? undefined : ["delta", DELTA];
  }

  #pointProblem(family: Family, point: DataPoint, isDelta: boolean): Problem | undefined {
    if (point.timeMs === 0) return ["time", "the data point has no time"];
    const isInPart = !family.isPlainDelta && (isDelta || this.#labels.isShared);
    if (!this.#labels.setPoint(point.attributes, isInPart))
      return [
        "hidden",
        `an attribute becomes the label ${OTLP_LABEL}, which is reserved; rename it`,
      ];
    if (family.kind === "gauge" || family.kind === "sum") {
      return point.value === undefined && !point.isStale
        ? ["value", "the data point has no value"]
        : undefined;
    }
    const text =
      (family.kind === "histogram" ? explicitProblem(point) : undefined) ??
      (this.#series.isNative(family) ? nativeProblem(point) : undefined);
    return text === undefined ? undefined : [family.kind, text];
  }

  /** Writes its metadata when it is new in this request. */
  #familyOf(metric: Metric, kind: Family["kind"]): Family {
    const reader = this.#reader;
    const { isMonotonic } = metric;
    const isPlainDelta =
      metric.temporality === TEMPORALITY.delta && this.#options.limits.otelNativeDeltaIngestion;
    const [name, unit] = [reader.text(metric.name), reader.text(metric.unit)];
    const help = reader.text(metric.description);
    const key = `${kind} ${isMonotonic} ${isPlainDelta} ${name.length} ${unit.length} ${name}${unit}${help}`;
    const known = this.#families.get(key);
    if (known !== undefined) return known;
    const type = isMonotonic ? "counter" : kind === "gauge" ? "gauge" : "other";
    const family: Family = {
      kind,
      name: metricName({ name, unit, type }, this.#rules),
      isPlainDelta,
      isCounter: !isPlainDelta && kind !== "gauge" && (kind !== "sum" || isMonotonic),
      nameLabels: { "": undefined, _sum: undefined, _count: undefined, _bucket: undefined },
    };
    if (this.#families.size >= CACHE_ENTRIES_MAX) this.#families.clear();
    this.#families.set(key, family);
    const out = this.#out;
    const opened = out.open(3);
    out.byte((1 << 3) | VARINT);
    out.byte(metadataType(family));
    out.field(2, Buffer.from(family.name));
    if (family.name === "target_info") this.#endsWithTargets = false;
    out.field(4, reader.bytes, metric.description.start, metric.description.end);
    out.field(5, Buffer.from(unitName(unit)));
    out.close(opened);
    return family;
  }

  #noteExport(attributes: readonly Attribute[]): void {
    const [own, { derived }] = [this.#export, this.#labels];
    this.#export = newExport();
    if (own.startsMs.length === 0 && (derived === undefined || own.timeMs === 0)) return;
    const resourceHash = attributesHash(attributes);
    this.#exports.push({ ...own, resource: this.#resources, resourceHash, derived });
    this.#objectBytes += EXPORT_BYTES;
    this.#checkObjects();
  }

  #checkObjects(moreBytes = 0): void {
    if (this.#objectBytes + moreBytes > (this.#options.objectBytesMax ?? Infinity))
      throw new AllowanceExceeded();
  }

  #noteTarget(): void {
    const spans = this.#pointTimes.takeSpans();
    const labels = spans.length === 0 ? undefined : this.#labels.targetInfo();
    if (labels === undefined) return;
    if (typeof this.#options.lists === "object") {
      const info = { point: -1, startMs: 0, timeMs: spans[0]?.fromMs ?? 0, isOldCounter: false };
      const named = Buffer.concat([TARGET_INFO_LABEL, labels]);
      this.#addListed({ ...info, labels: named, kind: "gauge", value: 1 });
    }
    const key = labels.toString("latin1");
    const known = this.#targets.get(key);
    if (known === undefined) this.#targets.set(key, spans);
    else for (const span of spans) known.push(span);
  }

  #writeTargets(): void {
    for (const [key, spans] of this.#targets) {
      const labels = Buffer.from(key, "latin1");
      for (const run of joinedRuns(spans)) this.#series.writeTargetInfo(labels, sampleTimes(run));
    }
    this.#targets.clear();
  }

  #omit(metric: Metric, points: number, [reason, text]: Problem): void {
    const known = this.#omissions.get(reason);
    if (known !== undefined) known.points += points;
    else this.#omissions.set(reason, { points, text: this.#about(metric, text) });
  }

  #warn(metric: Metric, text: string): void {
    if (!this.#omissions.has(text))
      this.#omissions.set(text, { points: 0, text: this.#about(metric, text), isWarning: true });
  }

  #about({ name: { start, end } }: Metric, text: string): string {
    const shown = this.#reader.text({ start, end: Math.min(end, start + 200) });
    return `metric ${JSON.stringify(shown)}: ${text}`;
  }

  #isSliceOver(readBytes: number): boolean {
    this.#readBytes += readBytes + MESSAGE_COST_BYTES;
    const done = this.#readBytes + this.#out.length;
    if (done < this.#sliceEnd) return false;
    this.#sliceEnd = done + this.#options.sliceBytes;
    return true;
  }
}

function newExport(): {
  seriesCount: number;
  startsMs: number[];
  hasOldCounters: boolean;
  totalsStartMs: number;
  timeMs: number;
} {
  return { seriesCount: 0, startsMs: [], hasOldCounters: false, totalsStartMs: 0, timeMs: 0 };
}

/** It has the point's buckets, with nothing in them. */
function zeroOf(point: DataPoint, timeMs: number): DataPoint {
  const { offset, counts } = point.distribution.positive;
  const positive = { offset, counts: counts.map(() => 0) };
  const empty = { count: 0, zeroCount: 0, negative: { offset: 0, counts: [] }, quantiles: [] };
  const distribution = { ...point.distribution, ...empty, positive };
  const value = point.value === undefined ? undefined : 0;
  return { ...point, timeMs, value, distribution, exemplars: [] };
}

function metadataType({ kind, isPlainDelta, isCounter }: Family): number {
  if (isPlainDelta) return METADATA_TYPES.unknown;
  if (kind === "summary") return METADATA_TYPES.summary;
  if (kind === "histogram" || kind === "exponentialHistogram") return METADATA_TYPES.histogram;
  return isCounter ? METADATA_TYPES.counter : METADATA_TYPES.gauge;
}
