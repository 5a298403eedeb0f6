/**
 * Entries of `Instance.versions` that say what an ingester holds, so that queries stay complete when the cluster changes
 * (docs/formats/ring.md). Release 06bb0de passes them on unread, and ring pages hide keys that have an underscore.
 */

/** The quorums under which an ingester took samples, and until when: write-quorums.ts. */
export const QUORUMS_FACT = "write_quorums";
/** The quorum that a distributor waits for. */
export const DISTRIBUTOR_QUORUM_FACT = "write_quorum";
/** The tenants that an ingester has samples of: tenant-filter.ts. */
export const TENANTS_FACT = "tenant_filter";
/** Blocks in an ingester's data directory that the shared bucket may lack: the newest one's time, a space, a tenant filter. */
export const LOCAL_BLOCKS_FACT = "local_blocks";
/** On a tombstone: the name under which its disk went on. */
export const REPLACED_BY_FACT = "replaced_by";
/** On an ingester that took the name of another disk's entry: one of that entry's tokens, a space, and its PROGRESS_FACT. */
export const DISPLACED_FACT = "displaced_disk";
/**
 * Until when samples are really gone; the rest of what `lossAtMs` counts is in the bucket or under another name. There are two
 * keys because whoever forgets a member copies its facts to the tombstone.
 */
export const GONE_FACT = "gone_ms";
export const LEFT_GONE_FACT = "left_gone_ms";
/**
 * On an ingester that takes no writes until others know it (admission.ts): "new"; "renamed" if they know its old name; or
 * "successor" if the instance of that name is only silent, not known to have ended.
 */
export const ADMISSION_FACT = "admission_as";
/** The ingesters that it is waiting for, for people. */
export const AWAITED_FACT = "awaited_ingesters";
/** When the cluster started, a space, and the seeds that have never joined it: unheard-seeds.ts. */
export const UNHEARD_FACT = "unheard_seeds";
/** The `progressMs` that an ingester's token file has reached. It changes as often as the heartbeat. */
export const PROGRESS_FACT = "disk_ms";
/** When an ingester came back from a crash. Its disk may lack the last writes, until repair has compared it with its peers. */
export const UNVERIFIED_FACT = "unverified_ms";

const NAMES_MAX = 3;
const NAME_LENGTH_MAX = 80;

/** A list for people that is short enough for a heartbeat. */
export function namesText(names: readonly string[]): string {
  const shown = names.slice(0, NAMES_MAX).map((name) => name.slice(0, NAME_LENGTH_MAX));
  const more = names.length - shown.length;
  return shown.join(", ") + (more > 0 ? ` and ${more} more` : "");
}

export type Facts = Readonly<Record<string, string>>;

/** A change to undefined removes the key. */
export function withFacts(
  facts: Facts,
  changes: Readonly<Record<string, string | undefined>>,
): Facts {
  const entries = Object.entries({ ...facts, ...changes });
  return Object.fromEntries(
    entries.filter((entry): entry is [string, string] => entry[1] !== undefined),
  );
}
