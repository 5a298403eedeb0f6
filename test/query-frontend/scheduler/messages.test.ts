import assert from "node:assert/strict";
import { test } from "node:test";
import { INGESTER_CALLS } from "../../../src/rpc/calls/ingester.ts";
import { QUERIER_CALLS } from "../../../src/rpc/calls/querier.ts";
import { receivedArguments } from "../../rpc/codecs.ts";

const TIMES = { startMs: 0, endMs: 1 };
const MATCHERS = [{ type: "=", name: "a", value: "b" }];
const LABELS = { ...TIMES, matcherSets: [MATCHERS], limit: 0 };
const RANGE = { minTimeMs: 0, maxTimeMs: 1, matchers: MATCHERS };

const decodeQueryRequest = (body: Buffer) => receivedArguments(QUERIER_CALLS.query, body)[1];
const decodeLabelsQuery = (body: Buffer) => receivedArguments(QUERIER_CALLS.series, body);
const decodeLabelValuesQuery = (body: Buffer) => receivedArguments(QUERIER_CALLS.labelValues, body);
const decodeReadRequest = (body: Buffer) => receivedArguments(QUERIER_CALLS.read, body);

test("fields of a later version are ignored at every level of a request", () => {
  const part = { index: 0, count: 2 };
  const whole = { ...TIMES, nowMs: 2 };
  const limits = { seriesMax: 0, chunksMax: 0, chunkBytesMax: 0 };
  const hints = { resolutionMaxMs: 0, aggregates: [] };
  const cases: [(body: Buffer) => unknown, object][] = [
    [
      decodeQueryRequest,
      { ...TIMES, stepMs: 1, query: "up", limit: 0, whole, shard: part, slice: part },
    ],
    [decodeLabelsQuery, LABELS],
    [decodeLabelValuesQuery, { ...LABELS, name: "a" }],
    [decodeReadRequest, { questions: [RANGE], acceptedTypes: [0] }],
    [
      (body) => receivedArguments(INGESTER_CALLS.select, body),
      { ...RANGE, limits, hints, shard: part },
    ],
  ];
  const withMore = (_key: string, value: unknown): unknown =>
    typeof value === "object" && !Array.isArray(value) ? { ...value, later: 1 } : value;
  for (const [decode, request] of cases) {
    const known = decode(Buffer.from(JSON.stringify(request)));
    assert.deepEqual(decode(Buffer.from(JSON.stringify(request, withMore))), known);
  }
});
