import { Buffer } from "node:buffer";
import { OpError } from "../../base/errors.ts";
import { ChunkKernel, type Columns, type EncodedChunk } from "../../kernel/host/chunk-kernel.ts";
import { isSampleEncoding } from "../../storage/encoded-series.ts";
import { describeOpaqueChunk } from "../../storage/opaque-chunks.ts";
import { chunkSampleCount } from "../../tsdb/block/chunk-writer.ts";
import { rankAt } from "../../tsdb/block/sample-codec.ts";
import { type ChunkPart, isCopy, overlappingParts } from "./stored-series.ts";

/**
 * Compares a series of a lossless copy with its sources: chunks that were copied by their bytes, others by the time and the bits of
 * every sample. Native histograms that were encoded again are compared by a hash of each.
 */
export class SampleComparer {
  /** Two, since the columns of one are good until it decodes again. */
  readonly #copyKernel = new ChunkKernel();
  readonly #sourceKernel = new ChunkKernel();

  /**
   * What is wrong, unless the copy has exactly the samples of the sources. Where those disagree, it may have the value of any.
   * Throws OpError "corruption" for a malformed source, and "unsupported-chunk-encoding" if an opaque one would have to be decoded.
   */
  difference(copy: readonly ChunkPart[], sources: readonly ChunkPart[]): string | undefined {
    for (const [made, wanted] of changedGroups(copy, sources)) {
      const opaque = wanted.find(isOpaque);
      if (opaque !== undefined) {
        const isCopied = wanted.every((part) => part.cutBy === undefined && isCopy(part, opaque));
        if (isCopied) return `a chunk from ${opaque.minTimeMs} ms was not copied`;
        const message = `${describeOpaqueChunk(opaque.set, opaque.chunk)}, which cannot be merged or cut`;
        throw new OpError("unsupported-chunk-encoding", message);
      }
      const found = this.#decodeCopy(made);
      if (typeof found === "string") return found;
      if (!hasOverlap(wanted)) {
        // A source's samples outside of its times in the index must not be lost unnoticed.
        const all = this.#sourceKernel.fingerprints(wanted.map(wholeUnlessCut));
        const timeMs = firstDifference(found, all);
        if (timeMs !== undefined) return `the sample at ${timeMs} ms differs`;
        continue;
      }
      const isConfirmed = new Uint8Array(found.times.length);
      for (const part of wanted) {
        const timeMs = this.#firstLost(found, part, isConfirmed);
        if (timeMs !== undefined) return `the sample at ${timeMs} ms differs`;
      }
      const unknown = isConfirmed.indexOf(0);
      if (unknown >= 0) return `the sample at ${found.times[unknown]} ms differs`;
    }
    return undefined;
  }

  /** Whether the copy has every sample of the older one, with the same bits. */
  contains(copy: readonly ChunkPart[], older: readonly ChunkPart[]): boolean {
    return changedGroups(copy, older).every(([made, wanted]) => {
      if (wanted.length === 0) return true;
      const found = wanted.some(isOpaque) ? undefined : this.#decodeCopy(made);
      if (typeof found !== "object") return false;
      return wanted.every((part) => this.#firstLost(found, part) === undefined);
    });
  }

  /** The samples, or what is wrong with them. */
  #decodeCopy(made: readonly ChunkPart[]): Columns | string {
    try {
      const found = this.#copyKernel.fingerprints(made.map(encoded));
      const stored = made.reduce((sum, { set, chunk }) => sum + chunkSampleCount(set, chunk), 0);
      return stored === found.times.length ? found : "a chunk has samples outside of its times";
    } catch (error) {
      if (error instanceof OpError && error.code === "corruption") return error.message;
      throw error;
    }
  }

  /**
   * The time of the part's first sample that `found` lacks. With `isConfirmed`, which marks the samples of `found` that the part has,
   * another value will do unless it has a lower rank.
   */
  #firstLost(found: Columns, part: ChunkPart, isConfirmed?: Uint8Array): number | undefined {
    const wanted = this.#sourceKernel.fingerprints([encoded(part)]);
    const [words, wantedWords] = [wordsOf(found.values), wordsOf(wanted.values)];
    let at = firstAtOrAfter(found.times, part.minTimeMs);
    for (let i = 0; i < wanted.times.length; i++) {
      const timeMs = wanted.times[i] as number;
      while (at < found.times.length && (found.times[at] as number) < timeMs) at++;
      if (found.times[at] !== timeMs) return timeMs;
      if (words[2 * at] === wantedWords[2 * i] && words[2 * at + 1] === wantedWords[2 * i + 1]) {
        if (isConfirmed !== undefined) isConfirmed[at] = 1;
      } else if (isConfirmed === undefined || rankAt(found, at) < rankAt(wanted, i)) return timeMs;
    }
    return undefined;
  }
}

/** The parts of both sides in each stretch of time where they are not the same chunk. All of `copy` are of one block. */
function changedGroups(
  copy: readonly ChunkPart[],
  sources: readonly ChunkPart[],
): [made: ChunkPart[], wanted: ChunkPart[]][] {
  const block = copy[0]?.block;
  const changed: [ChunkPart[], ChunkPart[]][] = [];
  for (const group of overlappingParts(copy.concat(sources))) {
    const made = group.filter((part) => part.block === block);
    const wanted = group.filter((part) => part.block !== block);
    const [only] = made;
    const isCopied =
      only !== undefined &&
      made.length === 1 &&
      wanted.length > 0 &&
      wanted.every((part) => isCopy(part, only));
    if (!isCopied) changed.push([made, wanted]);
  }
  return changed;
}

function isOpaque({ set, chunk }: ChunkPart): boolean {
  return !isSampleEncoding(set.chunkEncodings[chunk]);
}

/** The parts come by start time. */
function hasOverlap(parts: readonly ChunkPart[]): boolean {
  return parts.some((part, i) => i > 0 && part.minTimeMs <= (parts[i - 1] as ChunkPart).maxTimeMs);
}

function encoded({ set, chunk, minTimeMs, maxTimeMs }: ChunkPart): EncodedChunk {
  return {
    minTimeMs,
    maxTimeMs,
    encoding: set.chunkEncodings[chunk] as number,
    data: set.data,
    offset: set.chunkByteOffsets[chunk] as number,
    length: set.chunkByteLengths[chunk] as number,
  };
}

function wholeUnlessCut(part: ChunkPart): EncodedChunk {
  if (part.cutBy !== undefined) return encoded(part);
  return encoded({ ...part, minTimeMs: -Number.MAX_VALUE, maxTimeMs: Number.MAX_VALUE });
}

/** The time of the first sample that only one of them has. */
function firstDifference(left: Columns, right: Columns): number | undefined {
  if (isSame(left.times, right.times) && isSame(left.values, right.values)) return undefined;
  const isSameAt = (i: number): boolean =>
    left.times[i] === right.times[i] &&
    isSame(left.values.subarray(i, i + 1), right.values.subarray(i, i + 1));
  let at = 0;
  while (at < left.times.length && isSameAt(at)) at++;
  return Math.min(left.times[at] ?? Infinity, right.times[at] ?? Infinity);
}

function isSame(left: Float64Array, right: Float64Array): boolean {
  const bytesOf = ({ buffer, byteOffset, byteLength }: Float64Array): Uint8Array =>
    new Uint8Array(buffer, byteOffset, byteLength);
  return Buffer.compare(bytesOf(left), bytesOf(right)) === 0;
}

function wordsOf(values: Float64Array): Int32Array {
  return new Int32Array(values.buffer, values.byteOffset, 2 * values.length);
}

function firstAtOrAfter(times: Float64Array, timeMs: number): number {
  let low = 0;
  for (let high = times.length; low < high;) {
    const middle = (low + high) >>> 1;
    if ((times[middle] as number) < timeMs) low = middle + 1;
    else high = middle;
  }
  return low;
}
