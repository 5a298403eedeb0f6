/**
 * Decides at an ingester's start whether its disk still has the samples that the ring expects of its
 * name, and builds its first ring entry. It is pure: arrival.ts gathers the evidence.
 *
 * Queries skip one of three replicas, so an ingester that has silently lost samples makes results
 * wrong. Hence the invariant: the new entry states every loss that the name or the disk has had, until
 * repair has made up for it. Stating too much costs a warning and a repair, so doubt counts as a loss.
 *
 * Three records are compared, and each may be missing:
 * - `known`: the ring's entry for this name, which may be a tombstone.
 * - `persisted`: the tokens file on this disk.
 * - `predecessor`: the entry that this disk had under another name.
 *
 * `registeredAtMs`, the epoch, tells the disks of one name apart. `progressMs` tells the states of one
 * disk apart: it is written to the disk before the ring, so a disk that is behind the ring was restored.
 */
import { maxOf } from "../base/arrays.ts";
import type { RingDescriptor } from "../ring/descriptor.ts";
import { type Instance, isMember, lossAtMs, NO_TOKENS } from "../ring/instance.ts";
import type { Entry } from "../ring/lifecycle.ts";
import type { Loss } from "../ring/ring-view.ts";
import { isUnadmitted } from "./admission.ts";
import { knownExemplarGapMs } from "./exemplar-gap.ts";
import { mergeHistories, withUnknownHistory } from "./history.ts";
import {
  allLosses,
  exemplarLosses,
  goneBeforeMs,
  isRepaired,
  lossesOf,
  lossMark,
  statedGoneBeforeMs,
  unrepairedBeforeMs,
} from "./losses.ts";
import { parseQuorums, type Quorum } from "./state/quorums.ts";
import { clusterEpochOf, type ReplicaState, stateOf, withState } from "./state.ts";
import { displacedProgressMs, hasEnded } from "./succession.ts";
import { ANY_TENANT } from "./tenant-filter.ts";
import { isOlderThan, type PersistedTokens } from "./token-file.ts";
import { seedWaitStartMs, unheardSeeds } from "./unheard-seeds.ts";
import { inheritedUnusedPeriod, unusedPeriodAfter } from "./unused-period.ts";
import { AHEAD_MS, quorumsOf, SINGLE_REPLICA } from "./write-quorums.ts";

export interface Arrival {
  /** host:port where others reach it. */
  readonly address: string;
  readonly persisted?: PersistedTokens | undefined;
  /** The entry that this disk had under another name (succession.ts). */
  readonly predecessor?: Instance | undefined;
  /** The disk is a clone of a running instance's, which goes on using the tokens and the epoch. */
  readonly isClone?: boolean;
  /** No write to this disk can have been dropped, and no peer can know a later entry of it than our ring has. */
  readonly isIntact?: boolean;
  /** False if the WAL lacks records that the tokens file knows of. */
  readonly hasWal?: boolean;
  /** The current write quorum; absent in rings whose members hold no samples. */
  readonly quorum?: Quorum;
  /** Of an ingester in a cluster: `memberlist.join_members`. */
  readonly seeds?: readonly string[] | undefined;
}

export interface Identity {
  /**
   * "new": the disk is empty, and the name holds no samples. "same": an ordinary restart. "renamed": the disk is
   * whole, but had another name. "lost": the ring knows of samples under this name, or on this disk, that the disk lacks.
   */
  readonly kind: "new" | "same" | "renamed" | "lost";
  /** The entry of this name belongs to another disk, which may return under a new one. */
  readonly takesName: boolean;
  /** The disk is an older snapshot of one that had another name. */
  readonly isRestored: boolean;
}

type Self = Pick<Instance, "id" | "zone" | "metadata">;

interface OwnLoss {
  /** Samples acknowledged before this time may be missing from this disk; 0: none. */
  readonly lostDataAtMs: number;
  /** Those from this time on are safe elsewhere, in the bucket or through repair. Absent: none are. */
  readonly goneBeforeMs?: number | undefined;
  readonly unusedPeriod?: ReplicaState["unusedPeriod"];
}

/** Compares the disk with what the ring knows of the name `id`. */
export function identify(ring: RingDescriptor, id: string, arrival: Arrival): Identity {
  const { predecessor } = arrival;
  const persisted = ownFile(arrival);
  const known = ring.get(id);
  const displacedMs = displacedProgressMs(persisted, ring);
  const takesName =
    known !== undefined &&
    isMember(known) &&
    (predecessor !== undefined || displacedMs !== undefined) &&
    !known.tokens.some((token) => persisted?.tokens.includes(token));
  const isRestored =
    (predecessor !== undefined && isOlderThan(persisted, predecessor)) ||
    (persisted?.progressMs ?? 0) < (displacedMs ?? 0);
  const isLost =
    isRestored || (known?.hasData === true && (takesName || !isDiskOf(known, persisted)));
  const kind = isLost ? "lost" : predecessor ? "renamed" : persisted ? "same" : "new";
  return { kind, takesName, isRestored };
}

const ADMISSION: Entry["admission"] = {
  requested: (own) => withState(own, { admission: "new" }),
  granted: (own) => withState(own, { admission: undefined, awaited: undefined }),
};

export function entryOf(ring: RingDescriptor, self: Self, nowMs: number, arrival: Arrival): Entry {
  return {
    instance: firstEntry(ring, self, nowMs, arrival),
    replacedId: arrival.predecessor?.id,
    admission: arrival.seeds && ADMISSION,
  };
}

function firstEntry(ring: RingDescriptor, self: Self, nowMs: number, arrival: Arrival): Instance {
  const { predecessor } = arrival;
  const persisted = ownFile(arrival);
  const identity = identify(ring, self.id, arrival);
  const { takesName, isRestored } = identity;
  const isLost = identity.kind === "lost";
  const known = ring.get(self.id);
  const member = known !== undefined && isMember(known) ? known : undefined;
  const before = predecessor ?? member;
  // Read-only mode ends with the departure that it prepared.
  const mode = before !== undefined && isMember(before) ? before : undefined;
  const ownTokens = persisted?.tokens ?? NO_TOKENS;
  const inherited = (takesName ? predecessor : before)?.tokens ?? NO_TOKENS;
  const tokens = inherited.length > 0 ? inherited : ownTokens;
  // The later heartbeat wins a merge, so the new entry must be later even if the clock is not.
  const stamp = Math.max(nowMs, (known?.heartbeatMs ?? 0) + 1, (predecessor?.heartbeatMs ?? 0) + 1);
  const epochMs = predecessor === undefined ? member?.registeredAtMs : undefined;
  const sharedMs = sharedUntilMs(arrival, nowMs);
  const loss = ownLoss(ring, known, { ...arrival, ...identity, persisted, sharedMs }, stamp);
  // A tokens file is written only once its instance has served.
  const hasData = member?.hasData === true || ownTokens.length > 0;
  const swapped = member && takesName && !isRestored ? displaced(ring, member, arrival) : undefined;
  const earlierLossesMs = [known, predecessor].map((one) => stateOf(one ?? {}).lastLossMs ?? 0);
  const joining = joiningState(ring, { member, hasData }, nowMs, arrival);
  const state: ReplicaState = {
    ...joining,
    ...inheritedState(
      self,
      [known, predecessor && withUnknownHistory(predecessor)],
      nowMs,
      arrival,
    ),
    historySinceMs:
      arrival.seeds &&
      (known ? stateOf(known).historySinceMs : (persisted?.registeredAtMs ?? stamp)),
    goneBeforeMs: loss.goneBeforeMs,
    exemplarGapMs: knownExemplarGapMs([known, predecessor], ring) || undefined,
    unusedPeriod: loss.unusedPeriod ?? keptUnusedPeriod(known, { ...arrival, ...identity }, stamp),
    lastLossMs: Math.max(loss.lostDataAtMs, maxOf(earlierLossesMs)) || undefined,
    displaced: isLost ? swapped : member && stateOf(member).displaced,
    progressMs: persisted?.progressMs,
    unverifiedMs: unverifiedMs(predecessor ?? known, arrival, stamp),
  };
  const entry: Instance = {
    id: self.id,
    address: arrival.address,
    zone: self.zone,
    metadata: withState(self.metadata, state),
    state: tokens.length > 0 ? "JOINING" : "PENDING",
    heartbeatMs: stamp,
    registeredAtMs: isLost ? stamp : (epochMs ?? persisted?.registeredAtMs ?? stamp),
    readOnly: mode?.readOnly ?? false,
    readOnlyUpdatedAtMs: mode?.readOnlyUpdatedAtMs ?? 0,
    serving: false,
    hasData,
    lostDataAtMs: loss.lostDataAtMs,
    firstDataAtMs: known?.firstDataAtMs ?? persisted?.registeredAtMs ?? 0,
    tokens,
    tokensUpdatedAtMs: tokens === member?.tokens ? member.tokensUpdatedAtMs : stamp,
  };
  return { ...entry, metadata: withState(entry.metadata, inheritedRepair(ring, entry, arrival)) };
}

/** Repair marks a loss as closed by instance name and time. A renamed disk needs new marks, or its repaired loss would reopen. */
function inheritedRepair(
  ring: RingDescriptor,
  entry: Instance,
  { predecessor }: Arrival,
): ReplicaState {
  const own = { ...entry, lostDataAtMs: lossAtMs(entry) };
  const earlier = allLosses(ring).filter(({ id }) => id === own.id || id === predecessor?.id);
  const isNew = earlier.every(({ lostDataAtMs }) => lostDataAtMs < own.lostDataAtMs);
  if (own.lostDataAtMs === 0 || isNew) return {};
  // The predecessor's tombstone has overwritten the time of the loss that was repaired.
  const hidden = (loss: Loss): Loss =>
    loss.id === predecessor?.id ? { ...loss, lostDataAtMs: own.lostDataAtMs } : loss;
  const marks = (list: "closed" | "closedExemplars"): string[] =>
    earlier.every((loss) => isRepaired(loss, ring, list) || isRepaired(hidden(loss), ring, list))
      ? [lossMark(own)]
      : [];
  return { closed: marks("closed"), closedExemplars: marks("closedExemplars") };
}

/**
 * For a single process that starts on a former cluster member's disk: until when its peers may have taken samples that this
 * disk lacks; otherwise 0. The peers may have outlived this disk's last run, so the time is that of its first start alone.
 */
export function sharedUntilMs({ persisted, seeds }: Arrival, nowMs: number): number {
  if (seeds !== undefined || persisted === undefined) return 0;
  const { aloneSinceMs, hasPeers, progressMs = 0 } = persisted;
  if (aloneSinceMs !== undefined) return aloneSinceMs;
  const startMs = Math.max(Math.ceil(nowMs), progressMs);
  if (hasPeers) return startMs;
  // A file of release 0.2.0 has only its quorums. If the latest has one replica, the disk has run alone before.
  const quorums = parseQuorums(persisted.quorums ?? "");
  const shared = quorums.filter(({ copies }) => copies > 1);
  if (shared.length === 0) return 0;
  const lastSharedMs = maxOf(shared.map(({ untilMs }) => untilMs));
  return quorums.some(({ untilMs }) => untilMs > lastSharedMs) ? progressMs : startMs;
}

/** The entry's loss, for the tokens file. The ring alone cannot keep it: a tombstone overwrites its time, and then expires. */
export function lossToPersist(
  own: Instance,
  ring: RingDescriptor,
): Pick<PersistedTokens, "damagedAtMs" | "uploadedDamageAtMs"> {
  const lostDataAtMs = lossAtMs(own);
  if (lostDataAtMs === 0) return {};
  const goneMs = unrepairedBeforeMs(own, ring);
  // Part of the loss is in the bucket, or its samples are repaired and its exemplars and metadata are not.
  const hasRest =
    goneBeforeMs(own) < lostDataAtMs ||
    (goneMs === 0 && !isRepaired({ ...own, lostDataAtMs }, ring, "closedExemplars"));
  return {
    damagedAtMs: Math.ceil(goneMs) || undefined,
    uploadedDamageAtMs: hasRest ? Math.ceil(lostDataAtMs) : undefined,
  };
}

function ownFile({ isClone, persisted }: Arrival): PersistedTokens | undefined {
  return isClone === true ? undefined : persisted;
}

/** The tokens file identifies the disk: without it, or with an older one or that of another epoch, the entry's samples are not here. */
function isDiskOf(known: Instance, file: PersistedTokens | undefined): boolean {
  if (file === undefined || file.tokens.length === 0 || isOlderThan(file, known)) return false;
  return (file.registeredAtMs ?? known.registeredAtMs) === known.registeredAtMs;
}

/**
 * Until when the disk may lack samples without anyone knowing. Unless it is proven intact, a power cut may have cost its
 * last writes, or it may be a snapshot that only absent peers know to be old.
 */
function unverifiedMs(
  before: Instance | undefined,
  { persisted, seeds, isIntact }: Arrival,
  nowMs: number,
): number | undefined {
  if (seeds === undefined || before === undefined) return undefined;
  const returnsWithSamples = before.hasData || persisted !== undefined;
  if (returnsWithSamples && isIntact !== true) return nowMs;
  const earlierMs = stateOf(before).unverifiedMs;
  return earlierMs && corrected(earlierMs, before, nowMs);
}

/** Moves a time from the previous run forward by as much as that run's clock was behind, since queriers know only this run's offset. */
function corrected(timeMs: number, before: Instance | undefined, nowMs: number): number {
  return Math.max(timeMs, Math.min(nowMs, timeMs + (stateOf(before ?? {}).clockBehindMs ?? 0)));
}

/**
 * The loss that the new entry states. An entry has room for one, so several merge: the latest of all
 * is `lostDataAtMs`, and the latest that is neither repaired nor in the bucket is `goneBeforeMs`.
 *
 * For example, an ingester restarts on its own disk at 12:00:
 *
 *     09:00  in its ring entry: a loss that repair has closed       lost 09:00, gone 0
 *     10:00  `damagedAtMs`: its WAL was corrupt                     lost 10:00, gone 10:00
 *     11:00  `uploadedDamageAtMs`: an uploaded block was corrupt    lost 11:00, gone 10:00
 *     its clock was 5 minutes behind in that run                    lost 11:05, gone 10:05
 *
 * A query that reaches before 10:05 then has one replica less to count on. For the hour after that
 * it reads the bucket, and from 11:05 on this ingester is a full replica. Had it come back with an empty
 * disk, both times would be 12:00.
 */
function ownLoss(
  ring: RingDescriptor,
  known: Instance | undefined,
  arrival: Arrival & Identity & { readonly sharedMs: number },
  nowMs: number,
): OwnLoss {
  const { kind, takesName, isRestored, persisted, predecessor, address } = arrival;
  if (kind === "lost") {
    // After a stop with a flush, the bucket has what the disk had.
    const flushed = known && !takesName && !isRestored ? stateOf(known) : {};
    return { lostDataAtMs: nowMs, goneBeforeMs: flushed.flushedGoneBeforeMs };
  }
  const repaired = known && persisted === undefined ? repairedLoss(ring, known, nowMs) : undefined;
  if (repaired !== undefined) return repaired;
  const entries = earlierEntries(known, predecessor, persisted);
  // Repair's marks name a loss by its time. What they have closed is left out here, or a later time would reopen it.
  let goneMs = Math.max(0, maxOf(entries.map((entry) => unrepairedBeforeMs(entry, ring))));
  // A new epoch under a name that had data looks like a loss (`lossAtMs`) unless the entry says otherwise.
  const isStated = entries.some((entry) => statedGoneBeforeMs(entry) !== undefined);
  let loss: OwnLoss = {
    lostDataAtMs: Math.max(0, maxOf(entries.map(lossAtMs))),
    goneBeforeMs: isStated ? goneMs : undefined,
  };
  const damagedAtMs = Math.max(persisted?.damagedAtMs ?? 0, arrival.sharedMs);
  if (damagedAtMs > loss.lostDataAtMs) {
    loss = { lostDataAtMs: damagedAtMs };
    goneMs = damagedAtMs;
  }
  const uploadedAtMs = persisted?.uploadedDamageAtMs ?? 0;
  if (uploadedAtMs > loss.lostDataAtMs) loss = { lostDataAtMs: uploadedAtMs, goneBeforeMs: goneMs };
  const correctedMs = corrected(loss.lostDataAtMs, predecessor ?? known, nowMs);
  if (goneMs > 0 && correctedMs > loss.lostDataAtMs) {
    goneMs = corrected(goneMs, predecessor ?? known, nowMs);
    loss = { lostDataAtMs: correctedMs, goneBeforeMs: goneMs };
  }
  if (predecessor === undefined || hasEnded(predecessor, address)) return loss;
  // A predecessor that has only stopped responding may have gone on writing to a clone of this disk.
  return { lostDataAtMs: nowMs, goneBeforeMs: goneMs };
}

/** An empty disk under a forgotten name is no new loss if repair has made up for the name's last disk (unused-period.ts). */
function repairedLoss(ring: RingDescriptor, known: Instance, nowMs: number): OwnLoss | undefined {
  const lostDataAtMs = lossAtMs(known);
  if (isMember(known) || !isRepaired({ ...known, lostDataAtMs }, ring)) return undefined;
  const isOpen = lossesOf(ring).some((loss) => loss.id === known.id && loss.goneBeforeMs !== 0);
  if (isOpen) return undefined;
  const hasExemplars = !exemplarLosses(ring).some(({ id }) => id === known.id);
  return {
    lostDataAtMs,
    goneBeforeMs: 0,
    unusedPeriod: unusedPeriodAfter(known, hasExemplars, nowMs),
  };
}

function keptUnusedPeriod(
  known: Instance | undefined,
  { kind, persisted, predecessor }: Arrival & Identity,
  nowMs: number,
): ReplicaState["unusedPeriod"] {
  if (kind === "new") return inheritedUnusedPeriod(known, "empty", nowMs);
  if (kind === "renamed") return inheritedUnusedPeriod(predecessor, "other", nowMs);
  const isSame = kind === "same" && known && (isMember(known) || isDiskOf(known, persisted));
  return inheritedUnusedPeriod(known, isSame ? "same" : "other", nowMs);
}

/** The entries whose losses the new one takes over. */
function earlierEntries(
  known: Instance | undefined,
  predecessor: Instance | undefined,
  persisted: PersistedTokens | undefined,
): Instance[] {
  return [known, predecessor]
    .filter((entry) => entry !== undefined)
    .map((entry) =>
      // A tombstone counts all samples as lost, but this disk brings them back. Its tokens file has any earlier loss.
      !isMember(entry) && (entry === predecessor || isDiskOf(entry, persisted))
        ? { ...entry, state: "LEAVING" as const, lostDataAtMs: 0 }
        : entry,
    );
}

/**
 * Notes whose entry this disk overwrites, as when two disks swap names. That loss ends when the other disk
 * serves again, so there is no note if either name has lost more than that.
 */
function displaced(
  ring: RingDescriptor,
  member: Instance,
  { predecessor }: Arrival,
): ReplicaState["displaced"] {
  const hasLostMore = lossesOf(ring).some(
    (loss) =>
      loss.goneBeforeMs !== 0 &&
      (loss.id === member.id || (loss.id === predecessor?.id && isMember(predecessor))),
  );
  const [token] = member.tokens;
  if (hasLostMore || token === undefined) return undefined;
  return { token, progressMs: stateOf(member).progressMs ?? 0 };
}

/** What the entry needs for its admission to a cluster (admission.ts). */
function joiningState(
  ring: RingDescriptor,
  { member, hasData }: { readonly member: Instance | undefined; readonly hasData: boolean },
  nowMs: number,
  { seeds, predecessor, address }: Arrival,
): ReplicaState {
  if (seeds === undefined) return {};
  const startMs = seedWaitStartMs(ring, hasData, nowMs);
  const wasAdmitted = predecessor?.hasData === true && !isUnadmitted(predecessor);
  const admission = !wasAdmitted ? "new" : hasEnded(predecessor, address) ? "renamed" : "successor";
  const earlier = stateOf(predecessor ?? member ?? {});
  return {
    missingBlocks: earlier.missingBlocks,
    admission: member?.hasData === true ? stateOf(member).admission : admission,
    clusterEpochMs: earlier.clusterEpochMs ?? clusterEpochOf(ring.values()),
    unheardSeeds: startMs === 0 ? undefined : unheardSeeds(startMs, seeds),
  };
}

/** The history that the entry takes over from earlier entries and the tokens file (history.ts). */
function inheritedState(
  { zone }: Self,
  earlier: readonly (Instance | undefined)[],
  nowMs: number,
  { persisted, quorum, seeds }: Arrival,
): ReplicaState {
  if (quorum === undefined) return {};
  const entries = earlier.filter((entry) => entry !== undefined);
  const untilMs = nowMs + AHEAD_MS;
  const quorums = [
    ...parseQuorums(persisted?.quorums ?? ""),
    ...entries.flatMap((entry) => quorumsOf(stateOf(entry), quorum, untilMs)),
  ];
  // A single process of release 06bb0de leaves no record but its tokens file.
  const isUnknown = persisted && persisted.quorums === undefined && entries.length === 0;
  if (isUnknown) quorums.push({ ...SINGLE_REPLICA, untilMs });
  // Queries ignore old quorums, but a process that has been stopped for days has not uploaded its head.
  const isJoining = seeds !== undefined && entries.length === 0;
  const hasUnreplicated = quorums.some((one) => one.copies === 1 && one.untilMs > 0);
  if (isJoining && hasUnreplicated) quorums.push({ ...SINGLE_REPLICA, untilMs });
  const hasMoved = entries.some((entry) => entry.zone !== zone);
  const flushed = entries.find((entry) => goneBeforeMs(entry) < lossAtMs(entry));
  return {
    ...mergeHistories([...entries.map(stateOf), { quorums }], hasMoved),
    // The earlier ID stands until the bucket has been read.
    bucketId: stateOf(flushed ?? entries.at(-1) ?? {}).bucketId,
    // The earlier filter stands until the WAL has been replayed.
    tenantFilter: stateOf(entries.at(-1) ?? {}).tenantFilter ?? (persisted ? ANY_TENANT : ""),
  };
}
