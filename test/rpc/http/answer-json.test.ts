import assert from "node:assert/strict";
import { test } from "node:test";
import { encodeBlocksAnswer } from "../../../src/rpc/http/store-gateway-messages.ts";

test("label values beyond the longest string are refused with advice", () => {
  const read = { blocks: [], failures: [], cost: { requests: 0, bytes: 0 } };
  const values = new Array<string>(270_000).fill("v".repeat(2000));
  assert.throws(() => encodeBlocksAnswer(read, values), {
    code: "ingester-answer-too-large",
    message: /512 MiB.*limit/,
  });
});
