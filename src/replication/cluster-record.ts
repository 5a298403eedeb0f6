/**
 * A ring accounts for the disks of its members, but is lost with them. So the members share one record in the bucket while any
 * of them has samples that the bucket lacks (docs/formats/bucket-layout.md). Whoever is outside that ring warns (writers.ts).
 */
import { minOf } from "../base/arrays.ts";
import { holdersOf, type Member, type RingView, servesReads } from "../ring/ring-view.ts";
import { incompleteness, planReads } from "./completeness.ts";
import { diskEpochOf, RingCheck, type RingCheckDependencies } from "./ring-check.ts";
import { clusterEpochOf, stateOf } from "./state.ts";
import { AHEAD_MS } from "./write-quorums.ts";
import {
  FLUSHED,
  HANDED_OVER,
  type ListedRecord,
  REFRESH_MS,
  recordText,
} from "./writer-record.ts";

/** Whether the bucket has every acknowledged sample that this ring knows of: the disks that may have more were no quorum. */
function isUploaded(view: RingView, sinceMs: number): boolean {
  const isFlushed = ({ instance, isAlive }: Member): boolean => {
    const state = stateOf(instance);
    if (state.flushedGoneBeforeMs !== undefined) return true;
    // A silent member may have taken pushes since.
    return state.flushedSinceMs !== undefined && (isAlive || !instance.serving);
  };
  const missing = view.members.filter((one) => one.instance.hasData && !isFlushed(one));
  const plan = { ...planReads(view, sinceMs), missing };
  return (
    // Fewer than a write needs cannot be the whole ring.
    holderIds(view).length >= view.minSuccess &&
    !missing.some(servesReads) &&
    view.countUnits(missing) <= plan.tolerated &&
    incompleteness(plan, []) === undefined
  );
}

/** Of the ingesters that have or had samples. */
function holderIds({ members, losses }: RingView): string[] {
  return [...new Set([...holdersOf(members), ...losses].map(({ id }) => id))];
}

export interface ClusterRecordDependencies extends RingCheckDependencies {
  /** Whether the bucket has every sample of this ingester. */
  readonly isFlushed: () => boolean;
  /** Whether one of these ingesters has run since its entry in our ring (member-record.ts). */
  readonly hasAnyRunSince: (ids: readonly string[]) => Promise<boolean>;
  readonly put: (epochMs: number, text: string) => Promise<void>;
}

export class ClusterRecord {
  /** Check the ring after each listing, before `sync`. */
  readonly ringCheck: RingCheck;
  readonly #deps: ClusterRecordDependencies;
  /** The record's modification at the last listing, unless it had ended. */
  #modifiedMs: number | undefined;
  /** When it last changed, by the monotonic clock: that of the bucket may differ from ours. */
  #changedAtMs = Number.NEGATIVE_INFINITY;
  #hasListed = false;
  /** Its ring had no record at the start, so its generation can wait for the next regular write. */
  #isFounder = false;
  /** Once for each time that it had samples, so that a member with an outdated ring does not keep ending the record. */
  #mayEnd = false;
  /** It has stored a push since its start or last flush. */
  hasPush = false;

  constructor(deps: ClusterRecordDependencies) {
    this.#deps = deps;
    this.ringCheck = new RingCheck(deps);
  }

  /** As far as this member knows. */
  get isOpen(): boolean {
    return this.#modifiedMs !== undefined || this.hasPush;
  }

  /** A record is named after a founder's disk, whose entry still tells that after earlier releases have dropped the key. */
  isOwn(epochMs: number): boolean {
    return this.ringCheck.entries.some(
      (one) => stateOf(one).clusterEpochMs === epochMs || diskEpochOf(one) === epochMs,
    );
  }

  /** Call it after the final heartbeat. Whether the record is left to this member to end. */
  leave(): boolean {
    this.#mayEnd = clusterEpochOf(this.ringCheck.entries) !== undefined;
    return this.#mayEnd && this.#isUploaded;
  }

  get #isUploaded(): boolean {
    const { ring } = this.#deps;
    return isUploaded(ring.view, ring.retainedSinceMs);
  }

  /** Tells the ring whether this disk has samples that the bucket lacks. */
  announce(): Promise<void> {
    const { member, clock } = this.#deps;
    const isFlushed = this.#deps.isFlushed();
    const { flushedSinceMs = Math.ceil(clock.nowMs()) } = stateOf(member.instance ?? {});
    if (isFlushed) this.hasPush = false;
    else this.#mayEnd = true;
    return member.publishState({ flushedSinceMs: isFlushed ? flushedSinceMs : undefined });
  }

  /** Call it after each listing, with the records for which `isOwn` held, and the epochs of other clusters' open ones. Rejects if the bucket fails. */
  async sync(listed: readonly ListedRecord[], foreign: readonly number[]): Promise<void> {
    const { member, ring, isFlushed, hasAnyRunSince, put, clock } = this.#deps;
    const isFirst = !this.#hasListed;
    this.#hasListed = true;
    if (isFirst)
      this.#isFounder = listed.length === 0 && clusterEpochOf(this.ringCheck.entries) === undefined;
    await this.announce();
    const own = member.instance;
    if (own === undefined || own.firstDataAtMs === 0) return;
    // A former single process keeps its own record until it has a peer.
    const hasPeer = this.ringCheck.entries.some(({ id, hasData }) => hasData && id !== own.id);
    const isNeeded = !isFlushed() && (this.hasPush || hasPeer);
    const knownMs = clusterEpochOf(this.ringCheck.entries);
    if (knownMs === undefined && !isNeeded && listed.length === 0) return;
    const epochMs = knownMs ?? minOf(this.ringCheck.entries.map(diskEpochOf));
    // The rings have met since the listing, so that record is unchecked.
    if (foreign.includes(epochMs)) return;
    // The ring first, or a crash could leave a record that no ring claims. An earlier name stays until its record has ended.
    if (stateOf(own).clusterEpochMs === undefined) {
      await member.publishState({ clusterEpochMs: epochMs });
    }
    await this.ringCheck.advanceGeneration(epochMs);
    const open = listed.find((one) => one.epochMs === epochMs && one.state === "open");
    const others = listed.filter((one) => one.epochMs !== epochMs && one.state !== "handed over");
    // The age of the one at the first listing is unknown.
    if (!isFirst && open?.modifiedMs !== this.#modifiedMs) {
      this.#changedAtMs = clock.monotonicMs();
    }
    this.#modifiedMs = open?.modifiedMs;
    const { newest, isNew } = this.ringCheck.newest(epochMs, this.#isFounder);
    // No leader: the first member that finds it due writes it, and the others see that.
    const isDue =
      open === undefined || isNew || clock.monotonicMs() - this.#changedAtMs >= REFRESH_MS;
    const mayEnd = (): boolean =>
      this.#mayEnd && !this.ringCheck.isOutdated && isFlushed() && this.#isUploaded;
    if ((isNeeded && isDue) || others.some(({ state }) => state === "open")) {
      const untilMs = Math.ceil(clock.nowMs()) + AHEAD_MS + REFRESH_MS;
      await put(epochMs, recordText(own.id, untilMs, {}, newest));
      this.ringCheck.noteWritten(epochMs, newest);
      this.#changedAtMs = clock.monotonicMs();
    } else if (
      mayEnd() &&
      (open === undefined || (!(await hasAnyRunSince(holderIds(ring.view))) && mayEnd()))
    ) {
      if (open !== undefined) await put(epochMs, FLUSHED);
      this.#modifiedMs = undefined;
      this.#mayEnd = !isFlushed();
    }
    for (const other of others) await put(other.epochMs, HANDED_OVER);
    // What it has raised under a later epoch says nothing of this record.
    const isUnchecked = this.ringCheck.isOutdated && epochMs < (stateOf(own).clusterEpochMs ?? 0);
    await member.publishState({ clusterEpochMs: epochMs, ...(isUnchecked && { generation: 1 }) });
  }
}
