import xxhash from "xxhash-wasm";
import type { Labels } from "../model/labels.ts";

const hashes = await xxhash();

/** Seed 0. For limit_ratio, whose choice of series has to be Prometheus'. */
export function xxhash64(bytes: Uint8Array): bigint {
  return hashes.h64Raw(bytes);
}

/**
 * Prometheus' hash of a label set: of names and values in order, each with its length before it (one byte up to 254,
 * otherwise 255 and three bytes little-endian).
 */
export function labelsHash(labels: Labels): bigint {
  const parts: Uint8Array[] = [];
  for (const { name, value } of labels) {
    for (const text of [name, value]) {
      const bytes = Buffer.from(text, "utf8");
      const { length } = bytes;
      parts.push(
        Buffer.from(
          length < 255 ? [length] : [255, length & 255, (length >> 8) & 255, length >> 16],
        ),
        bytes,
      );
    }
  }
  return xxhash64(Buffer.concat(parts));
}
