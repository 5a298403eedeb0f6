import { type ErrorRule, rule } from "./rule.ts";

/** Errors of the read path. */
export const READ_ERROR_RULES: Readonly<Record<string, ErrorRule>> = {
  // Reads from a ring.
  "too-many-unhealthy-instances": rule(
    500,
    "internal",
    "Too many ingesters are unhealthy: the result could lack acknowledged samples. The message names them and says why; queries recover when they return.",
  ),
  "empty-ring": rule(
    500,
    "internal",
    "The ring has no ingester that may hold samples: none has joined yet, or gossip has not reached this process.",
  ),

  // Reads from the bucket.
  "store-consistency-check-failed": rule(
    500,
    "internal",
    "No store-gateway could read some blocks that the query needs. The message names the blocks, the cause and the time range that would be missing.",
  ),
  "store-gateway-overloaded": rule(
    503,
    "unavailable",
    "The store-gateway reached its limit of in-flight requests, `-blocks-storage.bucket-store.max-concurrent`. Queriers try another one.",
    "warn",
  ),
  "store-gateway-disk-failed": rule(
    503,
    "unavailable",
    "A store-gateway cannot read a block's index header in `-blocks-storage.bucket-store.sync-dir`. Queriers try another one.",
  ),

  // Prometheus API.
  "bad-data": rule(
    400,
    "bad_data",
    "A parameter or the query is invalid; the message says where (line and column in a query).",
  ),
  execution: rule(422, "execution", "The query is valid but cannot be evaluated."),
  canceled: rule(
    499,
    "canceled",
    "The client disconnected before the response was ready.",
    "debug",
  ),
  "query-killed": rule(
    422,
    "canceled",
    "An operator or a user of its tenant canceled the query on `/queries`. Narrow the query, or contact the operator.",
    "debug",
  ),
  "query-blocked": rule(
    400,
    "bad_data",
    "An operator blocked the query (`blocked_queries` in the tenant's limits). The message has the reason if there is one, or says that the query is too long to match against a regular expression.",
    "debug",
  ),
  timeout: rule(
    503,
    "timeout",
    "The query took longer than `-querier.timeout` or its own `timeout` allows.",
    "warn",
  ),
  "no-querier": rule(
    503,
    "unavailable",
    "The query-frontend has no available querier, or cannot reach any. Start one, or check `/querier/ring` and `/memberlist` for why they do not discover each other.",
  ),
  "too-many-requests": rule(
    429,
    "too_many_requests",
    "The query queue is full, or too many requests are open; retry later.",
  ),
  "memory-exhausted": rule(
    429,
    "too_many_requests",
    "Other requests are using the memory budget of the process, `-server.request-memory-budget-bytes`; retry later.",
  ),
  "max-query-memory": rule(
    422,
    "execution",
    "The query alone needs more than three quarters of `-server.request-memory-budget-bytes`, which by default is a share of the memory that heads and caches leave.",
  ),
  "not-implemented": rule(
    422,
    "execution",
    "The PromQL feature named in the message is not implemented.",
  ),
  "max-estimated-memory-consumption-per-query": rule(
    422,
    "execution",
    "The query would need more memory than `-querier.max-estimated-memory-consumption-per-query` allows. A subquery with very many steps is refused before anything is read.",
  ),
  "max-query-length": rule(
    422,
    "execution",
    "A split query covers more time than `-querier.max-partial-query-length` allows.",
  ),
  "max-estimated-chunks-per-query": rule(
    422,
    "execution",
    "The estimated number of chunks exceeds what `-querier.max-estimated-fetched-chunks-per-query-multiplier` allows; nothing was read. The message names the selector with the most chunks.",
  ),
  "max-series-per-query": rule(
    422,
    "execution",
    "The query touches more series than `-querier.max-fetched-series-per-query` allows.",
  ),
  "max-exemplars-per-query": rule(
    422,
    "execution",
    "The query selects more exemplars than `-querier.max-fetched-exemplars-per-query` allows.",
  ),
  "max-chunks-per-query": rule(
    422,
    "execution",
    "The query touches more chunks than `-querier.max-fetched-chunks-per-query` allows.",
  ),
  "max-chunks-bytes-per-query": rule(
    422,
    "execution",
    "The query reads more chunk bytes than `-querier.max-fetched-chunk-bytes-per-query` allows.",
  ),
};
