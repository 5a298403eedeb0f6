/** Ingesters that wait for admission, and what differs between instances and should not: clocks, versions, replication factors. */

import { CLOCK_SKEW_MAX_MS } from "../../base/clock.ts";
import { admissionText } from "../../replication/admission.ts";
import { softwareVersions, stateOf } from "../../replication/state.ts";
import type { InstanceStatus, RingStatus } from "../../ring/status.ts";
import { formatDuration, formatSome } from "../format.ts";

export function ringNotices(status: RingStatus): string[] {
  const alive = status.instances.filter(({ isAlive }) => isAlive);
  return [
    ...alive.flatMap((instance) => admissionText(instance) ?? []).map((text) => `${text}.`),
    ...clockNotice(alive, status.nowMs),
    ...replicationNotice(alive, status.replicationFactor),
    ...versionNotices(alive),
  ];
}

/** By how much the clock of an instance is ahead of ours, less the time that its heartbeat travelled. */
export function clockSkewMs(
  { heartbeatMs, heartbeatAgeMs }: Pick<InstanceStatus, "heartbeatMs" | "heartbeatAgeMs">,
  nowMs: number,
): number {
  return heartbeatMs + heartbeatAgeMs - nowMs;
}

function clockNotice(instances: readonly InstanceStatus[], nowMs: number): string[] {
  const wrong = instances
    .map((instance) => ({ id: instance.id, skewMs: clockSkewMs(instance, nowMs) }))
    .filter(({ skewMs }) => Math.abs(skewMs) > CLOCK_SKEW_MAX_MS)
    .map(
      ({ id, skewMs }) =>
        `${id} (${formatDuration(skewMs)} ${skewMs > 0 ? "ahead of" : "behind"} this process)`,
    );
  if (wrong.length === 0) return [];
  return [
    `Clocks differ: ${formatSome(wrong)}. Heartbeats do not depend on clocks, but timestamps and rules do: check NTP on those hosts.`,
  ];
}

function replicationNotice(
  instances: readonly InstanceStatus[],
  replicationFactor: number,
): string[] {
  const others = instances
    .map((one) => ({ id: one.id, factor: stateOf(one).replicationFactor }))
    .filter(({ factor }) => factor !== undefined && factor !== replicationFactor)
    .map(({ id, factor }) => `${id} has ${factor}`);
  if (others.length === 0) return [];
  return [
    `Replication factors differ: it is ${replicationFactor} here, but ${formatSome(others)}. Quorum can be relied on only once all agree (-ingester.ring.replication-factor).`,
  ];
}

/** Names only where they are the exception. */
function few(ids: readonly string[]): string {
  return ids.length <= 5 ? ids.join(", ") : `${ids.length} instances`;
}

function versionNotices(instances: readonly InstanceStatus[]): string[] {
  const keys = new Set(instances.flatMap((instance) => [...softwareVersions(instance).keys()]));
  return [...keys].sort().flatMap((key) => {
    const idsOf = new Map<string, string[]>();
    for (const instance of instances) {
      const version = softwareVersions(instance).get(key) ?? "none";
      idsOf.set(version, [...(idsOf.get(version) ?? []), instance.id]);
    }
    if (idsOf.size < 2) return [];
    const parts = [...idsOf].map(([version, ids]) => `${version} on ${few(ids)}`);
    return [
      `Versions of ${key} differ: ${parts.join("; ")}. This is expected only during a rolling update.`,
    ];
  });
}
