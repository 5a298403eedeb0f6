import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { OpError } from "../../src/base/errors.ts";
import { decodeReadAnswer, encodeReadRequest } from "../../src/wire/remote-read.ts";

/** Prometheus 2.42 was asked this, and answered that. */
const REQUEST =
  "0a2c0898c895ffbc3110a0dd9bffbc311a0e12085f5f6e616d655f5f1a0275701a0c080312036a6f621a03637c64120101";
const ANSWER = Buffer.from(
  [
    "4719e0ca4b0a450a0e0a085f5f6e616d655f5f120275700a080a036a6f6212016112290880d095ffbc3110b0ba97ffbc311801",
    "2217000380a0abfef9623ff00000000000009875c457febff041e69ad3340a3f0a0e0a085f5f6e616d655f5f120275700a080a",
    "036a6f6212016212230880d095ffbc311080d095ffbc3118012211000180a0abfef962401c00000000000000",
  ].join(""),
  "hex",
);

test("golden bytes of a question and its answer", () => {
  const question = encodeReadRequest({
    minTimeMs: 1_699_999_999_000,
    maxTimeMs: 1_700_000_100_000,
    matchers: [
      { type: "=", name: "__name__", value: "up" },
      { type: "!~", name: "job", value: "c|d" },
    ],
  });
  assert.equal(Buffer.from(question).toString("hex"), REQUEST);
  const answer = decodeReadAnswer(ANSWER).map(({ labels, chunks }) => [
    labels.map(({ name, value }) => `${name}=${value}`).join(),
    ...chunks.map(({ minTimeMs, maxTimeMs, encoding, data }) => [
      minTimeMs,
      maxTimeMs,
      encoding,
      data.length,
    ]),
  ]);
  assert.deepEqual(answer, [
    ["__name__=up,job=a", [1_700_000_000_000, 1_700_000_030_000, 1, 23]],
    ["__name__=up,job=b", [1_700_000_000_000, 1_700_000_000_000, 1, 17]],
  ]);
});

test("a damaged answer is refused", async () => {
  await fc.assert(
    fc.property(fc.nat(ANSWER.length - 1), fc.integer({ min: 1, max: 255 }), (at, change) => {
      const damaged = Uint8Array.from(ANSWER);
      damaged[at] = (damaged[at] as number) ^ change;
      assert.throws(() => decodeReadAnswer(damaged), OpError);
      // Between the two frames nothing is missing.
      const cut = ANSWER.subarray(0, at);
      if (at > 0 && at !== 76) assert.throws(() => decodeReadAnswer(cut), OpError);
    }),
  );
});
