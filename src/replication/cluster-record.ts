/**
 * A ring accounts for the disks of its members, but is lost with them. So the members share one record in the bucket while any
 * of them has samples that the bucket lacks (docs/formats/bucket-layout.md). Whoever is outside that ring warns (writers.ts).
 */
import { minOf } from "../base/arrays.ts";
import type { Clock } from "../base/clock.ts";
import type { RingDescriptor } from "../ring/descriptor.ts";
import type { Instance } from "../ring/instance.ts";
import { holdersOf, type Member, type RingView, servesReads } from "../ring/ring-view.ts";
import { incompleteness, planReads } from "./completeness.ts";
import { generationOf, isGenerationDropped, quorumGeneration } from "./generation.ts";
import { clusterEpochOf, type ReplicaState, stateOf, type Writer } from "./state.ts";
import { AHEAD_MS } from "./write-quorums.ts";
import {
  FLUSHED,
  HANDED_OVER,
  type ListedRecord,
  type Newest,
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

/** Of the disk that it has now. An earlier one may be of a ring that this one never knew, and cannot account for. */
function diskEpochOf({ firstDataAtMs, registeredAtMs }: Instance): number {
  return firstDataAtMs === 0 ? Infinity : registeredAtMs;
}

/** Of the ingesters that have or had samples. */
function holderIds({ members, losses }: RingView): string[] {
  return [...new Set([...holdersOf(members), ...losses].map(({ id }) => id))];
}

function newestOf(entries: readonly Instance[]): Newest | undefined {
  const [last] = entries.toSorted((left, right) => right.firstDataAtMs - left.firstDataAtMs);
  if (!last?.firstDataAtMs) return undefined;
  return { id: last.id, first_data_ms: last.firstDataAtMs, epoch_ms: last.registeredAtMs };
}

export interface ClusterRecordDependencies {
  readonly member: {
    readonly instance: Instance | undefined;
    publishState(changes: ReplicaState): Promise<void>;
    setState?(changes: ReplicaState): void;
  };
  readonly ring: {
    readonly view: RingView;
    readonly retainedSinceMs: number;
    readonly descriptor?: RingDescriptor;
  };
  /** Whether the bucket has every sample of this ingester. */
  readonly isFlushed: () => boolean;
  /** Whether one of these ingesters has run since its entry in our ring (member-record.ts). */
  readonly hasAnyRunSince: (ids: readonly string[]) => Promise<boolean>;
  readonly readNewest: (record: ListedRecord) => Promise<Newest | undefined>;
  readonly put: (epochMs: number, text: string) => Promise<void>;
  readonly clock: Clock;
}

export class ClusterRecord {
  readonly #deps: ClusterRecordDependencies;
  /** The record's modification at the last listing, unless it had ended. */
  #modifiedMs: number | undefined;
  /** When it last changed, by the monotonic clock: that of the bucket may differ from ours. */
  #changedAtMs = Number.NEGATIVE_INFINITY;
  #hasListed = false;
  /** At the last check. */
  #hadQuorum = true;
  /** The `newest` that this member last read or wrote. */
  #named: Newest | undefined;
  /** The epochs of records that have stated nothing that the ring lacks. From then on gossip keeps the ring current. */
  readonly #checked = new Set<number>();
  /** The generation of this start; 0: not yet raised. */
  #raised = 0;
  /** Its ring had no record at the start, so its generation can wait for the next regular write. */
  #isFounder = false;
  #unknown: Newest | undefined;
  /** Of the record that states it. */
  #unknownEpochMs = 0;
  #givenUp: { readonly newest: Newest; readonly atMs: number } | undefined;
  /** Once for each time that it had samples, so that a member with an outdated ring does not keep ending the record. */
  #mayEnd = false;
  /** It has stored a push since its start or last flush. */
  hasPush = false;

  constructor(deps: ClusterRecordDependencies) {
    this.#deps = deps;
  }

  /** As far as this member knows. */
  get isOpen(): boolean {
    return this.#modifiedMs !== undefined || this.hasPush;
  }

  get #entries(): Instance[] {
    const { member, ring } = this.#deps;
    const entries = ring.view.members.map(({ instance }) => instance);
    return member.instance === undefined ? entries : [member.instance, ...entries];
  }

  /** A record is named after a founder's disk, whose entry still tells that after earlier releases have dropped the key. */
  isOwn(epochMs: number): boolean {
    return this.#entries.some(
      (one) => stateOf(one).clusterEpochMs === epochMs || diskEpochOf(one) === epochMs,
    );
  }

  /**
   * A ring from restored disks, or from disks too full to store it, lacks the ingesters that joined since. The record names the
   * last of them. Call it before `sync`.
   */
  async checkRing(listed: readonly ListedRecord[]): Promise<Writer[]> {
    let before = this.#unknown;
    // Gossip does not keep the ring of a member current that is cut off.
    if (!this.#hadQuorum || !this.#hasQuorum) this.#checked.clear();
    this.#hadQuorum = this.#hasQuorum;
    for (const record of listed.filter(({ epochMs }) => !this.#checked.has(epochMs))) {
      const newest = record.state === "open" ? await this.#deps.readNewest(record) : undefined;
      this.#named = newest ?? this.#named;
      if (newest === undefined) continue;
      const id = this.#hasDisk(newest) ? "" : newest.id;
      // An old generation expires like a loss, so it too counts from when it is found.
      const foundMs = id === "" ? (before?.until_ms ?? Math.ceil(this.#deps.clock.nowMs())) : 0;
      const untilMs =
        newest.until_ms ?? Math.max(foundMs, record.modifiedMs + AHEAD_MS + REFRESH_MS);
      this.#unknown = { ...newest, until_ms: untilMs };
      this.#unknownEpochMs = record.epochMs;
      if (this.#knows(this.#unknown)) continue;
      if (id !== "" || untilMs >= this.#deps.ring.retainedSinceMs)
        return [{ ...record, id, untilMs }];
      before = undefined;
    }
    this.#unknown = undefined;
    for (const { epochMs } of listed) this.#checked.add(epochMs);
    if (before === undefined || this.#knows(before)) return [];
    this.#givenUp = { newest: before, atMs: Math.ceil(this.#deps.clock.nowMs()) };
    return [];
  }

  /** Whether the ring has learnt since the last check what it lacked. It then counts as current, without the bucket. */
  catchUp(): boolean {
    if (this.#unknown === undefined || !this.#knows(this.#unknown)) return false;
    this.#unknown = undefined;
    return true;
  }

  /** When the record stopped stating what the ring still lacks. Members that were out of reach may have ended it. */
  get givenUpMs(): number {
    // Once the ring has raised its own generation, that proves nothing.
    if (this.#raised === 0 && this.#givenUp !== undefined && this.#knows(this.#givenUp.newest))
      this.#givenUp = undefined;
    return this.#givenUp?.atMs ?? -Infinity;
  }

  /** Every member keeps the highest, since the one that has raised it may leave. */
  async #advanceGeneration(epochMs: number): Promise<void> {
    const { member, ring, clock } = this.#deps;
    const isOutdated = (one: Member): boolean =>
      servesReads(one) && stateOf(one.instance).unknownMembers !== undefined;
    // This member may be on another bucket than one that has found the ring outdated.
    if (!this.#checked.has(epochMs) || this.#unknown || ring.view.members.some(isOutdated)) return;
    const highest = Math.max(this.#generationFor(epochMs), this.#named?.ring_generation ?? 0);
    // Gossip is soon enough, or each start would make all members call each other.
    if (this.#raised > 0) return member.setState?.({ generation: highest });
    // One that is cut off would overtake the others without knowing of their run.
    if (!this.#hasQuorum) return;
    // The time puts it beyond that of a life which has ended the record.
    this.#raised = Math.max(highest + 1, Math.ceil(clock.nowMs()));
    await member.publishState({ generation: this.#raised });
  }

  get #hasQuorum(): boolean {
    const [{ view }, id] = [this.#deps.ring, this.#deps.member.instance?.id];
    const running = view.members.filter((one) => servesReads(one) || one.instance.id === id);
    return view.countUnits(running) >= view.minSuccess;
  }

  #generationFor(epochMs: number): number {
    return generationOf(
      [...this.#entries, ...(this.#deps.ring.descriptor?.values() ?? [])],
      epochMs,
    );
  }

  #knows(newest: Newest): boolean {
    const isCurrent = (newest.ring_generation ?? 0) <= this.#generationFor(this.#unknownEpochMs);
    return this.#hasDisk(newest) && (isCurrent || isGenerationDropped(this.#deps.ring.view));
  }

  /** What the record must state, and whether this member has news for it. */
  #newest(epochMs: number): { newest: Newest | undefined; isNew: boolean } {
    const { id, epoch_ms: diskEpochMs, ring_generation: named = 1 } = this.#named ?? {};
    const reached = quorumGeneration(this.#deps.ring.view, epochMs);
    const kept = Math.min(named, this.#generationFor(epochMs));
    const last = newestOf(this.#entries);
    const newest = this.#unknown ?? (last && { ...last, ring_generation: Math.max(reached, kept) });
    const isRaised =
      !this.#isFounder && !this.#unknown && named < this.#raised && this.#raised <= reached;
    return { newest, isNew: isRaised || newest?.id !== id || newest?.epoch_ms !== diskEpochMs };
  }

  #hasDisk({ id, first_data_ms: firstDataAtMs, epoch_ms: epochMs }: Newest): boolean {
    // Once its tombstone has expired, a disk returns with nothing but its epoch.
    if (this.#entries.some((one) => diskEpochOf(one) === epochMs)) return true;
    const entry = this.#deps.ring.descriptor?.get(id) ?? this.#entries.find((one) => one.id === id);
    return (entry?.firstDataAtMs || Infinity) <= firstDataAtMs;
  }

  /** Call it after the final heartbeat. Whether the record is left to this member to end. */
  leave(): boolean {
    this.#mayEnd = clusterEpochOf(this.#entries) !== undefined;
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
      this.#isFounder = listed.length === 0 && clusterEpochOf(this.#entries) === undefined;
    await this.announce();
    const own = member.instance;
    if (own === undefined || own.firstDataAtMs === 0) return;
    // A former single process keeps its own record until it has a peer.
    const hasPeer = this.#entries.some(({ id, hasData }) => hasData && id !== own.id);
    const isNeeded = !isFlushed() && (this.hasPush || hasPeer);
    const knownMs = clusterEpochOf(this.#entries);
    if (knownMs === undefined && !isNeeded && listed.length === 0) return;
    const epochMs = knownMs ?? minOf(this.#entries.map(diskEpochOf));
    // The rings have met since the listing, so that record is unchecked.
    if (foreign.includes(epochMs)) return;
    // The ring first, or a crash could leave a record that no ring claims. An earlier name stays until its record has ended.
    if (stateOf(own).clusterEpochMs === undefined) {
      await member.publishState({ clusterEpochMs: epochMs });
    }
    await this.#advanceGeneration(epochMs);
    const open = listed.find((one) => one.epochMs === epochMs && one.state === "open");
    const others = listed.filter((one) => one.epochMs !== epochMs && one.state !== "handed over");
    // The age of the one at the first listing is unknown.
    if (!isFirst && open?.modifiedMs !== this.#modifiedMs) {
      this.#changedAtMs = clock.monotonicMs();
    }
    this.#modifiedMs = open?.modifiedMs;
    const { newest, isNew } = this.#newest(epochMs);
    // No leader: the first member that finds it due writes it, and the others see that.
    const isDue =
      open === undefined || isNew || clock.monotonicMs() - this.#changedAtMs >= REFRESH_MS;
    const mayEnd = (): boolean =>
      this.#mayEnd && this.#unknown === undefined && isFlushed() && this.#isUploaded;
    if ((isNeeded && isDue) || others.some(({ state }) => state === "open")) {
      const untilMs = Math.ceil(clock.nowMs()) + AHEAD_MS + REFRESH_MS;
      await put(epochMs, recordText(own.id, untilMs, {}, newest));
      this.#named = newest;
      if (this.#unknown === undefined) this.#checked.add(epochMs);
      else this.#checked.delete(epochMs);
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
    const isUnchecked = this.#unknown !== undefined && epochMs < (stateOf(own).clusterEpochMs ?? 0);
    await member.publishState({ clusterEpochMs: epochMs, ...(isUnchecked && { generation: 1 }) });
  }
}
