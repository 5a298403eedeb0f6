import type { IngesterReads } from "../../../rpc/ingester.ts";
import { emptySeriesSet } from "../../../storage/encoded-series.ts";

/** A cluster of sidecars needs no ingesters. While `areAbsent`, an empty ingester ring holds no samples and is no failure. */
export function optionalIngesters(reads: IngesterReads, areAbsent: () => boolean): IngesterReads {
  return {
    select: async (tenant, request) =>
      areAbsent() ? emptySeriesSet() : reads.select(tenant, request),
    series: async (tenant, request) =>
      areAbsent() ? emptySeriesSet() : reads.series(tenant, request),
    labelNames: async (tenant, request) => (areAbsent() ? [] : reads.labelNames(tenant, request)),
    labelValues: async (tenant, name, request) =>
      areAbsent() ? [] : reads.labelValues(tenant, name, request),
    lateSamples: async (tenant, signal) =>
      areAbsent() ? { knownSinceMs: 0, hours: [] } : reads.lateSamples(tenant, signal),
  };
}
