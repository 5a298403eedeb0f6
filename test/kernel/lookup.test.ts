/** Lookups in packed chunks against decoding them. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { OpError } from "../../src/base/errors.ts";
import { SeededRandom } from "../../src/base/random.ts";
import {
  ChunkKernel,
  type Columns,
  type EncodedChunk,
} from "../../src/kernel/host/chunk-kernel.ts";
import {
  QueryKernel,
  type WindowFunction,
  type Windows,
} from "../../src/kernel/host/query-kernel.ts";
import { CHUNK_ENCODING } from "../../src/storage/encoded-series.ts";
import { STALE_BITS } from "../../src/wire/histogram.ts";
import { asPacked, columnsOf, randomColumns } from "../testkit/packed.ts";
import { SEED } from "../testkit/seed.ts";

const FUNCTIONS: WindowFunction[] = [
  "rate",
  "increase",
  "delta",
  "irate",
  "idelta",
  "resets",
  "instant",
  "instant_time",
  "count_over_time",
  "present_over_time",
  "first_over_time",
  "last_over_time",
  "ts_of_first_over_time",
  "ts_of_last_over_time",
  "min_over_time",
  "max_over_time",
  "sum_over_time",
  "avg_over_time",
  "stddev_over_time",
  "stdvar_over_time",
];
/** These return a sample, so even a NaN has to keep its bits. */
const COPYING = new Set(["instant", "first_over_time", "last_over_time"]);

const packer = new ChunkKernel();
const decoding = new QueryKernel();
const lookingUp = new QueryKernel();

class Dice extends SeededRandom {
  below(limit: number) {
    return Math.floor(this.float() * limit);
  }
  pick<T>(items: readonly T[]) {
    return items[this.below(items.length)] as T;
  }
}

function sourceOf(unsorted: readonly EncodedChunk[]) {
  const chunks = unsorted.toSorted((a, b) => a.minTimeMs - b.minTimeMs);
  let end = 0;
  return {
    chunkMinTimesMs: Float64Array.from(chunks, (chunk) => chunk.minTimeMs),
    chunkMaxTimesMs: Float64Array.from(chunks, (chunk) => chunk.maxTimeMs),
    chunkEncodings: Uint8Array.from(chunks, (chunk) => chunk.encoding),
    chunkByteOffsets: Uint32Array.from(chunks, ({ length }) => (end += length) - length),
    chunkByteLengths: Uint32Array.from(chunks, ({ length }) => length),
    data: Buffer.concat(chunks.map(({ data }) => data)),
  };
}

type Source = ReturnType<typeof sourceOf>;
type Query = { fn: WindowFunction; windows: Windows; steps: number };

function load(kernel: QueryKernel, source: Source, { fn, windows, steps }: Query) {
  kernel.release();
  kernel.prepare(steps);
  return kernel.loadChunks(source, 0, source.chunkEncodings.length, {
    minTimeMs: windows.firstEndMs - windows.rangeMs + 1,
    maxTimeMs: windows.firstEndMs + (steps - 1) * windows.endStepMs,
    keepStale: fn.startsWith("instant"),
    runs: kernel === lookingUp ? { fn, windows } : undefined,
  });
}

function run(kernel: QueryKernel, { fn, windows }: Query) {
  const present = kernel.run(fn, windows);
  const values = kernel.values.map((value, s) => (kernel.presence[s] === 1 ? value : 0));
  if (!COPYING.has(fn))
    for (const [s, value] of values.entries()) if (Number.isNaN(value)) values[s] = Number.NaN;
  const bits = Buffer.from(values.buffer).toString("hex");
  return {
    present,
    presence: kernel.presence.join(""),
    bits,
    counted: kernel.takeDecodedSamples(),
  };
}

function evaluate(kernel: QueryKernel, source: Source, query: Query) {
  return { samples: load(kernel, source, query), ...run(kernel, query) };
}

/** Ordinary times, so that few series are beyond what lookups take. */
function randomTimes(dice: Dice, count: number) {
  const intervalMs = dice.pick([1, 7, 15_000, 60_000]);
  const gap = dice.pick([
    () => intervalMs,
    () => intervalMs,
    () => intervalMs + dice.below(5),
    () => intervalMs * (dice.below(60) === 0 ? 2 + dice.below(300) : 1),
    () => 1 + dice.below(2 ** dice.below(18)),
  ]);
  let timeMs = dice.pick([0, -500 * intervalMs, 1_700_000_000_000]);
  return { intervalMs, times: Float64Array.from({ length: count }, () => (timeMs += gap())) };
}

/** Packed chunks, some of them clipped, with XOR chunks between and on top of them. The same `layout` gives the same times. */
function chunksOf({ times, values }: Columns, layout: Dice) {
  const chunks: EncodedChunk[] = [];
  const part = (from: number, to: number) => ({
    times: times.subarray(from, to),
    values: values.subarray(from, to),
  });
  const asXor = (columns: Columns) =>
    packer
      .encodeSamples(columns)
      .map((chunk) => ({ ...asPacked(chunk), encoding: CHUNK_ENCODING.xor }));
  for (let from = 0, to = 0; from < times.length; from = to) {
    to = from + layout.pick([1, 2, 3, 256, 257, 700, 1 + layout.below(900)]);
    const kind = layout.below(12);
    const made = kind === 0 ? asXor(part(from, to)) : packer.pack(part(from, to)).map(asPacked);
    for (const chunk of made) {
      const inside = () => chunk.minTimeMs + layout.below(chunk.maxTimeMs - chunk.minTimeMs + 1);
      const [early, late] = [inside(), inside()].sort((a, b) => a - b) as [number, number];
      // A deletion leaves the same bytes twice.
      if (kind === 1)
        chunks.push({ ...chunk, maxTimeMs: early }, { ...chunk, minTimeMs: late + 1 });
      else if (kind === 2) chunks.push({ ...chunk, minTimeMs: early, maxTimeMs: late });
      else chunks.push(chunk);
    }
    if (kind === 3)
      chunks.push(...asXor(part(from + layout.below(to - from), to + layout.below(3))));
  }
  return chunks;
}

function randomWindows(dice: Dice, times: Float64Array, intervalMs: number) {
  const spanMs = times.at(-1)! - times[0]! + intervalMs;
  const steps = dice.pick([1, 2, 1 + dice.below(120), 1 + dice.below(120)]);
  const endStepMs = dice.pick([
    0,
    intervalMs,
    intervalMs * dice.below(40),
    1 + dice.below((2 * spanMs) / steps),
    Math.ceil(spanMs / steps),
  ]);
  const rangeMs =
    1 +
    dice.pick([
      endStepMs - 1,
      3 * endStepMs - 1,
      5 * intervalMs - 1,
      dice.below(3 * endStepMs),
      dice.below(2 * spanMs),
    ]);
  const firstEndMs =
    dice.pick([times[0]!, times[dice.below(times.length)]!]) +
    dice.pick([0, 0, -1, 1, -3 * endStepMs, dice.below(intervalMs), rangeMs]);
  return {
    steps,
    windows: {
      firstEndMs,
      endStepMs,
      rangeMs: Math.max(1, rangeMs),
      evalStartMs: 0,
      evalStepMs: 0,
    },
  };
}

test("lookups give the results and sample counts of decoding, bit by bit [slow]", () => {
  let lookups = 0;
  let total = 0;
  for (let seed = SEED; seed < SEED + 200; seed++) {
    const dice = new Dice(seed);
    const { times, intervalMs } = randomTimes(dice, dice.pick([1, 2, 5, 600, 1500, 1500]));
    // Series of one target, so that the later ones find their edges in the memo.
    const sources = [0, 1, 2].map(() =>
      sourceOf(
        chunksOf({ times, values: randomColumns(dice, times.length).values }, new Dice(seed)),
      ),
    );
    for (const fn of FUNCTIONS) {
      const query = { fn, ...randomWindows(dice, times, intervalMs) };
      for (const source of sources) {
        const found = evaluate(lookingUp, source, query);
        assert.deepEqual(found, evaluate(decoding, source, query), `${fn} of seed ${seed}`);
        total++;
        if (lookingUp.isLookedUp) lookups++;
      }
    }
  }
  assert.ok(lookups > 0.7 * total, `${lookups} of ${total} were lookups`);
});

const windowsOf = (firstEndMs: number, endStepMs: number, rangeMs: number) => ({
  firstEndMs,
  endStepMs,
  rangeMs,
  evalStartMs: 0,
  evalStepMs: 0,
});
const packed = (times: number[], values: (number | bigint)[]) =>
  packer.pack(columnsOf(times, values)).map(asPacked);

test("stale markers end a series at the ends of chunks and in chunks of their own", () => {
  const source = sourceOf([
    ...packed([10, 20, 30], [1, 2, STALE_BITS]),
    ...packed([40], [4]),
    ...packed([50, 60], [STALE_BITS, STALE_BITS]),
    ...packed([70, 80], [7, 8]),
    ...packed([90, 100], [STALE_BITS, 10]),
  ]);
  const query = { fn: "instant", steps: 11, windows: windowsOf(10, 10, 1000) } as const;
  const { samples, presence } = evaluate(lookingUp, source, query);
  assert.ok(lookingUp.isLookedUp);
  assert.deepEqual({ samples, presence }, { samples: 10, presence: "11010011011" });
});

test("a series that was looked up can still run other functions, and give its columns", () => {
  const source = sourceOf(packed([10, 20, 35], [1, 5, 3]));
  const query = { fn: "rate", steps: 2, windows: windowsOf(20, 20, 30) } as const;
  for (const fn of ["count_over_time", "changes"] as const) {
    const [found, decoded] = [lookingUp, decoding].map((kernel) => {
      load(kernel, source, query);
      return { ...run(kernel, { ...query, fn }), values: [...kernel.columns().values] };
    });
    assert.deepEqual(found, decoded);
  }
});

test("more time columns than the memo holds give right results in bounded memory [slow]", () => {
  const kernelBytes = lookingUp.memoryBytes;
  const dice = new Dice(SEED);
  const query = { fn: "count_over_time", steps: 10_000, windows: windowsOf(0, 1, 700) } as const;
  // Each takes 240 kB of the memo.
  for (let series = 0; series < 150; series++) {
    const times = Array.from({ length: 100 }, (_, i) => 100 * i + dice.below(50));
    const source = sourceOf(packed(times, times));
    assert.deepEqual(evaluate(lookingUp, source, query), evaluate(decoding, source, query));
  }
  assert.ok(lookingUp.memoryBytes - kernelBytes < 24 * 2 ** 20);
});

test("a damaged chunk gives some result or the decoder's error [slow]", () => {
  const errorOf = (kernel: QueryKernel, source: Source, query: Query) => {
    try {
      load(kernel, source, query);
      kernel.run(query.fn, query.windows);
      return undefined;
    } catch (error) {
      assert.ok(error instanceof OpError && error.code === "corruption", String(error));
      return error.message;
    }
  };
  let errors = 0;
  for (let seed = SEED; seed < SEED + 400; seed++) {
    const dice = new Dice(seed);
    const { times, intervalMs } = randomTimes(dice, dice.pick([2, 30, 600]));
    const whole = sourceOf(
      chunksOf({ times, values: randomColumns(dice, times.length).values }, dice),
    );
    for (let round = 0; round < 60; round++) {
      const source = {
        ...whole,
        data: Buffer.from(whole.data),
        chunkByteLengths: whole.chunkByteLengths.slice(),
      };
      const chunk = dice.below(source.chunkEncodings.length);
      const length = source.chunkByteLengths[chunk]!;
      if (round % 10 === 0) source.chunkByteLengths[chunk] = dice.below(length + 9);
      for (let left = round % 10 === 0 ? 0 : 1 + dice.below(3); left > 0; left--) {
        const at =
          source.chunkByteOffsets[chunk]! + dice.below(dice.pick([Math.min(24, length), length]));
        source.data[at] = dice.pick([
          0,
          0xff,
          dice.below(256),
          source.data[at]! ^ (1 << dice.below(8)),
        ]);
      }
      const query = { fn: dice.pick(FUNCTIONS), ...randomWindows(dice, times, intervalMs) };
      const message = errorOf(lookingUp, source, query);
      if (message === undefined) continue;
      errors++;
      assert.equal(message, errorOf(decoding, source, query), `seed ${seed}`);
    }
  }
  assert.ok(errors > 2000, `${errors} errors`);
});
