import { readFileSync } from "node:fs";
import xxhash from "xxhash-wasm";
import { decodeLz4 } from "../../src/wire/lz4.ts";

const hashes = await xxhash();

const frame = (name: string): Buffer =>
  readFileSync(new URL(`../wire/testdata/lz4/${name}.lz4`, import.meta.url));

/** `lz4Text()` as the `lz4` tool compresses it. */
export const LZ4_FRAMES = {
  default: frame("default"),
  /** -B4 -BD -BX --content-size */
  linked: frame("linked"),
  /** -B4 --no-frame-crc */
  unchecked: frame("unchecked"),
} as const;

/** Three blocks of 64 KiB. */
export function lz4Text(): Buffer {
  const line = (i: number): string =>
    `series_${i % 7}{pod="${"x".repeat((i % 5) * 20)}"} ${i % 3}\n`;
  return Buffer.from(Array.from({ length: 2500 }, (_, i) => line(i)).join(""));
}

/** A frame of stored blocks, without checksums. */
export function storedLz4(plain: Buffer): Buffer {
  const parts: Buffer[] = [Buffer.from("04224d18604082", "hex")];
  for (let at = 0; at < plain.length; at += 2 ** 16) {
    const block = plain.subarray(at, at + 2 ** 16);
    const word = Buffer.alloc(4);
    word.writeUInt32LE(2 ** 31 + block.length);
    parts.push(word, block);
  }
  return Buffer.concat([...parts, Buffer.alloc(4)]);
}

export function unlz4(bytes: Buffer, bytesMax: number): Buffer | undefined {
  const steps = decodeLz4(bytes, { bytesMax, sliceBytes: 1, hashes });
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}
