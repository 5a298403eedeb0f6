/** A pending series deletion would also delete what is written into its range now, such as corrected samples. Writers refuse those. */
import { inclusive, overlaps } from "../../base/time-range.ts";
import { NO_SERIES, visibleMatchers } from "../../model/visible-matchers.ts";
import { parseSeriesSelector } from "../../promql/syntax/series-selector.ts";
import { storedMatcherSets } from "../../storage/external-matchers.ts";
import type { Block } from "../../tsdb/block/block.ts";
import type { BlockMeta } from "../../tsdb/block/block-meta.ts";
import { withoutOwnLabels } from "../own-labels.ts";
import { SETTLING_MS, type SeriesDeletion } from "./series-deletions.ts";

/** Why a write is refused, and until when. */
export function pendingDeletionText(deletion: SeriesDeletion): string {
  if (deletion.isClosed)
    return `these samples would bring back what the series deletion ${deletion.id} has deleted; to write its range again, first POST /prometheus/api/v1/admin/tsdb/finish_deletion?id=${deletion.id}`;
  return `the series deletion ${deletion.id} is still active and would delete these samples; write them again after its end, which is ${deletionEndText(deletion)}`;
}

export function deletionEndText({ id, requestedAtMs, isFinal }: SeriesDeletion): string {
  if (isFinal) return "normally within an hour";
  return `at ${new Date(requestedAtMs + SETTLING_MS).toJSON()} at the earliest, or within an hour of POST /prometheus/api/v1/admin/tsdb/finish_deletion?id=${id}`;
}

/** The deletions that name a series of the block in their range. `meta` has the external labels that the block has in the bucket. */
export async function deletionsReaching(
  meta: BlockMeta,
  deletions: readonly SeriesDeletion[],
  open: () => Promise<{ readonly block: Block; readonly close?: () => Promise<void> }>,
): Promise<SeriesDeletion[]> {
  const touching = deletions.filter((deletion) => overlaps(deletion, inclusive(meta)));
  if (touching.length === 0) return [];
  const labels = withoutOwnLabels(meta.thanos?.labels ?? {});
  const reaching: SeriesDeletion[] = [];
  const opened = await open();
  try {
    for (const deletion of touching) {
      const { selectors, minTimeMs, maxTimeMs } = deletion;
      const matcherSets = selectors.flatMap((text) =>
        storedMatcherSets(visibleMatchers(parseSeriesSelector(text)) ?? NO_SERIES, labels),
      );
      if (matcherSets.length === 0) continue;
      const request = { matcherSets, minTimeMs, maxTimeMs, seriesMax: 0, limit: 1 };
      if ((await opened.block.series(request)).seriesCount > 0) reaching.push(deletion);
    }
  } finally {
    await opened.close?.();
  }
  return reaching;
}
