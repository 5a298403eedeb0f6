/**
 * A kernel's memory never shrinks and its ids are never reused, so under label churn a head is copied into a new kernel
 * (docs/internals/decisions/0019-head-rebuild.md). The copy is a checkpoint and a replay in memory; the WAL does not notice it.
 */
import { assert } from "../../base/assert.ts";
import type { SpareMemory } from "../../base/spare-memory.ts";
import type { FramePlace, HeadKernel } from "../../kernel/host/head-kernel.ts";

const SLICE_BYTES = 64 * 1024;
/** A copy asks whether memory is short each time that it has grown by this much. */
const UNASKED_BYTES = 2 * 2 ** 20;
/** Up to this many dead ids are not worth a copy. */
const DEAD_IDS_MIN = 256;
/** Of the limit: with more than this to spare, no head was cut for lack of memory. */
const AMPLE_SHARE = 2 / 3;
/** The copy of a smaller head would gain next to nothing. */
const SHRINKING_BYTES_MIN = 256 * 1024;
/** State entries close no chunks. */
const NO_PLACE: FramePlace = { frameFile: 0, frameOffsetBytes: 0 };

/** Whether dead series or label pairs number more than an eighth of the live ones. */
export function isSparse(kernel: HeadKernel): boolean {
  const exceeds = (end: number, live: number): boolean =>
    end - live > Math.max(DEAD_IDS_MIN, live / 8);
  return (
    exceeds(kernel.refEnd, kernel.seriesCount) || exceeds(kernel.pairEnd, kernel.labelPairCount)
  );
}

/** For a replay. The log does not name the rebuild after an early cut, and without it each head would keep its largest size. */
export function mayHaveBeenCutEarly(kernel: HeadKernel, spare: SpareMemory): boolean {
  return kernel.usedBytes > SHRINKING_BYTES_MIN && spare.bytes() < AMPLE_SHARE * spare.limitBytes;
}

/** Between steps the source may take pushes, each followed by `mirror`, but must not be cut or trimmed. */
export class HeadRebuild {
  readonly target: HeadKernel;
  /** Then the target must replace the source in the same tick. */
  isComplete = false;
  readonly #source: HeadKernel;
  readonly #spare: SpareMemory;
  #askedAtBytes = 0;
  #nextPair = 0;
  #nextRef = 0;
  #remaining: number;

  constructor(source: HeadKernel, target: HeadKernel, spare: SpareMemory) {
    this.#spare = spare;
    this.#source = source;
    this.target = target;
    this.#remaining = this.#countRemaining();
    target.inheritMaxTime(source);
  }

  /** Copies a slice. True at the end: the target is complete, or memory is too short for it and the head stays as it is. */
  step(): boolean {
    if (this.target.usedBytes - this.#askedAtBytes >= UNASKED_BYTES) {
      if (this.#spare.isShort) return true;
      this.#askedAtBytes = this.target.usedBytes;
    }
    // Copying more than was created since the last step makes sure that it ends.
    do this.#copySlice();
    while (this.#countRemaining() >= Math.max(1, this.#remaining));
    this.#remaining = this.#countRemaining();
    if (this.#remaining > 0) return false;
    assert(this.target.seriesCount === this.#source.seriesCount, "a rebuilt head has all series");
    this.target.continueWalIds(this.#source.reader.nextWalIds);
    this.isComplete = true;
    return true;
  }

  /** Applies the WAL rows of a push to the series copied so far. Returns frames for the head-chunk file. */
  mirror(rows: Uint8Array, place: FramePlace): Uint8Array {
    assert(this.target.replayRows(rows, place) !== undefined, "a head reads its own rows");
    this.target.senderTimeMs = this.#source.senderTimeMs;
    return this.target.frames;
  }

  #countRemaining(): number {
    return this.#source.pairEnd - this.#nextPair + this.#source.refEnd - this.#nextRef;
  }

  #copySlice(): void {
    const source = this.#source;
    const hasPairs = this.#nextPair < source.pairEnd;
    const { entries, next } = hasPairs
      ? source.exportPairs(this.#nextPair, SLICE_BYTES)
      : source.exportSeries(this.#nextRef, SLICE_BYTES);
    if (hasPairs) this.#nextPair = next ?? source.pairEnd;
    else this.#nextRef = next ?? source.refEnd;
    assert(
      this.target.replayEntries(entries, NO_PLACE) !== undefined,
      "a head reads its own state",
    );
  }
}
