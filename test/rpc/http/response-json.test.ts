import assert from "node:assert/strict";
import { test } from "node:test";
import { finish } from "../../../src/base/work.ts";
import { encodeListResponse } from "../../../src/rpc/http/list-response.ts";
import {
  decodeStatisticsInSteps,
  statisticsResponse,
} from "../../../src/rpc/http/statistics-response.ts";
import {
  decodeBlocksResponse,
  encodeBlocksResponse,
} from "../../../src/rpc/http/store-gateway-messages.ts";
import { decodeListResult, encodeListResult } from "../../../src/rpc/querier/messages.ts";

test("label values beyond what a querier accepts are refused with advice [slow]", () => {
  const read = { blocks: [], failures: [], cost: { requests: 0, bytes: 0 } };
  const values = new Array<string>(135_000).fill("v".repeat(2000));
  assert.throws(() => finish(encodeListResponse(encodeBlocksResponse(read, values))), {
    code: "ingester-answer-too-large",
    message: /256 MiB.*limit/,
  });
});

test("a long list is plain JSON, is read in steps, and is also read as older releases lay it out [slow]", () => {
  const items = Array.from({ length: 30_000 }, (_, i) => `"],"blocks":${i}`);
  const read = { blocks: ["a"], failures: [], cost: { requests: 1, bytes: 2 } };
  const ofBlocks = Buffer.concat(finish(encodeListResponse(encodeBlocksResponse(read, items))));
  assert.deepEqual(JSON.parse(ofBlocks.toString()), { ...read, answer: items });
  assert.ok([...decodeBlocksResponse(ofBlocks)].length > 10);
  for (const body of [ofBlocks, Buffer.from(JSON.stringify({ ...read, answer: items }))]) {
    assert.deepEqual(finish(decodeBlocksResponse(body)), { ...read, answer: items });
  }
  const list = { items, truncated: true, warnings: ['],"truncated":', "b"], views: ["t -"] };
  const ofQuerier = Buffer.concat(finish(encodeListResponse(encodeListResult(list))));
  assert.equal(ofQuerier.toString(), JSON.stringify(list));
  assert.ok([...decodeListResult(ofQuerier)].length > 10);
  assert.deepEqual(finish(decodeListResult(ofQuerier)), list);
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
