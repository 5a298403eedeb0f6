/**
 * Answers out of a tenant's head and its blocks on this machine. A sample is in one of them at every moment, for a short time in
 * both: which blocks are asked is settled in the tick in which the read of the head begins, and a trim waits for that read.
 */

import type { EncodedSeriesSet } from "../storage/encoded-series.ts";
import {
  mergeSelected,
  mergeSeries,
  mergeTexts,
  withEveryLabel,
} from "../storage/merge-answers.ts";
import type { LabelsRequest, SelectRequest, SeriesRequest } from "../storage/queryable.ts";
import type { Block } from "../tsdb/block/block.ts";
import type { Tenant } from "./tenants.ts";

export async function selectFrom(
  { head, blocks }: Tenant,
  request: SelectRequest,
): Promise<EncodedSeriesSet> {
  const { ulids, maxTimeMs = -Infinity } = request.hints?.listedBlocks ?? {};
  const listed = new Set(ulids);
  const isNeeded = ({ meta }: Block): boolean =>
    !listed.has(meta.ulid) || Math.min(meta.maxTimeMs - 1, request.maxTimeMs) > maxTimeMs;
  if (!blocks.overlaps(request, isNeeded)) return await head.select(request);
  const wide = withEveryLabel(request);
  const [ofBlocks, ofHead] = await Promise.all([
    blocks.read(request, (block) => block.select(wide), isNeeded),
    head.select(wide),
  ]);
  return mergeSelected([...ofBlocks, ofHead], request);
}

export async function labelNamesFrom(
  { head, blocks }: Tenant,
  request: LabelsRequest,
): Promise<string[]> {
  const [own, ofBlocks] = await Promise.all([
    head.labelNames(request),
    blocks.read(request, (block) => block.labelNames(request)),
  ]);
  return ofBlocks.length === 0 ? own : mergeTexts([own, ...ofBlocks], request);
}

export async function labelValuesFrom(
  { head, blocks }: Tenant,
  name: string,
  request: LabelsRequest,
): Promise<string[]> {
  const [own, ofBlocks] = await Promise.all([
    head.labelValues(name, request),
    blocks.read(request, (block) => block.labelValues(name, request)),
  ]);
  return ofBlocks.length === 0 ? own : mergeTexts([own, ...ofBlocks], request);
}

export async function seriesFrom(
  { head, blocks }: Tenant,
  request: SeriesRequest,
): Promise<EncodedSeriesSet> {
  const [own, ofBlocks] = await Promise.all([
    head.series(request),
    blocks.read(request, (block) => block.series(request)),
  ]);
  return ofBlocks.length === 0 ? own : mergeSeries([own, ...ofBlocks], request);
}
