import type { TimeRange } from "../../base/time-range.ts";
import { fillInSteps, inSteps, type Work } from "../../base/work.ts";
import {
  CHUNK_ENCODING,
  type EncodedSeriesSet,
  withoutChunks,
} from "../../storage/encoded-series.ts";
import { readWindowChunk } from "../../storage/window-chunk.ts";
import { removedWindows } from "../../tsdb/downsample/window-extents.ts";
import { withCutChunks } from "./cut-chunks.ts";
import type { DeletedIntervals } from "./deleted-intervals.ts";
import { EdgePoints } from "./edge-points.ts";
import { spansLeft } from "./time-spans.ts";

const STEP_SERIES = 256;

/**
 * The set without what was deleted, and the set itself if nothing of it was. A chunk of which a part stays is described with
 * less time, once for each part. The labels must have all that the deletions select by.
 * `isFinest`: there is no finer data to ask for, so downsampled chunks that are cut are also encoded again.
 */
export function* withoutCuts(
  set: EncodedSeriesSet,
  cuts: DeletedIntervals,
  isFinest = false,
): Work<EncodedSeriesSet> {
  const cutsOf = new Map<number, readonly TimeRange[]>();
  const points = new EdgePoints();
  yield* inSteps(set.seriesCount, STEP_SERIES, (from, to) => {
    for (let series = from; series < to; series++) {
      const spans = cuts.of(set, series);
      if (spans.length === 0) continue;
      cutsOf.set(series, spans);
      points.note(set, series, spans);
    }
  });
  if (cutsOf.size === 0) return set;
  const kept = new KeptSeries(set);
  yield* inSteps(set.seriesCount, STEP_SERIES, (from, to) => {
    for (let series = from; series < to; series++) {
      const spans = cutsOf.get(series);
      kept.add(series, spans === undefined ? [] : points.stored(set, series, spans));
    }
  });
  return yield* kept.finish(isFinest);
}

/** Whether a part of any downsampled chunk is deleted and another part stays. */
export function* cutsThroughWindows(set: EncodedSeriesSet, cuts: DeletedIntervals): Work<boolean> {
  for (let series = 0; series < set.seriesCount; series++) {
    if ((series + 1) % STEP_SERIES === 0) yield;
    const spans = cuts.of(set, series);
    if (spans.length === 0) continue;
    const end = set.chunkOffsets[series + 1] as number;
    for (let chunk = set.chunkOffsets[series] as number; chunk < end; chunk++) {
      if (set.chunkEncodings[chunk] !== CHUNK_ENCODING.windows) continue;
      const minTimeMs = set.chunkMinTimesMs[chunk] as number;
      const whole = { minTimeMs, maxTimeMs: set.chunkMaxTimesMs[chunk] as number };
      const isTouched = spansLeft(whole, cutsIn(set, chunk, spans))[0] !== whole;
      if (isTouched && spansLeft(whole, spans).length > 0) return true;
    }
  }
  return false;
}

/** Whether a series that some deletion selects has a downsampled chunk, at whatever time. */
export function* hasSelectedWindows(set: EncodedSeriesSet, cuts: DeletedIntervals): Work<boolean> {
  const { chunkEncodings, chunkOffsets } = set;
  for (let series = 0; series < set.seriesCount; series++) {
    if ((series + 1) % STEP_SERIES === 0) yield;
    const encodings = chunkEncodings.subarray(chunkOffsets[series], chunkOffsets[series + 1]);
    if (encodings.includes(CHUNK_ENCODING.windows) && cuts.of(set, series).length > 0) return true;
  }
  return false;
}

/** The aggregates of a window would still show its deleted samples, so it goes whole, as in a rewrite. */
function cutsIn(
  set: EncodedSeriesSet,
  chunk: number,
  cuts: readonly TimeRange[],
): readonly TimeRange[] {
  if (cuts.length === 0 || set.chunkEncodings[chunk] !== CHUNK_ENCODING.windows) return cuts;
  const { parts, resolutionMs } = readWindowChunk(set, chunk);
  return removedWindows(parts, resolutionMs, cuts);
}

/** The labels of some of a set's series. */
export function* seriesWhere(
  set: EncodedSeriesSet,
  isKept: (series: number) => boolean,
): Work<EncodedSeriesSet> {
  const kept: number[] = [];
  yield* inSteps(set.seriesCount, STEP_SERIES, (from, to) => {
    for (let series = from; series < to; series++) if (isKept(series)) kept.push(series);
  });
  return withoutChunks({ ...set, ...(yield* labelsOf(set, kept)) });
}

function* labelsOf(
  set: EncodedSeriesSet,
  kept: readonly number[],
): Work<Pick<EncodedSeriesSet, "labels" | "labelOffsets">> {
  const labels = new Uint32Array(set.labels.length);
  const labelOffsets = new Uint32Array(kept.length + 1);
  let length = 0;
  for (const [index, series] of kept.entries()) {
    const end = 2 * (set.labelOffsets[series + 1] as number);
    for (let i = 2 * (set.labelOffsets[series] as number); i < end; i++) {
      labels[length++] = set.labels[i] as number;
    }
    labelOffsets[index + 1] = length / 2;
    if ((index + 1) % STEP_SERIES === 0) yield;
  }
  return { labels: labels.subarray(0, length), labelOffsets };
}

class KeptSeries {
  readonly #set: EncodedSeriesSet;
  readonly #series: number[] = [];
  readonly #chunkOffsets = [0];
  /** Chunks of the set, and what of their time stays. */
  readonly #chunks: number[] = [];
  readonly #minTimesMs: number[] = [];
  readonly #maxTimesMs: number[] = [];
  /** Positions in `#chunks` of downsampled chunks that have lost windows. */
  readonly #cutWindows: number[] = [];

  constructor(set: EncodedSeriesSet) {
    this.#set = set;
  }

  /** Without chunks the series goes too. */
  add(series: number, cuts: readonly TimeRange[]): void {
    const { chunkOffsets } = this.#set;
    const parts: (TimeRange & { readonly chunk: number })[] = [];
    const end = chunkOffsets[series + 1] as number;
    for (let chunk = chunkOffsets[series] as number; chunk < end; chunk++) {
      const minTimeMs = this.#set.chunkMinTimesMs[chunk] as number;
      const maxTimeMs = this.#set.chunkMaxTimesMs[chunk] as number;
      const own = cutsIn(this.#set, chunk, cuts);
      for (const left of spansLeft({ minTimeMs, maxTimeMs }, own)) parts.push({ ...left, chunk });
    }
    // The later part of one chunk may begin after the next chunk does.
    if (cuts.length > 0) parts.sort((left, right) => left.minTimeMs - right.minTimeMs);
    for (const { chunk, minTimeMs, maxTimeMs } of parts) {
      const { chunkEncodings, chunkMinTimesMs, chunkMaxTimesMs } = this.#set;
      const isCut = minTimeMs !== chunkMinTimesMs[chunk] || maxTimeMs !== chunkMaxTimesMs[chunk];
      if (isCut && chunkEncodings[chunk] === CHUNK_ENCODING.windows) {
        this.#cutWindows.push(this.#chunks.length);
      }
      this.#chunks.push(chunk);
      this.#minTimesMs.push(minTimeMs);
      this.#maxTimesMs.push(maxTimeMs);
    }
    if (this.#chunks.length === this.#chunkOffsets.at(-1)) return;
    this.#chunkOffsets.push(this.#chunks.length);
    this.#series.push(series);
  }

  *finish(isFinest: boolean): Work<EncodedSeriesSet> {
    const { chunkEncodings, chunkByteOffsets, chunkByteLengths } = this.#set;
    const chunks = this.#chunks;
    const of = (column: ArrayLike<number>) => (i: number) => column[chunks[i] as number] as number;
    const narrowed = {
      ...this.#set,
      seriesCount: this.#chunkOffsets.length - 1,
      ...(yield* labelsOf(this.#set, this.#series)),
      chunkOffsets: new Uint32Array(this.#chunkOffsets),
      chunkMinTimesMs: new Float64Array(this.#minTimesMs),
      chunkMaxTimesMs: new Float64Array(this.#maxTimesMs),
      chunkEncodings: yield* fillInSteps(new Uint8Array(chunks.length), of(chunkEncodings)),
      chunkByteOffsets: yield* fillInSteps(new Uint32Array(chunks.length), of(chunkByteOffsets)),
      chunkByteLengths: yield* fillInSteps(new Uint32Array(chunks.length), of(chunkByteLengths)),
    };
    return isFinest ? yield* withCutChunks(narrowed, this.#cutWindows) : narrowed;
  }
}
