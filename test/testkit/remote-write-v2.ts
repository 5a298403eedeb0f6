/** The same series as a body of remote write 1.0 or 2.0, written with protobufjs from the protocols' schemas. */
import protobuf from "protobufjs";
import type { Histogram } from "../../src/model/histogram.ts";
import { encodeHistogram } from "../../src/wire/histogram.ts";
import { compress } from "./remote-write.ts";

const SCHEMA = `syntax = "proto3";
message Sample { double value = 1; int64 timestamp = 2; int64 start = 3; }
message Label { string name = 1; string value = 2; }
message Exemplar { repeated Label labels = 1; double value = 2; int64 timestamp = 3; }
message Series {
  repeated Label labels = 1; repeated Sample samples = 2; repeated Exemplar exemplars = 3; repeated bytes histograms = 4;
  int64 created = 6;
}
message Metadata { int32 type = 1; string name = 2; string help = 4; string unit = 5; }
message Request { repeated Series series = 1; repeated Metadata metadata = 3; }

message Exemplar2 { repeated uint32 refs = 1; double value = 2; int64 timestamp = 3; }
message Metadata2 { uint32 type = 1; uint32 help = 3; uint32 unit = 4; }
message Series2 {
  repeated uint32 refs = 1; repeated Sample samples = 2; repeated bytes histograms = 3; repeated Exemplar2 exemplars = 4;
  Metadata2 metadata = 5; int64 created = 6;
}
message Request2 { repeated string symbols = 4; repeated Series2 series = 5; }

message RawSeries2 {
  repeated uint32 refs = 1; repeated Sample samples = 2; repeated bytes histograms = 3; repeated bytes exemplars = 4;
  Metadata2 metadata = 5;
}
message RawRequest2 { repeated bytes symbols = 4; repeated RawSeries2 series = 5; }`;

const { root } = protobuf.parse(SCHEMA);

/** Leaves symbols and exemplars as bytes. */
export const rawRequestV2 = root.lookupType("RawRequest2");

export const METRIC_TYPE = { counter: 1, gauge: 2, histogram: 3, summary: 5 } as const;

type LabelSet = Readonly<Record<string, string>>;

export interface SentSeries {
  readonly labels: LabelSet;
  /** Bytes are a histogram's message as it is. */
  readonly samples?: readonly (readonly [timeMs: number, value: number | Histogram | Uint8Array])[];
  readonly exemplars?: readonly { labels: LabelSet; value: number; timestamp: number }[];
  readonly metadata?: { readonly type: number; readonly help: string; readonly unit: string };
  readonly created?: number;
  /** The start timestamp of each sample, as in later revisions of 2.0. */
  readonly starts?: readonly number[];
}

function samplesOf({ samples = [], starts }: SentSeries) {
  return {
    samples: samples.flatMap(([timestamp, value], at) =>
      typeof value === "number" ? { timestamp, value, start: starts?.[at] } : [],
    ),
    histograms: samples.flatMap(([timeMs, value], at) => {
      if (typeof value === "number") return [];
      const message = value instanceof Uint8Array ? value : encodeHistogram(value, timeMs);
      if (starts === undefined) return [message];
      const start = protobuf.Writer.create()
        .uint32(17 << 3)
        .int64(starts[at] ?? 0);
      return [Buffer.concat([message, start.finish()])];
    }),
  };
}

export function messageV1(all: readonly SentSeries[]): Uint8Array {
  const pairs = (labels: LabelSet) =>
    Object.entries(labels).map(([name, value]) => ({ name, value }));
  const series = all.map((one) => ({
    labels: pairs(one.labels),
    exemplars: one.exemplars?.map((exemplar) => ({ ...exemplar, labels: pairs(exemplar.labels) })),
    created: one.created,
    ...samplesOf(one),
  }));
  const metadata = all.flatMap(({ labels, metadata: one }) =>
    one ? { name: labels["__name__"], ...one } : [],
  );
  return root.lookupType("Request").encode({ series, metadata }).finish();
}

/** As an object, for a test to damage. `unused` symbols come first and shift the numbers of the others. */
export function requestV2(all: readonly SentSeries[], unused = 0) {
  const numbers = new Map([["", 0]]);
  const ref = (text: string): number => {
    if (!numbers.has(text)) numbers.set(text, numbers.size);
    return numbers.get(text)!;
  };
  for (let i = 0; i < unused; i++) ref(`unused ${i}`);
  const refs = (labels: LabelSet) => Object.entries(labels).flat().map(ref);
  const series = all.map(({ metadata, ...one }) => ({
    refs: refs(one.labels),
    exemplars: (one.exemplars ?? []).map(({ labels, ...rest }) => ({
      refs: refs(labels),
      ...rest,
    })),
    metadata: metadata && {
      type: metadata.type,
      help: ref(metadata.help),
      unit: ref(metadata.unit),
    },
    created: one.created,
    ...samplesOf(one),
  }));
  return { symbols: [...numbers.keys()], series };
}

export function messageV2(request: object): Uint8Array {
  return root.lookupType("Request2").encode(request).finish();
}

export function bodyV1(...all: readonly SentSeries[]): Buffer {
  return compress(messageV1(all));
}

export function bodyV2(...all: readonly SentSeries[]): Buffer {
  return compress(messageV2(requestV2(all)));
}
