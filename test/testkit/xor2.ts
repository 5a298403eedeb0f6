/** XOR2 chunks that Prometheus wrote, and a plain decoder to compare the kernel's with. */
import { readFileSync } from "node:fs";
import { BitReader, bitsOf, type SampleColumns, STALE_NAN_BITS } from "./xor.ts";

export interface Xor2Fixture {
  readonly name: string;
  readonly encoding: 4;
  readonly bytes: Uint8Array;
  readonly columns: SampleColumns;
}

export function xor2Fixtures(): Xor2Fixture[] {
  const text = readFileSync(`${import.meta.dirname}/../kernel/testdata/xor2-chunks.json`, "utf8");
  const entries = JSON.parse(text) as Record<"name" | "chunk" | "samples", string>[];
  return entries.map(({ name, chunk, samples }) => {
    const words = new BigInt64Array(Uint8Array.from(Buffer.from(samples, "base64")).buffer);
    const columns = {
      timestampsMs: words.filter((_, i) => i % 2 === 0),
      values: new Float64Array(words.filter((_, i) => i % 2 === 1).buffer),
    };
    return { name, encoding: 4, bytes: Uint8Array.from(Buffer.from(chunk, "base64")), columns };
  });
}

/** Throws a RangeError for a malformed chunk. */
export function decodeXor2(bytes: Uint8Array): SampleColumns {
  const input = new BitReader(bytes);
  const count = Number(input.bits(16));
  const hasFirstStart = input.bits(1) === 1n;
  const startsFrom = Number(input.bits(7)) || Infinity;
  const times: bigint[] = [];
  const bits: bigint[] = [];
  let [time, delta, baseline, leading, length] = [0n, 0n, 0n, 0, 64];
  const ones = (most: number): number => {
    let found = 0;
    while (found < most && input.bits(1) === 1n) found++;
    return found;
  };
  const changed = (hasWindow: boolean): bigint => {
    if (hasWindow) [leading, length] = [Number(input.bits(5)), Number(input.bits(6)) || 64];
    if (leading + length > 64) throw new RangeError("more than 64 bits in a value");
    baseline ^= input.bits(length) << BigInt(64 - leading - length);
    return baseline;
  };
  const value = (): bigint => {
    const control = ones(3);
    if (control === 0) return baseline;
    return control === 3 ? STALE_NAN_BITS : changed(control === 2);
  };
  const laterValue = (): bigint => {
    const control = ones(5);
    if (control === 0) return baseline;
    if (control === 1) return changed(input.bits(1) === 1n);
    if (control === 5) return STALE_NAN_BITS;
    const width = [13, 20, 64][control - 2]!;
    delta += BigInt.asIntN(width, input.bits(width));
    return value();
  };
  for (let i = 0; i < count; i++) {
    if (i === 0) {
      const raw = input.uvarint();
      time = BigInt.asIntN(64, (raw >> 1n) ^ -(raw & 1n));
      bits.push(input.bits(64));
      if (bits[0] !== STALE_NAN_BITS) baseline = bits[0]!;
      if (hasFirstStart) input.uvarint();
    } else {
      if (i === 1) delta = input.uvarint();
      bits.push(i === 1 ? value() : laterValue());
      if (i >= startsFrom) input.bits([0, 3, 6, 9, 12, 18, 25, 56, 64][ones(8)]!);
      time = BigInt.asIntN(64, time + delta);
      if (time <= times[i - 1]!) throw new RangeError("timestamps do not increase");
    }
    times.push(time);
  }
  const values = new Float64Array(count);
  bitsOf(values).set(bits);
  return { timestampsMs: BigInt64Array.from(times), values };
}
