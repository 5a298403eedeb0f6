import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import protobuf from "protobufjs";
import snappy from "snappyjs";
import { type ReadPart, runReadJob } from "../../src/querier/remote-read/read-job.ts";
import { mergeSeriesSets } from "../../src/storage/merge.ts";
import { decodeHistogram } from "../../src/wire/histogram.ts";
import { decodeReadAnswer } from "../../src/wire/remote-read.ts";
import { histogram, type MixedSample } from "../testkit/histograms.ts";
import {
  assertHintsHold,
  meanings,
  mixedChunks,
  mixedSeries,
  replica,
  samplesOfChunk,
  withoutGaps,
} from "../testkit/mixed-series.ts";
import { seriesSet } from "../testkit/series-set.ts";

const ReadResponse = protobuf
  .parse(
    `syntax = "proto3";
    message ReadResponse { repeated QueryResult results = 1; }
    message QueryResult { repeated TimeSeries timeseries = 1; }
    message TimeSeries { repeated Sample samples = 2; repeated bytes histograms = 4; }
    message Sample { double value = 1; int64 timestamp = 2; }`,
  )
  .root.lookupType("ReadResponse");

interface TimeSeries {
  readonly samples: { value: number; timestamp: number }[];
  readonly histograms: Uint8Array[];
}

function read(format: "samples" | "chunks", part: ReadPart): MixedSample[] {
  const answer = runReadJob({ kind: "remote-read", format, parts: [part], samplesMax: 1e6 });
  assert.ok(answer.ok, JSON.stringify(answer));
  if (format === "chunks") {
    const chunks = decodeReadAnswer(answer.bytes).flatMap((series) => series.chunks);
    return chunks.flatMap(({ encoding, data }) => samplesOfChunk(encoding, data));
  }
  const { results } = ReadResponse.toObject(ReadResponse.decode(snappy.uncompress(answer.bytes)), {
    longs: Number,
    arrays: true,
    defaults: true,
  }) as { results: { timeseries: TimeSeries[] }[] };
  const { samples = [], histograms = [] } = results[0]?.timeseries[0] ?? {};
  return [
    ...samples.map(({ timestamp, value }) => [timestamp, value] as const),
    ...histograms.map(decodeHistogram).map((one) => [one.timestampMs, one.histogram] as const),
  ].sort(([a], [b]) => a - b);
}

function setOf(samples: readonly MixedSample[], samplesMax = 120) {
  return seriesSet([{ labels: { a: "b" }, chunks: mixedChunks(samples, samplesMax) }]);
}

test("both formats give the floats and histograms of all replicas once, within the range [slow]", async () => {
  await fc.assert(
    fc.property(mixedSeries, fc.tuple(replica, replica), (truth, replicas) => {
      const set = mergeSeriesSets(
        replicas.map(({ gaps, samplesMax }) => setOf(withoutGaps(truth, gaps), samplesMax)),
      );
      const expected = truth.filter(
        ([t], i) => t >= 15 && t <= 300 && replicas.some(({ gaps }) => !gaps.includes(i)),
      );
      for (const format of ["samples", "chunks"] as const) {
        const found = read(format, { set, minTimeMs: 15, maxTimeMs: 300 });
        assert.deepEqual(meanings(found), meanings(expected));
        assertHintsHold(found);
      }
    }),
    { numRuns: 60 },
  );
});

test("large histograms count towards the sample limit by their size", () => {
  const set = setOf([[1, histogram({ isFloat: true, positiveBuckets: Array(100).fill(1) })]]);
  const parts = [{ set, minTimeMs: 0, maxTimeMs: 1 }];
  const answer = runReadJob({ kind: "remote-read", format: "samples", parts, samplesMax: 10 });
  assert.match(answer.ok ? "" : answer.message, /exceeds 10 samples/);
});
