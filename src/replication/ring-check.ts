/**
 * A ring from restored disks, or from disks too full to store it, lacks the ingesters and starts that came since. The cluster's record
 * in the bucket names the last of them (cluster-record.ts), so a member can tell that its ring is outdated.
 */
import type { Clock } from "../base/clock.ts";
import type { RingDescriptor } from "../ring/descriptor.ts";
import type { Instance } from "../ring/instance.ts";
import { type Member, type RingView, servesReads } from "../ring/ring-view.ts";
import { generationOf, isGenerationDropped, quorumGeneration } from "./generation.ts";
import { type ReplicaState, stateOf, type Writer } from "./state.ts";
import { AHEAD_MS } from "./write-quorums.ts";
import { type ListedRecord, type Newest, REFRESH_MS } from "./writer-record.ts";

/** Of the disk that it has now. An earlier one may be of a ring that this one never knew, and cannot account for. */
export function diskEpochOf({ firstDataAtMs, registeredAtMs }: Instance): number {
  return firstDataAtMs === 0 ? Infinity : registeredAtMs;
}

function newestOf(entries: readonly Instance[]): Newest | undefined {
  const [last] = entries.toSorted((left, right) => right.firstDataAtMs - left.firstDataAtMs);
  if (!last?.firstDataAtMs) return undefined;
  return { id: last.id, first_data_ms: last.firstDataAtMs, epoch_ms: last.registeredAtMs };
}

export interface RingCheckDependencies {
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
  readonly readNewest: (record: ListedRecord) => Promise<Newest | undefined>;
  readonly clock: Clock;
}

export class RingCheck {
  readonly #deps: RingCheckDependencies;
  /** At the last check. */
  #hadQuorum = true;
  /** The `newest` that this member last read or wrote. */
  #named: Newest | undefined;
  /** The epochs of records that have stated nothing that the ring lacks. From then on gossip keeps the ring current. */
  readonly #checked = new Set<number>();
  /** The generation of this start; 0: not yet raised. */
  #raised = 0;
  #unknown: Newest | undefined;
  /** Of the record that states it. */
  #unknownEpochMs = 0;
  #givenUp: { readonly newest: Newest; readonly atMs: number } | undefined;

  constructor(deps: RingCheckDependencies) {
    this.#deps = deps;
  }

  get isOutdated(): boolean {
    return this.#unknown !== undefined;
  }

  /** Its own first, which may be newer than the ring's. */
  get entries(): Instance[] {
    const { member, ring } = this.#deps;
    const entries = ring.view.members.map(({ instance }) => instance);
    return member.instance === undefined ? entries : [member.instance, ...entries];
  }

  /** The records that state what the ring lacks. */
  async check(listed: readonly ListedRecord[]): Promise<Writer[]> {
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
  async advanceGeneration(epochMs: number): Promise<void> {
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
      [...this.entries, ...(this.#deps.ring.descriptor?.values() ?? [])],
      epochMs,
    );
  }

  #knows(newest: Newest): boolean {
    const isCurrent = (newest.ring_generation ?? 0) <= this.#generationFor(this.#unknownEpochMs);
    return this.#hasDisk(newest) && (isCurrent || isGenerationDropped(this.#deps.ring.view));
  }

  /** What the record must state, and whether this member has news for it. */
  newest(epochMs: number, isFounder: boolean): { newest: Newest | undefined; isNew: boolean } {
    const { id, epoch_ms: diskEpochMs, ring_generation: named = 1 } = this.#named ?? {};
    const reached = quorumGeneration(this.#deps.ring.view, epochMs);
    const kept = Math.min(named, this.#generationFor(epochMs));
    const last = newestOf(this.entries);
    const newest = this.#unknown ?? (last && { ...last, ring_generation: Math.max(reached, kept) });
    const isRaised =
      !isFounder && !this.#unknown && named < this.#raised && this.#raised <= reached;
    return { newest, isNew: isRaised || newest?.id !== id || newest?.epoch_ms !== diskEpochMs };
  }

  #hasDisk({ id, first_data_ms: firstDataAtMs, epoch_ms: epochMs }: Newest): boolean {
    // Once its tombstone has expired, a disk returns with nothing but its epoch.
    if (this.entries.some((one) => diskEpochOf(one) === epochMs)) return true;
    const entry = this.#deps.ring.descriptor?.get(id) ?? this.entries.find((one) => one.id === id);
    return (entry?.firstDataAtMs || Infinity) <= firstDataAtMs;
  }

  noteWritten(epochMs: number, newest: Newest | undefined): void {
    this.#named = newest;
    if (this.isOutdated) this.#checked.delete(epochMs);
    else this.#checked.add(epochMs);
  }
}
