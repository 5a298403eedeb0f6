import assert from "node:assert/strict";
import { test } from "node:test";
import { defaultConfig } from "../../src/config/defaults.ts";
import type { PushContext } from "../../src/distributor/distributor.ts";
import { intakeLimits } from "../../src/distributor/intake-limits.ts";
import { IntakeKernel } from "../../src/kernel/host/intake.ts";
import type { WriteBatch } from "../../src/write/batch.ts";
import { SeriesAppender } from "../../src/write/series.ts";
import { labelsOf } from "../testkit/memory-queryable.ts";
import { namedSeries, writeBody } from "../testkit/remote-write.ts";
import { newFixture } from "./fixture.ts";

const NOW = 1_700_000_000_000;
const OF_OTLP: PushContext = { hasOtlpParts: true };

function series(labels: Record<string, string>, name = "m") {
  return namedSeries(name, labels, [[NOW, 1]]);
}

function point(name: string, labels: Record<string, string> = {}) {
  return ["deltas", "delta-starts"].map((part) => series({ ...labels, __otlp__: part }, name));
}

test("a sender's series with a hidden label is refused, also once the translation of OTLP has written it", async () => {
  const { distributor, ingester, setLimits } = newFixture();
  const parts = writeBody(...point("m"));
  assert.equal((await distributor.push("t", parts, OF_OTLP)).status, 200);
  ingester.forget();
  const refusal = async (body: Uint8Array, context?: PushContext): Promise<string> => {
    const { status, message } = await distributor.push("t", body, context);
    assert.equal(status, 400);
    return /label '(\w+)', which Muninn reserves.*label-reserved/.exec(message)?.[1] ?? message;
  };
  const revision = writeBody(series({ __revision__: "1" }));
  assert.equal(await refusal(parts), "__otlp__");
  assert.equal(await refusal(revision), "__revision__");
  assert.equal(await refusal(revision, OF_OTLP), "__revision__");
  setLimits({ metricRelabelConfigs: [{ target_label: "__otlp__", replacement: "shared" }] });
  assert.equal(await refusal(writeBody(series({}))), "__otlp__");
  assert.equal(await refusal(parts, OF_OTLP), "__otlp__");
  assert.deepEqual(ingester.series("t"), {});
});

test("relabelling and the limits on labels do not see the label of an OTLP part", async () => {
  const { distributor, ingester, setLimits } = newFixture();
  setLimits({
    maxLabelNamesPerSeries: 3,
    maxLabelValueLength: 3,
    dropLabels: ["__otlp__", "pod"],
    metricRelabelConfigs: [{ action: "drop", source_labels: ["__otlp__"], regex: ".+" }],
  });
  const body = writeBody(...point("m", { Z: "z", job: "a", pod: "p" }));
  // The second ingester asks for the labels of series that the distributor knows.
  for (let round = 0; round < 2; round++) {
    ingester.forget();
    assert.equal((await distributor.push("t", body, OF_OTLP)).status, 200);
    assert.deepEqual(Object.keys(ingester.series("t")).sort(), [
      "Z=z,__name__=m,__otlp__=delta-starts,job=a",
      "Z=z,__name__=m,__otlp__=deltas,job=a",
    ]);
  }
});

test("a point and its start count as one sample, whether stored or refused", async () => {
  const { distributor, ingester, setLimits, metric } = newFixture();
  setLimits({ ingestionRate: 1, ingestionBurstSize: 2, maxLabelValueLength: 3 });
  const reason = "sample-timestamp-too-old";
  // Starts and values arrive apart, and the old point is the second of each.
  ingester.reject = () => [{ reason, seriesIndex: 1, count: 1, timestampMs: NOW }];
  const body = writeBody(...point("a"), ...point("old"), ...point("too_long"));
  const { storedSamples, refusals } = await distributor.push("t", body, OF_OTLP);
  assert.equal(storedSamples, 1);
  assert.deepEqual(
    refusals?.map(({ id, samples }) => [id, samples]),
    [
      [reason, 1],
      ["label-value-too-long", 1],
    ],
  );
  assert.equal(await metric("cortex_distributor_samples_in_total"), 3);
  assert.equal(await metric("cortex_distributor_received_samples_total"), 2);
});

test("all parts of a series have its ring token", async () => {
  const { limits } = defaultConfig();
  const kernel = new IntakeKernel({ knownSeriesMax: 10, hashSeedLow: 1, hashSeedHigh: 2 });
  const request = { nowMs: NOW, decodedBytesMax: 1e6, hasHaTracker: false, relabel: undefined };
  const rows = kernel.decode(
    "t",
    writeBody(series({ job: "a" }), ...point("m", { job: "a" })),
    intakeLimits(limits, { ...request, hasOtlpParts: true }),
  );
  assert.ok(rows.kind === "rows");
  const tokens = [...rows.tokens];
  const append = async (batch: WriteBatch): Promise<[]> => {
    tokens.push(...batch.tokens);
    return [];
  };
  const labels = labelsOf({ __name__: "m", __revision__: "2", job: "a" });
  const samples = [{ timestampMs: NOW, value: 1 }];
  await new SeriesAppender({ append }).append("t", [{ labels, samples }], limits);
  assert.deepEqual(tokens, Array(4).fill(tokens[0]));
});
