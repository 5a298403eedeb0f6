/** What a disk is to the ring, and the entry with which its instance enters. Pure; arrival.ts gathers the evidence. */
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
import {
  clusterEpochOf,
  parseQuorums,
  type Quorum,
  type ReplicaState,
  stateOf,
  withState,
} from "./state.ts";
import { displacedProgressMs, hasEnded } from "./succession.ts";
import { ANY_TENANT } from "./tenant-filter.ts";
import { isOlderThan, type PersistedTokens } from "./token-file.ts";
import { seedWaitStartMs, unheardSeeds } from "./unheard-seeds.ts";
import { inheritedVacancy, vacancyAfter } from "./vacancy.ts";
import { AHEAD_MS, quorumsOf, SINGLE_COPY } from "./write-quorums.ts";

export interface Arrival {
  /** host:port where others reach it. */
  readonly address: string;
  readonly persisted?: PersistedTokens | undefined;
  /** The entry that this disk had under another name (succession.ts). */
  readonly predecessor?: Instance | undefined;
  /** The disk is a copy of a running instance's, so its tokens and its epoch are taken. */
  readonly isCopy?: boolean;
  /** No write to this disk can have been dropped, and no peer can know a later entry of it than our ring has. */
  readonly isIntact?: boolean;
  /** False if the WAL lacks records that the tokens file knows of. */
  readonly hasWal?: boolean;
  /** The current one; absent in rings whose members hold no samples. */
  readonly quorum?: Quorum;
  /** Of an ingester in a cluster: `memberlist.join_members`. */
  readonly seeds?: readonly string[] | undefined;
}

export interface Identity {
  /** "lost": the ring knows of samples under this name, or on this disk, that the disk does not have. */
  readonly kind: "new" | "same" | "renamed" | "lost";
  /** The entry of this name belongs to another disk, which may return under a new one. */
  readonly takesName: boolean;
  /** The disk is an older snapshot of one that had another name. */
  readonly isRestored: boolean;
}

type Self = Pick<Instance, "id" | "zone" | "metadata">;

interface OwnLoss {
  readonly lostDataAtMs: number;
  readonly goneBeforeMs?: number | undefined;
  readonly vacancy?: ReplicaState["vacancy"];
}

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
    vacancy: loss.vacancy ?? keptVacancy(known, { ...arrival, ...identity }, stamp),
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

/** A mark names the instance, so a repaired loss would open again under a new name. */
function inheritedRepair(
  ring: RingDescriptor,
  entry: Instance,
  { predecessor }: Arrival,
): ReplicaState {
  const own = { ...entry, lostDataAtMs: lossAtMs(entry) };
  const earlier = allLosses(ring).filter(({ id }) => id === own.id || id === predecessor?.id);
  const isNew = earlier.every(({ lostDataAtMs }) => lostDataAtMs < own.lostDataAtMs);
  if (own.lostDataAtMs === 0 || isNew) return {};
  // The tombstone of a disk that is back hides the loss that it had before.
  const hidden = (loss: Loss): Loss =>
    loss.id === predecessor?.id ? { ...loss, lostDataAtMs: own.lostDataAtMs } : loss;
  const marks = (list: "closed" | "closedExemplars"): string[] =>
    earlier.every((loss) => isRepaired(loss, ring, list) || isRepaired(hidden(loss), ring, list))
      ? [lossMark(own)]
      : [];
  return { closed: marks("closed"), closedExemplars: marks("closedExemplars") };
}

/**
 * For a single process on the disk of a member: until when its peers may have taken samples that this disk lacks; otherwise 0.
 * They may have run on after this disk stopped, so that is its first start without them.
 */
export function sharedUntilMs({ persisted, seeds }: Arrival, nowMs: number): number {
  if (seeds !== undefined || persisted === undefined) return 0;
  const { aloneSinceMs, hasPeers, progressMs = 0 } = persisted;
  if (aloneSinceMs !== undefined) return aloneSinceMs;
  const startMs = Math.max(Math.ceil(nowMs), progressMs);
  if (hasPeers) return startMs;
  // A file of release 0.2.0 tells by its quorums only, also whether that start is long past.
  const quorums = parseQuorums(persisted.quorums ?? "");
  const shared = quorums.filter(({ copies }) => copies > 1);
  if (shared.length === 0) return 0;
  const lastSharedMs = maxOf(shared.map(({ untilMs }) => untilMs));
  return quorums.some(({ untilMs }) => untilMs > lastSharedMs) ? progressMs : startMs;
}

/** The entry's loss as the tokens file keeps it. A tombstone overwrites it in the ring, and the ring forgets. */
export function lossToPersist(
  own: Instance,
  ring: RingDescriptor,
): Pick<PersistedTokens, "damagedAtMs" | "uploadedDamageAtMs"> {
  const lostDataAtMs = lossAtMs(own);
  if (lostDataAtMs === 0) return {};
  const goneMs = unrepairedBeforeMs(own, ring);
  // The rest is gone from this disk only, or cost only exemplars and metadata.
  const hasRest =
    goneBeforeMs(own) < lostDataAtMs ||
    (goneMs === 0 && !isRepaired({ ...own, lostDataAtMs }, ring, "closedExemplars"));
  return {
    damagedAtMs: Math.ceil(goneMs) || undefined,
    uploadedDamageAtMs: hasRest ? Math.ceil(lostDataAtMs) : undefined,
  };
}

function ownFile({ isCopy, persisted }: Arrival): PersistedTokens | undefined {
  return isCopy === true ? undefined : persisted;
}

/** The tokens file identifies the disk: without it, or with an older one or that of another epoch, the entry's samples are not here. */
function isDiskOf(known: Instance, file: PersistedTokens | undefined): boolean {
  if (file === undefined || file.tokens.length === 0 || isOlderThan(file, known)) return false;
  return (file.registeredAtMs ?? known.registeredAtMs) === known.registeredAtMs;
}

/** A disk that is not proven intact may be what a power cut has left, or a snapshot that only absent peers know to be old. */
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

/** The end of a gap from an earlier run, whose clock may have been behind. Queriers know only the offset of this run. */
function corrected(timeMs: number, before: Instance | undefined, nowMs: number): number {
  return Math.max(timeMs, Math.min(nowMs, timeMs + (stateOf(before ?? {}).clockBehindMs ?? 0)));
}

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
  // A later time makes a new mark, which must not open again what repair has closed.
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
  // A predecessor that has only stopped responding may have accepted its last samples on another copy of this disk.
  return { lostDataAtMs: nowMs, goneBeforeMs: goneMs };
}

/** An empty disk under a forgotten name loses nothing more if the old one has been repaired, and no other has come between (vacancy.ts). */
function repairedLoss(ring: RingDescriptor, known: Instance, nowMs: number): OwnLoss | undefined {
  const lostDataAtMs = lossAtMs(known);
  if (isMember(known) || !isRepaired({ ...known, lostDataAtMs }, ring)) return undefined;
  const isOpen = lossesOf(ring).some((loss) => loss.id === known.id && loss.goneBeforeMs !== 0);
  if (isOpen) return undefined;
  const hasExemplars = !exemplarLosses(ring).some(({ id }) => id === known.id);
  return { lostDataAtMs, goneBeforeMs: 0, vacancy: vacancyAfter(known, hasExemplars, nowMs) };
}

function keptVacancy(
  known: Instance | undefined,
  { kind, persisted, predecessor }: Arrival & Identity,
  nowMs: number,
): ReplicaState["vacancy"] {
  if (kind === "new") return inheritedVacancy(known, "empty", nowMs);
  if (kind === "renamed") return inheritedVacancy(predecessor, "other", nowMs);
  const isSame = kind === "same" && known && (isMember(known) || isDiskOf(known, persisted));
  return inheritedVacancy(known, isSame ? "same" : "other", nowMs);
}

function earlierEntries(
  known: Instance | undefined,
  predecessor: Instance | undefined,
  persisted: PersistedTokens | undefined,
): Instance[] {
  return [known, predecessor]
    .filter((entry) => entry !== undefined)
    .map((entry) =>
      // A removed instance that has its disk brings its samples back. Its tokens file has any earlier loss.
      !isMember(entry) && (entry === predecessor || isDiskOf(entry, persisted))
        ? { ...entry, state: "LEAVING" as const, lostDataAtMs: 0 }
        : entry,
    );
}

/** If disks swap names, the only loss is that of the overwritten entry, and it ends when that disk is back. */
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
  if (isUnknown) quorums.push({ ...SINGLE_COPY, untilMs });
  // Queries ignore old quorums, but a process that has been stopped for days has not uploaded its head.
  const isJoining = seeds !== undefined && entries.length === 0;
  const hasOnlyCopies = quorums.some((one) => one.copies === 1 && one.untilMs > 0);
  if (isJoining && hasOnlyCopies) quorums.push({ ...SINGLE_COPY, untilMs });
  const hasMoved = entries.some((entry) => entry.zone !== zone);
  const flushed = entries.find((entry) => goneBeforeMs(entry) < lossAtMs(entry));
  return {
    ...mergeHistories([...entries.map(stateOf), { quorums }], hasMoved),
    // Until the bucket is read.
    bucketId: stateOf(flushed ?? entries.at(-1) ?? {}).bucketId,
    // Until the WAL is replayed.
    tenantFilter: stateOf(entries.at(-1) ?? {}).tenantFilter ?? (persisted ? ANY_TENANT : ""),
  };
}
