/** Names and defaults follow Mimir's `querier.…` and `frontend.…` keys. */
export interface QuerierOptions {
  /** Concurrent queries. More keep cores busy during fetches, but hold more chunks in memory. */
  readonly concurrentMax: number;
  /** Queued queries per tenant; more get 429. */
  readonly waitingPerTenantMax: number;
  /** Queued queries in total. */
  readonly waitingMax: number;
  /** From arrival to the last byte of the result. A request's own `timeout` can only shorten it. */
  readonly timeoutMs: number;
  /** Default lookback delta. */
  readonly lookbackMs: number;
  /** Samples that one query may hold at once. */
  readonly samplesMax: number;
  /** Step of a subquery that specifies none. */
  readonly defaultSubqueryStepMs: number;
  /** Drop metric names at the end of the query instead of in each function. */
  readonly delayedNameRemoval: boolean;
  /** Slower queries are logged at info level. 0: never; negative: always. */
  readonly logLongerThanMs: number;
}

export const QUERIER_DEFAULTS: QuerierOptions = {
  concurrentMax: 20,
  waitingPerTenantMax: 100,
  // A queued query takes a few kilobytes.
  waitingMax: 10_000,
  timeoutMs: 120_000,
  lookbackMs: 300_000,
  samplesMax: 50_000_000,
  defaultSubqueryStepMs: 60_000,
  delayedNameRemoval: false,
  logLongerThanMs: 0,
};
