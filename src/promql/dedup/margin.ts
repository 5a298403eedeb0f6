/**
 * What is chosen among the samples of replicas depends on those around them and on nothing else: neither on where a query begins and ends, nor
 * on which piece of it is calculated.
 */
import type { SelectHints } from "../../storage/queryable.ts";

/** Prometheus looks back so far. */
const MARGIN_MIN_MS = 5 * 60_000;

/** Of downsampled data. */
const MARGIN_WINDOWS = 3;

/** How far away a sample may be that has a say. */
export function dedupMarginMs({
  resolutionMaxMs,
  isBounded,
}: Pick<SelectHints, "resolutionMaxMs" | "isBounded">): number {
  // Such a query merges raw samples only.
  if (isBounded === true) return MARGIN_MIN_MS;
  return Math.max(MARGIN_MIN_MS, MARGIN_WINDOWS * resolutionMaxMs);
}

interface Times {
  readonly minTimeMs: number;
  readonly maxTimeMs: number;
}

/** What has to be read beside the samples that are wanted: how often they are scraped shows in up to two times as long before. */
export function withDedupMargin<Read extends Times>(read: Read, marginMs: number): Read {
  const { minTimeMs, maxTimeMs } = read;
  return { ...read, minTimeMs: minTimeMs - 3 * marginMs, maxTimeMs: maxTimeMs + marginMs };
}
