import type { RingDescriptor } from "./descriptor.ts";
import type { Instance } from "./instance.ts";
import type { Loss, Member, RingView } from "./ring-view.ts";

/** What a ring whose members hold samples needs from the replication protocol (replication/rules.ts). */
export interface ReplicaRules {
  /** A metadata key that changes as often as the heartbeat, and that no lookup depends on. */
  readonly volatileKey: string;
  /** Has the `notes` of what overwritten entries said. */
  historyKey(ringKey: string): string;
  withHistory(ring: RingDescriptor, notes: RingDescriptor): RingDescriptor;
  lossesOf(ring: RingDescriptor): Loss[];
  /** Repaired or not; 0: none. */
  lastLossOf(instance: Instance, ring: RingDescriptor): number;
  /** The tombstone that stands for a member of an excluded zone. */
  excluded(instance: Instance): Instance;
  /** Earlier than `retainedSinceMs` while older samples are not uploaded. */
  lookBackStartMs(view: RingView, retainedSinceMs: number): number;
  /** The entry as lookups must see it. */
  effective(instance: Instance, ring: RingDescriptor): Instance;
  /** What the instance has published of its clock. */
  behindMs(instance: Instance): number | undefined;
  isUnadmitted(instance: Instance): boolean;
  mayHoldTenant(instance: Instance, tenant: string): boolean;
  holdsNoTenant(instance: Instance): boolean;
  decideForget(view: RingView, options: ForgetOptions): ForgetDecision;
  /** Why the member must not be forgotten. `sinceMs`: older samples are in the bucket. */
  reasonToKeep(view: RingView, member: Member, sinceMs: number): string | undefined;
}

export interface ForgetOptions {
  readonly forgetAfterMs: number;
  /** Time without news of the member, by our clock alone: skew must not get a member forgotten. */
  readonly quietMs: (id: string) => number;
  /** Older samples are in the bucket. */
  readonly sinceMs?: number;
}

export interface ForgetDecision {
  readonly forget: Member | undefined;
  /** Members that are due but must stay, for the log and the ring page. */
  readonly kept: readonly { readonly member: Member; readonly reason: string }[];
}
