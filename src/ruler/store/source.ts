/** Where rule groups come from. */
import { createHash } from "node:crypto";
import type { RuleScope } from "../../rpc/ruler.ts";
import type { RuleGroup } from "../rules/types.ts";

export interface GroupName {
  readonly tenant: string;
  readonly namespace: string;
  readonly name: string;
}

export interface StoredGroup extends GroupName {
  /** Names it among rulers and in stored state. An edit keeps it; a group that is created again gets another. */
  readonly id: string;
  /** When the API created it. The clock may be wrong, so its order is only a hint. Files and Mimir's objects have none. */
  readonly createdAtMs: number | undefined;
  /** The sync that stored it last, and may delete it (decision 0051). */
  readonly owner?: string;
  readonly group: RuleGroup;
}

export interface TenantRules {
  /** A group that has not changed since the last call is the same object. */
  readonly groups: readonly StoredGroup[];
  /** Objects or files that cannot be read now. `groups` has their last good version, if any. */
  readonly problems: readonly RuleProblem[];
}

export interface RuleProblem {
  readonly namespace: string;
  /** Of the group. Absent: the problem is with a file. */
  readonly name?: string;
  readonly message: string;
  /** Storage has failed, so the next read may succeed. */
  readonly isTransient?: boolean;
}

/** A listing that fails rejects: it is never taken for an empty one. */
export interface RuleSource {
  loadAll(signal: AbortSignal): Promise<ReadonlyMap<string, TenantRules>>;
  /** The next `loadAll` does not rely on modification times. */
  readFullyNext?(): void;
  load(tenant: string, signal: AbortSignal, scope?: RuleScope): Promise<TenantRules>;
  /** Of a source whose `loadAll` is a poll, which only the catalog may make. Undefined before the first. */
  readonly lastPoll?: ReadonlyMap<string, TenantRules> | undefined;
  /** Absent: the source is read-only. */
  readonly writer?: RuleWriter;
}

export interface RuleWriter {
  /** Lists the tenant's groups without reading them. */
  names(tenant: string): Promise<readonly GroupName[]>;
  /** Throws if `put` would refuse the group. */
  check(tenant: string, namespace: string, group: RuleGroup): void;
  /** Creates a group, or edits the one with its name. An edit without an owner removes the owner. */
  put(tenant: string, namespace: string, group: RuleGroup, owner?: string): Promise<void>;
  /** Deletes one group, a namespace or all of a tenant's groups. Returns how many there were. */
  remove(tenant: string, namespace?: string, name?: string): Promise<number>;
}

export function isInScope(
  { namespace, name }: Pick<RuleProblem, "namespace" | "name">,
  scope: RuleScope | undefined,
): boolean {
  if (scope === undefined) return true;
  return namespace === scope.namespace && (name === undefined || (scope.name ?? name) === name);
}

const HASH_LENGTH = 32;

/** Stored state is found by it, so it must never change. */
function groupId({ tenant, namespace, name }: GroupName, createdAtMs: number | undefined): string {
  const hash = createHash("sha256").update(JSON.stringify([namespace, name]));
  const nameId = `${tenant}/${hash.digest("hex").slice(0, HASH_LENGTH)}`;
  return createdAtMs === undefined ? nameId : `${nameId}-${createdAtMs}`;
}

/** The part of a group's id that depends on its name alone, as its owner and evaluation times do. */
export function nameIdOf(id: string): string {
  return id.slice(0, id.indexOf("/") + 1 + HASH_LENGTH);
}

export function storedGroup(
  tenant: string,
  namespace: string,
  group: RuleGroup,
  createdAtMs?: number,
): StoredGroup {
  const name = { tenant, namespace, name: group.name };
  return { ...name, id: groupId(name, createdAtMs), createdAtMs, group };
}
