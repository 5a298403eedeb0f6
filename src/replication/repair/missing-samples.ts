import type { TimeRange } from "../../base/time-range.ts";
import type { EncodedChunk } from "../../kernel/host/chunk-kernel.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import { ChunkList } from "../../tsdb/block/merge-chunks.ts";
import { SampleCodec, type TypedChunk } from "../../tsdb/block/sample-codec.ts";
import { chunksOf } from "../../tsdb/block/series-chunks.ts";

/** Subtracts this ingester's samples from a peer's, by timestamp: where the values differ, each keeps its own, unless that is a zero or a stale marker. */
export class MissingSamples {
  readonly #theirs = new SampleCodec();
  /** Free for other uses between calls. */
  readonly codec = new SampleCodec();

  /** The samples of `page` within `span` that are not in `own`, as chunks in buffers of their own. Undefined: there are none. */
  of(
    page: EncodedSeriesSet,
    own: readonly EncodedChunk[][],
    span: TimeRange,
  ): EncodedSeriesSet | undefined {
    const chunks = new ChunkList();
    const chunkOffsets = [0];
    const labelOffsets = [0];
    const labels = new Uint32Array(page.labels.length);
    for (let series = 0; series < page.seriesCount; series++) {
      const missing = this.#subtract(chunksOf(page, series, span), own[series] ?? []);
      if (missing.length === 0) continue;
      for (const { minTimeMs, maxTimeMs, encoding, bytes } of missing) {
        chunks.add(minTimeMs, maxTimeMs, encoding, bytes);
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

  /** Valid until the next call. */
  #subtract(theirs: readonly EncodedChunk[], ours: EncodedChunk[]): TypedChunk[] {
    // Replicas mostly hold the same bytes.
    const differing = theirs.filter((chunk) => !ours.some((other) => isSame(chunk, other)));
    if (differing.length === 0) return [];
    const known = this.codec.decode(ours.sort((a, b) => a.minTimeMs - b.minTimeMs));
    return this.#theirs.encode(this.#theirs.decode(differing, known));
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
