/**
 * A tenant with what 06bb0de could not store: histograms, exemplars, metadata and samples copied by replica repair. The archive of
 * 2eccfe18 depends on every number here, except AFTER_UPGRADE.
 */
import assert from "node:assert/strict";
import protobuf from "protobufjs";
import { compressSync } from "snappy";
import { histogram, histogramMessage } from "../../test/testkit/histograms.ts";
import type { Muninn } from "../harness/muninn.ts";
import { Api, type Labels, labelKey, seconds } from "../harness/query.ts";
import { at, HOUR_MS, KILLED_AT_MS } from "./model.ts";

export const MIXED_TENANT = "mixed";

const STEP_MS = 120_000;
const NAMES = ["floats", "histograms", "float_histograms"];

export interface MixedBatch {
  readonly names: readonly string[];
  readonly timesMs: readonly number[];
}

function batch(day: number, fromHour: number, toHour: number, names = NAMES): MixedBatch {
  const length = ((toHour - fromHour) * HOUR_MS) / STEP_MS;
  return {
    names,
    timesMs: Array.from({ length }, (_, i) => at(day, fromHour) + 1000 + i * STEP_MS),
  };
}

/** By where the release left them. */
export const MIXED = {
  downsampledOnly: batch(1, 0, 4),
  /** Without `debug`, which a series retention rule removed. */
  rewritten: batch(20, 0, 4, [...NAMES, "debug"]),
  /** Merged, then rewritten for the deletion; the blocks that it replaced are still there, marked. */
  compacted: batch(22, 0, 4),
  uploaded: batch(23, 0, 4),
  repaired: batch(23, 4, 5, ["repaired", "repaired_histograms"]),
  checkpoint: batch(23, 8, 9),
  wal: batch(23, 9, 10),
};
export const MIXED_AFTER_UPGRADE = batch(23, 10, 11);

export const SERIES_RETENTION = { selector: "debug", period: "1d" };

/** Pending at the kill. It reaches from a rewritten block into the head. */
export const MIXED_DELETION = {
  selector: '{__name__=~"floats|histograms",instance="1"}',
  fromMs: at(22, 2),
  toMs: at(23, 8.5),
};

function seriesOf({ names }: MixedBatch): Labels[] {
  return names.flatMap((name) => ["0", "1"].map((instance) => ({ __name__: name, instance })));
}

function isHistogram(labels: Labels): boolean {
  return labels["__name__"]?.endsWith("histograms") === true;
}

function valueAt(labels: Labels, timeMs: number): number {
  const fraction = labels["__name__"] === "float_histograms" ? 0.5 : 0;
  return 1 + Number(labels["instance"]) + ((timeMs / 1000) % 97) + fraction;
}

export async function pushMixed(muninn: Muninn, one: MixedBatch): Promise<void> {
  const series = seriesOf(one).map((labels) => {
    const samples = one.timesMs.map((timestampMs) => ({
      timestampMs,
      value: valueAt(labels, timestampMs),
    }));
    if (!isHistogram(labels)) return { labels, samples };
    const histograms = samples.map(({ timestampMs, value }) => {
      const isFloat = !Number.isInteger(value);
      return histogramMessage(
        histogram({ isFloat, sum: -value, positiveBuckets: [value, 2] }),
        timestampMs,
      );
    });
    return { labels, samples: [], histograms };
  });
  const { status, body } = await muninn.push(MIXED_TENANT, series);
  assert.equal(status, 200, body);
}

/** As the query API shows it. */
function pointAt(labels: Labels, timeMs: number): unknown {
  const value = valueAt(labels, timeMs);
  if (!isHistogram(labels)) return [timeMs / 1000, `${value}`];
  const buckets = [
    [0, "0.5", "1", `${value}`],
    [0, "1", "2", "2"],
  ];
  return [timeMs / 1000, { count: `${value + 2}`, sum: `${-value}`, buckets }];
}

function isRemoved({ __name__: name, instance }: Labels, timeMs: number): boolean {
  const { fromMs, toMs } = MIXED_DELETION;
  const isSelected = (name === "floats" || name === "histograms") && instance === "1";
  return name === "debug" || (isSelected && timeMs >= fromMs && timeMs <= toMs);
}

function expectedPoints(batches: readonly MixedBatch[]): Record<string, unknown[]> {
  const expected: Record<string, unknown[]> = {};
  for (const one of batches) {
    for (const labels of seriesOf(one)) {
      for (const timeMs of one.timesMs.filter((time) => !isRemoved(labels, time))) {
        (expected[labelKey(labels)] ??= []).push(pointAt(labels, timeMs));
      }
    }
  }
  return expected;
}

export async function checkMixed(
  muninn: Muninn,
  stage: string,
  added: readonly MixedBatch[] = [],
): Promise<void> {
  const api = new Api(`${muninn.url}/prometheus`, MIXED_TENANT);
  const points = async (query: string, timeMs: number, resolution: string): Promise<unknown> => {
    const { result } = (await api.get("query", {
      query,
      time: seconds(timeMs),
      max_source_resolution: resolution,
    })) as {
      result: { metric: Labels; values?: unknown[]; histograms?: unknown[] }[];
    };
    return Object.fromEntries(
      result.map(({ metric, values = [], histograms = [] }) => [
        labelKey(metric),
        [...values, ...histograms],
      ]),
    );
  };
  const { downsampledOnly, ...raw } = MIXED;
  try {
    assert.deepEqual(
      await points(`{instance!=""}[${KILLED_AT_MS - at(2)}ms]`, KILLED_AT_MS, "0s"),
      expectedPoints([...Object.values(raw), ...added]),
    );
    for (const resolution of ["5m", "1h"]) {
      assert.deepEqual(
        await points('{__name__=~".*histograms"}[1d]', at(2), resolution),
        expectedPoints([{ ...downsampledOnly, names: NAMES.slice(1) }]),
      );
    }
  } catch (cause) {
    throw new Error(`${stage}, tenant ${MIXED_TENANT}\n${muninn.program.output.slice(-3000)}`, {
      cause,
    });
  }
}

const WRITE_REQUEST = protobuf
  .parse(`syntax = "proto3";
    message Label { string name = 1; string value = 2; }
    message Exemplar { repeated Label labels = 1; double value = 2; int64 timestamp = 3; }
    message Series { repeated Label labels = 1; repeated Exemplar exemplars = 3; }
    message Metadata { int32 type = 1; string family = 2; string help = 4; string unit = 5; }
    message WriteRequest { repeated Series timeseries = 1; repeated Metadata metadata = 3; }`)
  .root.lookupType("WriteRequest");

const EXEMPLAR_SERIES = seriesOf(MIXED.wal).filter(({ instance }) => instance === "0");
const EXEMPLARS = MIXED.wal.timesMs.slice(-3).map((timeMs, i) => ({
  labels: { trace_id: `"trace" ${i}` },
  value: i + 0.25,
  timeMs,
}));
const METADATA = { help: "Latency in Tromsø.", unit: "seconds" };

export async function pushExemplarsAndMetadata(muninn: Muninn): Promise<void> {
  const pairs = (labels: Labels): object[] =>
    Object.entries(labels).map(([name, value]) => ({ name, value }));
  const exemplars = EXEMPLARS.map(({ labels, value, timeMs }) => ({
    labels: pairs(labels),
    value,
    timestamp: timeMs,
  }));
  const request = WRITE_REQUEST.encode({
    timeseries: EXEMPLAR_SERIES.map((labels) => ({ labels: pairs(labels), exemplars })),
    metadata: [{ type: 3, family: "histograms", ...METADATA }],
  });
  const { status, body } = await muninn.pushBody(
    MIXED_TENANT,
    compressSync(Buffer.from(request.finish())),
  );
  assert.equal(status, 200, body);
}

/** They expire soon after the kill. */
export async function checkExemplarsAndMetadata(muninn: Muninn): Promise<void> {
  const api = new Api(`${muninn.url}/prometheus`, MIXED_TENANT);
  const exemplars = EXEMPLARS.map(({ labels, value, timeMs }) => ({
    labels,
    value: `${value}`,
    timestamp: timeMs / 1000,
  }));
  const found = await api.get("query_exemplars", { query: '{instance!=""}' });
  assert.deepEqual(
    new Set(found as unknown[]),
    new Set(EXEMPLAR_SERIES.map((seriesLabels) => ({ seriesLabels, exemplars }))),
  );
  assert.deepEqual(await api.get("metadata"), { histograms: [{ type: "histogram", ...METADATA }] });
}
