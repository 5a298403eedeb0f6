/** An OTLP request in protobuf becomes an uncompressed remote write 1.0 request, by Prometheus' rules (docs/send/opentelemetry.md). */
import { crc32 } from "node:zlib";
import type { OtlpLimits } from "../../model/limits.ts";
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
import { RequestDeltas } from "./deltas/request-deltas.ts";
import { deltaProblem } from "./deltas/totals.ts";
import { explicitProblem, nativeProblem } from "./histograms.ts";
import { CACHE_ENTRIES_MAX, LabelTranslator } from "./labels.ts";
import { metricName, type NameRules, nameRules, unitName } from "./names.ts";
import { type Family, type OldCounters, SeriesWriter } from "./series.ts";
import { joinedRuns, PointTimes, sampleTimes, type TimeSpan } from "./target-times.ts";

export interface Translation {
  readonly body: Buffer;
  /** Points to be converted to cumulative, which `body` lacks. They refer to the request's bytes. */
  readonly deltas: RequestDeltas | undefined;
  /** The resources that have a start time. */
  readonly exports: readonly ResourceExport[];
  /** Data points in `body` and `deltas`, and the samples in `body`. */
  readonly points: number;
  readonly samples: number;
  /** In `body`, no series of a point follows a `target_info` or has its name. */
  readonly endsWithTargets: boolean;
  /** What is not in `body`, with the first example of each reason. */
  readonly omissions: readonly Omission[];
}

/** What one occurrence of a resource has in `body`. */
export interface ResourceExport {
  readonly resourceHash: number;
  readonly span: Span;
  readonly seriesCount: number;
  /** The start times of its points, some more than once. */
  readonly startsMs: readonly number[];
  readonly oldCounters: OldCounters;
}

export interface Omission {
  /** 0 for a warning. */
  points: number;
  readonly text: string;
}

export interface TranslationOptions {
  readonly limits: OtlpLimits;
  /** Points at other times will be rejected, and get no `target_info`. */
  readonly validTimes?: ValidTimes | undefined;
  /** A larger result throws `tooLarge()`: labels are repeated for each series, so it can be many times the request. */
  readonly bytesMax: number;
  readonly tooLarge: () => Error;
  /** For what is kept of resources and delta points. More throws AllowanceExceeded. */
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
const METADATA_TYPES = { unknown: 0, counter: 1, gauge: 2, histogram: 3, summary: 5 } as const;

const TOO_LONG = `is longer than ${ITEM_BYTES_MAX} bytes`;
const DELTA =
  "it has delta temporality, and -distributor.otel-convert-deltas-to-cumulative (otel_convert_deltas_to_cumulative for one tenant) is off. Turn that on, export cumulative metrics (OTEL_EXPORTER_OTLP_METRICS_TEMPORALITY_PREFERENCE=cumulative), or store the deltas as they are with -distributor.otel-native-delta-ingestion";

type Problem = readonly [reason: string, text: string];

interface Source {
  readonly resource: readonly Attribute[];
  readonly scope: Scope;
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
  #startsMs: number[] = [];
  #deltas: RequestDeltas | undefined;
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
    this.#labels = new LabelTranslator(this.#reader, scratch, limits, this.#rules);
    this.#series = new SeriesWriter(this.#reader, this.#out, this.#labels, limits);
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
      deltas: this.#deltas,
      exports: this.#exports,
      points: this.#points,
      samples: this.#series.samples,
      endsWithTargets: this.#endsWithTargets,
      omissions: [...this.#omissions.values()],
    };
  }

  *#resource(span: Span): Generator<void, void> {
    const reader = this.#reader;
    const { attributes, scopes } = readResource(reader, span);
    this.#labels.setResource(attributes ?? []);
    const [start, countBefore] = [this.#out.length, this.#series.seriesCount];
    for (let scopeSpan = scopes.next(); scopeSpan !== undefined; scopeSpan = scopes.next()) {
      const scope = readScope(reader, scopeSpan);
      this.#labels.setScope(scope);
      const isTooLong = attributes === undefined || scope.attributes === undefined;
      const problem: Problem | undefined = isTooLong
        ? ["size", `its resource or scope ${TOO_LONG}`]
        : undefined;
      const source = { resource: attributes ?? [], scope };
      for (let one = scope.metrics.next(); one !== undefined; one = scope.metrics.next()) {
        yield* this.#metric(readMetric(reader, one), source, problem);
        if (this.#isSliceOver(0)) yield;
      }
      if (this.#isSliceOver(MESSAGE_COST_BYTES * (scope.attributes?.length ?? 0))) yield;
    }
    this.#noteExport(attributes ?? [], start, countBefore);
    this.#noteTarget();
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
    const isConverted = metric.temporality === TEMPORALITY.delta && !family.isDelta;
    const problem =
      this.#pointProblem(family, point) ??
      (isConverted ? this.#deltaProblem(family, point) : undefined);
    if (problem !== undefined) {
      this.#omit(metric, 1, problem);
      return;
    }
    for (const { value } of point.exemplars) {
      if (value === undefined) this.#omit(metric, 0, ["exemplar", "an exemplar has no value"]);
    }
    const isTotal = family.kind !== "gauge" && metric.temporality !== TEMPORALITY.delta;
    this.#labels.setStart(isTotal ? point.startMs : 0);
    if (isConverted) {
      this.#deltas ??= new RequestDeltas(this.#reader, this.#labels, this.#options);
      this.#deltas.add(family, point, { span, ...source });
      this.#checkObjects();
    } else {
      this.#series.write(family, point);
      const isNewStart = point.startMs > 0 && point.startMs !== this.#startsMs.at(-1);
      if (isNewStart && !family.isDelta) this.#startsMs.push(point.startMs);
    }
    this.#points++;
    if (this.#isValidTime(point.timeMs)) this.#pointTimes.add(point.timeMs);
  }

  #isValidTime(timeMs: number): boolean {
    const valid = this.#options.validTimes;
    return valid === undefined || (timeMs >= valid.minTimeMs && timeMs <= valid.maxTimeMs);
  }

  /** What the distributor would reject must not enter a total. */
  #deltaProblem({ kind, isCounter }: Family, point: DataPoint): Problem | undefined {
    if (!this.#isValidTime(point.timeMs)) {
      const text = `the data point's time, ${point.timeMs} ms, is too far in the future or the past; check the sender's clock, -validation.create-grace-period and -validation.past-grace-period`;
      return ["delta time", text];
    }
    const text = point.isStale ? undefined : deltaProblem(kind, isCounter, point);
    return text === undefined ? undefined : ["delta value", text];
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

  #pointProblem(family: Family, point: DataPoint): Problem | undefined {
    if (point.timeMs === 0) return ["time", "the data point has no time"];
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
    const isDelta =
      metric.temporality === TEMPORALITY.delta && this.#options.limits.otelNativeDeltaIngestion;
    const [name, unit] = [reader.text(metric.name), reader.text(metric.unit)];
    const help = reader.text(metric.description);
    const key = `${kind} ${isMonotonic} ${isDelta} ${name.length} ${unit.length} ${name}${unit}${help}`;
    const known = this.#families.get(key);
    if (known !== undefined) return known;
    const type = isMonotonic ? "counter" : kind === "gauge" ? "gauge" : "other";
    const family: Family = {
      kind,
      name: metricName({ name, unit, type }, this.#rules),
      isDelta,
      isCounter: !isDelta && kind !== "gauge" && (kind !== "sum" || isMonotonic),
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

  #noteExport(resource: readonly Attribute[], start: number, countBefore: number): void {
    if (this.#startsMs.length === 0) return;
    this.#exports.push({
      resourceHash: resourceHash(resource),
      span: { start, end: this.#out.length },
      seriesCount: this.#series.seriesCount - countBefore,
      startsMs: this.#startsMs,
      oldCounters: this.#series.takeOldCounters(),
    });
    this.#startsMs = [];
    this.#checkObjects();
  }

  #checkObjects(): void {
    const bytes = EXPORT_BYTES * this.#exports.length + (this.#deltas?.heldBytes ?? 0);
    if (bytes > (this.#options.objectBytesMax ?? Infinity)) throw new AllowanceExceeded();
  }

  #noteTarget(): void {
    const spans = this.#pointTimes.takeSpans();
    const key = spans.length === 0 ? undefined : this.#labels.targetInfo()?.toString("latin1");
    if (key === undefined) return;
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

  #omit({ name }: Metric, points: number, [reason, text]: Problem): void {
    const known = this.#omissions.get(reason);
    if (known !== undefined) known.points += points;
    else {
      const shown = this.#reader.text({
        start: name.start,
        end: Math.min(name.end, name.start + 200),
      });
      this.#omissions.set(reason, { points, text: `metric ${JSON.stringify(shown)}: ${text}` });
    }
  }

  #isSliceOver(readBytes: number): boolean {
    this.#readBytes += readBytes + MESSAGE_COST_BYTES;
    const done = this.#readBytes + this.#out.length;
    if (done < this.#sliceEnd) return false;
    this.#sliceEnd = done + this.#options.sliceBytes;
    return true;
  }
}

/** The same for any order of the attributes. */
function resourceHash(attributes: readonly Attribute[]): number {
  let hash = 0;
  for (const { source, start, end } of attributes) hash += crc32(source.subarray(start, end));
  return hash;
}

function metadataType({ kind, isDelta, isCounter }: Family): number {
  if (isDelta) return METADATA_TYPES.unknown;
  if (kind === "summary") return METADATA_TYPES.summary;
  if (kind === "histogram" || kind === "exponentialHistogram") return METADATA_TYPES.histogram;
  return isCounter ? METADATA_TYPES.counter : METADATA_TYPES.gauge;
}
