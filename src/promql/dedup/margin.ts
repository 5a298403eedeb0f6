/**
 * Deduplication chooses among replicas by nearby samples only, so the choice does not depend on the
 * query's range or on splitting.
 */
import type { SelectHints } from "../../storage/queryable.ts";

/** Prometheus' default lookback delta. */
const MARGIN_MIN_MS = 5 * 60_000;

/** Downsampling windows. */
const MARGIN_WINDOWS = 3;

/** The maximum distance of a sample that influences the choice. */
export function dedupMarginMs({ resolutionMaxMs }: Pick<SelectHints, "resolutionMaxMs">): number {
  return Math.max(MARGIN_MIN_MS, MARGIN_WINDOWS * resolutionMaxMs);
}

interface Times {
  readonly minTimeMs: number;
  readonly maxTimeMs: number;
}

/** Widens a read by the margin, and by two more margins before it to detect the scrape interval. */
export function withDedupMargin<Read extends Times>(read: Read, marginMs: number): Read {
  const { minTimeMs, maxTimeMs } = read;
  return { ...read, minTimeMs: minTimeMs - 3 * marginMs, maxTimeMs: maxTimeMs + marginMs };
}
