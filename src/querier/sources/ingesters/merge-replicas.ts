/** Merges the results of several ingesters, which leave out unneeded labels if they send the ids of their series. */
import { inSteps, perform, type Work } from "../../../base/work.ts";
import { SERIES_ID_BYTES } from "../../../kernel/host/series-id.ts";
import type { EncodedSeriesSet } from "../../../storage/encoded-series.ts";
import { mergeSelected, withEveryLabel } from "../../../storage/merge-answers.ts";
import { projectLabels } from "../../../storage/project-labels.ts";
import type { SelectRequest } from "../../../storage/queryable.ts";
import { TIED_VALUES } from "../../../storage/warnings.ts";
import { seriesIdOf } from "../../../tsdb/block/block-digest.ts";
import { byMajority, type OnConflict } from "../../../tsdb/block/majority.ts";

const STEP_SERIES = 256;
const NEEDS_ALL = new Error("replicas differ in a value");

/** What to ask each ingester. */
export function replicaRequest(request: SelectRequest): SelectRequest {
  return { ...withEveryLabel(request), labelsWithIds: request.labelsWanted };
}

/**
 * `sets` are results of `replicaRequest(request)`, and are given away. `readAll` returns them with those of the other replicas, which
 * have to vote if these differ in a value.
 */
export async function mergeReplicas(
  sets: readonly EncodedSeriesSet[],
  request: SelectRequest,
  readAll?: () => Promise<readonly EncodedSeriesSet[]>,
): Promise<EncodedSeriesSet> {
  const warnings = new Set<string>();
  try {
    const merged = await merge(sets, request, (isTied) => {
      if (readAll !== undefined) throw NEEDS_ALL;
      if (isTied) warnings.add(TIED_VALUES);
    });
    return warnings.size === 0
      ? merged
      : { ...merged, warnings: [...(merged.warnings ?? []), ...warnings] };
  } catch (error) {
    if (error !== NEEDS_ALL || readAll === undefined) throw error;
    return await mergeReplicas(await readAll(), request);
  }
}

async function merge(
  sets: readonly EncodedSeriesSet[],
  request: SelectRequest,
  onConflict: OnConflict,
): Promise<EncodedSeriesSet> {
  const vote = byMajority(request, onConflict);
  if (sets.every(({ seriesIds }) => seriesIds === undefined)) {
    return await mergeSelected(sets, request, vote);
  }
  const identified = await perform(allWithIds(sets, request), request.budget);
  // Later stages filter and join series without regard to ids.
  const { seriesIds: _, ...merged } = await mergeSelected(identified, request, vote);
  return merged;
}

/** An ingester of an older release, or one that read a local block, has sent all labels instead. */
function* allWithIds(
  sets: readonly EncodedSeriesSet[],
  { labelsWanted }: SelectRequest,
): Work<EncodedSeriesSet[]> {
  const identified: EncodedSeriesSet[] = [];
  for (const set of sets) {
    if (set.seriesIds !== undefined) {
      identified.push(set);
      continue;
    }
    yield SERIES_ID_BYTES * set.seriesCount;
    const seriesIds = new Uint8Array(SERIES_ID_BYTES * set.seriesCount);
    const words = new Uint32Array(seriesIds.buffer);
    yield* inSteps(set.seriesCount, STEP_SERIES, (from, to) => {
      for (let series = from; series < to; series++) words.set(seriesIdOf(set, series), 4 * series);
    });
    identified.push({ ...(yield* projectLabels(set, labelsWanted)), seriesIds });
  }
  return identified;
}
