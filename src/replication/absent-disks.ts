/** Decides from the disk records whether a disk outside the ring may hold samples that queries would miss. It does no I/O. */
import { maxOf } from "../base/arrays.ts";
import type { RingDescriptor } from "../ring/descriptor.ts";
import { hashText } from "../ring/hash-text.ts";
import { isMember } from "../ring/instance.ts";
import { type Loss, type Member, type RingView, servesReads } from "../ring/ring-view.ts";
import { ADOPT } from "./adoption.ts";
import { type DiskRecord, isLegacyId, RECORDS_PREFIX, type RecordContent } from "./disk-record.ts";
import { allLosses, isRepaired } from "./losses.ts";
import { namesText, type ReplicaState, stateOf } from "./state.ts";
import { AHEAD_MS, mayBeQuorum } from "./write-quorums.ts";

/** The most disk IDs that a warning names, so that it fits into a ring entry. The next warning names the rest. */
const IDS_MAX = 16;
/** How long a flushed disk's record is kept: longer than the ring remembers a departure, and than exemplars are kept. */
const FLUSHED_KEPT_MS = 7 * 86_400_000;

interface Ring {
  readonly view: RingView;
  readonly descriptor: RingDescriptor;
  readonly retainedSinceMs: number;
}

export interface Verdict {
  readonly absentDisks: ReplicaState["absentDisks"];
  /** The time of the last flush by a disk that the ring never knew. */
  readonly flushedMs: number;
  /** A hash that changes with each such flush, which makes queriers list the bucket again. */
  readonly digest: number;
  /** IDs of the records that are no longer needed. */
  readonly spent: readonly string[];
}

export function judgeRecords(records: Iterable<DiskRecord>, ring: Ring): Verdict {
  const losses = new Map(allLosses(ring.descriptor).map((loss) => [loss.id, loss]));
  const [open, flushed, spent]: [DiskRecord[], DiskRecord[], string[]] = [[], [], []];
  for (const record of records) {
    const { diskId, content, modifiedMs, sizeBytes } = record;
    if (isInRing(record, ring) || (content === undefined && sizeBytes > 0)) continue;
    const loss = content && lossOfDisk(content, losses.get(content.id), ring);
    if (content === undefined) flushed.push(record);
    else if (content.flushed) {
      if (modifiedMs < ring.retainedSinceMs - FLUSHED_KEPT_MS) spent.push(diskId);
      else if (loss === undefined && content.until_ms > 0) flushed.push(record);
    } else if (loss && isRepaired(loss, ring.descriptor)) spent.push(diskId);
    // The record is not flushed, so a flush that the ring has recorded under this name was an earlier one.
    else if (loss === undefined || loss.goneBeforeMs === 0) open.push(record);
    else if (loss.lostDataAtMs < ring.retainedSinceMs) spent.push(diskId);
  }
  // Use the bucket's modification time as well, in case the disk's clock is behind.
  const untilMs = ({ content, modifiedMs }: DiskRecord): number =>
    Math.max(content?.until_ms ?? 0, Math.ceil(modifiedMs) + AHEAD_MS);
  const disks = open.flatMap(({ diskId, content }) =>
    content ? { diskId, id: content.id, zone: content.zone, quorums: [content.quorum] } : [],
  );
  const isQuorum = mayBeQuorum(disks);
  // Fewer disks than a quorum hold no sample alone, so their records may expire.
  const expired = isQuorum ? [] : open.filter((one) => untilMs(one) < ring.retainedSinceMs);
  const named = disks.slice(0, IDS_MAX);
  return {
    absentDisks: isQuorum
      ? {
          untilMs: maxOf(open.map(untilMs)),
          ids: named.map(({ diskId }) => diskId).join(),
          names: namesText([...new Set(named.map(({ id }) => id))]),
        }
      : undefined,
    flushedMs: Math.ceil(
      maxOf([...flushed, ...(isQuorum ? [] : open)].map((one) => one.modifiedMs)),
    ),
    digest: hashText(flushed.map(({ diskId, modifiedMs }) => `${diskId}@${modifiedMs}`).join()),
    spent: [...spent, ...expired.map(({ diskId }) => diskId)],
  };
}

/** Returns the ring's loss record if it is about this disk. A ring that was founded later may only share the instance name. */
function lossOfDisk(content: RecordContent, loss: Loss | undefined, ring: Ring): Loss | undefined {
  const firstDataAtMs = ring.descriptor.get(content.id)?.firstDataAtMs || Infinity;
  const isOfDisk =
    firstDataAtMs <= content.epoch_ms && content.progress_ms <= (loss?.lostDataAtMs ?? 0);
  return isOfDisk ? loss : undefined;
}

export function isInRing(
  { diskId, content }: DiskRecord,
  { view, descriptor }: Pick<Ring, "view" | "descriptor">,
): boolean {
  const serving = new Set(view.members.filter(servesReads).map(({ instance }) => instance.id));
  return descriptor.values().some((entry) => {
    const state = stateOf(entry);
    if (isLegacyId(diskId))
      return [state.clusterEpochMs, entry.registeredAtMs].some((ms) => diskId === `cluster-${ms}`);
    // A stopped member's entry does not cover what its disk has stored as a single process since.
    if (!isMember(entry)) return false;
    // An ingester that is still replaying its WAL publishes no disk ID.
    if (state.diskId === undefined) return entry.id === content?.id;
    const isCurrent =
      serving.has(entry.id) || (state.progressMs ?? 0) >= (content?.progress_ms ?? 0);
    return state.diskId === diskId && isCurrent;
  });
}

export function absentDisksWarning(
  members: readonly Member[],
  minTimeMs: number,
): string | undefined {
  const live = members.filter(servesReads).map(({ instance }) => instance);
  if (live.length > 0 && live.every((one) => stateOf(one).recordsUnreadSinceMs !== undefined)) {
    return `samples may be missing: no ingester has been able to read ${RECORDS_PREFIX} in the bucket, which tells whether another disk has samples that it has not uploaded; see the ingesters' logs`;
  }
  // Prefer running members, whose entries are current. After a pause all members briefly look stopped.
  const absent = (live.length > 0 ? live : members.map(({ instance }) => instance))
    .flatMap((one) => stateOf(one).absentDisks ?? [])
    .find(({ untilMs }) => minTimeMs <= untilMs);
  if (absent === undefined) return undefined;
  return `samples may be missing: a data directory of ${absent.names} that is not in this ring has not uploaded all its samples; start Muninn on it and flush it (POST /ingester/flush), or, if it is gone or was replaced by a snapshot, run \`${ADOPT} --forget-disk=${absent.ids}\` with the server's storage flags`;
}

/** Returns when a disk outside the ring last flushed. No ingester has its samples, and the bucket lacks its exemplars. */
export function outsideFlushMs(members: readonly Member[]): number {
  return maxOf(members.map(({ instance }) => stateOf(instance).outsideFlushMs ?? -Infinity));
}
