/**
 * Compares blocks of the source that overlap in time. Queries cannot do that, since a cluster shows an uploaded block only after
 * minutes. So the chunks at shared times go to disk, in groups of series that fit in memory.
 */
import { ByteWriter } from "../../../base/byte-writer.ts";
import { overlaps, type TimeRange } from "../../../base/time-range.ts";
import type { EncodedChunk } from "../../../kernel/host/chunk-kernel.ts";
import { formatLabels } from "../../../model/labels.ts";
import type { EncodedSeriesSet } from "../../../storage/encoded-series.ts";
import { hashBytes, mix32 } from "../../../tsdb/block/hash.ts";
import { SampleCodec } from "../../../tsdb/block/sample-codec.ts";
import { SectionReader } from "../../../tsdb/block/section-reader.ts";
import { chunksOf } from "../../../tsdb/block/series-chunks.ts";
import { joinedRanges } from "../../../tsdb/block/tombstones.ts";
import { harmless } from "../table.ts";
import { writeSeriesLabels } from "./block-series.ts";
import { readChunks, writeChunk } from "./chunk-entries.ts";
import { conflictsIn, type Finding } from "./merged-series.ts";
import { type Scratch, Spill } from "./spill.ts";
import { decodeLabels } from "./wal-head.ts";

const ALL_TIME = { minTimeMs: -Infinity, maxTimeMs: Infinity };
/** Of the source, for each group. */
const GROUP_BYTES = 4 << 20;

/** A block or a WAL. */
export interface Extent {
  readonly range: TimeRange;
  readonly sizeBytes: number;
}

/** Newest first, and divided where no earlier one overlaps a later one. */
export function overlappingRuns<One extends Extent>(all: readonly One[]): One[][] {
  const runs: One[][] = [];
  let fromMs = Infinity;
  for (const one of all.toSorted((a, b) => b.range.maxTimeMs - a.range.maxTimeMs || 0)) {
    if (one.range.maxTimeMs < fromMs) runs.push([]);
    runs.at(-1)?.push(one);
    fromMs = Math.min(fromMs, one.range.minTimeMs);
  }
  return runs;
}

export class OverlappingBlocks {
  readonly #scratch: Scratch;
  readonly #spill: Spill;
  readonly #entry = new ByteWriter();
  readonly #shared: TimeRange[];
  readonly #groups: number;

  /** `run`: one of `overlappingRuns`. */
  constructor(run: readonly Extent[], scratch: Scratch) {
    this.#scratch = scratch;
    this.#spill = new Spill(scratch);
    this.#groups = 1 + Math.floor(run.reduce((sum, it) => sum + it.sizeBytes, 0) / GROUP_BYTES);
    const shared: TimeRange[] = [];
    let fromMs = Infinity;
    for (const { range } of run) {
      const minTimeMs = Math.max(fromMs, range.minTimeMs);
      if (minTimeMs <= range.maxTimeMs) shared.push({ minTimeMs, maxTimeMs: range.maxTimeMs });
      fromMs = Math.min(fromMs, range.minTimeMs);
    }
    this.#shared = joinedRanges(shared);
  }

  /** The series have their external labels. */
  async add(set: EncodedSeriesSet): Promise<void> {
    const entry = this.#entry;
    for (let series = 0; series < set.seriesCount && this.#shared.length > 0; series++) {
      const chunks = chunksOf(set, series, ALL_TIME).filter((chunk) =>
        this.#shared.some((range) => overlaps(range, chunk)),
      );
      if (chunks.length === 0) continue;
      entry.length = 0;
      writeSeriesLabels(set, series, entry);
      const hash = mix32(hashBytes(entry.buffer, 0, entry.length)) >>> 0;
      entry.insertLength(0);
      const labelsEnd = entry.length;
      for (const chunk of chunks) {
        writeChunk(entry, chunk, chunk.data.subarray(chunk.offset, chunk.offset + chunk.length));
      }
      entry.insertLength(labelsEnd);
      this.#spill.append(hash % this.#groups, entry);
      if (this.#spill.needsFlush) await this.#spill.flush();
    }
  }

  /** For `Verdict.lose`. Undefined: the blocks agree. */
  async loss(): Promise<string | undefined> {
    const found: Finding = { count: 0 };
    let codec: SampleCodec | undefined;
    for (const key of this.#spill.keys) {
      const reader = new SectionReader(
        await this.#spill.read(key),
        "the import's temporary file",
        0,
      );
      const byLabels = new Map<string, EncodedChunk[]>();
      while (reader.left > 0) {
        const chunks = byLabels.getOrInsert(
          Buffer.from(reader.take(reader.uvarint())).toString("latin1"),
          [],
        );
        for (const chunk of readChunks(reader)) chunks.push(chunk);
      }
      for (const [labels, chunks] of byLabels) {
        chunks.sort((a, b) => a.minTimeMs - b.minTimeMs);
        found.count += conflictsIn(chunks, (codec ??= new SampleCodec()));
        if (found.count === 0) continue;
        found.example ??= formatLabels(decodeLabels(Buffer.from(labels, "latin1")) ?? []);
      }
      this.#scratch.collectGarbage();
    }
    if (found.count === 0) return undefined;
    return `${found.count} samples differ from those that another block of the source has for their series and time, and queries return only one value, as in ${harmless(found.example ?? "")}.\nTo keep both, import the blocks with different external labels.`;
  }

  async close(): Promise<void> {
    await this.#spill.clear();
  }
}
