import assert from "node:assert/strict";
import { test } from "node:test";
import { finish } from "../../../src/base/work.ts";
import { encodeListAnswer } from "../../../src/rpc/http/list-answer.ts";
import {
  decodeBlocksAnswer,
  encodeBlocksAnswer,
} from "../../../src/rpc/http/store-gateway-messages.ts";
import { decodeListResult, encodeListResult } from "../../../src/rpc/querier/messages.ts";

test("label values beyond what a querier accepts are refused with advice", () => {
  const read = { blocks: [], failures: [], cost: { requests: 0, bytes: 0 } };
  const values = new Array<string>(135_000).fill("v".repeat(2000));
  assert.throws(() => finish(encodeListAnswer(encodeBlocksAnswer(read, values))), {
    code: "ingester-answer-too-large",
    message: /256 MiB.*limit/,
  });
});

test("a long list is plain JSON, is read in steps, and is also read as older releases lay it out", () => {
  const items = Array.from({ length: 30_000 }, (_, i) => `"],"blocks":${i}`);
  const read = { blocks: ["a"], failures: [], cost: { requests: 1, bytes: 2 } };
  const ofBlocks = Buffer.concat(finish(encodeListAnswer(encodeBlocksAnswer(read, items))));
  assert.deepEqual(JSON.parse(ofBlocks.toString()), { ...read, answer: items });
  assert.ok([...decodeBlocksAnswer(ofBlocks)].length > 10);
  for (const body of [ofBlocks, Buffer.from(JSON.stringify({ ...read, answer: items }))]) {
    assert.deepEqual(finish(decodeBlocksAnswer(body)), { ...read, answer: items });
  }
  const list = { items, truncated: true, warnings: ['],"truncated":', "b"] };
  const ofQuerier = Buffer.concat(finish(encodeListAnswer(encodeListResult(list))));
  assert.equal(ofQuerier.toString(), JSON.stringify(list));
  assert.ok([...decodeListResult(ofQuerier)].length > 10);
  assert.deepEqual(finish(decodeListResult(ofQuerier)), list);
});
