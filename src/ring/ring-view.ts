/**
 * An immutable view of the ring: its members, their health, and the replicas of each key. A change makes a new one (ring.ts).
 * Replica sets are computed once per token range and cached, so a lookup is a few array reads.
 *
 * **Written** to the first RF instances of the walk that are ACTIVE, alive and not read-only. So an owner that is JOINING,
 * LEAVING, dead or read-only is replaced by the next one that can take its rows (spill-over), and the others stay.
 *
 * **Read** from every instance that may hold an acknowledged sample of the key, with at most one owner replaced. A read of all
 * but `tolerated` of them intersects every write quorum. Queries read the whole shard, a superset (replication/completeness.ts).
 */
import { must } from "../base/assert.ts";
import { compareText, type Instance, isMember } from "./instance.ts";
import { TokenTable } from "./token-table.ts";
import { Walk } from "./walk.ts";

export interface RingViewOptions {
  readonly replicationFactor: number;
  /** Replicas go to distinct zones. */
  readonly zoneAware: boolean;
}

/** Results that a new view can reuse. */
export interface KnownOfView {
  /** Made of the same members. */
  readonly table?: TokenTable;
  /** Those of the whole ring: a part of it spreads its replicas over them alike, even if it has no instance of some. */
  readonly zones?: readonly string[];
  /** Instances, members or not, of which acknowledged samples may be gone. */
  readonly losses?: readonly Loss[];
  readonly lastLossMs?: number;
  readonly ringMembers?: readonly Member[];
  readonly behindMs?: ReadonlyMap<string, number>;
}

/** A time in that instance's entry, corrected if its clock is behind: a gap must not end before its samples. 0 stays 0. */
export function localTimeMs(
  view: Pick<KnownOfView, "behindMs">,
  id: string,
  timeMs: number,
): number {
  return timeMs > 0 ? timeMs + (view.behindMs?.get(id) ?? 0) : timeMs;
}

/** What is known of an instance, member or not, that lost samples: see `lossAtMs`. */
export interface Loss extends Pick<Instance, "id" | "zone" | "lostDataAtMs" | "isExcluded"> {
  /** Only samples from before this are gone: the others were flushed to the bucket. Absent: all are gone. */
  readonly goneBeforeMs?: number;
  /** Replica repair has made up for it, and it is listed only because the bucket has samples of it. */
  readonly isRepaired?: boolean;
  /** Only the epoch is new: the last disk of its name was repaired, exemplars and metadata included. */
  readonly isRepairedWithExemplars?: true;
  readonly metadata?: Instance["metadata"];
}

/** An instance, and its health as this process sees it. */
export interface Member {
  /** As it was when the view was made: its heartbeat may be old, all else is current. */
  readonly instance: Instance;
  /** Its heartbeat is not older than the timeout. */
  readonly isAlive: boolean;
}

/** A hint for an operator who has started only one member of a cluster. */
export const START_MORE =
  "start more ingesters, or set -ingester.ring.replication-factor=1 if one copy is enough";

export interface WriteSet {
  /** Number of this set in its view, for grouping rows. */
  readonly index: number;
  /** In the order of ids: ranges whose walks find the same instances have one set. */
  readonly members: readonly Member[];
  /** How many must acknowledge. */
  readonly minSuccess: number;
  /** Enough replicas are available; otherwise `RingView.writeFault` has the error. */
  readonly isEnough: boolean;
}

export interface ReadSet {
  /** May hold acknowledged samples of the key, alive or not. */
  readonly holders: readonly Member[];
  /** Those of them that do not serve reads. */
  readonly missing: readonly Member[];
  /** Not more than this may be missing: of zones if `byZone`, else of holders. */
  readonly tolerated: number;
  readonly isEnough: boolean;
}

const UNKNOWN = -1;

export class RingView {
  readonly options: RingViewOptions;
  /** By id. Without tombstones. */
  readonly members: readonly Member[];
  /** Those of the whole ring, if this view is a part of it. */
  readonly ringMembers: readonly Member[];
  readonly table: TokenTable;
  /** Names, by number; a single one if zones do not matter. */
  readonly zones: readonly string[];
  /** Instances, members or tombstones, of which acknowledged samples may be gone (`lostDataAtMs`). */
  readonly losses: readonly Loss[];
  /**
   * Earlier samples may be in the bucket only. Repaired losses count too: an entry keeps only its latest, which may have replaced
   * a flush, and repair does not copy from the bucket.
   */
  readonly lastLossMs: number;
  /** The instances whose clocks are minutes behind ours or the ring's median, and by how much. */
  readonly behindMs: ReadonlyMap<string, number>;
  /** Each replica is in a zone of its own, so one zone may fail as a whole. */
  readonly spansZones: boolean;
  /** ⌊RF/2⌋ + 1 */
  readonly minSuccess: number;
  readonly #zoneOf: Uint16Array;
  readonly #writeWalk: Walk;
  #ownerWalk: Walk | undefined;
  /** Number of the write set of each range, or UNKNOWN. */
  readonly #writeSetOf: Int32Array;
  readonly #writeSets: WriteSet[] = [];
  readonly #writeSetNumbers = new Map<string, number>();

  constructor(members: Iterable<Member>, options: RingViewOptions, known: KnownOfView = {}) {
    this.options = options;
    this.members = [...members]
      .filter(({ instance }) => isMember(instance))
      .sort((left, right) => compareText(left.instance.id, right.instance.id));
    this.ringMembers = known.ringMembers ?? this.members;
    this.table = known.table ?? new TokenTable(this.members.map(({ instance }) => instance));
    this.minSuccess = Math.floor(options.replicationFactor / 2) + 1;
    this.zones = known.zones ?? this.#zonesOfMembers();
    this.losses = known.losses ?? [];
    this.lastLossMs = known.lastLossMs ?? 0;
    this.behindMs = known.behindMs ?? new Map();
    this.spansZones = options.zoneAware && this.zones.length >= options.replicationFactor;
    this.#zoneOf = Uint16Array.from(this.members, (member) =>
      Math.max(0, this.zones.indexOf(this.#zoneName(member))),
    );
    this.#writeWalk = this.#walk(takesWrites);
    this.#writeSetOf = new Int32Array(this.table.tokens.length).fill(UNKNOWN);
  }

  /** Number of the write set of a key, for `writeSetAt`. UNKNOWN sets are made on the way. */
  writeSetIndex(key: number): number {
    if (this.#writeSetOf.length === 0) return this.#intern([]);
    const range = this.table.rangeOf(key);
    const index = this.#writeSetOf[range] ?? UNKNOWN;
    return index === UNKNOWN ? this.#findWriteSet(range) : index;
  }

  writeSetAt(index: number): WriteSet {
    return must(this.#writeSets[index], "the number is one that this view gave");
  }

  writeSet(key: number): WriteSet {
    return this.writeSetAt(this.writeSetIndex(key));
  }

  /** The write set that all keys share if there are no more writable instances than replicas; otherwise undefined. */
  get onlyWriteSet(): WriteSet | undefined {
    return this.#writeWalk.findsAll ? this.writeSet(0) : undefined;
  }

  /** The error for a key that cannot be written to enough instances. */
  writeFault(key: number): string | undefined {
    const { isEnough, members } = this.writeSet(key);
    if (isEnough) return undefined;
    const across = this.spansZones ? " across different availability zones" : "";
    const unfit = this.owners(key).filter((member) => !takesWrites(member));
    const fault = `at least ${this.minSuccess} live replicas required${across}, could only find ${members.length}`;
    if (unfit.length > 0) return `${fault} - unhealthy instances: ${describeMembers(unfit)}`;
    return this.members.length < this.minSuccess ? `${fault} - ${START_MORE}` : fault;
  }

  /** The instances that own a key by their tokens, whatever their state. */
  owners(key: number): Member[] {
    if (this.table.tokens.length === 0) return [];
    return this.ownersOfRange(this.table.rangeOf(key));
  }

  ownersOfRange(range: number): Member[] {
    return this.#at(this.#owners(range));
  }

  readSet(key: number): ReadSet {
    if (this.table.tokens.length === 0) return this.#readSetOf([]);
    return this.readSetOfRange(this.table.rangeOf(key));
  }

  writeSetOfRange(range: number): WriteSet {
    const index = this.#writeSetOf[range] ?? UNKNOWN;
    return this.writeSetAt(index === UNKNOWN ? this.#findWriteSet(range) : index);
  }

  readSetOfRange(range: number): ReadSet {
    const owners = this.#owners(range);
    const holders = new Set(owners);
    const written = this.#writeWalk.from(range);
    for (const position of written) holders.add(position);
    for (const replaced of new Set([...owners, ...written])) {
      for (const position of this.#writeWalk.from(range, replaced)) holders.add(position);
    }
    return this.#readSetOf(this.#at([...holders]));
  }

  /** A view of some of the members, for a tenant that has only these. */
  subset(members: Iterable<Member>): RingView {
    const { zones, losses, lastLossMs, ringMembers, behindMs } = this;
    return new RingView(members, this.options, {
      zones,
      losses,
      lastLossMs,
      ringMembers,
      behindMs,
    });
  }

  /** How many units (zones or instances, see `spansZones`) these members are. */
  countUnits(members: readonly { readonly instance: Pick<Instance, "zone"> }[]): number {
    if (!this.spansZones) return members.length;
    return new Set(members.map(({ instance }) => instance.zone)).size;
  }

  #readSetOf(candidates: readonly Member[]): ReadSet {
    const holders = candidates.filter(({ instance }) => instance.hasData);
    const missing = holders.filter((member) => !servesReads(member));
    const tolerated = this.minSuccess - 1;
    return { holders, missing, tolerated, isEnough: this.countUnits(missing) <= tolerated };
  }

  #owners(range: number): number[] {
    this.#ownerWalk ??= this.#walk(() => true);
    return this.#ownerWalk.from(range);
  }

  #findWriteSet(range: number): number {
    const index = this.#intern(this.#writeWalk.from(range));
    this.#writeSetOf[range] = index;
    return index;
  }

  #intern(walked: readonly number[]): number {
    const positions = walked.toSorted((left, right) => left - right);
    const key = positions.join();
    const known = this.#writeSetNumbers.get(key);
    if (known !== undefined) return known;
    const index = this.#writeSets.length;
    this.#writeSets.push({
      index,
      members: this.#at(positions),
      minSuccess: this.minSuccess,
      isEnough: positions.length >= this.minSuccess,
    });
    this.#writeSetNumbers.set(key, index);
    return index;
  }

  #walk(qualifies: (member: Member) => boolean): Walk {
    return new Walk({
      table: this.table,
      zoneOf: this.#zoneOf,
      zoneCount: this.zones.length,
      replicationFactor: this.options.replicationFactor,
      qualifies: Uint8Array.from(this.members, (member) => (qualifies(member) ? 1 : 0)),
    });
  }

  /**
   * Includes members whose tokens have not arrived yet. Without their zone, both copies of a row could go to one zone, which a
   * querier that knows more zones may leave out.
   */
  #zonesOfMembers(): string[] {
    return [...new Set(this.members.map((member) => this.#zoneName(member)))].sort(compareText);
  }

  #zoneName({ instance }: Member): string {
    return this.options.zoneAware ? instance.zone : "";
  }

  #at(positions: readonly number[]): Member[] {
    return positions.map((position) => must(this.members[position], "positions are of members"));
  }
}

/** The instances that may hold samples. */
export function holdersOf(members: readonly Member[]): Instance[] {
  return members.map(({ instance }) => instance).filter(({ hasData }) => hasData);
}

export function takesWrites({ instance, isAlive }: Member): boolean {
  return isAlive && instance.state === "ACTIVE" && !instance.readOnly;
}

/** A LEAVING or JOINING instance serves reads while its entry says `serving`. */
export function servesReads({ instance, isAlive }: Member): boolean {
  return isAlive && instance.serving && instance.hasData;
}

/** "ingester-1 (10.0.0.1:9095, LEAVING), …" */
export function describeMembers(members: readonly Member[]): string {
  return members
    .map((member) => `${member.instance.id} (${member.instance.address}, ${shownState(member)})`)
    .join(", ");
}

/** The displayed state: a dead instance is UNHEALTHY, whatever it last published. */
export function shownState({ instance, isAlive }: Member): string {
  if (!isAlive) return "UNHEALTHY";
  return instance.readOnly && instance.state === "ACTIVE" ? "ACTIVE, read-only" : instance.state;
}
