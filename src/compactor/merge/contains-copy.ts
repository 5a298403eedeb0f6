import { CHUNK_ENCODING, isHistogramEncoding } from "../../storage/encoded-series.ts";
import { opaqueEncoding } from "../../storage/opaque-chunks.ts";
import type { Block } from "../../tsdb/block/block.ts";
import { isLossless } from "../../tsdb/block/lossless.ts";
import {
  decodeWholeChunk,
  representedSamples,
  windowCounts,
} from "../../tsdb/block/sample-counts.ts";
import { joinedRanges } from "../../tsdb/block/tombstones.ts";
import { SampleComparer } from "./compare-samples.ts";
import { eachSeries } from "./merge-series.ts";
import type { SeriesCursor } from "./series-cursor.ts";
import type { SeriesEdits } from "./series-edits.ts";
import { type ChunkPart, eachStoredSeries, StoredSeries } from "./stored-series.ts";

/** The samples of one series, in the finest units that its chunks show. */
interface Contents {
  /** Numbers, by window. */
  readonly windows: Map<number, number>;
  /** Times of histograms and NaNs, which are never aggregated. */
  readonly times: Set<number>;
  /** Chunks that cannot be decoded. */
  readonly opaque: { minTimeMs: number; maxTimeMs: number; count: number }[];
}

/** Whether a new downsampled block has every series and sample of an older one, except what `edits` would cut from that. */
export async function containsCopy(
  block: Block,
  older: Block,
  edits: SeriesEdits,
): Promise<boolean> {
  if (isLossless(older.meta)) {
    return isLossless(block.meta) && (await containsSamples(block, older, edits));
  }
  const resolutionMs = older.meta.thanos?.resolutionMs ?? 1;
  let isContained = true;
  await eachSeries([older, block], ([first, second]) => {
    if (!isContained || first?.rank !== 0) return undefined;
    const cuts = edits.cutsOf(first);
    const isTouched = (fromMs: number, toMs: number): boolean =>
      cuts.some(({ minTimeMs, maxTimeMs }) => minTimeMs <= toMs && maxTimeMs >= fromMs);
    const wanted = contentsOf(first, resolutionMs);
    const found = contentsOf(second, resolutionMs);
    isContained =
      [...wanted.windows].every(
        ([window, count]) =>
          (found.windows.get(window) ?? 0) >= count ||
          isTouched(window * resolutionMs, (window + 1) * resolutionMs - 1),
      ) &&
      [...wanted.times].every((timeMs) => found.times.has(timeMs) || isTouched(timeMs, timeMs)) &&
      wanted.opaque.every(
        ({ minTimeMs, maxTimeMs, count }) =>
          cuts.some((cut) => cut.minTimeMs <= minTimeMs && cut.maxTimeMs >= maxTimeMs) ||
          found.opaque.some(
            (one) =>
              one.minTimeMs === minTimeMs && one.maxTimeMs === maxTimeMs && one.count >= count,
          ),
      );
    return undefined;
  });
  return isContained;
}

async function containsSamples(block: Block, older: Block, edits: SeriesEdits): Promise<boolean> {
  const [olderSeries, newSeries] = [new StoredSeries(older), new StoredSeries(block)];
  const comparer = new SampleComparer();
  let isContained = true;
  await eachStoredSeries([olderSeries, newSeries], (members) => {
    const [found, wanted]: [ChunkPart[], ChunkPart[]] = [[], []];
    for (const member of members) {
      if (member.rank === 0) olderSeries.take(member, joinedRanges(edits.cutsOf(member)), wanted);
      else newSeries.take(member, [], found);
    }
    isContained &&= comparer.contains(found, wanted);
  });
  return isContained;
}

function contentsOf(cursor: SeriesCursor | undefined, resolutionMs: number): Contents {
  const contents: Contents = { windows: new Map(), times: new Set(), opaque: [] };
  if (cursor === undefined) return contents;
  const { set, series } = cursor;
  const add = (timeMs: number, count: number): void => {
    const window = Math.floor(timeMs / resolutionMs);
    contents.windows.set(window, (contents.windows.get(window) ?? 0) + count);
  };
  const end = set.chunkOffsets[series + 1] as number;
  for (let chunk = set.chunkOffsets[series] as number; chunk < end; chunk++) {
    const encoding = set.chunkEncodings[chunk] as number;
    const minTimeMs = set.chunkMinTimesMs[chunk] as number;
    const maxTimeMs = set.chunkMaxTimesMs[chunk] as number;
    if (opaqueEncoding(set, chunk) !== undefined) {
      contents.opaque.push({ minTimeMs, maxTimeMs, count: representedSamples(set, chunk) });
    } else if (encoding === CHUNK_ENCODING.aggregates) {
      const { times, values } = windowCounts(set, chunk);
      for (const [i, timeMs] of times.entries()) add(timeMs, values[i] as number);
    } else {
      const { times, values } = decodeWholeChunk(set, chunk);
      for (const [i, timeMs] of times.entries()) {
        if (isHistogramEncoding(encoding) || Number.isNaN(values[i])) contents.times.add(timeMs);
        else add(timeMs, 1);
      }
    }
  }
  return contents;
}
