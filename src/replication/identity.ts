/** The entry with which an instance enters the ring: what it takes over from its disk, its earlier entry and its predecessor. */

import { maxOf } from "../base/arrays.ts";
import type { RingDescriptor } from "../ring/descriptor.ts";
import { type Instance, isMember, lossAtMs, NO_TOKENS } from "../ring/instance.ts";
import type { Entry } from "../ring/lifecycle.ts";
import { isUnadmitted } from "./admission.ts";
import { goneBeforeMs, lossesOf } from "./losses.ts";
import { isRepaired } from "./repair/marks.ts";
import {
  ADMISSION_FACT,
  AWAITED_FACT,
  DISPLACED_FACT,
  type Facts,
  GONE_FACT,
  LEFT_GONE_FACT,
  PROGRESS_FACT,
  QUORUMS_FACT,
  TENANTS_FACT,
  UNHEARD_FACT,
  UNVERIFIED_FACT,
  withFacts,
} from "./state.ts";
import { displacedFact, displacedProgressMs, hasEnded } from "./succession.ts";
import { ANY_TENANT } from "./tenant-filter.ts";
import { isOlderThan, type KeptTokens } from "./token-file.ts";
import { seedWaitStartMs, unheardFact } from "./unheard-seeds.ts";
import {
  AHEAD_MS,
  parseQuorums,
  type Quorum,
  quorumsOf,
  quorumsText,
  SINGLE_COPY,
} from "./write-quorums.ts";

export interface Arrival {
  /** host:port where others reach it. */
  readonly address: string;
  /** What the token file tells of this life. */
  readonly kept?: KeptTokens | undefined;
  /** The entry that this disk had under another name (succession.ts). */
  readonly predecessor?: Instance;
  /** The disk is a copy of a running instance's, so its tokens and its life are taken. */
  readonly isCopy?: boolean;
  /** The present one; absent in rings whose members hold no samples. */
  readonly quorum?: Quorum;
  /** Of an ingester in a cluster: `memberlist.join_members`. */
  readonly seeds?: readonly string[] | undefined;
}

interface Inherited {
  readonly lostDataAtMs: number;
  readonly goneBeforeMs?: number;
}

type Self = Pick<Instance, "id" | "zone" | "versions">;

const ADMISSION: Entry["admission"] = {
  requested: (own) => withFacts(own, { [ADMISSION_FACT]: "new" }),
  granted: (own) => withFacts(own, { [ADMISSION_FACT]: undefined, [AWAITED_FACT]: undefined }),
};

export function entryOf(ring: RingDescriptor, self: Self, nowMs: number, arrival: Arrival): Entry {
  return {
    instance: firstEntry(ring, self, nowMs, arrival),
    replacedId: arrival.predecessor?.id,
    admission: arrival.seeds && ADMISSION,
  };
}

export function firstEntry(
  ring: RingDescriptor,
  self: Self,
  nowMs: number,
  arrival: Arrival,
): Instance {
  const { predecessor } = arrival;
  const kept = arrival.isCopy === true ? undefined : arrival.kept;
  const known = ring.get(self.id);
  const member = known !== undefined && isMember(known) ? known : undefined;
  const before = predecessor ?? member;
  const keptTokens = kept?.tokens ?? NO_TOKENS;
  const displacedMs = displacedProgressMs(kept, ring);
  // The entry of this name is that of another disk, which may come back under a new one.
  const takesName =
    member !== undefined &&
    (predecessor !== undefined || displacedMs !== undefined) &&
    !member.tokens.some((token) => keptTokens.includes(token));
  const inherited = (takesName ? predecessor : before)?.tokens ?? NO_TOKENS;
  const tokens = inherited.length > 0 ? inherited : keptTokens;
  const stamp = Math.max(nowMs, (known?.heartbeatMs ?? 0) + 1, (predecessor?.heartbeatMs ?? 0) + 1);
  const isRestored =
    (predecessor !== undefined && isOlderThan(kept, predecessor)) ||
    (kept?.progressMs ?? 0) < (displacedMs ?? 0);
  const hasLostDisk =
    isRestored || (known?.hasData === true && (takesName || !isDiskOf(known, kept)));
  const swapped = takesName && !isRestored ? displaced(ring, member, predecessor) : undefined;
  const lifeMs = predecessor === undefined ? member?.registeredAtMs : undefined;
  const loss: Inherited = hasLostDisk
    ? { lostDataAtMs: stamp }
    : (repairedLoss(ring, known, kept) ??
      unlessCopied(inheritedLoss(known, predecessor, kept), arrival, stamp));
  // Tokens in a file tell of a life in which it was ACTIVE.
  const hasData = member?.hasData === true || keptTokens.length > 0;
  const facts = {
    ...joiningFacts(ring, { member, hasData }, nowMs, arrival),
    ...inheritedFacts(self, [known, predecessor], nowMs, arrival),
    [GONE_FACT]: loss.goneBeforeMs?.toString(),
    [DISPLACED_FACT]: hasLostDisk ? swapped : member?.versions[DISPLACED_FACT],
    [PROGRESS_FACT]: kept?.progressMs?.toString(),
    [UNVERIFIED_FACT]: unverifiedFact(predecessor ?? known, arrival, stamp),
  };
  return {
    id: self.id,
    address: arrival.address,
    zone: self.zone,
    versions: withFacts(self.versions, facts),
    state: tokens.length > 0 ? "JOINING" : "PENDING",
    heartbeatMs: stamp,
    registeredAtMs: hasLostDisk ? stamp : (lifeMs ?? kept?.registeredAtMs ?? stamp),
    readOnly: before?.readOnly ?? false,
    readOnlyUpdatedAtMs: before?.readOnlyUpdatedAtMs ?? 0,
    serving: false,
    hasData,
    lostDataAtMs: loss.lostDataAtMs,
    firstDataAtMs: known?.firstDataAtMs ?? kept?.registeredAtMs ?? 0,
    tokens,
    tokensUpdatedAtMs: tokens === member?.tokens ? member.tokensUpdatedAtMs : stamp,
  };
}

function joiningFacts(
  ring: RingDescriptor,
  { member, hasData }: { readonly member: Instance | undefined; readonly hasData: boolean },
  nowMs: number,
  { seeds, predecessor, address }: Arrival,
): Record<string, string | undefined> {
  if (seeds === undefined) return {};
  const startMs = seedWaitStartMs(ring, hasData, nowMs);
  const wasAdmitted = predecessor?.hasData === true && !isUnadmitted(predecessor);
  const asStranger = !wasAdmitted
    ? "new"
    : hasEnded(predecessor, address)
      ? "renamed"
      : "successor";
  return {
    [ADMISSION_FACT]: member?.hasData === true ? member.versions[ADMISSION_FACT] : asStranger,
    [UNHEARD_FACT]: startMs === 0 ? undefined : unheardFact(startMs, seeds),
  };
}

/** After a crash, the ring cannot tell the disk from a snapshot of its last seconds, or from what a power cut has left of it. */
function unverifiedFact(
  before: Instance | undefined,
  { kept, seeds }: Arrival,
  nowMs: number,
): string | undefined {
  if (seeds === undefined || kept === undefined || before?.hasData !== true) return undefined;
  const isStopped = before.state === "LEAVING" && !before.serving;
  return isStopped ? before.versions[UNVERIFIED_FACT] : String(nowMs);
}

/** The token file goes with the disk: without it, or with an older one or that of another life, samples of the entry are not here. */
function isDiskOf(known: Instance, kept: KeptTokens | undefined): boolean {
  if (kept === undefined || kept.tokens.length === 0 || isOlderThan(kept, known)) return false;
  return (kept.registeredAtMs ?? known.registeredAtMs) === known.registeredAtMs;
}

/** If disks swap names, the only loss is that of the overwritten entry, and ends when its disk is back. */
function displaced(
  ring: RingDescriptor,
  member: Instance,
  predecessor?: Instance,
): string | undefined {
  const hasLostMore = lossesOf(ring).some(
    (loss) =>
      loss.goneBeforeMs !== 0 &&
      (loss.id === member.id || (loss.id === predecessor?.id && isMember(predecessor))),
  );
  return hasLostMore ? undefined : displacedFact(member);
}

/** An empty disk under a forgotten name loses nothing more if repair has made up for the old one. */
function repairedLoss(
  ring: RingDescriptor,
  known: Instance | undefined,
  kept: KeptTokens | undefined,
): Inherited | undefined {
  if (known === undefined || isMember(known) || kept !== undefined) return undefined;
  if (!isRepaired({ ...known, lostDataAtMs: lossAtMs(known) }, ring)) return undefined;
  const isOpen = lossesOf(ring).some((loss) => loss.id === known.id && loss.goneBeforeMs !== 0);
  return isOpen ? undefined : { lostDataAtMs: lossAtMs(known), goneBeforeMs: 0 };
}

/**
 * A predecessor that has only fallen silent may have taken its last samples on another copy of this disk. Nothing is known to be
 * gone, so queries do not warn, but they wait for all ingesters until repair has compared the replicas.
 */
function unlessCopied(
  loss: Inherited,
  { predecessor, address }: Arrival,
  nowMs: number,
): Inherited {
  if (predecessor === undefined || hasEnded(predecessor, address)) return loss;
  return { lostDataAtMs: nowMs, goneBeforeMs: loss.goneBeforeMs ?? loss.lostDataAtMs };
}

function inheritedLoss(
  known: Instance | undefined,
  predecessor: Instance | undefined,
  kept: KeptTokens | undefined,
): Inherited {
  const entries = [known, predecessor]
    .filter((entry) => entry !== undefined)
    .map((entry) =>
      // Forgotten with this disk, it brings its samples back; what a member has lost stays lost.
      !isMember(entry) && (entry === predecessor || isDiskOf(entry, kept))
        ? { ...entry, state: "LEAVING" as const, lostDataAtMs: 0 }
        : entry,
    );
  if (entries.length === 0) return { lostDataAtMs: 0 };
  const lostDataAtMs = maxOf(entries.map(lossAtMs));
  const isTold = entries.some(
    (entry) => entry.versions[isMember(entry) ? GONE_FACT : LEFT_GONE_FACT] !== undefined,
  );
  // A new life under a name that had data looks like a loss (`lossAtMs`) unless the entry says otherwise.
  if (!isTold) return { lostDataAtMs };
  return { lostDataAtMs, goneBeforeMs: maxOf(entries.map(goneBeforeMs)) };
}

function inheritedFacts(
  { zone }: Self,
  earlier: readonly (Instance | undefined)[],
  nowMs: number,
  { kept, quorum, seeds }: Arrival,
): Facts {
  if (quorum === undefined) return {};
  const entries = earlier.filter((entry) => entry !== undefined);
  const untilMs = nowMs + AHEAD_MS;
  const quorums = [
    ...parseQuorums(kept?.quorums ?? ""),
    ...entries.flatMap(({ versions }) => quorumsOf(versions, quorum, untilMs)),
  ];
  // A single process of release 06bb0de leaves no record but its token file.
  const isUnknown = kept !== undefined && kept.quorums === undefined && entries.length === 0;
  if (isUnknown) quorums.push({ ...SINGLE_COPY, untilMs });
  // Queries ignore old quorums, but a process that has been stopped for days has not uploaded its head.
  const isJoining = seeds !== undefined && entries.length === 0;
  const hasOnlyCopies = quorums.some((one) => one.copies === 1 && one.untilMs > 0);
  if (isJoining && hasOnlyCopies) quorums.push({ ...SINGLE_COPY, untilMs });
  // In its new zone it may be beside the other copy.
  const hasMoved = entries.some((entry) => entry.zone !== zone);
  return {
    [QUORUMS_FACT]: quorumsText(hasMoved ? quorums.map((one) => ({ ...one, zones: 1 })) : quorums),
    // Until the log is replayed.
    [TENANTS_FACT]:
      entries.at(-1)?.versions[TENANTS_FACT] ?? (kept === undefined ? "" : ANY_TENANT),
  };
}
