/** For the limits where 0 allows nothing. */
export const NO_LIMIT = -1;

/** Prometheus sends a sample within 5 s of its scrape. */
export const DEFAULT_RULE_OFFSET_MS = 10_000;
