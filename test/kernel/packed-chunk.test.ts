import assert from "node:assert/strict";
import { test } from "node:test";
import { SeededRandom } from "../../src/base/random.ts";
import { ChunkKernel, type Columns } from "../../src/kernel/host/chunk-kernel.ts";
import { STALE_BITS } from "../../src/wire/histogram.ts";
import { asPacked, columnsOf, ODD_BITS, randomColumns } from "../testkit/packed.ts";
import { SEED } from "../testkit/seed.ts";
import { bitsOf } from "../testkit/xor.ts";
import { floatOf, readPackedChunk } from "./packed-reference.ts";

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

test("series of every shape come back bit by bit [slow]", () => {
  for (let seed = SEED; seed < SEED + 2000; seed++) {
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

/** As min_over_time, max_over_time and rate would find them. */
function summaryOf(values: readonly bigint[]) {
  const floats = values.map(floatOf);
  const extreme = (sign: number) =>
    values.reduce((best, bits) =>
      sign * floatOf(bits) > sign * floatOf(best) || Number.isNaN(floatOf(best)) ? bits : best,
    );
  return {
    first: values[0],
    last: values.at(-1),
    min: extreme(-1),
    max: extreme(1),
    isConstant: new Set(values).size === 1,
    decreases: floats.some((value, i) => i > 0 && value < floats[i - 1]!),
    hasNaN: floats.some(Number.isNaN),
  };
}

test("chunks follow the format page, and their summaries are true [slow]", () => {
  const heads = new Set<number>();
  const pairs = ODD_BITS.flatMap((a) => ODD_BITS.map((b) => columnsOf(minutes(2), [a, b])));
  const random = Array.from({ length: 400 }, (_, i) =>
    randomColumns(new SeededRandom(SEED + i), 1 + i),
  );
  for (const columns of [...pairs, ...random]) {
    const samples = Array.from(bitsOf(columns.values), (bits, i) => ({
      bits,
      ms: columns.times[i]!,
    }));
    for (const { bytes, minTimeMs, maxTimeMs } of kernel.pack(columns)) {
      const found = readPackedChunk(bytes);
      const inside = samples.filter(({ ms }) => ms >= minTimeMs && ms <= maxTimeMs);
      const live = inside.filter(({ bits }) => bits !== STALE_BITS);
      const stale = inside.filter(({ bits }) => bits === STALE_BITS);
      assert.deepEqual(
        found.staleTimes,
        stale.map(({ ms }) => ms),
      );
      assert.deepEqual(
        found.times,
        live.map(({ ms }) => ms),
      );
      assert.deepEqual(
        found.values,
        live.map(({ bits }) => bits),
      );
      assert.deepEqual(found.summary, live.length > 0 ? summaryOf(found.values) : undefined);
      for (const head of found.heads) heads.add(head >> 5);
    }
  }
  assert.equal(heads.size, 8, "every kind of page occurred");
});

test("fingerprints refuse a chunk whose summary is not that of its values", () => {
  const [chunk] = kernel.pack(columnsOf(minutes(3), [1, 3, 2])).map(asPacked);
  const flagsAt = 3 + chunk!.data[2]!;
  // The decrease flag, and the first, last, lowest and highest value.
  for (const at of [0, 2, 4, 6, 8]) {
    const data = chunk!.data.slice();
    data[flagsAt + at]! ^= 2;
    assert.throws(() => kernel.fingerprints([{ ...chunk!, data }]), { code: "corruption" });
  }
});
