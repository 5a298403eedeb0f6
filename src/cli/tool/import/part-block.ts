/** Turns a part (day-splitter.ts) into a block whose ID follows from its content, so that a server recognises it. */
import { createHash } from "node:crypto";
import { maxOf, minOf } from "../../../base/arrays.ts";
import { newUlid } from "../../../base/ulid.ts";
import { filesToUpload } from "../../../compactor/upload/upload-meta.ts";
import type { EncodedSeriesSet } from "../../../storage/encoded-series.ts";
import type { BlockMeta } from "../../../tsdb/block/block-meta.ts";
import { BlockWriter } from "../../../tsdb/block/block-writer.ts";
import { chunkSampleCount } from "../../../tsdb/block/chunk-writer.ts";
import { ChunkMerger } from "../../../tsdb/block/merge-chunks.ts";
import type { ExternalLabels } from "./external-labels.ts";
import { PartSeries } from "./part-series.ts";
import { type Probe, ProbePicker } from "./probes.ts";
import type { Scratch } from "./spill.ts";

/** Each file is one request, which a proxy may buffer or time out. */
const SEGMENT_BYTES_MAX = 16 << 20;

export interface PartBlock {
  readonly meta: BlockMeta;
  readonly files: ReadonlyMap<string, Uint8Array>;
  /** Samples that met another of the same series and time, as when external labels make two series equal. */
  readonly duplicates: number;
  readonly probes: readonly Probe[];
}

export function samplesIn(set: EncodedSeriesSet): number {
  let count = 0;
  for (let chunk = 0; chunk < set.chunkEncodings.length; chunk++) {
    count += chunkSampleCount(set, chunk);
  }
  return count;
}

export class PartBlocks {
  readonly #scratch: Scratch;
  readonly #merger = new ChunkMerger();
  readonly #picker = new ProbePicker();

  constructor(scratch: Scratch) {
    this.#scratch = scratch;
  }

  /** `inspect` gets each batch of series, before and after its chunks are merged. */
  async build(
    part: Uint8Array,
    external: ExternalLabels,
    inspect?: (set: EncodedSeriesSet, merged: EncodedSeriesSet) => Promise<void>,
  ): Promise<PartBlock> {
    this.#scratch.collectGarbage();
    const series = new PartSeries(part, external);
    this.#scratch.collectGarbage();
    const directory = this.#scratch.newPath();
    const writer = await BlockWriter.create(this.#scratch.files, directory, {
      segmentBytesMax: SEGMENT_BYTES_MAX,
    });
    try {
      const { symbolBytes, symbolOffsets } = series.symbols;
      for (let i = 1; i < symbolOffsets.length; i++) {
        writer.addSymbols([symbolBytes.subarray(symbolOffsets[i - 1], symbolOffsets[i])]);
      }
      let [minTimeMs, maxTimeMs, duplicates] = [Infinity, -Infinity, 0];
      for (const set of series.batches()) {
        const merged = this.#merger.merge(set);
        if (merged !== set) duplicates += samplesIn(set) - samplesIn(merged);
        await inspect?.(set, merged);
        minTimeMs = Math.min(minTimeMs, minOf(set.chunkMinTimesMs));
        maxTimeMs = Math.max(maxTimeMs, maxOf(set.chunkMaxTimesMs) + 1);
        this.#picker.add(merged);
        await writer.add(merged);
        this.#scratch.collectGarbage();
      }
      const meta = await writer.finish({
        ulid: "",
        minTimeMs,
        maxTimeMs,
        compaction: { level: 1, sources: [] },
        thanos: { labels: {}, resolutionMs: 0, source: "import" },
      });
      const files = new Map<string, Uint8Array>();
      for (const { path } of filesToUpload(meta)) {
        files.set(path, await this.#scratch.files.readFile(`${directory}/${path}`));
      }
      const ulid = contentUlid(maxTimeMs, files.values());
      return {
        meta: { ...meta, ulid, compaction: { level: 1, sources: [ulid] } },
        files,
        duplicates,
        probes: this.#picker.take(),
      };
    } finally {
      await writer.abandon();
    }
  }
}

function contentUlid(timeMs: number, files: Iterable<Uint8Array>): string {
  const hash = createHash("sha512");
  for (const bytes of files) hash.update(bytes);
  const digest = hash.digest();
  let word = 0;
  return newUlid(timeMs, { uint32: () => digest.readUInt32BE(4 * word++) });
}
