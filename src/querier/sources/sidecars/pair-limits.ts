/** No distributor elects a replica of an HA pair behind sidecars, so queries deduplicate it. */
import type { BucketIndex } from "../../../blocks/bucket-index.ts";
import type { BucketIndexes } from "../../../blocks/bucket-indexes.ts";
import type { Limits, LimitsSource } from "../../../model/limits.ts";
import type { LabelRecord } from "../../../rpc/sidecar.ts";
import type { SidecarRing } from "./sidecar-ring.ts";

/**
 * Adds the replica label to `queryReplicaLabels` of a tenant that has a sidecar or a block with both HA labels. Blocks count once the
 * tenant's bucket index is in memory.
 */
export function withSidecarPairs(
  source: LimitsSource,
  sidecars: Pick<SidecarRing, "of">,
  indexes: Pick<BucketIndexes, "peek">,
): LimitsSource {
  const forTenant = (tenant: string): Limits => {
    const limits = source.forTenant(tenant);
    const { acceptHaSamples, haClusterLabel, haReplicaLabel, queryReplicaLabels } = limits;
    if (!acceptHaSamples || queryReplicaLabels.includes(haReplicaLabel)) return limits;
    const isReplica = (labels: LabelRecord): boolean =>
      Boolean(labels[haClusterLabel] && labels[haReplicaLabel]);
    const hasPair =
      sidecars.of(tenant).some(({ source }) => isReplica(source.labels)) ||
      externalLabelSets(indexes.peek(tenant)).some(isReplica);
    if (!hasPair) return limits;
    return { ...limits, queryReplicaLabels: [...queryReplicaLabels, haReplicaLabel] };
  };
  return {
    forTenant,
    get version() {
      return source.version;
    },
    get pauseReason() {
      return source.pauseReason;
    },
  };
}

const LABEL_SETS = new WeakMap<BucketIndex, readonly LabelRecord[]>();

/** One for each combination of label names. */
function externalLabelSets(index: BucketIndex | undefined): readonly LabelRecord[] {
  if (index === undefined) return [];
  const sets = LABEL_SETS.get(index) ?? [
    ...new Map(index.blocks.map(({ labels }) => [Object.keys(labels).join(), labels])).values(),
  ];
  LABEL_SETS.set(index, sets);
  return sets;
}
