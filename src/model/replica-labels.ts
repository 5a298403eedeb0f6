/**
 * The labels by which reads deduplicate the replicas of an HA pair. In a federated query, each tenant's series are deduplicated by its
 * own labels, and one list holds them all.
 */
import { isHiddenLabel } from "./hidden-labels.ts";
import type { Labels } from "./labels.ts";
import type { Limits } from "./limits.ts";

/** These name a replica without any setting. The second is the Prometheus Operator's, and has the pod's name. */
export const PAIR_LABELS: readonly string[] = ["__replica__", "prometheus_replica"];

/** The Operator has a StatefulSet for each shard, whose pods are its replicas. That of the first shard has no such suffix. */
const SHARD_POD = /^(.+-shard-\d+)-\d+$/s;
/** Kubernetes ends the name of a DaemonSet's pod with five of these characters. Each such agent scrapes another node. */
const DAEMON_POD = /^prom-agent-.+[bcdfghjklmnpqrstvwxz2456789]{5}$/s;

/** What a deduplicated series keeps of a replica label's value, so that senders which are no pair stay apart. Mostly nothing. */
export function keptOfReplica(value: string): string {
  const shard = SHARD_POD.exec(value)?.[1];
  // The name of the shard's first pod stays the same when a rule stores it and it is read again.
  if (shard !== undefined) return `${shard}-0`;
  return DAEMON_POD.test(value) ? value : "";
}

export function withoutReplicas(labels: Labels, names: readonly string[]): Labels {
  return labels.flatMap((label) => {
    if (!names.includes(label.name)) return label;
    const value = keptOfReplica(label.value);
    return value === "" ? [] : { name: label.name, value };
  });
}

/** The tenant's `query_replica_labels`, and the labels that need no setting. */
export function allReplicaLabels({
  acceptHaSamples,
  queryReplicaLabels,
}: Pick<Limits, "acceptHaSamples" | "queryReplicaLabels">): readonly string[] {
  return acceptHaSamples
    ? [...new Set([...queryReplicaLabels, ...PAIR_LABELS])]
    : queryReplicaLabels;
}

/** No tenant ID has it. */
const SEPARATOR = "\0";

/** The entry for a label that applies only to series with this `__tenant_id__`. */
export function replicaLabelOf(tenant: string, name: string): string {
  return tenant + SEPARATOR + name;
}

export function hasTenantEntries(entries: readonly string[]): boolean {
  return entries.some((entry) => entry.includes(SEPARATOR));
}

/** The label names that apply to a tenant's series. The parts of a series are no replicas, so a hidden label never does. */
export function replicaLabelsFor(entries: readonly string[], tenant: string): string[] {
  const own = tenant + SEPARATOR;
  const names = entries.flatMap((entry) => {
    if (entry.startsWith(own)) return entry.slice(own.length);
    return entry.includes(SEPARATOR) ? [] : entry;
  });
  return names.filter((name) => !isHiddenLabel(name));
}
