/**
 * Which samples a local block has of each series, in 46 bytes a series. A peer's head has its series in another order than a block,
 * so looking each of them up in the block itself would read all of the block again for every page.
 */
import type { TimeRange } from "../../base/time-range.ts";
import type { EncodedChunk } from "../../kernel/host/chunk-kernel.ts";
import type { Block } from "../../tsdb/block/block.ts";
import { seriesIdOf } from "../../tsdb/block/block-digest.ts";
import { rankAt, type SampleCodec, type Samples } from "../../tsdb/block/sample-codec.ts";
import { chunksOf } from "../../tsdb/block/series-chunks.ts";

/** About a millisecond of work. */
const SLICE_SERIES = 256;
const SLICE_CHUNKS = 512;
/** Chunks of histograms are many times larger than those of floats. */
const SLICE_BYTES = 128 * 1024;
/** Series that lie closer together in an index are read at once, with what is between them. A ref counts 16 bytes. */
const NEAR_REFS = 1024;

export class BlockSummary {
  /** Samples outside of it are not described. */
  readonly span: TimeRange;
  /** Open addressing: the first 64 bits of a SeriesId, and its row plus one. */
  readonly #slots: Uint32Array;
  readonly #refs: Uint32Array;
  /** By row: first time, last time, hash of all times and of where the zeros and stale markers are. */
  readonly #times: Float64Array;
  #count = 0;

  private constructor(span: TimeRange, seriesMax: number) {
    this.span = span;
    this.#slots = new Uint32Array(3 * (Math.ceil(1.5 * seriesMax) + 1));
    this.#refs = new Uint32Array(seriesMax);
    this.#times = new Float64Array(3 * seriesMax);
  }

  static async of(
    block: Block,
    span: TimeRange,
    { codec, pause }: { readonly codec: SampleCodec; readonly pause: () => Promise<void> },
  ): Promise<BlockSummary> {
    const all = await block.refs([]);
    const summary = new BlockSummary(span, all.length);
    const { numSeries, numChunks } = block.meta.stats;
    const chunkBytes = block.segments.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
    const slices = Math.max(numChunks / SLICE_CHUNKS, chunkBytes / SLICE_BYTES);
    const size = Math.min(SLICE_SERIES, Math.ceil(numSeries / slices) || 1);
    for (let from = 0; from < all.length; from += size) {
      if (from > 0) await pause();
      const { refs, set } = await block.selectRefs(all.subarray(from, from + size), span);
      for (let series = 0; series < set.seriesCount; series++) {
        const samples = codec.decode(chunksOf(set, series, span));
        if (samples.times.length === 0) continue;
        summary.#add(seriesIdOf(set, series), refs[series] as number, samples);
      }
    }
    return summary;
  }

  /** Of the SeriesId that begins at `at`; -1 if the block has no sample of it. */
  rowOf(words: Uint32Array, at: number): number {
    return (this.#slots[this.#slotOf(words, at) + 2] as number) - 1;
  }

  refAt(row: number): number {
    return this.#refs[row] as number;
  }

  spanAt(row: number): TimeRange {
    const times = this.#times;
    return { minTimeMs: times[3 * row] as number, maxTimeMs: times[3 * row + 1] as number };
  }

  hasExactly(row: number, samples: Samples): boolean {
    return this.#times[3 * row + 2] === hashOf(samples);
  }

  #add(id: Uint32Array, ref: number, samples: Samples): void {
    const timesMs = samples.times;
    const row = this.#count++;
    const slot = this.#slotOf(id, 0);
    this.#slots[slot] = id[0] as number;
    this.#slots[slot + 1] = id[1] as number;
    this.#slots[slot + 2] = row + 1;
    this.#refs[row] = ref;
    this.#times[3 * row] = timesMs[0] as number;
    this.#times[3 * row + 1] = timesMs[timesMs.length - 1] as number;
    this.#times[3 * row + 2] = hashOf(samples);
  }

  #slotOf(words: Uint32Array, at: number): number {
    const slots = this.#slots;
    const low = words[at] as number;
    const high = words[at + 1] as number;
    let slot = 3 * ((low >>> 2) % (slots.length / 3));
    while (slots[slot + 2] !== 0 && (slots[slot] !== low || slots[slot + 1] !== high)) {
      slot = slot + 3 === slots.length ? 0 : slot + 3;
    }
    return slot;
  }
}

/** Adds the chunks of each ref to the list in `found` that `seriesByRef` names. */
export async function addChunks(
  block: Block,
  seriesByRef: ReadonlyMap<number, number>,
  span: TimeRange,
  found: readonly EncodedChunk[][],
): Promise<void> {
  for (const near of neighbours(Uint32Array.from(seriesByRef.keys()).sort())) {
    const { refs, set } = await block.selectRefs(near, span, "without-labels");
    refs.forEach((ref, i) => void chunksOf(set, i, span, found[seriesByRef.get(ref) ?? -1]));
  }
}

function* neighbours(refs: Uint32Array): Generator<Uint32Array> {
  for (let from = 0, to = 1; from < refs.length; to++) {
    if (to < refs.length && (refs[to] as number) - (refs[to - 1] as number) <= NEAR_REFS) continue;
    yield refs.subarray(from, to);
    from = to;
  }
}

/** 53 bits. The low 30 bits of a time tell it from all others of its block range. */
function hashOf(samples: Samples): number {
  const timesMs = samples.times;
  let high = timesMs.length;
  let low = 0x811c9dc5;
  for (let i = 0; i < timesMs.length; i++) {
    const time = ((timesMs[i] as number) << 2) | rankAt(samples, i);
    high = Math.imul(high ^ time, 0x85ebca6b);
    high ^= high >>> 15;
    low = Math.imul((low + time) | 0, 0xc2b2ae35);
    low ^= low >>> 13;
  }
  return (high >>> 11) * 2 ** 32 + (low >>> 0);
}
