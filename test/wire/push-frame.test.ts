import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import {
  asFailoverFrame,
  decodePushFrame,
  encodePushFrame,
  type PushFrameBatch,
  readPushFrameHeader,
  replicaHashesOf,
} from "../../src/wire/push-frame.ts";
import { frameBatch, frameRows, plainBatch, resealed } from "../testkit/push-frame.ts";

/** The format of docs/internals/formats/push-frame.md. */
const EXAMPLE = frameBatch([
  {
    id: Uint8Array.from({ length: 16 }, (_, i) => i),
    samples: [
      { time: 1000n, bits: 0x3ff8000000000000n },
      { time: 1001n, bits: 0x4000000000000000n },
    ],
    labels: Buffer.from("\x01a\x01b"),
  },
  {
    id: Uint8Array.from({ length: 16 }, (_, i) => 16 + i),
    samples: [{ time: 999n, bits: 0x7ff0000000000002n }],
    labels: new Uint8Array(0),
  },
]);
const EXAMPLE_HEX = [
  "4d4e5046 0100 0000 02000000 03000000 04000000",
  "000102030405060708090a0b0c0d0e0f 101112131415161718191a1b1c1d1e1f",
  "000000000000f83f 0000000000000040 020000000000f07f",
  "02 01  d00f 02 03  04 00  01 61 01 62",
  "3fad6d79",
]
  .join("")
  .replaceAll(" ", "");

function mustDecode(frame: Uint8Array): PushFrameBatch {
  const batch = decodePushFrame(frame);
  assert.ok(!("malformed" in batch), "malformed" in batch ? batch.malformed : "");
  return batch;
}

test("the bytes of the example, and of a frame without rows", () => {
  assert.equal(Buffer.from(encodePushFrame(EXAMPLE)).toString("hex"), EXAMPLE_HEX);
  assert.deepEqual(plainBatch(mustDecode(Buffer.from(EXAMPLE_HEX, "hex"))), plainBatch(EXAMPLE));
  const empty = encodePushFrame(frameBatch([]));
  assert.equal(Buffer.from(empty).toString("hex"), `4d4e504601000100${"00".repeat(12)}7e30ea78`);
  assert.equal(mustDecode(empty).seriesCount, 0);
});

test("the bytes of the example as rule results", () => {
  const frame = encodePushFrame({ ...EXAMPLE, isRuleResult: true });
  const hex = `4d4e504601008000${EXAMPLE_HEX.slice(16, -8)}ed03502e`;
  assert.equal(Buffer.from(frame).toString("hex"), hex);
  assert.equal(mustDecode(frame).isRuleResult, true);
});

test("the bytes of the example of version 2", () => {
  const message = Buffer.from("0801 19000000000000f83f 5a021001 620102".replaceAll(" ", ""), "hex");
  const batch = {
    ...EXAMPLE,
    histograms: { offsets: Uint32Array.of(0, 18, 18, 18), bytes: message },
  };
  const hex = `4d4e50460200${EXAMPLE_HEX.slice(12, -8)}120000${message.toString("hex")}5d3366dd`;
  assert.equal(Buffer.from(encodePushFrame(batch)).toString("hex"), hex);
  const frame = Buffer.from(hex, "hex");
  const { histograms, ...rest } = mustDecode(frame);
  assert.deepEqual(plainBatch(rest), plainBatch(EXAMPLE));
  assert.deepEqual(histograms, batch.histograms);
  const withLength = (length: number) => decodePushFrame(resealed(frame.fill(length, 88, 89)));
  assert.deepEqual(withLength(17), { malformed: "bytes are left over", offsetBytes: 108 });
  assert.deepEqual(withLength(19), {
    malformed: "the histogram lengths exceed the frame",
    offsetBytes: 91,
  });
});

test("the bytes of the example with intervals", () => {
  const batch = { ...EXAMPLE, intervalsMs: Uint16Array.of(15_000, 0) };
  const frame = encodePushFrame(batch);
  const columns = `${EXAMPLE_HEX.slice(16, 152)}983a0000${EXAMPLE_HEX.slice(152, -8)}`;
  assert.equal(Buffer.from(frame.subarray(0, -4)).toString("hex"), `4d4e504601002000${columns}`);
  const withStarts = encodePushFrame({ ...batch, startAgesMs: Uint32Array.of(500, 501, 0) });
  for (const one of [frame, withStarts]) {
    assert.deepEqual(mustDecode(one).intervalsMs, batch.intervalsMs);
    assert.deepEqual(mustDecode(one).timestampsMs, batch.timestampsMs);
  }
  assert.deepEqual(
    mustDecode(encodePushFrame(batch, Uint32Array.of(1))).intervalsMs,
    Uint16Array.of(0),
  );
});

test("the bytes of the example with replica hashes", () => {
  const frame = asFailoverFrame(encodePushFrame(EXAMPLE), Uint16Array.of(0x1234, 1));
  assert.equal(
    Buffer.from(frame.subarray(0, -4)).toString("hex"),
    `4d4e504601004200${EXAMPLE_HEX.slice(16, -8)}34120100`,
  );
  assert.deepEqual(replicaHashesOf(frame), Uint16Array.of(0x1234, 1));
  assert.deepEqual(plainBatch(mustDecode(frame)), plainBatch(EXAMPLE));
});

test("the bytes of the example with start timestamps", () => {
  const batch = { ...EXAMPLE, startAgesMs: Uint32Array.of(500, 501, 0) };
  const columns = `${EXAMPLE_HEX.slice(16, 152)}f4010000f501000000000000${EXAMPLE_HEX.slice(152, -8)}`;
  const frame = Buffer.from(`4d4e504601001000${columns}8d0261b6`, "hex");
  assert.deepEqual(Buffer.from(encodePushFrame(batch)), frame);
  assert.deepEqual(mustDecode(frame).startAgesMs, batch.startAgesMs);
});

test("a batch comes back as it was, and its header says how much it holds", async () => {
  await fc.assert(
    fc.property(frameRows, fc.nat(7), (rows, shift) => {
      const batch = frameBatch(rows);
      const frame = encodePushFrame(batch);
      // Wherever it lies in a larger buffer.
      const within = new Uint8Array(frame.length + shift);
      within.set(frame, shift);
      assert.deepEqual(plainBatch(mustDecode(within.subarray(shift))), plainBatch(batch));
      assert.deepEqual(readPushFrameHeader(frame), {
        seriesCount: rows.length,
        sampleCount: batch.values.length,
        labelBytes: batch.labels?.bytes.length ?? 0,
      });
    }),
  );
});

test("a frame of chosen rows is that of a batch with those rows", async () => {
  await fc.assert(
    fc.property(frameRows, fc.array(fc.nat()), (rows, picks) => {
      const chosen = rows.length === 0 ? [] : picks.map((pick) => pick % rows.length);
      assert.deepEqual(
        encodePushFrame(frameBatch(rows), Uint32Array.from(chosen)),
        encodePushFrame(frameBatch(chosen.flatMap((row) => rows[row] ?? []))),
      );
    }),
  );
});

test("an ordinary push takes 25 bytes a sample, also with times that differ a little", () => {
  const sizeBytes = (spreadMs: number): number => {
    const rows = Array.from({ length: 2000 }, (_, at) => ({
      id: new Uint8Array(16),
      samples: [{ time: BigInt(1.7e12 - spreadMs * Math.floor(at / 400)), bits: BigInt(at) }],
      labels: new Uint8Array(0),
    }));
    return encodePushFrame(frameBatch(rows)).length;
  };
  assert.equal(sizeBytes(0), 50_029);
  assert.ok(sizeBytes(3777) < 25.1 * 2000);
});

test("what is wrong with a frame is said, with its place", () => {
  const good = Buffer.from(EXAMPLE_HEX, "hex");
  const changed = (at: number, ...bytes: number[]): Uint8Array => {
    const copy = Uint8Array.from(good);
    copy.set(bytes, at);
    return resealed(copy);
  };
  const unsealed = Uint8Array.from(good);
  unsealed[30] = 0;
  const longer = resealed(Buffer.concat([good.subarray(0, -8), Buffer.alloc(9)]));
  const noLabels = encodePushFrame({ ...EXAMPLE, labels: undefined } as never);
  const cases: readonly [Uint8Array, RegExp, number][] = [
    [good.subarray(0, 23), /^23 bytes are too few/, 0],
    [changed(0, 0), /does not begin with "MNPF"/, 0],
    [changed(4, 3), /^version 3 is unknown, only 1 and 2 are/, 4],
    [changed(7, 4), /^unknown flags 1024/, 6],
    [changed(6, 16), /do not fit/, 8],
    [changed(6, 8), /^a joined frame has up to 8192 series of one float each/, 6],
    [changed(6, 1), /^one sample each, but 2 series and 3 samples/, 8],
    [changed(8, 0xff, 0xff, 0xff, 0xff), /^4294967295 series, 3 samples .* do not fit into 92 /, 8],
    [changed(12, 0xff, 0xff, 0xff, 0xff), /4294967295 samples .* do not fit/, 8],
    [changed(16, 0xff, 0xff, 0xff, 0xff), /4294967295 label bytes do not fit/, 8],
    [good.subarray(0, -1), /checksum/, 87],
    [unsealed, /checksum/, 88],
    [changed(76, 3), /sample counts/, 78],
    [changed(77, 0), /sample counts/, 78],
    [changed(78, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80), /timestamp/, 78],
    [changed(82, 3), /label lengths/, 84],
    [changed(83, 0x80), /label lengths/, 85],
    [longer, /size of the labels does not match/, 84],
    [changed(86, 3), /^the labels of series 0 /, 84],
    [resealed(Buffer.concat([noLabels, Buffer.alloc(1)])), /left over/, noLabels.length - 4],
  ];
  for (const [frame, malformed, offsetBytes] of cases) {
    const answer = decodePushFrame(frame);
    assert.ok("malformed" in answer, String(malformed));
    assert.match(answer.malformed, malformed);
    assert.equal(answer.offsetBytes, offsetBytes, answer.malformed);
  }
});

test("a header cannot claim more than the frame can hold", async () => {
  await fc.assert(
    fc.property(frameRows, fc.nat(19), fc.nat(255), (rows, at, byte) => {
      const frame = encodePushFrame(frameBatch(rows));
      frame[at] = byte;
      const header = readPushFrameHeader(frame);
      if ("malformed" in header) return;
      const { seriesCount, sampleCount, labelBytes } = header;
      assert.ok(16 * seriesCount + 9 * sampleCount + labelBytes + 24 <= frame.length);
    }),
  );
});
