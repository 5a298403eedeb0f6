import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { crc32c, firstDamaged, RangeChecksums } from "../../src/kernel/host/crc32c.ts";

/** Bit by bit, from the definition. */
function twin(bytes: Uint8Array, seed = 0): number {
  let crc = ~seed;
  for (const byte of bytes) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ 0x82f63b78 : crc >>> 1;
  }
  return ~crc >>> 0;
}

test("the check value and the vectors of RFC 3720", () => {
  assert.equal(crc32c(Buffer.from("123456789")), 0xe3069283);
  assert.equal(crc32c(new Uint8Array(32)), 0x8a9136aa);
  assert.equal(crc32c(new Uint8Array(32).fill(0xff)), 0x62a8ab43);
  assert.equal(crc32c(Uint8Array.from({ length: 32 }, (_, index) => index)), 0x46dd794e);
  assert.equal(crc32c(new Uint8Array(0)), 0);
});

test("equals the plain twin, any alignment, and can be continued", async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 300 }), fc.nat(300), (bytes, cut) => {
      const whole = crc32c(bytes);
      assert.equal(whole, twin(bytes));
      assert.equal(crc32c(bytes.subarray(cut), crc32c(bytes.subarray(0, cut))), whole);
    }),
  );
});

test("equals the plain twin where inputs are long enough to be folded", async () => {
  const noise = Uint8Array.from({ length: 30_000 }, (_, index) => (index * 2654435761) >>> 13);
  const length = fc.oneof(
    fc.integer({ min: 4_000, max: 4_400 }),
    fc.integer({ max: 20_000, min: 0 }),
  );
  await fc.assert(
    fc.property(
      fc.nat(9_999),
      length,
      fc.nat(0xffff_ffff),
      fc.nat(9_999),
      (from, size, seed, at) => {
        const bytes = noise.slice(from, from + size);
        if (at < size) bytes[at] = (bytes[at] as number) ^ 1;
        assert.equal(crc32c(bytes, seed), twin(bytes, seed));
      },
    ),
    { numRuns: 200 },
  );
});

test("buffers larger than the scratch area", () => {
  const bytes = Uint8Array.from({ length: 200_003 }, (_, index) => (index * 2654435761) >>> 13);
  assert.equal(crc32c(bytes), twin(bytes));
  assert.equal(crc32c(bytes.subarray(0, 65537)), twin(bytes.subarray(0, 65537)));
});

test("ranges of several buffers, in any order and between other checksums", async () => {
  const buffers = [1, 2].map((seed) =>
    Uint8Array.from({ length: 20_000 }, (_, index) => ((index + seed) * 2654435761) >>> 13),
  );
  const ranges = buffers.map((bytes) => new RangeChecksums(bytes));
  const step = fc.tuple(fc.nat(2), fc.nat(20_000), fc.oneof(fc.nat(100), fc.nat(10_000)));
  await fc.assert(
    fc.property(fc.array(step), (steps) => {
      for (const [which, begin, length] of steps) {
        const bytes = buffers[which % 2]?.subarray(begin, begin + length) as Uint8Array;
        assert.equal(ranges[which]?.of(begin, begin + length) ?? crc32c(bytes), twin(bytes));
      }
    }),
  );
});

test("records are checked together, and the first damaged one is named [slow]", async () => {
  const noise = Uint8Array.from({ length: 500_000 }, (_, index) => (index * 2654435761) >>> 13);
  const record = fc.record({
    gap: fc.oneof(fc.nat(30), fc.nat(2000)),
    length: fc.oneof(
      { weight: 4, arbitrary: fc.nat(5) },
      { weight: 8, arbitrary: fc.nat(9000) },
      { weight: 1, arbitrary: fc.integer({ min: 65_520, max: 65_540 }) },
    ),
    times: fc.constantFrom(1, 1, 1, 2),
  });
  const flips = fc.uniqueArray(fc.nat(), { maxLength: 3 });
  const records = fc.array(record, { minLength: 1, maxLength: 25, size: "max" });
  await fc.assert(
    fc.property(records, flips, fc.nat(7), (given, places, bit) => {
      // A view that does not begin with its buffer.
      const bytes = noise.slice().subarray(3);
      const view = new DataView(bytes.buffer, bytes.byteOffset);
      const [begins, ends]: [number[], number[]] = [[], []];
      for (const { gap, length, times } of given) {
        const begin = (ends.at(-1) ?? 0) + gap;
        if (begin + length + 4 > bytes.length) break;
        view.setUint32(begin + length, crc32c(bytes.subarray(begin, begin + length)));
        for (let i = 0; i < times; i++) {
          begins.push(begin);
          ends.push(begin + length + 4);
        }
      }
      const all = {
        bytes,
        begins: Uint32Array.from(begins),
        ends: Uint32Array.from(ends),
        count: begins.length,
      };
      assert.equal(firstDamaged(all), -1);
      const flipped = new Set(places.map((place) => place % (ends.at(-1) as number)));
      for (const at of flipped) bytes[at] = (bytes[at] as number) ^ (1 << bit);
      const before = bytes.slice();
      const isHit = (begin: number, i: number): boolean =>
        [...flipped].some((at) => at >= begin && at < (ends[i] as number));
      assert.equal(firstDamaged(all), begins.findIndex(isHit));
      assert.equal(Buffer.compare(bytes, before), 0);
    }),
    { numRuns: 300 },
  );
});
