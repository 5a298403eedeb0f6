/** Damages XOR2 chunks of Prometheus. The kernel and the plain decoder must both refuse one, or give the same samples. */
import assert from "node:assert/strict";
import { OpError } from "../../src/base/errors.ts";
import { SeededRandom } from "../../src/base/random.ts";
import { ChunkKernel } from "../../src/kernel/host/chunk-kernel.ts";
import { bitsOf, type SampleColumns } from "../testkit/xor.ts";
import { decodeXor2, xor2Fixtures } from "../testkit/xor2.ts";
import { Chance } from "./chance.ts";
import type { FuzzTarget, FuzzVerdict } from "./target.ts";

export class Xor2Target implements FuzzTarget {
  readonly #seed: number;
  readonly #kernel = new ChunkKernel();
  readonly #fixtures = xor2Fixtures();

  constructor(seed: number) {
    this.#seed = seed;
  }

  run(index: number): FuzzVerdict {
    const chance = new Chance(new SeededRandom(this.#seed + index), [0, 1, 0x7f, 0x80, 0xf0, 0xff]);
    const data = chance.mutate(chance.pick(this.#fixtures).bytes);
    const chunk = { encoding: 4, data, offset: 0, length: data.length };
    const decode = () =>
      this.#kernel.decode([{ ...chunk, minTimeMs: -Infinity, maxTimeMs: Infinity }]);
    let expected: SampleColumns;
    try {
      expected = decodeXor2(data);
    } catch (error) {
      assert.ok(error instanceof RangeError);
      assert.throws(decode, (found) => found instanceof OpError && found.code === "corruption");
      return "refused";
    }
    const { times, values } = decode();
    assert.deepEqual([...times], Array.from(expected.timestampsMs, Number));
    assert.deepEqual(bitsOf(values.slice()), bitsOf(expected.values));
    return "accepted";
  }
}
