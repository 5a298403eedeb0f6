/** No distributor elects a replica of an HA pair behind sidecars, so queries deduplicate it. */
import type { Limits, LimitsSource } from "../../../model/limits.ts";
import type { SidecarRing } from "./sidecar-ring.ts";

/** Adds the replica label to `queryReplicaLabels` of a tenant that has a sidecar with both HA labels. */
export function withSidecarPairs(
  source: LimitsSource,
  sidecars: Pick<SidecarRing, "of">,
): LimitsSource {
  const forTenant = (tenant: string): Limits => {
    const limits = source.forTenant(tenant);
    const { acceptHaSamples, haClusterLabel, haReplicaLabel, queryReplicaLabels } = limits;
    const hasPair = sidecars
      .of(tenant)
      .some(({ source: { labels } }) => labels[haClusterLabel] && labels[haReplicaLabel]);
    if (!hasPair || !acceptHaSamples || queryReplicaLabels.includes(haReplicaLabel)) return limits;
    return { ...limits, queryReplicaLabels: [...queryReplicaLabels, haReplicaLabel] };
  };
  return {
    forTenant,
    get version() {
      return source.version;
    },
    get doubt() {
      return source.doubt;
    },
  };
}
