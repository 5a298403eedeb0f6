/** What a member can do, as its ring entry lists it (docs/internals/rpc.md#versions). */
import type { Member } from "../ring/ring-view.ts";
import { type Metadata, stateOf, withState } from "./state.ts";

/** Release 0.5.0 has all of these, and uses a feature only with peers that list it. */
const OF_PREVIOUS_RELEASE = ["suspend", "lossless", "policy"];

/** Those that the previous release lacks. Never reuse a name. Every heartbeat carries the list, so keep names short. */
const CAPABILITIES = [
  // Takes the kept rows of HA standbys from a distributor that stops.
  "kept",
  // Judges the origins of relabelled series.
  "origins",
  // Stores OTLP points with start samples, and takes their claims.
  "points",
  // Joins the revisions of recorded series, and keeps a log of arrivals.
  "revisions",
] as const;

export type Capability = (typeof CAPABILITIES)[number];

/** The metadata with which this build starts every entry. */
export const OWN_CAPABILITIES: Metadata = withState(
  {},
  { capabilities: [...OF_PREVIOUS_RELEASE, ...CAPABILITIES] },
);

export function hasCapability({ instance }: Member, capability: Capability): boolean {
  return stateOf(instance).capabilities?.includes(capability) === true;
}
