import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import type { IntakeLimits, IntakeRows } from "../../src/kernel/host/intake.ts";
import type { Histogram } from "../../src/model/histogram.ts";
import { decodeHistogram, encodeHistogram } from "../../src/wire/histogram.ts";
import { encodePushFrame } from "../../src/wire/push-frame.ts";
import { subset } from "../../src/write/rows.ts";
import { anyHistogram, histogram, meaningOf, samplesOf } from "../testkit/histograms.ts";
import { murmur3Bytes } from "../testkit/murmur3.ts";
import { compress } from "../testkit/remote-write.ts";
import {
  bodyV1,
  bodyV2,
  messageV1,
  messageV2,
  requestV2,
  type SentSeries,
} from "../testkit/remote-write-v2.ts";
import { canonicalLabels } from "../testkit/series-batch.ts";
import { LIMITS, NOW, newKernel, rowsOf } from "./intake-fixture.ts";

const V1: IntakeLimits = { ...LIMITS, utf8Names: true };
const V2: IntakeLimits = { ...V1, format: "2.0", wantsZeros: true };

const text = fc.oneof(
  fc.constantFrom("a", "b.c", "é", "x".repeat(200)),
  fc.string({ unit: "grapheme", minLength: 1 }),
);
const time = fc.integer({ min: NOW - 20, max: NOW });
const labelSet = fc.dictionary(text, text, { maxKeys: 4 });
const sent = fc.record({
  labels: fc.tuple(text, labelSet).map(([name, rest]) => ({ ...rest, __name__: name })),
  samples: fc
    .uniqueArray(fc.tuple(time, fc.oneof(fc.integer(), anyHistogram)), {
      selector: ([at]) => at,
      maxLength: 4,
    })
    .map((all) => all.sort(([a], [b]) => a - b)),
  exemplars: fc.array(fc.record({ labels: labelSet, value: fc.integer(), timestamp: time }), {
    maxLength: 2,
  }),
  metadata: fc.record({ type: fc.constantFrom(1, 2), help: text, unit: fc.constantFrom("", "s") }),
});

const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString("hex");

function plain(rows: IntakeRows) {
  const samples = samplesOf(rows);
  return {
    rows: Array.from({ length: rows.seriesCount }, (_, row) => ({
      id: hex(rows.ids.subarray(16 * row, 16 * row + 16)),
      samples: samples.slice(rows.sampleOffsets[row], rows.sampleOffsets[row + 1]),
    })),
    exemplars: (rows.exemplarsAndMetadata?.exemplars ?? []).map((one) => ({
      id: hex(one.seriesId),
      series: hex(one.seriesLabels),
      labels: one.labels.map(({ name, value }) => [name, value]),
      value: one.value,
      timestamp: one.timestampMs,
    })),
  };
}

test("either version gives what protobufjs encoded, for new and for known series, whatever the symbols' numbers [slow]", async () => {
  await fc.assert(
    fc.property(fc.array(sent, { maxLength: 6 }), fc.constantFrom(0, 120, 300), (all, unused) => {
      const idOf = (one: SentSeries) => hex(murmur3Bytes(Buffer.from(canonicalLabels(one.labels))));
      const library = (value: Histogram) => decodeHistogram(encodeHistogram(value)).histogram;
      const expected = {
        rows: all
          .filter(({ samples }) => samples.length > 0)
          .map((one) => ({
            id: idOf(one),
            samples: one.samples.map(([at, value]) => [
              at,
              typeof value === "number" ? value : library(value),
            ]),
          })),
        exemplars: all.flatMap((one) =>
          one.exemplars.map(({ labels, value, timestamp }) => ({
            id: idOf(one),
            series: hex(Buffer.from(canonicalLabels(one.labels))),
            labels: Object.entries(labels),
            value,
            timestamp,
          })),
        ),
      };
      const metadata = new Set(
        all.map(({ labels, metadata: { type, help, unit } }) =>
          JSON.stringify([labels.__name__, type === 1 ? "counter" : "gauge", help, unit]),
        ),
      );
      const kernel = newKernel();
      const bodies = [
        [bodyV1(...all), V1],
        [messageV1(all), { ...V1, format: "1.0-uncompressed" }],
        [bodyV2(...all), V2],
        [compress(messageV2(requestV2(all, unused))), { ...V2, minute: 1 }],
      ] as const;
      for (const [at, [body, limits]] of bodies.entries()) {
        const rows = rowsOf(kernel.decode("t", body, limits));
        assert.deepEqual(plain(rows), expected);
        const found = (rows.exemplarsAndMetadata?.metadata ?? []).map((one) =>
          JSON.stringify(Object.values(one)),
        );
        assert.deepEqual(found, [...metadata]);
        if (at % 2 === 1) assert.equal(rows.counts.unknownToTable, 0);
        const odd = Uint32Array.from(expected.rows.keys()).filter((row) => row % 2 === 1);
        assert.equal(hex(encodePushFrame(rows, odd)), hex(encodePushFrame(subset(rows, odd))));
      }
      assert.ok(kernel.guardsIntact);
    }),
  );
});

test("labels that use the same symbols in other roles are other series", () => {
  const sets = [
    { a: "b", c: "d" },
    { a: "d", c: "b" },
    { b: "a", d: "c" },
    { a: "b" },
    { ab: "cd" },
  ];
  const body = bodyV2(
    ...sets.map((one) => ({ labels: { __name__: "m", ...one }, samples: [[NOW, 1]] as const })),
  );
  const { rows } = plain(rowsOf(newKernel().decode("t", body, V2)));
  assert.equal(new Set(rows.map(({ id }) => id)).size, sets.length);
});

test("symbols may follow their series, and references may have three bytes", () => {
  const { symbols, series } = requestV2(
    [{ labels: { __name__: "m" }, samples: [[NOW, 1]] }],
    20_000,
  );
  const body = compress(Buffer.concat([messageV2({ series }), messageV2({ symbols })]));
  const rows = rowsOf(newKernel().decode("t", body, V2));
  assert.deepEqual(rows.labels?.bytes, Uint8Array.from(canonicalLabels({ __name__: "m" })));
});

test("references are read where they change from one byte to two, and from two to three [slow]", () => {
  const labels = { __name__: "m", a: "1", b: "2", c: "3", d: "4", e: "5" };
  const kernel = newKernel();
  for (const boundary of [128, 16_384]) {
    for (let padding = boundary - 14; padding <= boundary; padding++) {
      const body = compress(messageV2(requestV2([{ labels, samples: [[NOW, 1]] }], padding)));
      const rows = rowsOf(kernel.decode(`t${padding}`, body, V2));
      assert.deepEqual(rows.labels?.bytes, Uint8Array.from(canonicalLabels(labels)));
    }
  }
});

test("metadata of 2.0 names the family, and is handed over once a minute for each tenant", () => {
  const kernel = newKernel();
  const series = (name: string, type: number, help = "h"): SentSeries => ({
    labels: { __name__: name },
    samples: [[NOW, 1]],
    metadata: { type, help, unit: "" },
  });
  const all = [
    series("h_bucket", 3),
    series("h_sum", 3),
    series("s_count", 5),
    series("c_count", 1),
  ];
  const families = (tenant: string, minute: number, body = bodyV2(...all)) =>
    rowsOf(kernel.decode(tenant, body, { ...V2, minute })).exemplarsAndMetadata?.metadata.map(
      (one) => one.metricFamily,
    );
  assert.deepEqual(families("t", 1), ["h", "s", "c_count"]);
  assert.equal(families("t", 1), undefined);
  assert.deepEqual(families("t", 1, bodyV2(series("h_sum", 3, "new help"))), ["h"]);
  assert.equal(families("other", 1)?.length, 3);
  assert.equal(families("t", 2)?.length, 3);
  kernel.resendPending("t");
  kernel.decodeWithLabels("t", bodyV2(...all), { ...V2, minute: 2 }, Uint32Array.of(0));
  assert.equal(families("t", 2)?.length, 3);
});

test("each sample keeps its start timestamp when duplicates are dropped and types are merged", () => {
  const request = requestV2([{ labels: { __name__: "f" } }, { labels: { __name__: "h" } }]);
  const [floats, histograms] = request.series;
  const start = Uint8Array.of(0x88, 0x01, 7);
  const series = [
    {
      ...floats,
      samples: [
        { value: 1, timestamp: 10, start: 5 },
        { value: 1, timestamp: 10, start: 9 },
        { value: 2, timestamp: 20, start: 16 },
        { value: 3, timestamp: 30 },
      ],
      histograms: [Buffer.concat([encodeHistogram(histogram(), 15), start])],
    },
    { ...histograms, histograms: [Buffer.concat([encodeHistogram(histogram(), 10), start])] },
  ];
  const { startAgesMs } = rowsOf(
    newKernel().decode("t", compress(messageV2({ ...request, series })), V2),
  );
  assert.deepEqual(startAgesMs, Uint32Array.of(5, 8, 4, 0, 3));
});

test("exemplars beyond a request's budget are counted, and its samples are kept", () => {
  const exemplar = { labels: { id: "x".repeat(1 << 20) }, value: 1, timestamp: NOW };
  const body = messageV1([
    { labels: { __name__: "m" }, samples: [[NOW, 1]], exemplars: Array(18).fill(exemplar) },
  ]);
  const limits = { ...V1, decodedBytesMax: 1 << 25, format: "1.0-uncompressed" } as const;
  const { exemplarsAndMetadata, seriesCount } = rowsOf(newKernel().decode("t", body, limits));
  assert.equal(seriesCount, 1);
  assert.deepEqual(exemplarsAndMetadata?.skipped, [
    { kind: "exemplars", cause: "too-many", count: 3 },
    { kind: "exemplars", cause: "too-long", count: 15 },
  ]);
});

test("a histogram over the bucket limit gets the highest resolution that fits [slow]", async () => {
  const kernel = newKernel();
  const exponential = anyHistogram.filter(({ schema }) => schema >= -4);
  await fc.assert(
    fc.property(exponential, fc.integer({ min: 1, max: 4 }), (one, bucketsMax) => {
      const limits = { ...V1, histograms: { mode: "accept", bucketsMax, reduces: true } } as const;
      const rows = rowsOf(
        kernel.decode("t", bodyV1({ labels: { __name__: "h" }, samples: [[NOW, one]] }), limits),
      );
      let expected: Histogram | undefined = one;
      while (
        expected &&
        expected.positiveBuckets.length + expected.negativeBuckets.length > bucketsMax
      ) {
        expected = expected.schema === -4 ? undefined : halved(expected);
      }
      const found = samplesOf(rows).map(([, value]) => meaningOf(value as Histogram));
      assert.deepEqual(found, expected ? [meaningOf(expected)] : []);
      assert.equal(
        rows.rejections[0]?.code,
        expected ? undefined : "not-reducible-native-histogram",
      );
    }),
    { numRuns: 400 },
  );
});

function halved(one: Histogram): Histogram {
  const side = (spans: Histogram["positiveSpans"], counts: readonly number[]) => {
    const merged = new Map<number, number>();
    let [index, at] = [0, 0];
    for (const { offset, length } of spans) {
      index += offset;
      for (let i = 0; i < length; i++) {
        const target = Math.ceil(index++ / 2) + 0;
        merged.set(target, (merged.get(target) ?? 0) + counts[at++]!);
      }
    }
    const single = [...merged.keys()].map((target, i, all) => ({
      offset: target - ((all[i - 1] ?? -1) + 1),
      length: 1,
    }));
    return [single, [...merged.values()]] as const;
  };
  const [positiveSpans, positiveBuckets] = side(one.positiveSpans, one.positiveBuckets);
  const [negativeSpans, negativeBuckets] = side(one.negativeSpans, one.negativeBuckets);
  return {
    ...one,
    schema: one.schema - 1,
    positiveSpans,
    positiveBuckets,
    negativeSpans,
    negativeBuckets,
  };
}
