import assert from "node:assert/strict";
import { test } from "node:test";
import { Lz4Error } from "../../src/wire/lz4.ts";
import { LZ4_FRAMES, lz4Text, unlz4 } from "../testkit/lz4.ts";

const TEXT = lz4Text();
const hex = (text: string): Buffer => Buffer.from(text.replaceAll(" ", ""), "hex");

test("frames of the lz4 tool decode, up to exactly the bound", () => {
  for (const frame of Object.values(LZ4_FRAMES)) {
    assert.deepEqual(unlz4(frame, TEXT.length), TEXT);
    assert.equal(unlz4(frame, TEXT.length - 1), undefined);
  }
});

test("frames follow each other, and skippable ones are skipped", () => {
  const body = Buffer.concat([
    LZ4_FRAMES.linked,
    hex("5a2a4d18 02000000 ffff"),
    LZ4_FRAMES.default,
  ]);
  assert.deepEqual(unlz4(body, 2 * TEXT.length), Buffer.concat([TEXT, TEXT]));
  assert.equal(unlz4(body, 2 * TEXT.length - 1), undefined);
});

test("a frame that is cut anywhere is refused [slow]", () => {
  const frame = LZ4_FRAMES.unchecked;
  for (let length = 0; length < frame.length; length++) {
    assert.throws(() => unlz4(frame.subarray(0, length), TEXT.length), Lz4Error);
  }
});

test("damage is named with its place", () => {
  const header = "04224d18 604082";
  for (const [body, message] of [
    [Buffer.concat([LZ4_FRAMES.default, hex("00000000")]), /magic number of a frame at byte \d+/],
    [Buffer.concat([LZ4_FRAMES.default.subarray(0, -4), hex("00000000")]), /wrong checksum/],
    [hex("04224d18 604083 00000000"), /wrong checksum/],
    [hex("04224d18 6140"), /needs a dictionary/],
    [hex(`${header} 05000000 10 61 0200 00 00000000`), /match starts outside the data at byte 13/],
    [hex(`${header} 05000000 10 61 0000 00 00000000`), /match starts outside/],
    [hex(`${header} 01000080 61 04000000 00 0100 00 00000000`), /match starts outside/],
    [hex(`${header} 02000000 20 61 00000000`), /block ends early/],
    [hex(`${header} 32010000 1f 61 0100 ${"ff".repeat(300)} 00 00 00000000`), /block is larger/],
  ] as const) {
    assert.throws(() => unlz4(body, 2 ** 20), message);
  }
});
