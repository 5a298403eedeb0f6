/** Series of every shape that the packed chunk treats differently. */
import type { Random } from "../../src/base/random.ts";
import type { Columns, EncodedChunk, NewChunk } from "../../src/kernel/host/chunk-kernel.ts";
import { CHUNK_ENCODING } from "../../src/storage/encoded-series.ts";
import { STALE_BITS } from "../../src/wire/histogram.ts";

export const ODD_BITS = [
  STALE_BITS,
  0x7ff8000000000001n,
  0xfff8000000000000n,
  0x7ff0000000000001n,
  0x7ff0000000000000n,
  0xfff0000000000000n,
  0x8000000000000000n,
  0n,
  1n,
  0x800fffffffffffffn,
  0x7fefffffffffffffn,
  0xffffffffffffffffn,
  0x7fffffffffffffffn,
  0x4320000000000000n,
  0xc31ffffffffffffcn,
];

/** A bigint stands for the bits of a value. */
export function columnsOf(
  times: readonly number[],
  samples: readonly (number | bigint)[],
): Columns {
  const values = new Float64Array(samples.length);
  const bits = new BigUint64Array(values.buffer);
  samples.forEach((sample, i) => {
    if (typeof sample === "bigint") bits[i] = sample;
    else values[i] = sample;
  });
  return { times: Float64Array.from(times), values };
}

export function asPacked({ minTimeMs, maxTimeMs, bytes }: NewChunk): EncodedChunk {
  const { length } = bytes;
  const encoding = CHUNK_ENCODING.packed;
  return { minTimeMs, maxTimeMs, encoding, data: bytes.slice(), offset: 0, length };
}

export function randomColumns(random: Random, count: number): Columns {
  const below = (limit: number) => Math.floor(random.float() * limit);
  const pick = <T>(items: readonly T[]) => items[below(items.length)] as T;
  const rarely = (oneIn: number) => below(oneIn) === 0;

  const intervalMs = pick([1, 1000, 15_000, 60_000]);
  const gap = pick([
    () => intervalMs,
    () => intervalMs + below(5),
    () => (rarely(30) ? intervalMs * (2 + below(500)) : intervalMs),
    () => 1 + below(2 ** below(20)),
    () => (rarely(100) ? 2 ** 31 - below(3) : intervalMs),
  ]);
  let timeMs = pick([0, -5000, 1_700_000_000_000, -(2 ** 52), 2 ** 52]);
  const times = Array.from({ length: count }, () => (timeMs += gap()));

  const scale = 10 ** pick([0, 0, 2, 3, 9, 22]);
  const unit = pick([1, 1, 3, 1000, 4096]);
  const size = 2 ** below(54);
  const start = below(2 ** below(54)) * pick([1, 1, -1]);
  let level = start;
  const next = pick<(i: number) => number | bigint>([
    () => start / scale,
    (i) => (start + i * unit) / scale,
    (i) => (start + Math.floor(i * 7.3) + below(4)) / scale,
    () => (level = rarely(150) ? 0 : level + unit * below(size)) / scale,
    () => (level += unit * (below(size) - below(size))) / scale,
    () => (rarely(20) ? (level += below(size)) : level) / scale,
    () => (rarely(40) ? below(size) / scale : 0),
    () => (level += below(100) / 100),
    () => below(size) * (1 / scale),
    () => random.float() * size,
    () => Math.fround(random.float()),
    () => (BigInt(below(2 ** 32)) << 32n) | BigInt(below(2 ** 32)),
    () => pick([0, -0]),
    () => pick(ODD_BITS),
  ]);
  const oddOneIn = pick([2 ** 40, 2 ** 40, 200, 5]);
  const odd = pick([ODD_BITS, [pick(ODD_BITS)], [STALE_BITS]]);
  return columnsOf(
    times,
    times.map((_, i) => (rarely(oddOneIn) ? pick(odd) : next(i))),
  );
}
