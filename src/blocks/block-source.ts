/** `thanos.source` in a block's meta.json, which says what kind of program made it, but not whose: see ingested.ts. */
import { maxOf } from "../base/arrays.ts";
import type { BlockMeta } from "../tsdb/block/block-meta.ts";

export const OUT_OF_ORDER_HINT = "from-out-of-order";
const SHIPPED_HINT = "muninn:shipped-until:";

export const INGESTER = "receive";
const COMPACTOR = "compactor";
const COMPACTOR_OF_UPLOADS = "compactor-uploads";
export const SIDECAR = "sidecar";

/** The block has samples that were never pushed here: of a sidecar, of promtool, or compacted from such blocks. */
export function isUpload(source: string): boolean {
  return source !== INGESTER && source !== COMPACTOR;
}

/** False: no sidecar uploaded the block, nor any of its inputs. */
export function mayBeFromSidecar(source: string): boolean {
  return source === SIDECAR || source === COMPACTOR_OF_UPLOADS;
}

/**
 * Whether the block has only a part of its time range, so that its end says nothing of how far the head was cut. Prometheus 3.17
 * has the hints `from-out-of-order`, `from-stale-series` and `from-selected-series`. The last two may end in the future.
 */
export function isPartialCut({ compaction }: Pick<BlockMeta, "compaction">): boolean {
  return compaction.hints?.some((hint) => hint.startsWith("from-")) === true;
}

/** Where the sidecar's in-order blocks among its ancestors end, if the block itself ends later; 0: there are none. */
export function hintedShippedUntilMs({
  compaction,
}: Pick<BlockMeta, "compaction">): number | undefined {
  if (isPartialCut({ compaction })) return 0;
  const hint = compaction.hints?.find((one) => one.startsWith(SHIPPED_HINT));
  const untilMs = hint === undefined ? undefined : Number(hint.slice(SHIPPED_HINT.length));
  return untilMs === undefined || Number.isSafeInteger(untilMs) ? untilMs : 0;
}

/** Queriers read Prometheus from the end of its uploads, which another input of a merge must not move. */
export function withShippedUntil<Block extends Pick<BlockMeta, "compaction" | "maxTimeMs">>(
  block: Block,
  inputs: readonly BlockMeta[],
): Block {
  const untilMs = maxOf(inputs.map(shippedUntilMs));
  const { hints: all = [], ...compaction } = block.compaction;
  const hints = all.filter((hint) => !hint.startsWith(SHIPPED_HINT));
  const isTakenForShipped = inputs.some(({ thanos }) => isUpload(thanos?.source ?? ""));
  if (isTakenForShipped && untilMs < block.maxTimeMs) hints.push(`${SHIPPED_HINT}${untilMs}`);
  return { ...block, compaction: { ...compaction, ...(hints.length > 0 && { hints }) } };
}

function shippedUntilMs(block: BlockMeta): number {
  if (!mayBeFromSidecar(block.thanos?.source ?? "")) return 0;
  return hintedShippedUntilMs(block) ?? block.maxTimeMs;
}

/** Of a block that is made of blocks with these. */
export function compactedSource(sources: readonly string[]): string {
  return sources.some(isUpload) ? COMPACTOR_OF_UPLOADS : COMPACTOR;
}
