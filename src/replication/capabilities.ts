/**
 * What a member can do that release 06bb0de could not. Each member lists its capabilities in its ring entry, so that a new
 * route, frame or stored format is used only with members that understand it (docs/operate/upgrade.md).
 */

import type { Instance } from "../ring/instance.ts";
import type { RingView } from "../ring/ring-view.ts";
import { type Metadata, stateOf, withState } from "./state.ts";

/**
 * Those of this build. Add a name with the change that needs it, and never reuse one. Every heartbeat carries the list, so keep
 * names short.
 */
export const CAPABILITIES = [
  // As a compactor, announces tenant deletions in its ring entry.
  "announces",
  // As a distributor, adds up the OTLP deltas that others forward.
  "deltas",
  // Reads and maintains downsampled blocks in `downsampled/`, with spans, and checks the error of `auto` resolution.
  "downsampled-v2",
  // Stores and serves exemplars and metric metadata.
  "exemplars",
  // Accepts push frames with the failover flag.
  "ha-failover",
  // Stores, repairs, compacts and queries native histograms.
  "histograms",
  // After an HA failover, reports scrape intervals, and accepts frames with them and with a replica hash.
  "intervals",
  // Accepts push frames with the joined flag.
  "joined",
  // Tells distributors the last samples of a push's series. The name "last-samples" is retired.
  "last-other",
  // Serves its samples to ingesters that catch up.
  "repair",
  // Serves and repairs exemplars and metadata too.
  "repair-v2",
  // Accepts push frames with the flag of rule results.
  "rule-results",
  // Queries the sidecars of the ring.
  "sidecars",
  // Accepts frames with start timestamps, in pushes and in reads of last samples.
  "starts",
  // Hides a deleted tenant without erasing it, until its deletion delay is over.
  "suspend",
] as const;

export type Capability = (typeof CAPABILITIES)[number];

/** The metadata with which this build starts every entry. */
export const OWN_CAPABILITIES: Metadata = withState({}, { capabilities: CAPABILITIES });

export function hasCapability(peer: Pick<Instance, "metadata">, capability: Capability): boolean {
  return stateOf(peer).capabilities?.includes(capability) ?? false;
}

/** A RingWatch. */
export interface NamedRing {
  readonly name: string;
  readonly view: Pick<RingView, "members">;
}

/**
 * Members of these rings that lack the capability, as "querier q-1"; empty if all have it. Stopped and unhealthy members count
 * until they are forgotten, because they may come back unchanged.
 */
export function membersLacking(rings: readonly NamedRing[], capability: Capability): string[] {
  return rings.flatMap(({ name, view }) =>
    view.members
      .filter(({ instance }) => !hasCapability(instance, capability))
      .map(({ instance }) => `${name} ${instance.id}`),
  );
}
