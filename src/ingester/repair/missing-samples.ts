import type { TimeSpan } from "../../blocks/deletions/time-spans.ts";
import { ChunkKernel, type EncodedChunk } from "../../kernel/host/chunk-kernel.ts";
import { CHUNK_ENCODING, type EncodedSeriesSet } from "../../storage/encoded-series.ts";
import { ChunkList } from "../../tsdb/block/merge-chunks.ts";
import { chunksOf } from "./series-chunks.ts";

/** Subtracts this ingester's samples from a peer's, by timestamp: where the values differ, each keeps its own. */
export class MissingSamples {
  readonly #theirs = new ChunkKernel();
  /** Free for other uses between calls. */
  readonly kernel = new ChunkKernel();

  /** The samples of `page` within `span` that are not in `own`, as XOR chunks in buffers of their own. Undefined: there are none. */
  of(
    page: EncodedSeriesSet,
    own: readonly EncodedChunk[][],
    span: TimeSpan,
  ): EncodedSeriesSet | undefined {
    const chunks = new ChunkList();
    const chunkOffsets = [0];
    const labelOffsets = [0];
    const labels = new Uint32Array(page.labels.length);
    for (let series = 0; series < page.seriesCount; series++) {
      const count = this.#subtract(chunksOf(page, series, span), own[series] ?? []);
      if (count === 0) continue;
      for (const { minTimeMs, maxTimeMs, bytes } of this.#theirs.encode(count)) {
        chunks.add(minTimeMs, maxTimeMs, CHUNK_ENCODING.xor, bytes);
      }
      chunkOffsets.push(chunks.count);
      let to = 2 * (labelOffsets.at(-1) as number);
      const end = 2 * (page.labelOffsets[series + 1] as number);
      for (let at = 2 * (page.labelOffsets[series] as number); at < end; at++) {
        labels[to++] = page.labels[at] as number;
      }
      labelOffsets.push(to / 2);
    }
    if (chunks.count === 0) return undefined;
    return {
      seriesCount: chunkOffsets.length - 1,
      symbolBytes: new Uint8Array(page.symbolBytes),
      symbolOffsets: page.symbolOffsets.slice(),
      labelOffsets: Uint32Array.from(labelOffsets),
      labels: labels.slice(0, 2 * (labelOffsets.at(-1) as number)),
      chunkOffsets: Uint32Array.from(chunkOffsets),
      ...chunks.columns(),
    };
  }

  /** Leaves the missing samples at the start of the columns of `#theirs`, and returns their number. */
  #subtract(theirs: readonly EncodedChunk[], ours: EncodedChunk[]): number {
    // Replicas mostly hold the same bytes.
    const differing = theirs.filter((chunk) => !ours.some((other) => isSame(chunk, other)));
    if (differing.length === 0) return 0;
    const { times, values } = this.#theirs.decode(differing);
    if (ours.length === 0) return times.length;
    const known = this.kernel.decode(ours.sort((a, b) => a.minTimeMs - b.minTimeMs)).times;
    // As integers, because copying a staleness marker as a number may change its bits.
    const bits = new Uint32Array(values.buffer, values.byteOffset, 2 * values.length);
    let count = 0;
    for (let at = 0, other = 0; at < times.length; at++) {
      const timeMs = times[at] as number;
      while (other < known.length && (known[other] as number) < timeMs) other++;
      if (known[other] === timeMs) continue;
      times[count] = timeMs;
      bits[2 * count] = bits[2 * at] as number;
      bits[2 * count + 1] = bits[2 * at + 1] as number;
      count++;
    }
    return count;
  }
}

function isSame(a: EncodedChunk, b: EncodedChunk): boolean {
  if (a.minTimeMs !== b.minTimeMs || a.maxTimeMs !== b.maxTimeMs) return false;
  if (a.length !== b.length || a.encoding !== b.encoding) return false;
  if (a.data === b.data && a.offset === b.offset) return true;
  for (let i = 0; i < a.length; i++)
    if (a.data[a.offset + i] !== b.data[b.offset + i]) return false;
  return true;
}
