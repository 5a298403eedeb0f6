import { inSteps, type Work } from "../../base/work.ts";
import type { PairBatch } from "../../kernel/host/pair-batch.ts";
import { bitCount } from "./postings.ts";

const STEP_REFS = 65_536;

/** Refs below `end`, a bit each: the union of any number of postings without keeping them. Larger refs are ignored. */
export class RefSet {
  readonly #end: number;
  readonly #words: Uint32Array;

  constructor(end: number) {
    this.#end = end;
    this.#words = new Uint32Array(Math.ceil(end / 32));
  }

  /** `refs` must not be a view of a kernel. */
  static *of(refs: Uint32Array): Work<RefSet> {
    const set = new RefSet((refs.at(-1) ?? -1) + 1);
    yield* inSteps(refs.length, STEP_REFS, (from, to) => set.add(refs, from, to));
    return set;
  }

  add(refs: Uint32Array, from = 0, to = refs.length): void {
    const words = this.#words;
    const end = this.#end;
    for (let i = from; i < to; i++) {
      const ref = refs[i] as number;
      if (ref < end) words[ref >>> 5] = (words[ref >>> 5] as number) | (1 << (ref & 31));
    }
  }

  has(ref: number): boolean {
    return ref < this.#end && (((this.#words[ref >>> 5] as number) >>> (ref & 31)) & 1) === 1;
  }

  /** How many series of a pair are in the set. */
  countOf(pairs: PairBatch, index: number): number {
    const { words } = pairs;
    const from = pairs.refsAt(index);
    const to = from + pairs.refCount(index);
    let count = 0;
    for (let i = from; i < to; i++) if (this.has(words[i] as number)) count++;
    return count;
  }

  /** Those of `refs` that are in the set, or that are not. */
  *filter(refs: Uint32Array, isWanted: boolean): Work<Uint32Array> {
    const kept = new Uint32Array(refs.length);
    let length = 0;
    yield* inSteps(refs.length, STEP_REFS, (from, to) => {
      for (let i = from; i < to; i++) {
        if (this.has(refs[i] as number) === isWanted) kept[length++] = refs[i] as number;
      }
    });
    return kept.subarray(0, length);
  }

  /** Ascending. */
  *toRefs(): Work<Uint32Array> {
    const words = this.#words;
    let count = 0;
    yield* inSteps(words.length, STEP_REFS, (from, to) => {
      for (let i = from; i < to; i++) if (words[i] !== 0) count += bitCount(words[i] as number);
    });
    const refs = new Uint32Array(count);
    let length = 0;
    yield* inSteps(words.length, STEP_REFS / 16, (from, to) => {
      for (let i = from; i < to; i++) {
        for (let bits = words[i] as number; bits !== 0; bits &= bits - 1) {
          refs[length++] = 32 * i + 31 - Math.clz32(bits & -bits);
        }
      }
    });
    return refs;
  }
}
