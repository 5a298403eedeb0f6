import xxhash, { type XXHashAPI } from "xxhash-wasm";
import { must } from "../../base/assert.ts";
import type { Labels } from "../../model/labels.ts";

let hashes: XXHashAPI | undefined;

/** Await before the first query. Not a top-level await: V8 aborts the process if a thread is terminated while such a module's importers run. */
export const xxhashLoaded: Promise<void> = xxhash().then((loaded) => {
  hashes = loaded;
});

/** Seed 0. For limit_ratio, whose choice of series has to be Prometheus'. */
export function xxhash64(bytes: Uint8Array): bigint {
  return must(hashes, "xxhash is loaded").h64Raw(bytes);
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
