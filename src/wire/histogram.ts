/** The `Histogram` message of remote write 1.0 and 2.0 as an object. The write path reads the bytes in the kernel instead. */
import protobuf from "protobufjs/light.js";
import type { BucketSpan, Histogram, ResetHint } from "../model/histogram.ts";

export interface HistogramSample {
  readonly timestampMs: number;
  readonly histogram: Histogram;
}

export const STALE_BITS = 0x7ff0000000000002n;

const messageType = protobuf.Root.fromJSON({
  nested: {
    Histogram: {
      oneofs: {
        count: { oneof: ["countInt", "countFloat"] },
        zeroCount: { oneof: ["zeroCountInt", "zeroCountFloat"] },
      },
      fields: {
        countInt: { type: "uint64", id: 1 },
        countFloat: { type: "double", id: 2 },
        // A double, read as bits to keep the staleness marker.
        sumBits: { type: "fixed64", id: 3 },
        schema: { type: "sint32", id: 4 },
        zeroThreshold: { type: "double", id: 5 },
        zeroCountInt: { type: "uint64", id: 6 },
        zeroCountFloat: { type: "double", id: 7 },
        negativeSpans: { rule: "repeated", type: "BucketSpan", id: 8 },
        negativeDeltas: { rule: "repeated", type: "sint64", id: 9 },
        negativeCounts: { rule: "repeated", type: "double", id: 10 },
        positiveSpans: { rule: "repeated", type: "BucketSpan", id: 11 },
        positiveDeltas: { rule: "repeated", type: "sint64", id: 12 },
        positiveCounts: { rule: "repeated", type: "double", id: 13 },
        resetHint: { type: "int32", id: 14 },
        timestamp: { type: "int64", id: 15 },
        customValues: { rule: "repeated", type: "double", id: 16 },
      },
    },
    BucketSpan: {
      fields: { offset: { type: "sint32", id: 1 }, length: { type: "uint32", id: 2 } },
    },
  },
}).lookupType("Histogram");

interface Message {
  readonly countInt?: bigint;
  readonly countFloat?: number;
  readonly sumBits: bigint;
  readonly schema: number;
  readonly zeroThreshold: number;
  readonly zeroCountInt?: bigint;
  readonly zeroCountFloat?: number;
  readonly negativeSpans: BucketSpan[];
  readonly negativeDeltas: bigint[];
  readonly negativeCounts: number[];
  readonly positiveSpans: BucketSpan[];
  readonly positiveDeltas: bigint[];
  readonly positiveCounts: number[];
  readonly resetHint: ResetHint;
  readonly timestamp: bigint;
  readonly customValues: number[];
}

const scratch = new DataView(new ArrayBuffer(8));

/** Does not validate. */
export function encodeHistogram(histogram: Histogram, timestampMs = 0): Uint8Array {
  const { count, zeroCount, negativeBuckets, positiveBuckets } = histogram;
  const counts = histogram.isFloat
    ? {
        countFloat: count,
        zeroCountFloat: zeroCount,
        negativeCounts: negativeBuckets,
        positiveCounts: positiveBuckets,
      }
    : {
        countInt: count,
        zeroCountInt: zeroCount,
        negativeDeltas: deltasOf(negativeBuckets),
        positiveDeltas: deltasOf(positiveBuckets),
      };
  if (histogram.isStale === true) scratch.setBigUint64(0, STALE_BITS);
  else scratch.setFloat64(0, histogram.sum);
  const message = {
    ...counts,
    sumBits: { high: scratch.getInt32(0), low: scratch.getInt32(4), unsigned: true },
    schema: histogram.schema,
    zeroThreshold: histogram.zeroThreshold,
    negativeSpans: histogram.negativeSpans,
    positiveSpans: histogram.positiveSpans,
    resetHint: histogram.resetHint,
    timestamp: timestampMs,
    customValues: histogram.customValues,
  };
  return messageType.encode(message).finish();
}

/** Throws an Error on malformed bytes. Integer counts above 2^53 are rounded. */
export function decodeHistogram(bytes: Uint8Array): HistogramSample {
  const message = messageType.toObject(messageType.decode(bytes), {
    longs: BigInt,
    arrays: true,
    defaults: true,
  }) as Message;
  const isFloat = typeof message.countFloat === "number";
  scratch.setBigUint64(0, message.sumBits);
  const histogram: Histogram = {
    isFloat,
    resetHint: message.resetHint,
    schema: message.schema,
    zeroThreshold: message.zeroThreshold,
    zeroCount: isFloat ? (message.zeroCountFloat ?? 0) : Number(message.zeroCountInt ?? 0),
    count: message.countFloat ?? Number(message.countInt ?? 0),
    sum: scratch.getFloat64(0),
    ...(message.sumBits === STALE_BITS ? { isStale: true } : {}),
    positiveSpans: message.positiveSpans,
    negativeSpans: message.negativeSpans,
    positiveBuckets: isFloat ? message.positiveCounts : countsOf(message.positiveDeltas),
    negativeBuckets: isFloat ? message.negativeCounts : countsOf(message.negativeDeltas),
    customValues: message.customValues,
  };
  return { timestampMs: Number(message.timestamp), histogram };
}

function deltasOf(counts: readonly number[]): number[] {
  return counts.map((count, i) => count - (counts[i - 1] ?? 0));
}

function countsOf(deltas: readonly bigint[]): number[] {
  let count = 0n;
  return deltas.map((delta) => {
    count += delta;
    return Number(count);
  });
}
