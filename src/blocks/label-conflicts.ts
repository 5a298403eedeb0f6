/**
 * No job changes external labels, so blocks with a common ancestor have the same ones unless a meta.json was edited. Queries then
 * return the same samples under two label sets, and nothing says which is right.
 */

import { mapConcurrently } from "../base/map-concurrently.ts";
import { inclusive, overlaps } from "../base/time-range.ts";
import type { IndexedBlock } from "./bucket-index.ts";
import { groupOf } from "./choose-blocks.ts";
import type { Descent } from "./lineage.ts";

const REQUESTS_MAX = 32;

/** Fills in `otherLabels`. A pair of which neither block is in `changed` keeps its earlier outcome. */
export async function withLabelConflicts(
  blocks: readonly IndexedBlock[],
  changed: ReadonlySet<string>,
  descentOf: (ulid: string) => Promise<Descent | undefined>,
): Promise<IndexedBlock[]> {
  const labels = new Map(
    blocks.map((block) => [block.ulid, groupOf({ ...block, compactorShardId: "" })]),
  );
  const fresh = blocks.filter(({ ulid }) => changed.has(ulid));
  const isSuspect = (block: IndexedBlock): boolean =>
    fresh.some(
      (other) =>
        overlaps(inclusive(other), inclusive(block)) &&
        (other === block || labels.get(other.ulid) !== labels.get(block.ulid)),
    );
  const suspects = new Set(labels.values()).size > 1 ? blocks.filter(isSuspect) : [];
  const descents = await mapConcurrently(suspects, REQUESTS_MAX, async (block) => {
    const { ulid, copyOf = ulid, compactionLevel, resolutionMs } = block;
    const isDerived = compactionLevel > 1 || resolutionMs > 0;
    const ancestors = isDerived ? (await descentOf(ulid))?.origin?.ancestors : undefined;
    return [...new Set([ulid, copyOf, ...(ancestors ?? [])])].map((root) => ({ root, ulid }));
  });
  const found = new Map<string, Set<string>>();
  for (const family of Map.groupBy(descents.flat(), ({ root }) => root).values()) {
    if (new Set(family.map(({ ulid }) => labels.get(ulid))).size === 1) continue;
    for (const { ulid } of family) {
      for (const { ulid: other } of family) {
        if (labels.get(other) !== labels.get(ulid))
          found.set(ulid, (found.get(ulid) ?? new Set<string>()).add(other));
      }
    }
  }
  return blocks.map((block) => {
    const { otherLabels: earlier, ...rest } = block;
    const kept = earlier?.filter((other) => labels.has(other) && !changed.has(other)) ?? [];
    const otherLabels = [...new Set([...kept, ...(found.get(block.ulid) ?? [])])].sort();
    if (otherLabels.length > 0) return { ...rest, otherLabels };
    return earlier === undefined ? block : rest;
  });
}

/** For each of these blocks that conflicts with another of them, a message that says so. */
export function labelConflicts(blocks: readonly IndexedBlock[]): ReadonlyMap<string, string> {
  const conflicting = blocks.filter(({ otherLabels }) => otherLabels !== undefined);
  const present = new Set(conflicting.map(({ ulid }) => ulid));
  return new Map(
    conflicting.flatMap(({ ulid, otherLabels }): [string, string][] => {
      const other = otherLabels?.find((one) => present.has(one));
      if (other === undefined) return [];
      // Not "the same samples": two shards have none in common, and deleting either would lose its series.
      const message = `block ${ulid} shares an ancestor with block ${other}, but has other external labels`;
      return [[ulid, message]];
    }),
  );
}
