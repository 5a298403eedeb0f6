/** The four data point messages of OTLP, decoded into one shape. */
import { type Attribute, checkParts, readAttribute } from "./attributes.ts";
import {
  BYTES,
  FIXED64,
  fieldSet,
  NO_BYTES,
  type ProtoReader,
  type Span,
  VARINT,
} from "./proto-reader.ts";
import type { MetricKind } from "./request.ts";

export interface Exemplar {
  readonly attributes: readonly Attribute[];
  readonly timeMs: number;
  readonly value: number | undefined;
  readonly spanId: Span;
  readonly traceId: Span;
}

/** Bucket i of `counts` has the index `offset + i`. */
export interface Buckets {
  offset: number;
  readonly counts: number[];
}

export interface Quantile {
  readonly quantile: number;
  readonly value: number;
}

export interface DataPoint {
  readonly attributes: Attribute[];
  readonly exemplars: Exemplar[];
  startMs: number;
  timeMs: number;
  /** It has the flag "no recorded value", or Prometheus' staleness marker as its value. */
  isStale: boolean;
  /** The value of a gauge or sum, the sum of a histogram or summary. */
  value: number | undefined;
  /** Of histograms and summaries. */
  readonly distribution: Distribution;
}

export interface Distribution {
  count: number;
  /** Also the buckets of an explicit histogram. */
  readonly positive: Buckets;
  readonly negative: Buckets;
  readonly bounds: number[];
  scale: number;
  zeroCount: number;
  zeroThreshold: number;
  readonly quantiles: Quantile[];
}

/** Field numbers that differ between the messages. */
interface Layout {
  readonly attributes: number;
  readonly exemplars: number;
  readonly flags: number;
  readonly double: number;
  readonly known: number;
}

const NUMBER: Layout = {
  attributes: 7,
  exemplars: 5,
  flags: 8,
  double: 4,
  known: fieldSet(2, 3, 4, 5, 6, 7, 8),
};

const LAYOUTS: Readonly<Record<MetricKind, Layout>> = {
  gauge: NUMBER,
  sum: NUMBER,
  histogram: {
    attributes: 9,
    exemplars: 8,
    flags: 10,
    double: 5,
    known: fieldSet(2, 3, 4, 5, 6, 7, 8, 9, 10),
  },
  exponentialHistogram: {
    attributes: 1,
    exemplars: 11,
    flags: 10,
    double: 5,
    known: fieldSet(1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 14),
  },
  summary: {
    attributes: 7,
    exemplars: Number.NaN,
    flags: 8,
    double: 5,
    known: fieldSet(2, 3, 4, 5, 6, 7, 8),
  },
};

const NO_RECORDED_VALUE = 1;
/** Shared by all number points, which never write to it. */
const NO_DISTRIBUTION = newDistribution();

function newDistribution(): Distribution {
  return {
    count: 0,
    positive: { offset: 0, counts: [] },
    negative: { offset: 0, counts: [] },
    bounds: [],
    scale: 0,
    zeroCount: 0,
    zeroThreshold: 0,
    quantiles: [],
  };
}

export function readDataPoint(reader: ProtoReader, span: Span, kind: MetricKind): DataPoint {
  const layout = LAYOUTS[kind];
  const isNumber = layout === NUMBER;
  const point: DataPoint = {
    attributes: [],
    exemplars: [],
    startMs: 0,
    timeMs: 0,
    isStale: false,
    value: kind === "summary" ? 0 : undefined,
    distribution: isNumber ? NO_DISTRIBUTION : newDistribution(),
  };
  let flags = 0;
  let exemplarParts = 0;
  for (reader.enter(span); reader.hasMore;) {
    const tag = reader.int32();
    if (tag === layout.attributes * 8 + BYTES) point.attributes.push(readAttribute(reader));
    else if (tag === ((2 << 3) | FIXED64)) point.startMs = reader.nanosAsMs();
    else if (tag === ((3 << 3) | FIXED64)) point.timeMs = reader.nanosAsMs();
    else if (tag === layout.double * 8 + FIXED64) {
      point.value = reader.double();
      point.isStale = reader.wasStaleMarker;
    } else if (isNumber && tag === ((6 << 3) | FIXED64)) point.value = reader.sfixed64();
    else if (tag === layout.flags * 8 + VARINT) flags = reader.int32();
    else if (tag === layout.exemplars * 8 + BYTES) {
      const exemplar = readExemplar(reader);
      point.exemplars.push(exemplar);
      exemplarParts += 1 + exemplar.attributes.length;
    } else if (isNumber || !readDistributionField(reader, tag, kind, point.distribution)) {
      reader.skip(tag, layout.known);
    }
    checkParts(
      reader,
      point.attributes.length + exemplarParts + point.distribution.quantiles.length,
    );
  }
  point.isStale ||= (flags & NO_RECORDED_VALUE) !== 0;
  return point;
}

/** False if the tag is not one of its fields. */
function readDistributionField(
  reader: ProtoReader,
  tag: number,
  kind: MetricKind,
  into: Distribution,
): boolean {
  if (tag === ((4 << 3) | FIXED64)) into.count = reader.fixed64();
  else if (kind === "histogram") {
    if (tag === ((6 << 3) | FIXED64)) into.positive.counts.push(reader.fixed64());
    else if (tag === ((7 << 3) | FIXED64)) into.bounds.push(reader.double());
    else if (tag === ((6 << 3) | BYTES)) readPacked(reader, into.positive.counts, "fixed64");
    else if (tag === ((7 << 3) | BYTES)) readPacked(reader, into.bounds, "double");
    else return false;
  } else if (kind === "exponentialHistogram") {
    if (tag === ((6 << 3) | VARINT)) into.scale = reader.sint32();
    else if (tag === ((7 << 3) | FIXED64)) into.zeroCount = reader.fixed64();
    else if (tag === ((14 << 3) | FIXED64)) into.zeroThreshold = reader.double();
    else if (tag === ((8 << 3) | BYTES)) readBuckets(reader, into.positive);
    else if (tag === ((9 << 3) | BYTES)) readBuckets(reader, into.negative);
    else return false;
  } else if (tag === ((6 << 3) | BYTES)) into.quantiles.push(readQuantile(reader));
  else return false;
  return true;
}

function readPacked(
  reader: ProtoReader,
  into: number[],
  type: "fixed64" | "double" | "uint64",
): void {
  const outerEnd = reader.descend();
  if (type === "uint64") while (reader.hasMore) into.push(reader.uint64());
  else if (type === "double") while (reader.hasMore) into.push(reader.double());
  else while (reader.hasMore) into.push(reader.fixed64());
  reader.end = outerEnd;
}

const TWO_FIELDS = fieldSet(1, 2);

function readBuckets(reader: ProtoReader, into: Buckets): void {
  const outerEnd = reader.descend();
  while (reader.hasMore) {
    const tag = reader.int32();
    if (tag === ((1 << 3) | VARINT)) into.offset = reader.sint32();
    else if (tag === ((2 << 3) | VARINT)) into.counts.push(reader.uint64());
    else if (tag === ((2 << 3) | BYTES)) readPacked(reader, into.counts, "uint64");
    else reader.skip(tag, TWO_FIELDS);
  }
  reader.end = outerEnd;
}

function readQuantile(reader: ProtoReader): Quantile {
  const outerEnd = reader.descend();
  const read = { quantile: 0, value: 0 };
  while (reader.hasMore) {
    const tag = reader.int32();
    if (tag === ((1 << 3) | FIXED64)) read.quantile = reader.double();
    else if (tag === ((2 << 3) | FIXED64)) read.value = reader.double();
    else reader.skip(tag, TWO_FIELDS);
  }
  reader.end = outerEnd;
  return read;
}

const EXEMPLAR_FIELDS = fieldSet(2, 3, 4, 5, 6, 7);

function readExemplar(reader: ProtoReader): Exemplar {
  const outerEnd = reader.descend();
  const attributes: Attribute[] = [];
  let [spanId, traceId] = [NO_BYTES, NO_BYTES];
  let timeMs = 0;
  let value: number | undefined;
  while (reader.hasMore) {
    const tag = reader.int32();
    if (tag === ((2 << 3) | FIXED64)) timeMs = reader.nanosAsMs();
    else if (tag === ((3 << 3) | FIXED64)) value = reader.double();
    else if (tag === ((4 << 3) | BYTES)) spanId = reader.span();
    else if (tag === ((5 << 3) | BYTES)) traceId = reader.span();
    else if (tag === ((6 << 3) | FIXED64)) value = reader.sfixed64();
    else if (tag === ((7 << 3) | BYTES)) checkParts(reader, attributes.push(readAttribute(reader)));
    else reader.skip(tag, EXEMPLAR_FIELDS);
  }
  reader.end = outerEnd;
  return { attributes, timeMs, value, spanId, traceId };
}
