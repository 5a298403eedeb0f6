/** The per-tenant limits, which are declared in model/limits. Each can be overridden in the runtime file. */

import { queryLimits } from "../../model/limits/query-limits.ts";
import { rulerLimits } from "../../model/limits/ruler-limits.ts";
import { seriesLimits } from "../../model/limits/series-limits.ts";
import { storageLimits } from "../../model/limits/storage-limits.ts";
import { writeLimits } from "../../model/limits/write-limits.ts";
import { parseSeriesSelector } from "../../promql/syntax/series-selector.ts";

export const limitsOptions = {
  ...writeLimits,
  ...seriesLimits,
  ...queryLimits,
  ...rulerLimits,
  ...storageLimits(parseSeriesSelector),
};
