/** What queries conclude from the writer records that the ingesters have published (writers.ts). Pure. */
import { maxOf } from "../base/arrays.ts";
import type { Instance } from "../ring/instance.ts";
import { type Member, servesReads } from "../ring/ring-view.ts";
import { hasCapability } from "./capabilities.ts";
import { stateOf, type Writer } from "./state.ts";
import { AHEAD_MS } from "./write-quorums.ts";
import { bucketKeyOf, keyOf, PREFIX, type RecordName } from "./writer-record.ts";

export function absentWritersWarning(
  members: readonly Member[],
  minTimeMs: number,
): string | undefined {
  // The entry of a stopped member says nothing of what its disk has taken as a single process since.
  const live = members.filter(servesReads);
  const isUnread = ({ instance }: Member): boolean =>
    stateOf(instance).writersUnreadSinceMs !== undefined;
  // Releases before that capability read no records.
  const hasRead = (one: Member): boolean =>
    !isUnread(one) && hasCapability(one.instance, "repair-v2");
  if (live.some(isUnread) && !live.some(hasRead)) {
    return `samples may be missing: no ingester has been able to read ${PREFIX} in the bucket, which tells whether a single process or another cluster has samples that it has not uploaded; see the ingesters' logs`;
  }
  const isReached = ({ untilMs }: Writer): boolean => minTimeMs <= untilMs;
  const unknown = live
    .flatMap(({ instance }) => stateOf(instance).unknownMembers ?? [])
    .find(isReached);
  const writer = unknown ?? absentWritersOf(members).find(isReached);
  if (writer === undefined) return undefined;
  const giveUp = `overwrite ${keyOf(writer)} in the bucket with an empty object`;
  if (unknown?.id === "") {
    return `samples may be missing: the ring is outdated, as after a restore, and ingesters that ran since have not uploaded all their samples; start them on their data directories, or, if those are gone, ${giveUp}`;
  }
  if (unknown !== undefined) {
    return `samples may be missing: the ring is outdated, since it lacks the disk of ${unknown.id}, which was a member; start that ingester on its data directory, or, if that is gone, ${giveUp}`;
  }
  if (writer.isCluster) {
    return `samples may be missing: another cluster, or this one before it lost its disks, wrote to this bucket and has not uploaded all its samples; start its ingesters (one was ${writer.id}) on their data directories and flush each (POST /ingester/flush), or, if those are gone, ${giveUp}`;
  }
  return `samples may be missing: the single process ${writer.id} wrote to this bucket and has not uploaded all its samples; flush it (POST /ingester/flush) or start it as a member of a cluster on this bucket, or, if its data directory is gone, has lost samples or was restored from a snapshot, ${giveUp}`;
}

export function wrongBucketWarning(
  members: readonly Member[],
  minTimeMs: number,
): string | undefined {
  const live = members.filter(servesReads);
  const held = live.find(({ instance }) => stateOf(instance).holdsDeletions);
  if (held !== undefined) return `samples may be missing: ${holdText(held.instance.id)}`;
  // The entry of a stopped member may be outdated, but a query of old blocks needs no running one.
  const earlier = (live.length > 0 ? live : members)
    .flatMap(({ instance }) => stateOf(instance).earlierBucket ?? [])
    .find(({ untilMs }) => minTimeMs <= untilMs + AHEAD_MS);
  return earlier && exchangeWarning(earlier);
}

export function holdText(subject: string): string {
  return `${subject} may have been last used with another bucket, and deletions in this one may remove its data; correct blocks_storage if it is wrong, or see the log or /status of that process`;
}

export function exchangeWarning(earlier: { readonly id: string }): string {
  return `samples may be missing: the bucket was emptied or exchanged, and may lack blocks of the earlier one; correct blocks_storage if it is wrong, or, once those blocks are copied or given up, overwrite ${bucketKeyOf(earlier.id)} in the bucket with an empty object`;
}

export function absentWritersOf(members: readonly Member[]): Writer[] {
  const live = members.filter(servesReads);
  return live
    .flatMap(({ instance }) => stateOf(instance).absentWriters ?? [])
    .filter((one) => !live.some(({ instance }) => isDiskOf(instance, one)));
}

/** The last flush of a writer outside the ring: no ingester has its samples, and the bucket lacks its exemplars. */
export function writerFlushedMs(members: readonly Member[]): number {
  return maxOf(members.map(({ instance }) => stateOf(instance).writerFlushedMs ?? -Infinity));
}

/** Whether the record stands for that instance's disk. */
export function isDiskOf(instance: Instance, { epochMs, isCluster }: RecordName): boolean {
  return stateOf(instance)[isCluster ? "clusterEpochMs" : "writerEpochMs"] === epochMs;
}
