/**
 * Finds the chunks that downsampling must copy. A window no longer has the sample that a revision replaces, and it would mix the writers
 * of a shared OTLP series.
 */
import { finish } from "../../base/work.ts";
import { OTLP_PART, REVISION_LABEL } from "../../model/hidden-labels.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import { partOf, withoutLabels } from "../../storage/hidden-parts.ts";
import type { Block } from "../../tsdb/block/block.ts";
import { seriesIdOf } from "../../tsdb/block/block-digest.ts";
import { dayOf } from "../../tsdb/block/pack-chunks.ts";
import type { KeptSamples } from "../../tsdb/downsample/downsample.ts";

const ALL_TIME = { minTimeMs: -Infinity, maxTimeMs: Infinity };

export async function keptSamplesOf(block: Block): Promise<KeptSamples> {
  const revisedDays = await revisedDaysOf(block);
  return (set, series) => {
    const { revision, otlp } = partOf(set, series);
    if (revision > 0 || otlp === OTLP_PART.shared || otlp === OTLP_PART.sharedStarts)
      return () => true;
    const days = revisedDays.size > 0 ? revisedDays.get(seriesIdOf(set, series).join()) : undefined;
    return days && ((chunk) => daysOf(set, chunk).some((day) => days.has(day)));
  };
}

/** The keys are the ids of the series that are revised. */
async function revisedDaysOf(block: Block): Promise<Map<string, Set<number>>> {
  const found = new Map<string, Set<number>>();
  const refs = await block.refs([{ name: REVISION_LABEL, type: "!=", value: "" }]);
  if (refs.length === 0) return found;
  for await (const { set } of block.scan("per-batch", { refs, range: ALL_TIME })) {
    const plain = finish(withoutLabels(set, [REVISION_LABEL]));
    for (let series = 0; series < set.seriesCount; series++) {
      const days = found.getOrInsert(seriesIdOf(plain, series).join(), new Set());
      const end = set.chunkOffsets[series + 1] as number;
      for (let chunk = set.chunkOffsets[series] as number; chunk < end; chunk++) {
        for (const day of daysOf(set, chunk)) days.add(day);
      }
    }
  }
  return found;
}

function daysOf(set: EncodedSeriesSet, chunk: number): number[] {
  const first = dayOf(set.chunkMinTimesMs[chunk] as number);
  const length = dayOf(set.chunkMaxTimesMs[chunk] as number) - first + 1;
  return Array.from({ length }, (_, at) => first + at);
}
