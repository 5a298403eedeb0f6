/** Damages packed chunks. The kernel must refuse one or give ordered samples, whatever lies around it, and leave other samples alone. */
import assert from "node:assert/strict";
import { OpError } from "../../src/base/errors.ts";
import { SeededRandom } from "../../src/base/random.ts";
import { ChunkKernel, type EncodedChunk } from "../../src/kernel/host/chunk-kernel.ts";
import { asPacked, columnsOf, randomColumns } from "../testkit/packed.ts";
import { bitsOf } from "../testkit/xor.ts";
import { Chance } from "./chance.ts";
import type { FuzzTarget, FuzzVerdict } from "./target.ts";

const TELLING_BYTES = [0, 1, 22, 23, 31, 32, 56, 57, 64, 0x7f, 0x80, 0xbf, 0xe0, 0xff];

export class PackedTarget implements FuzzTarget {
  readonly #seed: number;
  readonly #kernel = new ChunkKernel();
  readonly #before = asPacked(this.#kernel.pack(columnsOf([-(2 ** 63)], [7]))[0]!);

  constructor(seed: number) {
    this.#seed = seed;
  }

  run(index: number): FuzzVerdict {
    const chance = new Chance(new SeededRandom(this.#seed + index), TELLING_BYTES);
    const columns = randomColumns(chance.random, 1 + chance.below(chance.pick([4, 40, 600])));
    const chunk = asPacked(chance.pick(this.#kernel.pack(columns)));
    // Most changes of length fail at the first check, so half of the runs keep it.
    const data = chance.below(2) === 0 ? chance.mutate(chunk.data) : overwrite(chunk.data, chance);
    const damaged = {
      ...chunk,
      data,
      length: data.length,
      minTimeMs: -(2 ** 62),
      maxTimeMs: 2 ** 62,
    };
    const [found, again] = [0, 0xff].map((filler) => this.#decode(damaged, filler));
    assert.deepEqual(found, again, "the bytes behind the chunk were used");
    if (found === undefined) return "refused";
    assert.deepEqual([found.times[0], found.bits[0]], [-(2 ** 63), 0x401c000000000000n]);
    assert.ok(found.times.length <= 1 + 256 * data[0]! + data[1]!);
    assert.ok(found.times.every((timeMs, i) => i === 0 || timeMs > found.times[i - 1]!));
    return "accepted";
  }

  #decode(chunk: EncodedChunk, filler: number) {
    // `decode` copies a histogram chunk in and skips it.
    const behind = { ...chunk, encoding: 2, data: new Uint8Array(64).fill(filler), length: 64 };
    try {
      const { times, values } = this.#kernel.decode([this.#before, chunk, behind]);
      return { times: times.slice(), bits: bitsOf(values.slice()) };
    } catch (error) {
      if (error instanceof OpError && error.code === "corruption") return undefined;
      throw error;
    }
  }
}

function overwrite(data: Uint8Array, chance: Chance): Uint8Array {
  const at = chance.below(chance.pick([data.length, Math.min(data.length, 48)]));
  const byte = chance.pick([chance.below(256), chance.pick(TELLING_BYTES)]);
  return data.fill(byte, at, at + chance.pick([1, 1, 1, 2, 9]));
}
