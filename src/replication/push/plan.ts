/**
 * Which replica gets which rows of a push.
 *
 * Rows with the same replica set form a group and have the same outcome, so quorum is counted by group (ring/quorum.ts). A replica gets
 * the rows of all groups that it is in, in one frame; replicas that are in the same groups get the same frame.
 */
import type { QuorumGroup } from "../../ring/quorum.ts";
import type { Member, RingView, WriteSet } from "../../ring/ring-view.ts";

export interface ReplicaPlan {
  readonly groups: readonly QuorumGroup[];
  readonly targets: readonly Target[];
  /** The quorum of the ring's replication factor. */
  readonly minSuccess: number;
}

export interface Target {
  readonly member: Member;
  /** Numbers of the groups whose rows it gets. */
  readonly groups: readonly number[];
  /** Row numbers, ascending; undefined: all rows. Targets with the same rows have the same array. */
  readonly rows: Uint32Array | undefined;
}

/** A key that too few instances can take: nothing is sent. The message is for the client. */
export interface ReplicaFault {
  readonly fault: string;
}

export function planReplicas(view: RingView, tokens: Uint32Array): ReplicaPlan | ReplicaFault {
  const only = view.onlyWriteSet;
  if (only?.isEnough === true) return planOneGroup(only, view);
  const sets = setsOf(view);
  const used: KnownSet[] = [];
  const setOfRow: KnownSet[] = [];
  const plan = ++sets.plans;
  for (let at = 0; at < tokens.length; at++) {
    const token = tokens[at] ?? 0;
    const index = view.writeSetIndex(token);
    const set = sets.known[index] ?? learn(sets, view.writeSetAt(index));
    if (set.plan !== plan) {
      if (!set.isEnough) return { fault: view.writeFault(token) ?? "empty ring" };
      set.plan = plan;
      set.rowCount = 0;
      used.push(set);
    }
    set.rowCount++;
    setOfRow.push(set);
  }
  return {
    groups: used.map(({ group }) => group),
    targets: targetsOf(used, setOfRow),
    minSuccess: view.minSuccess,
  };
}

/** Encodes a message once for all targets that get the same rows. */
export function memoizeByRows(
  encode: (rows: Target["rows"]) => Uint8Array,
): (rows: Target["rows"]) => Uint8Array {
  const messages = new Map<Target["rows"], Uint8Array>();
  return (rows) => {
    const message = messages.get(rows) ?? encode(rows);
    messages.set(rows, message);
    return message;
  };
}

/**
 * A push of a few hundred rows has nearly as many groups, so planning must not hash or allocate per group. These objects are kept
 * with the view, and their counters are valid for the plan whose number they carry.
 */
interface KnownSets {
  plans: number;
  /** By `WriteSet.index`. */
  readonly known: (KnownSet | undefined)[];
  readonly replicas: Map<Member, Replica>;
}

interface KnownSet {
  readonly group: QuorumGroup;
  readonly replicas: readonly Replica[];
  readonly isEnough: boolean;
  plan: number;
  rowCount: number;
}

interface Replica {
  readonly member: Member;
  plan: number;
  groups: number[];
  groupsHash: number;
  rowCount: number;
  /** Where its next row number goes. */
  next: number;
}

const SETS_OF_VIEW = new WeakMap<RingView, KnownSets>();

function setsOf(view: RingView): KnownSets {
  const sets = SETS_OF_VIEW.get(view) ?? { plans: 0, known: [], replicas: new Map() };
  if (sets.plans === 0) SETS_OF_VIEW.set(view, sets);
  return sets;
}

function learn(sets: KnownSets, { index, members, minSuccess, isEnough }: WriteSet): KnownSet {
  const replicas = members.map((member) => {
    const fresh = { member, plan: 0, groups: [], groupsHash: 0, rowCount: 0, next: 0 };
    const replica = sets.replicas.get(member) ?? fresh;
    sets.replicas.set(member, replica);
    return replica;
  });
  const group = { replicas: members.length, minSuccess };
  const set = { group, replicas, isEnough, plan: 0, rowCount: 0 };
  while (sets.known.length < index) sets.known.push(undefined);
  sets.known[index] = set;
  return set;
}

/** All rows have the same replicas: none need be looked up. */
function planOneGroup({ members, minSuccess }: WriteSet, view: RingView): ReplicaPlan {
  return {
    groups: [{ replicas: members.length, minSuccess }],
    targets: members.map((member) => ({ member, groups: [0], rows: undefined })),
    minSuccess: view.minSuccess,
  };
}

function targetsOf(used: readonly KnownSet[], setOfRow: readonly KnownSet[]): Target[] {
  const replicas = replicasOf(used);
  let total = 0;
  for (const replica of replicas) {
    replica.next = total;
    total += replica.rowCount;
  }
  const allRows = new Uint32Array(total);
  for (let at = 0; at < setOfRow.length; at++) {
    for (const replica of (setOfRow[at] as KnownSet).replicas) allRows[replica.next++] = at;
  }
  const byHash = new Map<number, Target>();
  return replicas.map(({ member, groups, groupsHash, rowCount, next }) => {
    if (groups.length === used.length) return { member, groups, rows: undefined };
    const same = byHash.get(groupsHash);
    if (same?.groups.length === groups.length && groups.every((g, at) => g === same.groups[at])) {
      return { member, groups, rows: same.rows };
    }
    const target = { member, groups, rows: allRows.subarray(next - rowCount, next) };
    byHash.set(groupsHash, target);
    return target;
  });
}

/** With their groups and numbers of rows in this plan. */
function replicasOf(used: readonly KnownSet[]): Replica[] {
  const found: Replica[] = [];
  for (let group = 0; group < used.length; group++) {
    const { replicas, plan, rowCount } = used[group] as KnownSet;
    for (const replica of replicas) {
      if (replica.plan !== plan) {
        replica.plan = plan;
        replica.groups = [];
        replica.groupsHash = 1;
        replica.rowCount = 0;
        found.push(replica);
      }
      replica.groups.push(group);
      replica.groupsHash = (Math.imul(replica.groupsHash, 0x01000193) + group) & 0x3fffffff;
      replica.rowCount += rowCount;
    }
  }
  return found;
}
