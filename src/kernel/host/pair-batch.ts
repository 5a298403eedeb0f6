import { copyText, type TextColumn } from "../../base/text-column.ts";
import * as Reads from "../layout/head-reads.ts";

// In words.
const ENTRY = Reads.DESCRIBED_BYTES / 4;
const VALUE_BYTES = Reads.DESCRIBED_VALUE_BYTES / 4;
const REFS = Reads.DESCRIBED_REFS / 4;
const REF_COUNT = Reads.DESCRIBED_REF_COUNT / 4;

/** Label pairs of a head with their values and postings. A view: good until the head is called, so never across a `yield`. */
export class PairBatch {
  readonly ids: Uint32Array;
  /** All of the kernel's memory. */
  readonly bytes: Uint8Array;
  readonly words: Uint32Array;
  /** See `describePairs` in the kernel. */
  readonly #places: Uint32Array;

  constructor(ids: Uint32Array, memory: Uint8Array, placesAt: number) {
    this.ids = ids;
    this.bytes = memory;
    this.words = new Uint32Array(memory.buffer);
    this.#places = this.words.subarray(placesAt / 4, placesAt / 4 + ENTRY * ids.length);
  }

  valueAt(index: number): number {
    return this.#places[ENTRY * index] as number;
  }

  valueBytes(index: number): number {
    return this.#places[ENTRY * index + VALUE_BYTES] as number;
  }

  /** An index of `words`. */
  refsAt(index: number): number {
    return (this.#places[ENTRY * index + REFS] as number) >>> 2;
  }

  /** 0: the pair has no series, or was removed. */
  refCount(index: number): number {
    return this.#places[ENTRY * index + REF_COUNT] as number;
  }

  refs(index: number): Uint32Array {
    const at = this.refsAt(index);
    return this.words.subarray(at, at + this.refCount(index));
  }

  /** A copy. A pair that was removed has an empty value. */
  values(): TextColumn {
    const count = this.ids.length;
    const offsets = new Uint32Array(count + 1);
    for (let i = 0; i < count; i++) offsets[i + 1] = (offsets[i] as number) + this.valueBytes(i);
    const bytes = new Uint8Array(offsets[count] as number);
    for (let i = 0; i < count; i++) {
      copyText(this.bytes, this.valueAt(i), this.valueBytes(i), bytes, offsets[i] as number);
    }
    return { bytes, offsets };
  }
}
