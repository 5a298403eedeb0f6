import assert from "node:assert/strict";
import { test } from "node:test";
import { SeededRandom } from "../../src/base/random.ts";
import { ChunkKernel, type Columns } from "../../src/kernel/host/chunk-kernel.ts";
import { STALE_BITS } from "../../src/wire/histogram.ts";
import { asPacked, columnsOf, ODD_BITS, randomColumns } from "../testkit/packed.ts";
import { SEED } from "../testkit/seed.ts";

const kernel = new ChunkKernel();
const bytesOf = (column: Float64Array) =>
  Buffer.from(column.buffer, column.byteOffset, column.byteLength);
const minutes = (count: number) => Array.from({ length: count }, (_, i) => 1.7e12 + 60_000 * i);

function roundTrip(columns: Columns, label = "") {
  const chunks = kernel.pack(columns).map(asPacked);
  const { times, values } = kernel.fingerprints(chunks);
  assert.ok(bytesOf(times).equals(bytesOf(columns.times)), `times ${label}`);
  assert.ok(bytesOf(values).equals(bytesOf(columns.values)), `values ${label}`);
  return chunks;
}

test("series of every shape come back bit by bit", () => {
  for (let seed = SEED; seed < SEED + 3000; seed++) {
    const random = new SeededRandom(seed);
    const count = [1, 2, 3, 255, 256, 257][seed % 12] ?? 1 + Math.floor(700 * random.float());
    roundTrip(randomColumns(random, count), `of seed ${seed}`);
  }
});

test("constants and pairs of special values keep their bits", () => {
  for (const a of ODD_BITS) {
    for (const b of ODD_BITS) roundTrip(columnsOf(minutes(3), [a, b, b]), `${a} ${b}`);
    assert.ok(
      a === STALE_BITS || roundTrip(columnsOf(minutes(999), Array(999).fill(a)))[0]!.length < 30,
    );
  }
});

test("a chunk ends after 65,535 samples, and begins with their number", () => {
  const times = minutes(65_537).map((_, i) => 1000 * i + (i % 7));
  for (const samples of [times.map((time) => time / 10), times.map(() => STALE_BITS)]) {
    const chunks = roundTrip(columnsOf(times, samples));
    assert.deepEqual(
      chunks.map(({ data, minTimeMs, maxTimeMs }) => [
        256 * data[0]! + data[1]!,
        minTimeMs,
        maxTimeMs,
      ]),
      [
        [65_535, 0, times[65_534]],
        [2, times[65_535], times[65_536]],
      ],
    );
  }
});

test("times may be any 64-bit integers that a float holds", () => {
  const times = [-(2 ** 63), -(2 ** 53) - 2, -(2 ** 53), -1, 0, 2 ** 31 - 2, 2 ** 31 - 1];
  times.push(2 ** 53 - 2 ** 32, 2 ** 53 - 2 ** 32 + 1, 2 ** 53 - 1, 2 ** 53, 2 ** 53 + 2, 2 ** 63);
  roundTrip(columnsOf(times, times));
  roundTrip(
    columnsOf(
      times,
      times.map((time, i) => (i % 2 ? STALE_BITS : time)),
    ),
  );
  assert.deepEqual(kernel.pack(columnsOf([], [])), []);
  for (const wrong of [[2, 1], [1, 1], [0.5], [Number.NaN], [2 ** 64]]) {
    assert.throws(() => kernel.pack(columnsOf(wrong, wrong)), /ascending integers/);
  }
});

test("packing leaves the decoded columns as they are", () => {
  const columns = randomColumns(new SeededRandom(1), 30_000);
  const fresh = new ChunkKernel();
  const decoded = fresh.decode(kernel.pack(columns).map(asPacked));
  fresh.pack({ times: decoded.times.subarray(5), values: decoded.values.subarray(5) });
  assert.ok(bytesOf(decoded.times).equals(bytesOf(columns.times)));
  assert.ok(bytesOf(decoded.values).equals(bytesOf(columns.values)));
});
