/**
 * Which ingesters a query must read, and whether its result is complete. Pure.
 *
 * An acknowledged sample is on minSuccess units (zones if replicas span zones, else instances). A result is therefore complete
 * if all but minSuccess − 1 units were read and vouch for the query's time range. A replica vouches for everything outside its
 * gaps, and a gap lasts until repair has closed it or its time is past the look-back.
 *
 * Samples from before the replication factor or the number of zones was raised have fewer copies (write-quorums.ts). The result
 * is complete only if the replicas that were not read cannot have been a whole quorum of that time.
 */
import { maxOf } from "../base/arrays.ts";
import type { Instance } from "../ring/instance.ts";
import {
  describeMembers,
  holdersOf,
  localTimeMs,
  type Member,
  type RingView,
  START_MORE,
  servesReads,
} from "../ring/ring-view.ts";
import { absentDisksWarning } from "./absent-disks.ts";
import { isUnadmitted } from "./admission.ts";
import { missingBlocksText } from "./coverage.ts";
import { lookBackStartMs } from "./look-back.ts";
import type { PastQuorum, Quorum } from "./state/quorums.ts";
import { stateOf } from "./state.ts";
import { mayHoldTenant } from "./tenant-filter.ts";
import {
  AHEAD_MS,
  isWeaker,
  mayBeQuorum,
  quorumOf,
  quorumsOf,
  quorumsSince,
} from "./write-quorums.ts";

type Replica = Pick<Instance, "id" | "zone">;

/** A replica does not vouch for the samples that it acknowledged before `untilMs`. */
export interface Gap extends Replica {
  readonly untilMs: number;
  /**
   * "lost": samples are known to be gone. "unverified": nothing proves that the disk has them all. "flushed": they are in the
   * bucket, which vouches in its place. "unchecked": see `uncheckedGaps`.
   */
  readonly cause: "lost" | "unverified" | "flushed" | "unchecked";
  /** Of a loss: the quorums under which its samples were written. */
  readonly quorums?: readonly Quorum[];
}

/** Samples on this instance that were written under a weaker quorum than the current one. */
export interface UnderReplicated extends PastQuorum {
  readonly id: string;
}

export interface ReadPlan {
  readonly ask: readonly Member[];
  /** They hold data and do not serve reads. */
  readonly missing: readonly Member[];
  readonly byZone: boolean;
  /** Units that may fail besides the missing ones. */
  readonly mayFail: number;
  /** The error if too many are missing. */
  readonly fault: string | undefined;
  /** While there are any, a sample may be on one replica only, so the read waits for all. */
  readonly gaps: readonly Gap[];
  readonly underReplicated: readonly UnderReplicated[];
  /** Units that may be absent or have a gap, in total. */
  readonly tolerated: number;
  /** What a write needs today. */
  readonly quorum: Quorum;
}

/** `retainedSinceMs`: as for `lookBackStartMs`. `minTimeMs`: the start of the query. */
export function planReads(view: RingView, retainedSinceMs = 0, minTimeMs = 0): ReadPlan {
  const sinceMs = lookBackStartMs(view, retainedSinceMs);
  const holders = view.members.filter(({ instance }) => instance.hasData);
  const missing = holders.filter((member) => !servesReads(member));
  const spare = view.minSuccess - 1 - view.countUnits(missing);
  const fault = faultOf(view, missing, spare);
  return {
    ask: holders.filter(servesReads),
    missing,
    byZone: view.spansZones,
    mayFail: fault === undefined ? spare : 0,
    fault,
    gaps: gapsOf(view, Math.max(sinceMs, minTimeMs - AHEAD_MS)),
    underReplicated: underReplicated(view, Math.max(sinceMs, minTimeMs)),
    tolerated: view.minSuccess - 1,
    quorum: quorumOf(view),
  };
}

function gapsOf(view: RingView, sinceMs: number): Gap[] {
  const { members, losses } = view;
  const gaps: Gap[] = [];
  const open = losses.filter(({ isRepaired }) => isRepaired !== true);
  for (const loss of open) {
    const { id, zone, lostDataAtMs } = loss;
    const untilMs = localTimeMs(view, id, lostDataAtMs);
    const goneBeforeMs = localTimeMs(view, id, loss.goneBeforeMs ?? lostDataAtMs);
    const quorums = quorumsSince(stateOf(loss), quorumOf(view), sinceMs);
    gaps.push({ id, zone, untilMs, quorums, cause: goneBeforeMs > sinceMs ? "lost" : "flushed" });
  }
  // A flush uploads only what the disk has, so an unverified ingester stays one after it has left.
  for (const entry of [...members.map(({ instance }) => instance), ...open]) {
    const untilMs = localTimeMs(view, entry.id, stateOf(entry).unverifiedMs ?? 0);
    gaps.push({ id: entry.id, zone: entry.zone, untilMs, cause: "unverified" });
  }
  return [...gaps, ...uncheckedGaps(view, gaps)].filter(
    ({ untilMs }) => untilMs > Math.max(0, sinceMs),
  );
}

/**
 * Members that were restored together each find that out when they read the bucket (disk-records.ts). So once one that has read
 * it has a loss, those that have not may have the same.
 */
function uncheckedGaps(view: RingView, gaps: readonly Gap[]): Gap[] {
  const lost = gaps.filter(({ cause }) => cause !== "unverified");
  if (lost.length === 0) return [];
  const isUnread = (one: Instance): boolean => stateOf(one).recordsUnreadSinceMs !== undefined;
  const read = new Set(holdersOf(view.ringMembers).flatMap((one) => (isUnread(one) ? [] : one.id)));
  const untilMs = maxOf(lost.filter(({ id }) => read.has(id)).map((gap) => gap.untilMs));
  return holdersOf(view.members)
    .filter(isUnread)
    .map(({ id, zone }) => ({ id, zone, untilMs, cause: "unchecked" }));
}

/** The members that must read the bucket before a loss can count as the only one. */
export function uncheckedIds(view: RingView, sinceMs = 0): string[] {
  return planReads(view, sinceMs).gaps.flatMap(({ id, cause }) =>
    cause === "unchecked" ? [id] : [],
  );
}

function underReplicated(view: RingView, sinceMs: number): UnderReplicated[] {
  const current = quorumOf(view);
  const gone = view.losses.filter(({ goneBeforeMs }) => goneBeforeMs !== 0);
  return [...holdersOf(view.members), ...gone].flatMap((entry) =>
    quorumsOf(stateOf(entry), current, Number.POSITIVE_INFINITY)
      .map((one) => ({ ...one, id: entry.id, untilMs: localTimeMs(view, entry.id, one.untilMs) }))
      .filter((one) => one.untilMs > Math.max(0, sinceMs) && isWeaker(one, current)),
  );
}

function faultOf(view: RingView, missing: readonly Member[], spare: number): string | undefined {
  if (view.members.length === 0) return "empty ring";
  const known = view.countUnits(
    view.members.filter(({ instance }) => instance.hasData && !isUnadmitted(instance)),
  );
  // Every acknowledged sample is on minSuccess units, so our view of the ring must be incomplete.
  if (known < view.minSuccess) {
    const seeds = awaitedSeeds(view.members);
    const awaited = seeds === undefined ? "" : `; waiting for ${seeds} of -memberlist.join`;
    return `too few instances in the ring: ${known} may hold samples, and every sample is on at least ${view.minSuccess} - ${START_MORE}${awaited}`;
  }
  if (spare >= 0) return undefined;
  const unit = view.spansZones ? "zones" : "instances";
  return `too many unhealthy instances in the ring: at most ${view.minSuccess - 1} ${unit} may be missing - unhealthy instances: ${describeMembers(missing)}`;
}

/**
 * Why a result may lack acknowledged samples if `unread` and the plan's missing members were not read; undefined if it cannot.
 * Queries, the restart verdict and auto-forget all decide by this.
 */
export function incompleteness(plan: ReadPlan, unread: Iterable<Member>): string | undefined {
  const absent = [...plan.missing, ...unread].map(({ instance }) => instance);
  const exposed = exposedIds(plan, absent);
  return (
    gapWarning(plan, absent) ??
    (exposed.length === 0
      ? undefined
      : `samples from before the replication factor or the zones changed may be missing: they have fewer copies, and those on ${exposed.join(", ")} cannot be read`)
  );
}

const IS_EVER_INCOMPLETE = new WeakMap<RingView, boolean>();

/** As `incompleteness`, for a read of every member that serves reads. A later start only drops gaps, so most views need one plan. */
export function incompletenessOf(
  ring: { readonly view: RingView; readonly retainedSinceMs: number },
  minTimeMs: number,
): string | undefined {
  const { view } = ring;
  if (!IS_EVER_INCOMPLETE.getOrInsertComputed(view, isEverIncomplete)) return undefined;
  return incompleteness(planReads(view, ring.retainedSinceMs, minTimeMs), []);
}

function isEverIncomplete(view: RingView): boolean {
  const { gaps, underReplicated: weak, missing } = planReads(view);
  return gaps.some(({ cause }) => cause !== "unverified") || weak.length + missing.length > 0;
}

function lostGaps({ gaps }: ReadPlan): Gap[] {
  return gaps.filter(({ cause }) => cause === "lost" || cause === "unchecked");
}

/** With every replica read, an unverified one hides nothing that any disk still holds. */
function unverifiedGaps({ gaps }: ReadPlan, absent: readonly Replica[]): Gap[] {
  return absent.length === 0 ? [] : gaps.filter(({ cause }) => cause === "unverified");
}

function gapWarning(plan: ReadPlan, absent: readonly Replica[]): string | undefined {
  const unitsOf = (replicas: readonly Replica[]): Set<string> =>
    new Set(replicas.map((replica) => unitOf(plan, replica)));
  const lost = lostGaps(plan);
  const unverified = unverifiedGaps(plan, absent);
  // The ingesters of a forgotten zone are many units today, but no sample was written to them alone.
  const areTooMany = (replicas: readonly (Replica & Pick<Gap, "quorums">)[]): boolean =>
    unitsOf(replicas).size > plan.tolerated &&
    mayBeQuorum(replicas.map(({ id, zone, quorums = [plan.quorum] }) => ({ id, zone, quorums })));
  const gaps = [lost, [...lost, ...unverified]].find(
    (some) => some.length > 0 && areTooMany([...some, ...absent]),
  );
  if (gaps === undefined) return undefined;
  const idsOf = (some: readonly Gap[]): string => [...new Set(some.map(({ id }) => id))].join(", ");
  const known = lost.filter(({ cause }) => cause === "lost");
  const unchecked = lost.filter(({ cause }) => cause === "unchecked");
  const reasons = [
    known.length > 0 &&
      `${idsOf(known)} left the ring or lost the disk with what was stored there, or a part of it`,
    unchecked.length > 0 &&
      `${idsOf(unchecked)} restarted and has not been able to check its disk against the bucket`,
    gaps !== lost &&
      `${idsOf(unverified)} restarted and has not been compared with every replica yet`,
    absent.length > 0 && `there is no response from ${[...unitsOf(absent)].join(", ")}`,
  ];
  const until = new Date(maxOf(gaps.map(({ untilMs }) => untilMs))).toISOString();
  return `samples from before ${until} may be missing: ${reasons.filter(Boolean).join(", and ")}`;
}

/** The instances with under-replicated samples of which every copy may be absent or in a gap. */
export function exposedIds(plan: ReadPlan, absent: readonly Replica[]): string[] {
  if (plan.underReplicated.length === 0) return [];
  const lacking = [...absent, ...lostGaps(plan), ...unverifiedGaps(plan, absent)];
  const ids = new Set(lacking.map(({ id }) => id));
  const zones = new Set(lacking.map(({ zone }) => zone));
  const exposed = plan.underReplicated.filter(
    (one) => ids.has(one.id) && ids.size >= one.copies && zones.size >= one.zones,
  );
  return [...new Set(exposed.map(({ id }) => id))];
}

export function unitOf({ byZone }: Pick<ReadPlan, "byZone">, { id, zone }: Replica): string {
  return byZone ? zone : id;
}

export interface QueryRange {
  readonly tenant: string;
  readonly minTimeMs: number;
  readonly maxTimeMs?: number;
  /** See `extraAheadMs`. */
  readonly extraAheadMs?: number;
  /** The start of the ingesters' retention. */
  readonly retainedSinceMs: number;
}

function awaitedSeeds(members: readonly Member[]): string | undefined {
  // The entry of a dead ingester may be outdated.
  const live = members.filter(servesReads).map(({ instance }) => stateOf(instance));
  return live.find(({ unheardSeeds }) => unheardSeeds)?.unheardSeeds?.names;
}

/** Warnings about processes outside the ring that may hold data. They apply to every read of ingesters. */
export function nonMemberWarnings(members: readonly Member[], minTimeMs: number): string[] {
  const seeds = awaitedSeeds(members);
  return [
    seeds &&
      `samples may be missing: ${seeds} of -memberlist.join has never joined, and may be a former single process or cut off by the network; start it, or remove it from the list and restart the ingesters`,
    absentDisksWarning(members, minTimeMs),
  ].filter((warning) => warning !== undefined);
}

/** Warnings about samples that are neither on a ring member nor in the shared bucket. */
export function outsideWarnings(members: readonly Member[], query: QueryRange): string[] {
  const missing = missingBlocksText(members, query);
  return [
    ...nonMemberWarnings(members, query.minTimeMs - (query.extraAheadMs ?? 0)),
    localBlocksWarning(members, query),
    missing && `samples may be missing: ${missing}`,
  ].filter((warning) => warning !== undefined);
}

const MAY_WARN_OUTSIDE = new WeakMap<readonly Member[], boolean>();

/** Whether `outsideWarnings` has any for some tenant and time. */
export function mayWarnOutside(members: readonly Member[]): boolean {
  return MAY_WARN_OUTSIDE.getOrInsertComputed(members, hasOutsideWarning);
}

function hasOutsideWarning(members: readonly Member[]): boolean {
  return (
    nonMemberWarnings(members, -Infinity).length > 0 ||
    members.some(({ instance }) => stateOf(instance).localBlocks !== undefined) ||
    missingBlocksText(members, {}) !== undefined
  );
}

/** Blocks in the default bucket of a former single process, when the cluster reads another bucket. */
function localBlocksWarning(
  members: readonly Member[],
  { tenant, minTimeMs, retainedSinceMs }: QueryRange,
): string | undefined {
  if (minTimeMs >= retainedSinceMs) return undefined;
  const ids = members.flatMap(({ instance }) => {
    const blocks = stateOf(instance).localBlocks;
    const isHit =
      blocks && minTimeMs <= blocks.untilMs && mayHoldTenant(blocks.tenantFilter, tenant);
    return isHit ? [instance.id] : [];
  });
  if (ids.length === 0) return undefined;
  return `older samples may be missing: the folder "blocks" in the data directory of ${ids.join(", ")} is not the bucket that queries read; copy its blocks there, or rename it if they are not needed, and this warning ends within 10 minutes (docs/operate/move-bucket.md)`;
}

/** Tracks the responses to one read. A unit has responded when all of its instances have. */
export class ReadQuorum {
  readonly #plan: ReadPlan;
  /** Responses outstanding, by unit. Units with a missing member can neither respond nor fail. */
  readonly #waiting = new Map<string, number>();
  readonly #failed = new Set<string>();
  #unanswered: number;
  /** Members without a response, and those of them that have not failed. */
  readonly #unread: Set<Member>;
  readonly #awaited: Set<Member>;

  constructor(plan: ReadPlan) {
    this.#plan = plan;
    const missing = new Set(plan.missing.map(({ instance }) => unitOf(plan, instance)));
    for (const { instance } of plan.ask) {
      const unit = unitOf(plan, instance);
      if (!missing.has(unit)) this.#waiting.set(unit, (this.#waiting.get(unit) ?? 0) + 1);
    }
    this.#unanswered = this.#waiting.size;
    this.#unread = new Set(plan.ask);
    this.#awaited = new Set(plan.ask);
  }

  answered(member: Member): void {
    this.#unread.delete(member);
    this.#awaited.delete(member);
    const unit = unitOf(this.#plan, member.instance);
    const waiting = this.#waiting.get(unit);
    if (waiting === undefined) return;
    this.#waiting.set(unit, waiting - 1);
    if (waiting === 1 && !this.#failed.has(unit)) this.#unanswered--;
  }

  failed(member: Member): void {
    this.#awaited.delete(member);
    const unit = unitOf(this.#plan, member.instance);
    if (this.#waiting.has(unit)) this.#failed.add(unit);
  }

  /** A quorum has responded, although the plan may wait for more. */
  get hasQuorum(): boolean {
    return this.#unanswered <= this.#plan.mayFail;
  }

  get verdict(): "pending" | "enough" | "failed" {
    const { fault, mayFail, gaps } = this.#plan;
    if (fault !== undefined || this.#failed.size > mayFail) return "failed";
    // Failed units are among the unanswered.
    if (this.#unanswered > (gaps.length > 0 ? this.#failed.size : mayFail)) return "pending";
    const absent = [...this.#plan.missing, ...this.#unread].map(({ instance }) => instance);
    const mayImprove = this.#awaited.size > 0 && exposedIds(this.#plan, absent).length > 0;
    return mayImprove ? "pending" : "enough";
  }

  /** For when the verdict is "enough". */
  get warning(): string | undefined {
    return incompleteness(this.#plan, this.#unread);
  }
}
