/**
 * The containers of an ExportMetricsServiceRequest, read one at a time:
 *
 *     request → ResourceMetrics → ScopeMetrics → Metric → data points (data-point.ts)
 *
 * Fields may come in any order, so each container is passed twice: for its own fields, then for its children.
 */
import { type Attribute, checkParts, readAttribute } from "./attributes.ts";
import { BYTES, fieldSet, NO_BYTES, type ProtoReader, type Span, VARINT } from "./proto-reader.ts";

/** Of a resource, a scope or a data point, each of which is decoded in one step. */
export const ITEM_BYTES_MAX = 2 ** 20;

/** The occurrences of a repeated message field. Other uses of the reader between two of them do no harm. */
export class Children {
  readonly #reader: ProtoReader;
  readonly #field: number;
  readonly #end: number;
  #position: number;

  constructor(reader: ProtoReader, parent: Span, field: number) {
    this.#reader = reader;
    this.#field = field;
    this.#position = parent.start;
    this.#end = parent.end;
  }

  next(): Span | undefined {
    const reader = this.#reader;
    reader.position = this.#position;
    reader.end = this.#end;
    while (reader.hasMore) {
      const tag = reader.int32();
      if (tag === ((this.#field << 3) | BYTES)) {
        const child = reader.span();
        this.#position = child.end;
        return child;
      }
      reader.skip(tag, this.#field < 32 ? 1 << this.#field : 0);
    }
    return undefined;
  }
}

export function resourcesOf(reader: ProtoReader): Children {
  return new Children(reader, { start: 0, end: reader.bytes.length }, 1);
}

export interface Resource {
  /** Undefined if they exceed ITEM_BYTES_MAX. */
  readonly attributes: readonly Attribute[] | undefined;
  readonly scopes: Children;
}

/** Until OTLP 0.19 the scopes were in this field, with the same layout. */
const INSTRUMENTATION_LIBRARY_METRICS = 1000;

export function readResource(reader: ProtoReader, span: Span): Resource {
  const attributes: Attribute[] = [];
  let sizeBytes = 0;
  let scopesField = INSTRUMENTATION_LIBRARY_METRICS;
  for (reader.enter(span); reader.hasMore;) {
    const tag = reader.int32();
    if (tag === ((1 << 3) | BYTES)) {
      reader.descend();
      sizeBytes += reader.end - reader.position;
      if (sizeBytes > ITEM_BYTES_MAX) reader.position = reader.end;
      while (reader.hasMore) {
        const inner = reader.int32();
        if (inner === ((1 << 3) | BYTES))
          checkParts(reader, attributes.push(readAttribute(reader)));
        else reader.skip(inner, 1 << 1);
      }
      reader.end = span.end;
    } else {
      if (tag >>> 3 === 2) scopesField = 2;
      reader.skip(tag, 1 << 1);
    }
  }
  return {
    attributes: sizeBytes > ITEM_BYTES_MAX ? undefined : attributes,
    scopes: new Children(reader, span, scopesField),
  };
}

export interface Scope {
  readonly name: Span;
  readonly version: Span;
  readonly schemaUrl: Span;
  /** Undefined if they exceed ITEM_BYTES_MAX. */
  readonly attributes: readonly Attribute[] | undefined;
  readonly metrics: Children;
}

const SCOPE_METRICS_FIELDS = fieldSet(1, 3);
const SCOPE_FIELDS = fieldSet(1, 2, 3);

export function readScope(reader: ProtoReader, span: Span): Scope {
  const attributes: Attribute[] = [];
  let [name, version, schemaUrl] = [NO_BYTES, NO_BYTES, NO_BYTES];
  let sizeBytes = 0;
  for (reader.enter(span); reader.hasMore;) {
    const tag = reader.int32();
    if (tag === ((3 << 3) | BYTES)) schemaUrl = reader.span();
    else if (tag === ((1 << 3) | BYTES)) {
      reader.descend();
      sizeBytes += reader.end - reader.position;
      if (sizeBytes > ITEM_BYTES_MAX) reader.position = reader.end;
      while (reader.hasMore) {
        const inner = reader.int32();
        if (inner === ((1 << 3) | BYTES)) name = reader.span();
        else if (inner === ((2 << 3) | BYTES)) version = reader.span();
        else if (inner === ((3 << 3) | BYTES))
          checkParts(reader, attributes.push(readAttribute(reader)));
        else reader.skip(inner, SCOPE_FIELDS);
      }
      reader.end = span.end;
    } else reader.skip(tag, SCOPE_METRICS_FIELDS);
  }
  return {
    name,
    version,
    schemaUrl,
    attributes: sizeBytes > ITEM_BYTES_MAX ? undefined : attributes,
    metrics: new Children(reader, span, 2),
  };
}

export type MetricKind = "gauge" | "sum" | "histogram" | "exponentialHistogram" | "summary";

export const TEMPORALITY = { delta: 1, cumulative: 2 } as const;

export interface Metric {
  readonly name: Span;
  readonly description: Span;
  readonly unit: Span;
  /** Undefined if it has no data of a known kind. */
  readonly kind: MetricKind | undefined;
  /** Undefined for gauges and summaries, which have none. */
  readonly temporality: number | undefined;
  readonly isMonotonic: boolean;
  readonly points: Children;
}

const KIND_OF_TAG: ReadonlyMap<number, MetricKind> = new Map([
  [(5 << 3) | BYTES, "gauge"],
  [(7 << 3) | BYTES, "sum"],
  [(9 << 3) | BYTES, "histogram"],
  [(10 << 3) | BYTES, "exponentialHistogram"],
  [(11 << 3) | BYTES, "summary"],
]);
const METRIC_FIELDS = fieldSet(1, 2, 3, 5, 7, 9, 10, 11);

export function readMetric(reader: ProtoReader, span: Span): Metric {
  let [name, description, unit, data] = [NO_BYTES, NO_BYTES, NO_BYTES, NO_BYTES];
  let kind: MetricKind | undefined;
  for (reader.enter(span); reader.hasMore;) {
    const tag = reader.int32();
    if (tag === ((1 << 3) | BYTES)) name = reader.span();
    else if (tag === ((2 << 3) | BYTES)) description = reader.span();
    else if (tag === ((3 << 3) | BYTES)) unit = reader.span();
    else if (KIND_OF_TAG.has(tag)) {
      kind = KIND_OF_TAG.get(tag);
      data = reader.span();
    } else reader.skip(tag, METRIC_FIELDS);
  }
  let temporality: number | undefined;
  let isMonotonic = false;
  if (kind !== "gauge" && kind !== "summary") {
    temporality = 0;
    for (reader.enter(data); reader.hasMore;) {
      const tag = reader.int32();
      if (tag === ((2 << 3) | VARINT)) temporality = reader.int32();
      else if (tag === ((3 << 3) | VARINT) && kind === "sum") isMonotonic = reader.uint64() !== 0;
      else reader.skip(tag, 1 << 2);
    }
  }
  const points = new Children(reader, data, 1);
  return { name, description, unit, kind, temporality, isMonotonic, points };
}
