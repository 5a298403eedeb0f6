import assert from "node:assert/strict";
import { test } from "node:test";
import { finish } from "../../../src/base/work.ts";
import { QUERIER_CALLS } from "../../../src/rpc/calls/querier.ts";
import {
  decodeStatisticsInSteps,
  statisticsResponse,
} from "../../../src/rpc/calls/statistics-response.ts";
import { STORE_GATEWAY_CALLS } from "../../../src/rpc/calls/store-gateway.ts";
import { encodeListResponse } from "../../../src/rpc/http/list-response.ts";
import { decoded, decodedInSteps, responseOf, sentResponse } from "../codecs.ts";

const { labelValues } = STORE_GATEWAY_CALLS;

test("label values beyond what a querier accepts are refused with advice [slow]", () => {
  const read = { blocks: [], failures: [], cost: { requests: 0, bytes: 0 } };
  const values = new Array<string>(135_000).fill("v".repeat(2000));
  assert.throws(() => sentResponse(labelValues, { ...read, answer: values }), {
    code: "ingester-answer-too-large",
    message: /256 MiB.*limit/,
  });
});

test("a long list is plain JSON, is read in steps, and is also read as older releases lay it out [slow]", async () => {
  const items = Array.from({ length: 30_000 }, (_, i) => `"],"blocks":${i}`);
  const read = { blocks: ["a"], failures: [], cost: { requests: 1, bytes: 2 } };
  const ofBlocks = sentResponse(labelValues, { ...read, answer: items }).body;
  assert.deepEqual(JSON.parse(ofBlocks.toString()), { ...read, answer: items });
  assert.ok((await decodedInSteps(labelValues, responseOf(ofBlocks))).steps > 10);
  for (const body of [ofBlocks, Buffer.from(JSON.stringify({ ...read, answer: items }))]) {
    assert.deepEqual(decoded(labelValues, responseOf(body)), { ...read, answer: items });
  }
  const list = { items, truncated: true, warnings: ['],"truncated":', "b"], views: ["t -"] };
  const ofQuerier = sentResponse(QUERIER_CALLS.labelNames, list);
  assert.equal(ofQuerier.body.toString(), JSON.stringify(list));
  const { result, steps } = await decodedInSteps(QUERIER_CALLS.labelNames, ofQuerier);
  assert.ok(steps > 10);
  assert.deepEqual(result, list);
});

test("label statistics are plain JSON and are read in steps", () => {
  const labels = [30_000, 0, 1].map((length) => ({
    ...{ name: ',"values":[', seriesCount: 1, valueCount: 2, valueBytes: 3 },
    values: Array.from({ length }, (_, i) => `],"valueSeriesCounts":[${i}`),
    valueSeriesCounts: Array.from({ length }, (_, i) => i),
  }));
  const statistics = { seriesCount: 4, chunkCount: 5, minTimeMs: null, maxTimeMs: 6, labels };
  const json = Buffer.concat(finish(encodeListResponse(statisticsResponse(statistics))));
  assert.equal(json.toString(), JSON.stringify(statistics));
  assert.ok([...decodeStatisticsInSteps(json)].length > 30);
  assert.deepEqual(finish(decodeStatisticsInSteps(json)), statistics);
  const negative = Buffer.from(json.toString().replace(",29999]", ",-1]"));
  assert.throws(() => finish(decodeStatisticsInSteps(negative)), { code: "rpc-malformed-answer" });
});
