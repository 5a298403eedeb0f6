/**
 * Whom a query asks: every instance of the tenant's shard that may hold samples, as many as answer.
 *
 * A sample was acknowledged by minSuccess instances of distinct units (zones where replicas span zones, else instances). So
 * nothing is missed as long as at most minSuccess − 1 units are missing, over all that may hold data, whichever of them took
 * the rows of another by spill-over.
 *
 * **Losses.** A unit that left the ring with its samples, or lost its disk, is one of those units for good. From then on, until
 * what it held is past the look-back, a sample may be on minSuccess − 1 of the others only: so all of them are waited
 * for. If then others are missing too, the answer says that it may be incomplete. What was flushed to
 * the bucket before the unit left is no reason for that.
 *
 * **Crashes.** An ingester that is back from a crash may lack its last writes, so all are waited for until repair has run. Mostly it
 * lacks nothing, so this is no reason for a warning.
 *
 * **Thin writes.** Samples from before the replication factor or the number of zones was raised have fewer copies than the present
 * quorum gives (write-quorums.ts). While an ingester has some, all are asked, and the answer waits until those that are not
 * heard cannot have been a whole quorum of that time; if they can, it says so.
 */
import { maxOf } from "../base/arrays.ts";
import type { Instance } from "../ring/instance.ts";
import {
  answersReads,
  describeMembers,
  type Loss,
  type Member,
  type RingView,
  START_MORE,
} from "../ring/ring-view.ts";
import { UNVERIFIED_FACT } from "./state.ts";
import { isWeaker, type PastQuorum, quorumOf, quorumsOf } from "./write-quorums.ts";

/** Samples on this instance that were written under a weaker quorum than the present one. */
export interface ThinWrites extends PastQuorum {
  readonly id: string;
}

export interface ReadPlan {
  readonly ask: readonly Member[];
  /** Hold data and do not answer. */
  readonly missing: readonly Member[];
  readonly byZone: boolean;
  /** How many units may fail besides those that are missing already. */
  readonly mayFail: number;
  /** Too many are missing: what to tell the client. `mayFail` is 0 then. */
  readonly fault: string | undefined;
  /** A sample may be on fewer instances than a quorum, so all that are asked are waited for. */
  readonly needsAll: boolean;
  /** Of these instances acknowledged samples may be gone. */
  readonly lost: readonly Loss[];
  /** Those of `lost` that did not flush to the bucket first. */
  readonly gone: readonly Loss[];
  readonly thin: readonly ThinWrites[];
  /** So many units may be lost, missing or fail in all before the answer may be incomplete. */
  readonly tolerated: number;
}

/**
 * `sinceMs`: samples from before then are not looked for here, so what was lost before then does not matter. `minTimeMs`: the
 * oldest time that the query asks for.
 */
export function planReads(view: RingView, sinceMs = 0, minTimeMs = sinceMs): ReadPlan {
  const holders = view.members.filter(({ instance }) => instance.hasData);
  const ask = holders.filter(answersReads);
  const missing = holders.filter((member) => !answersReads(member));
  const left = view.minSuccess - 1 - view.countUnits(missing);
  const fault = faultOf(view, missing, left);
  const lost = view.losses.filter(
    (loss) => loss.lostDataAtMs > sinceMs && loss.isRepaired !== true,
  );
  return {
    ask,
    missing,
    byZone: view.spansZones,
    mayFail: fault === undefined ? left : 0,
    fault,
    needsAll:
      lost.length > 0 ||
      ask.some(({ instance }) => Number(instance.versions[UNVERIFIED_FACT]) > sinceMs),
    lost,
    gone: lost.filter(({ lostDataAtMs, goneBeforeMs = lostDataAtMs }) => goneBeforeMs > sinceMs),
    thin: thinWrites(view, Math.max(sinceMs, minTimeMs)),
    tolerated: view.minSuccess - 1,
  };
}

export function thinWrites(view: RingView, sinceMs: number): ThinWrites[] {
  const present = quorumOf(view);
  const holders = view.members.map(({ instance }) => instance).filter(({ hasData }) => hasData);
  const gone = view.losses.filter(({ goneBeforeMs }) => goneBeforeMs !== 0);
  return [...holders, ...gone].flatMap(({ id, versions = {} }) =>
    quorumsOf(versions, present, Number.POSITIVE_INFINITY)
      .filter((quorum) => quorum.untilMs > Math.max(0, sinceMs) && isWeaker(quorum, present))
      .map((quorum) => ({ ...quorum, id })),
  );
}

/** Those of which all copies may be on the absent instances. */
export function exposedWrites(
  thin: readonly ThinWrites[],
  absent: readonly Pick<Instance, "id" | "zone">[],
): ThinWrites[] {
  const ids = new Set(absent.map(({ id }) => id));
  const zones = new Set(absent.map(({ zone }) => zone));
  return thin.filter((one) => ids.has(one.id) && ids.size >= one.copies && zones.size >= one.zones);
}

function faultOf(view: RingView, missing: readonly Member[], left: number): string | undefined {
  if (view.members.length === 0) return "empty ring";
  const known = view.countUnits(view.members.filter(({ instance }) => instance.hasData));
  // What was acknowledged is on so many: the others are not in the ring as we know it.
  if (known < view.minSuccess) {
    return `too few instances in the ring: ${known} may hold samples, and every sample is on at least ${view.minSuccess} - ${START_MORE}`;
  }
  if (left >= 0) return undefined;
  const unit = view.spansZones ? "zones" : "instances";
  return `too many unhealthy instances in the ring: at most ${view.minSuccess - 1} ${unit} may be missing - unhealthy instances: ${describeMembers(missing)}`;
}

/**
 * Follows the answers of one query: when there are enough, when there cannot be any more. A unit has answered when all of its
 * instances that were asked have.
 */
export class ReadQuorum {
  readonly #byZone: boolean;
  readonly #mayFail: number;
  readonly #isHopeless: boolean;
  /** How many of each unit have yet to answer. */
  readonly #waiting = new Map<string, number>();
  readonly #failed = new Set<string>();
  /** Units that were missing from the start, and can neither answer nor fail again. */
  readonly #missing: ReadonlySet<string>;
  readonly #plan: ReadPlan;
  #unanswered: number;
  /** Of `plan.ask`: those that have not answered, and those of them that still may. */
  readonly #unheard: Set<Member>;
  readonly #awaited: Set<Member>;

  constructor(plan: ReadPlan) {
    this.#plan = plan;
    this.#byZone = plan.byZone;
    this.#mayFail = plan.mayFail;
    this.#isHopeless = plan.fault !== undefined;
    this.#missing = new Set(plan.missing.map((member) => this.#unit(member)));
    for (const member of plan.ask) {
      const unit = this.#unit(member);
      if (this.#missing.has(unit)) continue;
      this.#waiting.set(unit, (this.#waiting.get(unit) ?? 0) + 1);
    }
    this.#unanswered = this.#waiting.size;
    this.#unheard = new Set(plan.ask);
    this.#awaited = new Set(plan.ask);
  }

  answered(member: Member): void {
    this.#unheard.delete(member);
    this.#awaited.delete(member);
    const unit = this.#unit(member);
    const waiting = this.#waiting.get(unit);
    if (waiting === undefined) return;
    this.#waiting.set(unit, waiting - 1);
    if (waiting === 1 && !this.#failed.has(unit)) this.#unanswered--;
  }

  failed(member: Member): void {
    this.#awaited.delete(member);
    const unit = this.#unit(member);
    if (this.#waiting.has(unit)) this.#failed.add(unit);
  }

  /** A quorum has answered, although the plan may wait for more. */
  get hasQuorum(): boolean {
    return this.#unanswered <= this.#mayFail;
  }

  get verdict(): "pending" | "enough" | "failed" {
    if (this.#isHopeless || this.#failed.size > this.#mayFail) return "failed";
    // Those that failed are among the unanswered.
    const mayLack = this.#plan.needsAll ? this.#failed.size : this.#mayFail;
    if (this.#unanswered > mayLack) return "pending";
    return this.#awaited.size > 0 && this.#exposed.length > 0 ? "pending" : "enough";
  }

  /** Why the answer may lack acknowledged samples, for people; undefined if it cannot. For when the verdict is "enough". */
  get doubt(): string | undefined {
    return this.#lossDoubt ?? this.#thinDoubt;
  }

  get #exposed(): ThinWrites[] {
    const { thin, missing, gone } = this.#plan;
    if (thin.length === 0) return [];
    const away = [...missing, ...this.#unheard].map(({ instance }) => instance);
    return exposedWrites(thin, [...away, ...gone]);
  }

  get #thinDoubt(): string | undefined {
    const ids = new Set(this.#exposed.map(({ id }) => id));
    if (ids.size === 0) return undefined;
    return `samples from before the replication factor or the zones changed may be missing: they have fewer copies, and those on ${[...ids].join(", ")} cannot be read`;
  }

  get #lossDoubt(): string | undefined {
    const { gone: lost, tolerated } = this.#plan;
    if (lost.length === 0) return undefined;
    const gone = new Set(lost.map((instance) => (this.#byZone ? instance.zone : instance.id)));
    const away = new Set([...this.#missing, ...this.#failed]);
    if (gone.union(away).size <= tolerated) return undefined;
    const atMs = maxOf(lost.map(({ lostDataAtMs }) => lostDataAtMs));
    const absent = away.size === 0 ? "" : `, and there is no response from ${[...away].join(", ")}`;
    return `samples from before ${new Date(atMs).toISOString()} may be missing: ${lost.map(({ id }) => id).join(", ")} left the ring or lost the disk with what was stored there${absent}`;
  }

  #unit({ instance }: Member): string {
    return this.#byZone ? instance.zone : instance.id;
  }
}
