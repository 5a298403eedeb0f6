/** Verifies a newly written block against its source, before the source is dropped. */
import { OpError } from "../../base/errors.ts";
import type { FileSystem } from "../../base/file-system.ts";
import { SeriesIdHasher } from "../../kernel/host/series-id.ts";
import type { EncodedSeriesSet, SeriesLabels } from "../../storage/encoded-series.ts";
import { mix32 } from "./hash.ts";
import { openLocalBlock } from "./local-block.ts";
import { PostingsCheck } from "./postings-check.ts";
import { representedSamples, type SamplesOf } from "./sample-counts.ts";

let hasher: SeriesIdHasher | undefined;

/** An order-independent digest of (SeriesId, sample count) pairs. */
export class BlockDigest {
  readonly #sums = new Uint32Array(4);
  #seriesCount = 0;
  #sampleCount = 0;

  /**
   * Call once per series, with its id as four little-endian words. A series without samples is ignored, since a block omits it.
   */
  add(id0: number, id1: number, id2: number, id3: number, sampleCount: number): void {
    if (sampleCount === 0) return;
    const sums = this.#sums;
    const count = mix32(sampleCount ^ mix32(Math.floor(sampleCount / 2 ** 32)));
    sums[0] = (sums[0] as number) + mix32(id0 ^ mix32(id1 ^ count));
    sums[1] = (sums[1] as number) + mix32(id1 ^ mix32(id2 ^ count));
    sums[2] = (sums[2] as number) + mix32(id2 ^ mix32(id3 ^ count));
    sums[3] = (sums[3] as number) + mix32(id3 ^ mix32(id0 ^ count));
    this.#seriesCount++;
    this.#sampleCount += sampleCount;
  }

  addId(id: Uint32Array, sampleCount: number): void {
    this.add(id[0] as number, id[1] as number, id[2] as number, id[3] as number, sampleCount);
  }

  equals(other: BlockDigest): boolean {
    return this.toString() === other.toString();
  }

  toString(): string {
    const hex = Array.from(this.#sums, (sum) => sum.toString(16).padStart(8, "0")).join("");
    return `${this.#seriesCount} series and ${this.#sampleCount} samples (digest ${hex})`;
  }
}

/** Valid until the next call. */
export function seriesIdOf(set: SeriesLabels, series: number): Uint32Array {
  const { labels, labelOffsets, symbolBytes, symbolOffsets } = set;
  hasher ??= new SeriesIdHasher();
  const end = 2 * (labelOffsets[series + 1] as number);
  for (let at = 2 * (labelOffsets[series] as number); at < end; at++) {
    const symbol = labels[at] as number;
    hasher.text(symbolBytes, symbolOffsets[symbol] as number, symbolOffsets[symbol + 1] as number);
  }
  return hasher.take();
}

export interface VerifyOptions {
  readonly check?: BatchCheck;
  /** Must count as the expected digest did. */
  readonly samplesOf?: SamplesOf;
  /** As in `BlockOptions`. */
  readonly symbolBytesMax?: number | undefined;
}

/** A further check made in the same pass. Both methods may throw a CorruptionError. */
export interface BatchCheck {
  add(set: EncodedSeriesSet): void;
  finish(): void;
}

/**
 * Reads the whole block back and throws OpError "block-verification" unless it is intact, its postings agree with its series, and
 * its labels and chunks give the `expected` digest. Holds the symbols and one batch in memory.
 */
export async function verifyWrittenBlock(
  files: FileSystem,
  directory: string,
  expected: BlockDigest,
  options: VerifyOptions = {},
): Promise<void> {
  let problem: string;
  try {
    const actual = await digestBlock(files, directory, options);
    if (actual.equals(expected)) return;
    problem = `it has ${actual.toString()}, its source has ${expected.toString()}`;
  } catch (error) {
    if (!(error instanceof OpError && error.code === "corruption")) throw error;
    problem = error.message;
  }
  throw verificationFailure(directory, problem);
}

export function verificationFailure(directory: string, problem: string): OpError {
  return new OpError(
    "block-verification",
    `the new block ${directory} failed verification, so its source is kept: ${problem}`,
    { directory },
  );
}

async function digestBlock(
  files: FileSystem,
  directory: string,
  { check, samplesOf = representedSamples, symbolBytesMax }: VerifyOptions,
): Promise<BlockDigest> {
  const local = await openLocalBlock(files, directory, { symbolBytesMax, repair: false });
  try {
    const digest = new BlockDigest();
    const postings = new PostingsCheck(local.block);
    for await (const { set, refs } of local.block.scan()) {
      check?.add(set);
      postings.addSeries(set, refs);
      for (let series = 0; series < set.seriesCount; series++) {
        let count = 0;
        const end = set.chunkOffsets[series + 1] as number;
        for (let chunk = set.chunkOffsets[series] as number; chunk < end; chunk++) {
          count += samplesOf(set, chunk);
        }
        digest.addId(seriesIdOf(set, series), count);
      }
    }
    check?.finish();
    await postings.finish();
    return digest;
  } finally {
    await local.close();
  }
}
