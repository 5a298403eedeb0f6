/**
 * Keeps what is known about the earlier disks of an ingester's name. This history is in its ring entry: under which
 * write quorums it accepted samples, and how far those are uploaded or dropped. Queries use it to decide which
 * ingesters they can do without. The functions here are pure.
 *
 * Gossip keeps only the newest entry of a name, which may never have seen the one that it replaces. The invariant is
 * that no reader assumes more replicas than a sample had. So whoever sees history being overwritten gossips the old entry
 * as a note (replaced-entries.ts), and readers merge the notes back in. Without a note they assume the worst.
 *
 * For example, "a" ran alone until 10:00 and then in a cluster. At 12:00 it starts on an empty disk, cut off from the
 * members that know this. Quorums are written replicas/zones@until:
 *
 *     old entry    1/1@10:15, 2/1@11:15    history since 08:00
 *     new entry    2/1@12:15               history since 12:00
 *
 * The new entry covers 2/1@11:15, since its own quorum is as weak and lasts longer. It does not cover 1/1@10:15,
 * and its history starts later. With the note, readers see 1/1@10:15 and 2/1@12:15, so a query that reaches before 10:15
 * warns that samples may be missing. Without the note they see only that "a" had data before 12:00, and assume 1/1@12:15.
 */
import { maxOf, minOf } from "../base/arrays.ts";
import { type RingDescriptor, tombstone, withoutTokens } from "../ring/descriptor.ts";
import { hashText } from "../ring/hash-text.ts";
import { type Instance, isMember } from "../ring/instance.ts";
import { type Dropped, mergeDropped } from "./dropped.ts";
import { type PastQuorum, quorumText } from "./state/quorums.ts";
import { type ReplicaState, stateOf, withState } from "./state.ts";
import { missedDiskBeforeMs } from "./unused-period.ts";
import { AHEAD_MS, isWeaker, quorumsOf, SINGLE_REPLICA } from "./write-quorums.ts";

export function historyKey(ringKey: string): string {
  return `${ringKey}-history`;
}

/**
 * Takes the worst case of each field: every quorum, the earliest upload, the latest gap. `hasMoved`: the instance has changed
 * zones, so it may now share one with the other replica of its samples.
 */
export function mergeHistories(all: readonly ReplicaState[], hasMoved: boolean): ReplicaState {
  const quorums = all.flatMap((one) => one.quorums ?? []);
  const uploadedMs = all.flatMap((one) => one.uploadedUntilMs ?? []);
  // A tokens file has no count of repairs, nor has an entry of release 2eccfe18.
  const wasRepaired = quorums.some(({ untilMs }) => untilMs === 0);
  return {
    uploadedUntilMs: uploadedMs.length > 0 ? minOf(uploadedMs) : undefined,
    quorumRepairs:
      Math.max(Number(wasRepaired), maxOf(all.map((one) => one.quorumRepairs ?? 0))) || undefined,
    exemplarGapMs: Math.max(0, maxOf(all.map((one) => one.exemplarGapMs ?? 0))) || undefined,
    dropped: mergeDropped(all.map((one) => one.dropped)),
    quorums: hasMoved ? quorums.map((one) => ({ ...one, zones: 1 })) : quorums,
  };
}

/** Whether readers would know less if `entry` replaced `earlier`. */
export function lacksHistoryOf(entry: Instance, earlier: Instance): boolean {
  // Release 2eccfe18 does not count its repairs.
  const { quorums, dropped, historySinceMs = 0, quorumRepairs = Infinity } = stateOf(entry);
  const old = stateOf(earlier);
  if (missedDiskBeforeMs(entry, earlier) > 0) return true;
  // An entry of release 06bb0de states no quorums, and readers have a default for that.
  if (quorums === undefined) return false;
  const hasRepairedSince = quorumRepairs > (old.quorumRepairs ?? 0);
  return (
    historySinceMs > (old.historySinceMs ?? 0) ||
    (old.quorums ?? []).some((one) => !isCovered(one, quorums, hasRepairedSince)) ||
    (dropped !== undefined && old.dropped !== undefined && isLater(old.dropped, dropped))
  );
}

/**
 * An old quorum is covered by one that lasts at least as long and is no stronger. After a repair, a stronger one will do:
 * repair has added the missing replicas, moved the time to the stronger quorum, and left the weak one at 0.
 */
function isCovered(
  old: PastQuorum,
  quorums: readonly PastQuorum[],
  hasRepairedSince: boolean,
): boolean {
  const isRepaired =
    hasRepairedSince &&
    quorums.some((one) => one.untilMs === 0 && quorumText(one) === quorumText(old));
  return quorums.some((one) => one.untilMs >= old.untilMs && (isRepaired || !isWeaker(old, one)));
}

function isLater(dropped: Dropped, than: Dropped): boolean {
  const lastMs = (of: Dropped): number => maxOf([of, ...of.groups].map((one) => one.untilMs));
  return dropped.untilMs > than.untilMs || lastMs(dropped) > lastMs(than);
}

/** The changes by which `entry` takes on the history of an earlier one. */
export function inherited(
  entry: Instance,
  earlier: Pick<Instance, "zone" | "metadata" | "registeredAtMs">,
): ReplicaState {
  const [own, old] = [stateOf(entry), stateOf(earlier)];
  const moved = mergeHistories([old], earlier.zone !== entry.zone);
  // A flush uploads only its own disk, so what an earlier, unknown disk held stays gone.
  // An earlier entry of the same disk may already state how much that is.
  const isSameDisk = earlier.registeredAtMs === entry.registeredAtMs;
  const statedMs = isSameDisk ? (old.goneBeforeMs ?? old.flushedGoneBeforeMs) : undefined;
  const missedMs = missedDiskBeforeMs(entry, earlier);
  const leastMs = Math.max(missedMs, statedMs ?? unknownBeforeMs(entry));
  const unflushed = (goneMs: number | undefined): number | undefined =>
    goneMs === undefined ? undefined : Math.max(goneMs, leastMs);
  return {
    ...mergeHistories([own, moved], false),
    // An entry that has neither is of an older release, which would never advance them.
    ...((own.dropped ?? own.uploadedUntilMs) === undefined && {
      dropped: undefined,
      uploadedUntilMs: undefined,
    }),
    historySinceMs: Math.min(own.historySinceMs ?? 0, old.historySinceMs ?? 0) || undefined,
    ...(missedMs > 0 && { unusedPeriod: undefined }),
    flushedGoneBeforeMs: unflushed(own.flushedGoneBeforeMs),
    // In an entry without a loss of its own, `goneBeforeMs` already describes the earlier disk (disk-records.ts).
    ...(entry.lostDataAtMs > 0 && { goneBeforeMs: unflushed(own.goneBeforeMs) }),
  };
}

/** The name had data before this time, on a disk that the entry knows nothing of; 0: there was no such disk. */
export function unknownBeforeMs(entry: Instance): number {
  const { historySinceMs = 0 } = stateOf(entry);
  return entry.firstDataAtMs > 0 && entry.firstDataAtMs < historySinceMs ? historySinceMs : 0;
}

/** Assumes the worst of an unknown earlier disk: it held samples with no other replica, and uploaded none of them. */
export function withUnknownHistory(entry: Instance): Instance {
  const beforeMs = unknownBeforeMs(entry);
  if (beforeMs === 0) return entry;
  const worst = {
    quorums: [{ ...SINGLE_REPLICA, untilMs: Math.ceil(beforeMs) + AHEAD_MS }],
    uploadedUntilMs: Math.max(1, entry.firstDataAtMs - AHEAD_MS),
  };
  const changes = inherited(entry, {
    zone: entry.zone,
    registeredAtMs: 0,
    metadata: withState({}, worst),
  });
  return { ...entry, metadata: withState(entry.metadata, changes) };
}

function notePrefix({ id }: Instance): string {
  return `${hashText(id).toString(36)}@`;
}

/** A note is a tombstone, so that it expires. Each version of an entry gets its own, since members may have seen different versions. */
export function historyNote(old: Instance, nowMs: number): Instance {
  const quorums = quorumsOf(stateOf(old), SINGLE_REPLICA, Math.ceil(nowMs) + AHEAD_MS);
  return {
    ...withoutTokens(tombstone(old, nowMs)),
    id: `${notePrefix(old)}${old.heartbeatMs}`,
    lostDataAtMs: 0,
    firstDataAtMs: 0,
    metadata: withState(old.metadata, { quorums, replacedBy: undefined }),
  };
}

/** The ring with the notes merged in, as readers must see it. `onUsed` gets each note that adds something. */
export function withHistory(
  ring: RingDescriptor,
  notes: RingDescriptor,
  onUsed?: (note: Instance) => void,
): RingDescriptor {
  if (notes.size === 0) return ring;
  const ids = new Map(ring.values().map((one) => [notePrefix(one), one.id]));
  const shown = new Map(ring);
  // Newest first, so that a quorum which has been repaired stays so.
  for (const note of [...notes.values()].sort((left, right) => (left.id < right.id ? 1 : -1))) {
    const names = new Set([ids.get(note.id.slice(0, note.id.indexOf("@") + 1))]);
    for (const name of names) {
      const entry = name === undefined ? undefined : shown.get(name);
      if (entry === undefined || !lacksHistoryOf(entry, note)) continue;
      // The history follows a renamed disk to its new name.
      if (!isMember(entry)) names.add(stateOf(entry).replacedBy);
      shown.set(entry.id, {
        ...entry,
        metadata: withState(entry.metadata, inherited(entry, note)),
      });
      onUsed?.(note);
    }
  }
  return shown;
}
