/** Damages LZ4 frames of the reference tool. One is refused, or stays within its bound and, if it has a checksum, is unchanged. */
import assert from "node:assert/strict";
import { SeededRandom } from "../../src/base/random.ts";
import { Lz4Error } from "../../src/wire/lz4.ts";
import { LZ4_FRAMES, lz4Text, unlz4 } from "../testkit/lz4.ts";
import { Chance } from "./chance.ts";
import type { FuzzTarget, FuzzVerdict } from "./target.ts";

const BYTES_MAX = 2 ** 18;

export class Lz4Target implements FuzzTarget {
  readonly #seed: number;
  readonly #text = lz4Text();

  constructor(seed: number) {
    this.#seed = seed;
  }

  run(index: number): FuzzVerdict {
    const chance = new Chance(new SeededRandom(this.#seed + index), [0, 1, 0x0f, 0x80, 0xf0, 0xff]);
    const name = chance.pick(["default", "linked", "unchecked", "unchecked"] as const);
    let frame = Buffer.from(LZ4_FRAMES[name]);
    // Most changes of length are refused by the framing, and never reach the sequences.
    if (chance.below(3) > 0) frame[chance.below(frame.length)] = chance.below(256);
    else frame = Buffer.from(chance.mutate(frame));
    let plain: Buffer | undefined;
    try {
      plain = unlz4(frame, BYTES_MAX);
    } catch (error) {
      assert.ok(error instanceof Lz4Error, String(error));
    }
    if (plain === undefined) return "refused";
    assert.ok(plain.length <= BYTES_MAX);
    if (name !== "unchecked") assert.ok(plain.equals(this.#text));
    return "accepted";
  }
}
