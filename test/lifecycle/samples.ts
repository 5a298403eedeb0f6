/** The samples of slots, as pushes and as blocks. A value follows from its series and time, so a misplaced one is noticed. */

import { RESET_HINT } from "../../src/model/histogram.ts";
import type { SeriesBatch } from "../../src/rpc/ingester.ts";
import { type BlockDescription, writeBlock } from "../../src/tsdb/block/block-writer.ts";
import { formatTombstones } from "../../src/tsdb/block/tombstones.ts";
import { histogram, type MixedSample, sampleColumns } from "../testkit/histograms.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { mixedChunks } from "../testkit/mixed-series.ts";
import { seriesBatch } from "../testkit/series-batch.ts";
import { seriesSource } from "../testkit/series-source.ts";
import { SAMPLE_OFFSETS_MS, type Slot } from "./model.ts";
import { HOUR_MS } from "./steps.ts";

/** In the order of an upload. */
export const BLOCK_PATHS = ["chunks/000001", "index", "meta.json"] as const;

export type BlockFiles = Record<(typeof BLOCK_PATHS)[number], Uint8Array>;

/** No two subsets have the same sum, and the last is no mean of others. */
export function valuesOf({ k, site, hourMs }: Slot): [number, number, number] {
  const series = 3 * ["a", "b", "h"].indexOf(k) + ["", "eu", "us"].indexOf(site);
  const base = 10 * (10 * ((hourMs / HOUR_MS) % 1000) + series + 1);
  return [base + 1, base + 2, base + 4];
}

function seriesOf(slots: readonly Slot[]) {
  const sorted = slots.toSorted((left, right) => left.hourMs - right.hourMs);
  return Array.from(
    Map.groupBy(sorted, ({ k }) => k),
    ([k, own]) => ({ labels: { __name__: "m", k }, samples: own.flatMap(samplesOf) }),
  );
}

function samplesOf(slot: Slot): MixedSample[] {
  return valuesOf(slot).map((sum, i) => [
    slot.hourMs + SAMPLE_OFFSETS_MS[i]!,
    slot.k === "h" ? histogram({ sum, positiveBuckets: [1], resetHint: RESET_HINT.gauge }) : sum,
  ]);
}

export function batchOf(slots: readonly Slot[]): SeriesBatch {
  const series = seriesOf(slots);
  const shapes = series.map(({ labels, samples }) => ({
    labels,
    samples: samples.map(([timeMs]) => [timeMs, 0] as const),
  }));
  return {
    ...seriesBatch(shapes, true),
    ...sampleColumns(series.flatMap(({ samples }) => samples)),
  };
}

export async function blockOf(
  slots: readonly Slot[],
  description: BlockDescription,
): Promise<BlockFiles> {
  const disk = new MemoryFileSystem();
  const series = seriesOf(slots).map(({ labels, samples }) => ({
    labels,
    chunks: mixedChunks(samples),
  }));
  await writeBlock(disk, "b", seriesSource(series), description);
  const files = BLOCK_PATHS.map(async (path) => [path, await disk.readFile(`b/${path}`)]);
  return Object.fromEntries(await Promise.all(files));
}

/** Deletes every series of the block with this index. A series' reference is its offset divided by 16. */
export function tombstonesOfAll(index: Uint8Array | undefined): Uint8Array {
  const always = [{ minTimeMs: 0, maxTimeMs: Number.MAX_SAFE_INTEGER }];
  const length = Math.ceil((index?.length ?? 0) / 16);
  return formatTombstones(new Map(Array.from({ length }, (_, ref) => [ref, always])));
}
