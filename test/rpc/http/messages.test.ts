import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { OpError } from "../../../src/base/errors.ts";
import { INGESTER_CALLS } from "../../../src/rpc/calls/ingester.ts";
import { decodeFailure, encodeFailure } from "../../../src/rpc/http/messages.ts";
import type { PushResponse } from "../../../src/rpc/ingester.ts";
import {
  AGGREGATES,
  type LabelsRequest,
  type SelectRequest,
} from "../../../src/storage/queryable.ts";
import {
  decoded,
  receivedArguments,
  requestBody,
  responseOf,
  sentResponse,
  signal,
} from "../codecs.ts";

const calls = INGESTER_CALLS;
// Texts may be no Unicode: JSON keeps lone surrogates.
const text = fc.string({ unit: "binary", maxLength: 8 });
const PLAIN = { noNullPrototype: true };
const matchType = fc.constantFrom("=", "!=", "=~", "!~");
const matcher = fc.record({ type: matchType, name: text, value: text }, PLAIN);
const count = fc.nat(Number.MAX_SAFE_INTEGER);
const timeMs = fc.oneof(fc.integer(), fc.constantFrom(Number.MIN_SAFE_INTEGER, 0.5));
const labelsRequest = fc.record(
  {
    matcherSets: fc.array(fc.array(matcher, { maxLength: 3 }), { maxLength: 3 }),
    minTimeMs: timeMs,
    maxTimeMs: timeMs,
    limit: count,
  },
  PLAIN,
) as fc.Arbitrary<LabelsRequest>;
const selectRequest = fc.record(
  {
    matchers: fc.array(matcher, { maxLength: 4 }),
    minTimeMs: timeMs,
    maxTimeMs: timeMs,
    labelsWanted: fc.array(text),
    labelsWithIds: fc.array(text),
    shard: fc.constantFrom({ index: 0, count: 1 }, { index: 15, count: 16 }),
    hints: fc.record(
      {
        resolutionMaxMs: count,
        aggregates: fc.subarray([...AGGREGATES]),
        readBytesMax: count,
        checksChunks: fc.constant(true),
        newestOnly: fc.constant(true),
      },
      { noNullPrototype: true, requiredKeys: ["resolutionMaxMs", "aggregates"] },
    ),
    limits: fc.record({ seriesMax: count, chunksMax: count, chunkBytesMax: count }, PLAIN),
  },
  { noNullPrototype: true, requiredKeys: ["matchers", "minTimeMs", "maxTimeMs", "limits"] },
) as fc.Arbitrary<SelectRequest>;
const pushResponse: fc.Arbitrary<PushResponse> = fc.record(
  {
    unknownSeries: fc.uint32Array({ maxLength: 20 }),
    rejected: fc.array(
      fc.record(
        {
          reason: fc.constantFrom("sample-out-of-order" as const, "max-series-per-user" as const),
          count,
          seriesIndex: count,
          timestampMs: timeMs,
          limit: fc.integer(),
        },
        { noNullPrototype: true, requiredKeys: ["reason", "count", "seriesIndex", "timestampMs"] },
      ),
      { maxLength: 3 },
    ),
  },
  PLAIN,
);

test("requests come back as they were, with the signal of the other side [slow]", async () => {
  await fc.assert(
    fc.property(selectRequest, labelsRequest, text, count, (select, labels, name, seriesMax) => {
      const selected = receivedArguments(calls.select, requestBody(calls.select, "t", select));
      assert.deepEqual(selected, ["t", { ...select, signal }]);
      const names = requestBody(calls.labelNames, "t", labels);
      assert.deepEqual(receivedArguments(calls.labelNames, names), ["t", { ...labels, signal }]);
      const values = requestBody(calls.labelValues, "t", name, labels);
      assert.deepEqual(receivedArguments(calls.labelValues, values), [
        "t",
        name,
        { ...labels, signal },
      ]);
      const { limit: _, ...sets } = labels;
      const series = { ...sets, seriesMax };
      const sent = requestBody(calls.series, "t", series);
      assert.deepEqual(receivedArguments(calls.series, sent), ["t", { ...series, signal }]);
    }),
  );
});

test("answers come back as they were", async () => {
  await fc.assert(
    fc.property(pushResponse, fc.array(text), (answer, texts) => {
      assert.deepEqual(decoded(calls.pushFrame, sentResponse(calls.pushFrame, answer)), answer);
      assert.deepEqual(decoded(calls.labelNames, responseOf(JSON.stringify(texts))), texts);
    }),
  );
});

test("whatever the bytes, a decoder gives a value or an OpError [slow]", async () => {
  const decoders: ((body: Buffer) => unknown)[] = [
    (body) => receivedArguments(calls.select, body),
    (body) => receivedArguments(calls.labelNames, body),
    (body) => receivedArguments(calls.labelValues, body),
    (body) => receivedArguments(calls.series, body),
    (body) => decoded(calls.pushFrame, responseOf(body)),
    (body) => decoded(calls.allUserStats, responseOf(body)),
    (body) => decoded(calls.labelNames, responseOf(body)),
  ];
  const valid = fc.oneof(
    selectRequest.map((one) => requestBody(calls.select, "t", one).toString()),
    labelsRequest.map((one) => requestBody(calls.labelNames, "t", one).toString()),
    pushResponse.map((one) => sentResponse(calls.pushFrame, one).body.toString()),
  );
  const mutated = fc
    .tuple(valid, fc.nat(), fc.constantFrom("", "null", '"', "[", "-1", "{}", "1e999"))
    .map(([json, at, piece]) => {
      const cut = at % (json.length + 1);
      return Buffer.from(json.slice(0, cut) + piece + json.slice(cut + 1));
    });
  const anything = fc.oneof(
    mutated,
    fc.uint8Array().map((bytes) => Buffer.from(bytes)),
    fc.json().map((json) => Buffer.from(json)),
  );
  let refused = 0;
  await fc.assert(
    fc.property(anything, (body) => {
      decodeFailure(body);
      for (const decode of decoders) {
        try {
          decode(body);
        } catch (error) {
          refused++;
          assert.ok(error instanceof OpError, String(error));
          assert.match(error.code, /^rpc-malformed-(?:request|answer)$/);
        }
      }
    }),
    { numRuns: 500 },
  );
  assert.ok(refused > 0);
});

test("errors travel with what JSON can say of their data", () => {
  const sent = { code: "wal-blocked", message: "m", data: { a: 1, big: 5n, f: () => 1 } };
  assert.deepEqual(decodeFailure(Buffer.from(encodeFailure(sent))), {
    code: "wal-blocked",
    message: "m",
    data: { a: 1, big: "5" },
  });
  const cycle: Record<string, unknown> = {};
  cycle["self"] = cycle;
  const without = encodeFailure({ code: "x", message: "m", data: cycle });
  assert.deepEqual(decodeFailure(Buffer.from(without)), { code: "x", message: "m", data: {} });
  for (const bad of ["", "null", '{"code":"UPPER","message":"m"}', '{"code":"x"}', "[]"]) {
    assert.equal(decodeFailure(Buffer.from(bad)), undefined, bad);
  }
});
