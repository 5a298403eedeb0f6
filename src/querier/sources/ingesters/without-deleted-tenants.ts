import type { DeletedTenants } from "../../../blocks/deleted-tenants.ts";
import type { IngesterReads } from "../../../rpc/ingester.ts";
import { emptySeriesSet } from "../../../storage/encoded-series.ts";

/** Hides a tenant under deletion, which remote ingesters may learn of seconds later. */
export function withoutDeletedTenants(
  reads: IngesterReads,
  deleted: Pick<DeletedTenants, "isDeleting">,
): IngesterReads {
  // While the bucket is down, the ingesters decide.
  const isHidden = (tenant: string): Promise<boolean> =>
    deleted.isDeleting(tenant).catch(() => false);
  return {
    select: async (tenant, request) =>
      (await isHidden(tenant)) ? emptySeriesSet() : reads.select(tenant, request),
    series: async (tenant, request) =>
      (await isHidden(tenant)) ? emptySeriesSet() : reads.series(tenant, request),
    labelNames: async (tenant, request) =>
      (await isHidden(tenant)) ? [] : reads.labelNames(tenant, request),
    labelValues: async (tenant, name, request) =>
      (await isHidden(tenant)) ? [] : reads.labelValues(tenant, name, request),
    lateSamples: (tenant, signal) => reads.lateSamples(tenant, signal),
  };
}
