/** Finds what this ingester has of the series in a peer's page. */
import { inclusive, overlaps, type TimeRange } from "../../base/time-range.ts";
import type { EncodedChunk } from "../../kernel/host/chunk-kernel.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import type { Block } from "../../tsdb/block/block.ts";
import { seriesIdOf } from "../../tsdb/block/block-digest.ts";
import type { SampleCodec } from "../../tsdb/block/sample-codec.ts";
import { chunksOf } from "../../tsdb/block/series-chunks.ts";
import { addChunks, BlockSummary } from "./block-summary.ts";
import type { Tenant } from "./local-data.ts";

interface Search {
  readonly page: EncodedSeriesSet;
  /** Four words for each series of the page. */
  readonly ids: Uint32Array;
  readonly span: TimeRange;
  readonly found: EncodedChunk[][];
}

/** For one block range of one tenant. It keeps a summary of each block there. */
export class OwnSamples {
  readonly #codec: SampleCodec;
  readonly #pause: () => Promise<void>;
  readonly #summaries = new Map<string, BlockSummary>();

  constructor(codec: SampleCodec, pause: () => Promise<void>) {
    this.#codec = codec;
    this.#pause = pause;
  }

  /** By series of the page, chunks with the timestamps that are here. The head is read first, so a cut in between hides nothing. */
  async of(tenant: Tenant, page: EncodedSeriesSet, span: TimeRange): Promise<EncodedChunk[][]> {
    const ids = new Uint32Array(4 * page.seriesCount);
    for (let series = 0; series < page.seriesCount; series++) {
      ids.set(seriesIdOf(page, series), 4 * series);
    }
    if (page.seriesCount === 0) return [];
    const found = await tenant.head.scan.chunksOfIds(ids, span);
    const search = { page, ids, span, found };
    for (const meta of tenant.blocks.metas) {
      if (!overlaps(inclusive(meta), span)) continue;
      await tenant.blocks.readOne(meta.ulid, (block) => this.#searchBlock(block, search));
    }
    return found;
  }

  async #searchBlock(block: Block, search: Search): Promise<void> {
    const { page, ids, span, found } = search;
    const summary = await this.#summaryOf(block, span);
    const seriesByRef = new Map<number, number>();
    for (let series = 0; series < page.seriesCount; series++) {
      const row = summary.rowOf(ids, 4 * series);
      if (row < 0) continue;
      const theirs = chunksOf(page, series, summary.spanAt(row));
      if (theirs.length === 0) continue;
      // With the same timestamps, zeros and stale markers, the peer's chunks can stand for ours.
      const isSame = summary.hasExactly(row, this.#codec.decode(theirs));
      if (isSame) for (const chunk of theirs) found[series]?.push(chunk);
      else seriesByRef.set(summary.refAt(row), series);
    }
    await addChunks(block, seriesByRef, span, found);
  }

  async #summaryOf(block: Block, { minTimeMs, maxTimeMs }: TimeRange): Promise<BlockSummary> {
    const { meta } = block;
    const span = {
      minTimeMs: Math.max(minTimeMs, meta.minTimeMs),
      maxTimeMs: Math.min(maxTimeMs, meta.maxTimeMs),
    };
    const known = this.#summaries.get(meta.ulid);
    if (known?.span.minTimeMs === span.minTimeMs && known.span.maxTimeMs === span.maxTimeMs) {
      return known;
    }
    const summary = await BlockSummary.of(block, span, {
      codec: this.#codec,
      pause: this.#pause,
    });
    this.#summaries.set(meta.ulid, summary);
    return summary;
  }
}
