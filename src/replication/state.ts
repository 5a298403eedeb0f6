/**
 * What a ring member states about itself in the metadata of its entry (docs/internals/formats/ring.md). Only this file knows the keys and
 * their encodings. Unknown keys are forwarded unchanged, and a value that does not parse counts as absent.
 */
import { minOf } from "../base/arrays.ts";
import type { Instance } from "../ring/instance.ts";
import { type Dropped, droppedText, parseDropped } from "./dropped.ts";

/** The least number of instances, and of zones, that have an acknowledged sample. */
export interface Quorum {
  readonly copies: number;
  readonly zones: number;
}

export interface PastQuorum extends Quorum {
  /** No sample written under it has a later timestamp. 0: repair has copied them all. */
  readonly untilMs: number;
}

const REPAIR_PHASES = ["off", "running", "waiting", "done"] as const;

export interface RepairState {
  readonly phase: (typeof REPAIR_PHASES)[number];
  /** From 0 to 100. */
  readonly percent: number;
  /** While waiting: why. */
  readonly detail: string;
}

interface Fields {
  capabilities: readonly string[];
  /** The commit of its build. */
  revision: string;
  replicationFactor: number;
  /** 0: unlimited. */
  retentionSeconds: number;
  /** A querier's concurrency. */
  querySlots: number;
  /** The quorum that a distributor waits for. */
  writeQuorum: Quorum;
  /** A filter of the tenants' rate limits that a distributor uses. */
  usedLimits: string;

  /** The quorums under which an ingester accepted samples. */
  quorums: readonly PastQuorum[];
  tenantFilter: string;
  /** Blocks in its data directory that the shared bucket may lack. */
  localBlocks: { readonly untilMs: number; readonly tenantFilter: string };
  dropped: Dropped;
  /** The `progressMs` that its tokens file has reached. */
  progressMs: number;
  /** Its disk may lack samples from before this time, until repair has compared it with every peer. */
  unverifiedMs: number;
  /** When its process last stood still, until it has caught up: it may have missed changes of the ring. */
  stalledMs: number;
  /** It refuses pushes, as with a full disk. */
  isWalBlocked: true;
  /** The error id of a limit of its own at which it has recently rejected a push. */
  reachedLimit: string;
  /** How far its clock is behind, for processes that have not heard its heartbeats. */
  clockBehindMs: number;
  /** Of what `lossAtMs` counts, only samples before this are gone. The rest is in the bucket or under another name. */
  goneBeforeMs: number;
  /** Set by a stop that flushed everything: what `goneBeforeMs` becomes if the disk does not return. */
  flushedGoneBeforeMs: number;
  /** The latest `lostDataAtMs` of this disk or name, which a tombstone does not overwrite. */
  lastLossMs: number;
  /** On a tombstone: the new name of its disk. */
  replacedBy: string;
  /** The entry that it overwrote by taking its name. */
  displaced: { readonly token: number; readonly progressMs: number };
  /** Until it is admitted. "renamed": others know its old name. "successor": the instance of that name may still run. */
  admission: "new" | "renamed" | "successor";
  /** The ingesters that its admission waits for, as text. */
  awaited: string;
  /** Seeds that have not joined since the cluster started. */
  unheardSeeds: { readonly sinceMs: number; readonly names: string };
  /** Names the record of its disk in the bucket (disk-records.ts). */
  diskId: string;
  /** Disks outside the ring that may have all copies of samples up to that time. `ids` is comma-separated. */
  absentDisks: { readonly untilMs: number; readonly ids: string; readonly names: string };
  /** Changes when the bucket has got blocks that no ingester holds. */
  bucketRevision: string;
  /** When a disk outside the ring last flushed or was given up. */
  outsideFlushMs: number;
  /** Its start, until it has read the disk records. */
  recordsUnreadSinceMs: number;
  /** It cannot read the bucket, and so may hold samples whose deletion has ended. */
  missesDeletions: true;
  /** The same for some tenants only: a filter of those whose series deletions it cannot read. */
  unreadDeletions: string;
  /** The tenant deletions that it knows, for processes that cannot read the bucket. */
  deletedTenants: { readonly latestMs: number; readonly tenantFilter: string };
  /** Names the record that its cluster kept under release 0.3.0, until that has ended. */
  clusterEpochMs: number;
  /** Queries find in the bucket what it took before this time (look-back.ts). */
  uploadedUntilMs: number;
  /** Its `quorums` say nothing of disks that had this name before this time. */
  historySinceMs: number;
  /** Its name is taken to have had no disk in this period, which began with a repaired departure. `hasExemplars`: those were repaired too. */
  unusedPeriod: {
    readonly sinceMs: number;
    readonly untilMs: number;
    readonly hasExemplars: boolean;
  };
  /** Its name may have had the only copies of exemplars and metadata from before this (exemplar-gap.ts). */
  exemplarGapMs: number;
  /** How often repair has ended weak `quorums` of this name. */
  quorumRepairs: number;
  /** Of the bucket that it uploads to (bucket-gate.ts). */
  bucketId: string;
  /** Present while its gate is closed because it has found another one. */
  otherBucket: string;
  /** The times and tenants of blocks that the bucket had, and lacks (coverage.ts). */
  missingBlocks: {
    readonly fromMs: number;
    readonly untilMs: number;
    readonly tenantFilter: string;
  };

  repair: RepairState;
  /** Marks of the losses and requests since which it has compared everything with every peer. */
  copied: readonly string[];
  /** While a gap or a request is open: a hash of all that decides who owns a key, as this ingester sees it. */
  repairOwners: string;
  /** Marks of the losses that all ingesters have listed as copied. */
  closed: readonly string[];
  /** Those of them that cost no exemplars or metadata either. */
  closedExemplars: readonly string[];
  /** Names its request to copy under-replicated samples; 0 while more of them may arrive. */
  repairRequest: number;
  /** The time from which its clock last stepped back. */
  clockStepMs: number;

  /** A sidecar's source (sidecar-state.ts). */
  tenant: string;
  sourceId: string;
  labelSet: string;
  labelsJson: string;
  claim: number | "refused";
  dataSinceMs: number;
  shippedUntilMs: number;
  earlier: { readonly untilMs: number; readonly labelSet: string };
}

/** As a change, undefined removes a field. */
export type ReplicaState = { readonly [Name in keyof Fields]?: Fields[Name] | undefined };

export type Metadata = Instance["metadata"];

/** Every release shows a key without an underscore as a software version. */
type Key = `${string}_${string}`;

interface Codec<Value> {
  readonly key: Key;
  readonly parse: (text: string) => Value | undefined;
  readonly format: (value: Value) => string | undefined;
}

/** Every heartbeat carries the metadata, and a value has at most 1024 bytes. */
export const MARKS_MAX = 64;
const DETAIL_LENGTH_MAX = 240;
const NAMES_MAX = 3;
const NAME_LENGTH_MAX = 80;

const CODECS: { readonly [Name in keyof Fields]: Codec<Fields[Name]> } = {
  capabilities: list("capability_list"),
  revision: text("build_revision"),
  replicationFactor: number("replication_factor"),
  retentionSeconds: number("retention_seconds"),
  querySlots: number("query_places"),
  writeQuorum: { key: "write_quorum", parse: parseQuorum, format: quorumText },
  usedLimits: text("used_limits"),
  quorums: { key: "write_quorums", parse: parseQuorums, format: quorumsText },
  tenantFilter: text("tenant_filter"),
  localBlocks: {
    key: "local_blocks",
    parse: numberAndText((untilMs, tenantFilter) => ({ untilMs, tenantFilter })),
    format: ({ untilMs, tenantFilter }) => `${untilMs} ${tenantFilter}`,
  },
  dropped: { key: "dropped_until", parse: parseDropped, format: droppedText },
  progressMs: number("disk_ms"),
  unverifiedMs: number("unverified_ms"),
  stalledMs: number("stalled_ms"),
  isWalBlocked: { key: "wal_blocked", parse: () => true, format: String },
  reachedLimit: text("reached_limit"),
  clockBehindMs: number("clock_behind_ms"),
  goneBeforeMs: number("gone_ms"),
  flushedGoneBeforeMs: number("left_gone_ms"),
  lastLossMs: number("last_loss_ms"),
  replacedBy: text("replaced_by"),
  displaced: {
    key: "displaced_disk",
    parse: numberAndText((token, rest) => ({ token, progressMs: Number(rest) || 0 })),
    format: ({ token, progressMs }) => `${token} ${progressMs}`,
  },
  admission: {
    key: "admission_as",
    parse: (value) => (value === "renamed" || value === "successor" ? value : "new"),
    format: String,
  },
  awaited: text("awaited_ingesters"),
  unheardSeeds: {
    key: "unheard_seeds",
    parse: numberAndText((sinceMs, names) => ({ sinceMs, names })),
    format: ({ sinceMs, names }) => `${sinceMs} ${names}`,
  },
  diskId: text("disk_id"),
  absentDisks: {
    key: "absent_disks",
    parse: numberAndText((untilMs, rest) => {
      const [ids = "", ...names] = rest.split(" ");
      return { untilMs, ids, names: names.join(" ") };
    }),
    format: ({ untilMs, ids, names }) => `${untilMs} ${ids} ${names.toWellFormed()}`,
  },
  bucketRevision: text("ended_writers"),
  outsideFlushMs: number("writer_flushed_ms"),
  recordsUnreadSinceMs: number("writers_unread_since_ms"),
  missesDeletions: { key: "misses_deletions", parse: () => true, format: String },
  unreadDeletions: text("unread_deletions"),
  deletedTenants: {
    key: "deleted_tenants",
    parse: numberAndText((latestMs, tenantFilter) => ({ latestMs, tenantFilter })),
    format: ({ latestMs, tenantFilter }) => `${latestMs} ${tenantFilter}`,
  },
  clusterEpochMs: number("cluster_epoch_ms"),
  uploadedUntilMs: number("uploaded_until_ms"),
  historySinceMs: number("history_since_ms"),
  exemplarGapMs: number("exemplar_gap_ms"),
  unusedPeriod: {
    key: "vacant_ms",
    parse: numberAndText((sinceMs, rest) => ({
      sinceMs,
      untilMs: Number.parseInt(rest, 10) || sinceMs,
      hasExemplars: rest.endsWith(" exemplars"),
    })),
    format: ({ sinceMs, untilMs, hasExemplars }) =>
      `${sinceMs} ${untilMs}${hasExemplars ? " exemplars" : ""}`,
  },
  quorumRepairs: number("quorum_repairs"),
  bucketId: text("bucket_id"),
  otherBucket: text("other_bucket"),
  missingBlocks: {
    key: "missing_blocks",
    parse: (value) => {
      const [from, until, tenantFilter = ""] = value.split(" ");
      return { fromMs: Number(from), untilMs: Number(until), tenantFilter };
    },
    format: ({ fromMs, untilMs, tenantFilter }) => `${fromMs} ${untilMs} ${tenantFilter}`,
  },
  repair: { key: "repair_state", parse: parseRepair, format: repairText },
  copied: list("repair_copied"),
  repairOwners: text("repair_owners"),
  closed: list("repair_closed"),
  closedExemplars: list("repair_closed_exemplars"),
  repairRequest: number("repair_wanted"),
  clockStepMs: number("repair_clock_step_ms"),
  tenant: text("tenant_id"),
  sourceId: text("source_id"),
  labelSet: text("label_set"),
  labelsJson: text("external_labels"),
  claim: {
    key: "claimed_at",
    parse: (value) => (value === "refused" ? value : Number(value) || 0),
    format: String,
  },
  dataSinceMs: number("data_since"),
  shippedUntilMs: number("shipped_until"),
  earlier: {
    key: "earlier_uploads",
    parse: numberAndText((untilMs, labelSet) => ({ untilMs, labelSet })),
    format: ({ untilMs, labelSet }) => `${untilMs} ${labelSet}`,
  },
};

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

/** "2/1" */
export function quorumText({ copies, zones }: Quorum): string {
  return `${copies}/${zones}`;
}

function parseQuorum(value: string): Quorum | undefined {
  const match = /^([1-8])\/([1-8])$/.exec(value);
  return match === null ? undefined : { copies: Number(match[1]), zones: Number(match[2]) };
}

/** "1/1@1700000000000,2/1@1700003600000": each quorum once, with its latest time. */
export function quorumsText(quorums: readonly PastQuorum[]): string {
  const latest = new Map<string, number>();
  for (const quorum of quorums) {
    const name = quorumText(quorum);
    latest.set(name, Math.max(latest.get(name) ?? 0, quorum.untilMs));
  }
  return Array.from(latest, ([name, untilMs]) => `${name}@${untilMs}`)
    .sort()
    .join();
}

export function parseQuorums(value: string): PastQuorum[] {
  return value.split(",").flatMap((part) => {
    const [name = "", time = ""] = part.split("@");
    const quorum = parseQuorum(name);
    return quorum && /^\d{1,15}$/.test(time) ? [{ ...quorum, untilMs: Number(time) }] : [];
  });
}

function parseRepair(value: string): RepairState | undefined {
  const [, name, percent, detail = ""] = /^(\w+) (\d+)(?: (.*))?$/s.exec(value) ?? [];
  const phase = REPAIR_PHASES.find((known) => known === name);
  return phase && { phase, percent: Math.min(100, Number(percent)), detail };
}

function repairText({ phase, percent, detail }: RepairState): string {
  return `${phase} ${percent} ${detail.slice(0, DETAIL_LENGTH_MAX).toWellFormed()}`.trimEnd();
}

function text(key: Key): Codec<string> {
  return { key, parse: String, format: String };
}

function number(key: Key): Codec<number> {
  return {
    key,
    parse: (value) => (Number(value) >= 0 ? Number(value) : undefined),
    format: String,
  };
}

function list(key: Key): Codec<readonly string[]> {
  return {
    key,
    parse: (value) => value.split(","),
    format: (items) => items.slice(0, MARKS_MAX).join() || undefined,
  };
}

function numberAndText<Value>(make: (first: number, rest: string) => Value): Codec<Value>["parse"] {
  return (value) => {
    const match = /^(\d+) (.*)$/s.exec(value);
    return match === null ? undefined : make(Number(match[1]), match[2] as string);
  };
}
