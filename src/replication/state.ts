/**
 * What a ring member states about itself in the metadata of its entry (docs/internals/formats/ring.md). Each field is declared
 * once, with its key and encoding, in the folder state/. Unknown keys are forwarded unchanged, and a value that does not parse
 * counts as absent.
 */
import { minOf } from "../base/arrays.ts";
import type { Instance } from "../ring/instance.ts";
import { BUCKET_FIELDS } from "./state/bucket.ts";
import type { Codec } from "./state/codec.ts";
import { DISK_FIELDS } from "./state/disk.ts";
import { MEMBER_FIELDS } from "./state/member.ts";
import { QUORUM_FIELDS } from "./state/quorums.ts";
import { REPAIR_FIELDS } from "./state/repair.ts";
import { SIDECAR_FIELDS } from "./state/sidecar.ts";

const CODECS = {
  ...MEMBER_FIELDS,
  ...QUORUM_FIELDS,
  ...DISK_FIELDS,
  ...BUCKET_FIELDS,
  ...REPAIR_FIELDS,
  ...SIDECAR_FIELDS,
};

type Codecs = typeof CODECS;

/** As a change, undefined removes a field. */
export type ReplicaState = { readonly [Name in keyof Codecs]?: ReturnType<Codecs[Name]["parse"]> };

export type Metadata = Instance["metadata"];

const NAMES_MAX = 3;
const NAME_LENGTH_MAX = 80;

const CODEC_OF = CODECS as Readonly<Record<string, Codec<unknown>>>;

const FIELD_OF_KEY = new Map<string, { name: string; parse: (text: string) => unknown }>(
  Object.entries(CODEC_OF).map(([name, { key, parse }]) => [key, { name, parse }]),
);

/** Changes as often as the heartbeat, and no lookup depends on it. */
export const VOLATILE_KEY = CODECS.progressMs.key;

const parsed = new WeakMap<Metadata, ReplicaState>();

/** Parses an entry's metadata once, so it is cheap enough for every push and query. */
export function stateOf({ metadata }: { readonly metadata?: Metadata }): ReplicaState {
  if (metadata === undefined) return {};
  let state = parsed.get(metadata);
  if (state === undefined) {
    const fields: Record<string, unknown> = {};
    for (const key of Object.keys(metadata)) {
      const field = FIELD_OF_KEY.get(key);
      if (field !== undefined) fields[field.name] = field.parse(metadata[key] as string);
    }
    state = fields;
    parsed.set(metadata, state);
  }
  return state;
}

/** Returns the same object if nothing changes. */
export function withState(metadata: Metadata, changes: ReplicaState): Metadata {
  let changed: Record<string, string> | undefined;
  for (const [name, value] of Object.entries(changes)) {
    const { key, format } = CODEC_OF[name] as Codec<unknown>;
    const formatted = value === undefined ? undefined : format(value);
    if (metadata[key] === formatted) continue;
    changed ??= { ...metadata };
    if (formatted === undefined) delete changed[key];
    else changed[key] = formatted;
  }
  return changed ?? metadata;
}

/** Founders may choose different ones, and then all take the earliest. */
export function clusterEpochOf(entries: Iterable<Instance>): number | undefined {
  const epochMs = minOf(Array.from(entries, (one) => stateOf(one).clusterEpochMs ?? Infinity));
  return Number.isFinite(epochMs) ? epochMs : undefined;
}

/** Software versions by component, for display: the keys without an underscore. */
export function softwareVersions({ metadata }: Pick<Instance, "metadata">): Map<string, string> {
  const versions = new Map(Object.entries(metadata).filter(([key]) => !key.includes("_")));
  const { revision } = stateOf({ metadata });
  const version = versions.get("muninn");
  if (version && revision) versions.set("muninn", `${version} (${revision})`);
  return versions;
}

/** A list of names that is short enough for a heartbeat. */
export function namesText(names: readonly string[]): string {
  const shown = names.slice(0, NAMES_MAX).map((name) => name.slice(0, NAME_LENGTH_MAX));
  const more = names.length - shown.length;
  return shown.join(", ") + (more > 0 ? ` and ${more} more` : "");
}
