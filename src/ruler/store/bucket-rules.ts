/** Rule groups in a bucket, in Mimir's layout (docs/internals/formats/ruler.md). */
import type { Clock } from "../../base/clock.ts";
import { errorMessage, OpError } from "../../base/errors.ts";
import { mapConcurrently } from "../../base/map-concurrently.ts";
import { ProcessMemory } from "../../base/process-memory.ts";
import { compareText } from "../../base/text-order.ts";
import { RULES_FOLDER } from "../../blocks/rule-folder.ts";
import { parseTenant } from "../../http/tenancy.ts";
import type { Bucket } from "../../objstore/bucket.ts";
import type { RuleScope } from "../../rpc/ruler.ts";
import { Claim, FEWER_GROUPS, GROUP_BYTES, groupBytes, hasRoom } from "../memory.ts";
import type { RuleGroup } from "../rules/types.ts";
import { decodedBytes, decodeGroup, encodeGroup } from "./group-message.ts";
import {
  type GroupName,
  isInScope,
  type RuleProblem,
  type RuleSource,
  type RuleWriter,
  type StoredGroup,
  type TenantRules,
} from "./source.ts";

interface Listed extends GroupName {
  readonly key: string;
  readonly sizeBytes: number;
  readonly modifiedMs: number;
}

interface Entry extends Listed {
  readonly bytes: Uint8Array | undefined;
  readonly stored: StoredGroup | undefined;
  /** What `stored` takes. */
  readonly memoryBytes: number;
  readonly problem?: RuleProblem;
  /** Reads in a row that have timed out. */
  readonly timeouts?: number;
  /** False: it must be read again even if its size and time are the same. */
  readonly isSettled: boolean;
}

/** What was last read of a tenant's groups, by key. */
interface Known {
  readonly entries: Map<string, Entry>;
  readonly claim: Claim;
}

const GROUP_BYTES_MAX = 16 << 20;
/** The groups of all tenants wait for the slowest object. */
const READ_TIMEOUT_MS = 10_000;
const CONCURRENCY = 16;
/** Modification times are coarse, so two versions written within this time may look alike. */
const SETTLE_MS = 10_000;
const NEVER_ABORTED = new AbortController().signal;

export class BucketRules implements RuleSource, RuleWriter {
  readonly writer: RuleWriter = this;
  readonly #bucket: Bucket;
  readonly #clock: Clock;
  readonly #nameBytesMax: number;
  readonly #memory: ProcessMemory;
  readonly #tenants = new Map<string, Known>();

  /** `nameBytesMax`: the longest name of a namespace or group whose key the bucket takes. */
  constructor(
    bucket: Bucket,
    clock: Clock,
    nameBytesMax: number,
    memory: ProcessMemory = new ProcessMemory(),
  ) {
    this.#bucket = bucket;
    this.#clock = clock;
    this.#nameBytesMax = nameBytesMax;
    this.#memory = memory;
  }

  async loadAll(signal: AbortSignal): Promise<ReadonlyMap<string, TenantRules>> {
    const listed = Map.groupBy(await this.#list(RULES_FOLDER, signal), ({ tenant }) => tenant);
    for (const tenant of this.#tenants.keys()) if (!listed.has(tenant)) this.#forget(tenant);
    // If memory runs out, the tenants with the most groups lack some.
    const smallFirst = [...listed].sort(([, left], [, right]) => left.length - right.length);
    return new Map(
      await mapConcurrently(smallFirst, 4, async ([tenant, objects]) => {
        return [tenant, await this.#read(tenant, objects, signal)] as const;
      }),
    );
  }

  async load(tenant: string, signal: AbortSignal, scope?: RuleScope): Promise<TenantRules> {
    return await this.#read(tenant, await this.#find(tenant, scope, signal), signal, scope);
  }

  names(tenant: string): Promise<readonly GroupName[]> {
    return this.#list(keyOf(tenant));
  }

  /** Those that have groups. */
  async tenants(signal: AbortSignal): Promise<string[]> {
    return [...new Set((await this.#list(RULES_FOLDER, signal)).map(({ tenant }) => tenant))];
  }

  check(tenant: string, namespace: string, group: RuleGroup): void {
    if (!this.#fits(namespace) || !this.#fits(group.name)) {
      const text = `the name of a namespace or group may have at most ${this.#nameBytesMax} bytes in this rule storage`;
      throw new OpError("rule-group-invalid", text);
    }
    const key = keyOf(tenant, namespace, group.name);
    const before = this.#tenants.get(tenant)?.entries.get(key)?.memoryBytes ?? 0;
    const addedBytes = groupBytes(group) - before;
    if (addedBytes > 0 && !hasRoom(this.#memory, "rule-groups", tenant, addedBytes)) {
      const what = `a group of ${group.rules.length} rules`;
      const { message } = this.#memory.refusal(tenant, what, FEWER_GROUPS);
      throw new OpError("rule-group-invalid", message);
    }
  }

  async put(tenant: string, namespace: string, group: RuleGroup, owner?: string): Promise<void> {
    this.check(tenant, namespace, group);
    const key = keyOf(tenant, namespace, group.name);
    const createdAtMs = await this.#createdAtMs(tenant, key);
    await this.#bucket.put(key, encodeGroup(tenant, namespace, group, createdAtMs, owner));
    // Its size and time may look unchanged if the bucket's clock is off.
    const entries = this.#tenants.get(tenant)?.entries;
    const known = entries?.get(key);
    if (known !== undefined) entries?.set(key, { ...known, isSettled: false });
  }

  /** That of the stored group, or else the present. Rejects if storage fails: a guess would reset the group's alerts. */
  async #createdAtMs(tenant: string, key: string): Promise<number | undefined> {
    let bytes: Uint8Array | undefined;
    try {
      bytes = await this.#get(key, NEVER_ABORTED, new AbortController());
      return bytes ? decodeAt(key, bytes).createdAtMs : Math.floor(this.#clock.nowMs());
    } catch (error) {
      const isTooLarge = error instanceof OpError && error.code === "object-too-large";
      if (bytes === undefined && !isTooLarge) throw error;
      // Rulers still run the last good version of an invalid object.
      return this.#tenants.get(tenant)?.entries.get(key)?.stored?.createdAtMs;
    }
  }

  async remove(tenant: string, namespace?: string, name?: string): Promise<number> {
    const doomed = await this.#find(
      tenant,
      namespace === undefined ? undefined : { namespace, name },
    );
    await mapConcurrently(doomed, CONCURRENCY, ({ key }) => this.#bucket.delete(key));
    return doomed.length;
  }

  #fits(name: string): boolean {
    return Buffer.byteLength(name) <= this.#nameBytesMax;
  }

  /** One group is found without a listing, which would make storing many of them quadratic. */
  async #find(
    tenant: string,
    scope: RuleScope | undefined,
    signal?: AbortSignal,
  ): Promise<Listed[]> {
    const { namespace, name } = scope ?? {};
    // The bucket may refuse the key of a longer name, which another program may yet have stored.
    const isAddressable = namespace !== undefined && this.#fits(namespace);
    if (!isAddressable || !name || !this.#fits(name)) {
      const listed = await this.#list(keyOf(tenant, isAddressable ? namespace : undefined), signal);
      return listed.filter((object) => isInScope(object, scope));
    }
    const key = keyOf(tenant, namespace, name);
    const found = await this.#bucket.attributes(key, signal);
    if (found === undefined) return [];
    const { sizeBytes, modifiedMs } = found;
    return [{ tenant, namespace, name, key, sizeBytes, modifiedMs }];
  }

  /** Objects whose key is not that of a group are someone else's. */
  async #list(prefix: string, signal?: AbortSignal): Promise<Listed[]> {
    const listed: Listed[] = [];
    for await (const { key, attributes } of this.#bucket.list(prefix, signal && { signal })) {
      const [, tenant = "", ...encoded] = key.split("/");
      const [namespace = "", name = ""] = encoded.map((part) =>
        Buffer.from(part, "base64url").toString(),
      );
      const isGroup = namespace !== "" && name !== "" && key === keyOf(tenant, namespace, name);
      if (isGroup && attributes !== undefined && parseTenant(tenant).kind === "tenant") {
        listed.push({ tenant, namespace, name, key, ...attributes });
      }
    }
    return listed;
  }

  async #read(
    tenant: string,
    listed: readonly Listed[],
    signal: AbortSignal,
    scope?: RuleScope,
  ): Promise<TenantRules> {
    const before = this.#tenants.get(tenant)?.entries;
    // One for the tenant, so that timeouts do not add up.
    const late = new AbortController();
    const timeoutsOf = ({ key }: Listed): number => before?.get(key)?.timeouts ?? 0;
    const slowLast = listed.toSorted((left, right) => timeoutsOf(left) - timeoutsOf(right));
    const added = new Claim(this.#memory, "rule-groups", tenant);
    const entries = await mapConcurrently(slowLast, CONCURRENCY, (object) =>
      this.#readObject(object, before?.get(object.key), added, signal, late),
    ).finally(() => added.set(0));
    entries.sort((left, right) => compareText(left.key, right.key));
    this.#remember(tenant, entries, scope);
    return {
      groups: entries.flatMap(({ stored }) => stored ?? []),
      problems: entries.flatMap(({ problem }) => problem ?? []),
    };
  }

  /** Replaces what is known of the scope. */
  #remember(tenant: string, entries: readonly Entry[], scope: RuleScope | undefined): void {
    const known = this.#tenants.get(tenant) ?? {
      entries: new Map<string, Entry>(),
      claim: new Claim(this.#memory, "rule-groups", tenant),
    };
    let { bytes } = known.claim;
    const replaced =
      scope?.name === undefined
        ? known.entries.values()
        : [known.entries.get(keyOf(tenant, scope.namespace, scope.name))];
    for (const entry of replaced) {
      if (entry === undefined || !isInScope(entry, scope)) continue;
      known.entries.delete(entry.key);
      bytes -= entry.memoryBytes;
    }
    for (const entry of entries) {
      known.entries.set(entry.key, entry);
      bytes += entry.memoryBytes;
    }
    known.claim.set(bytes);
    this.#tenants.set(tenant, known);
    if (known.entries.size === 0) this.#forget(tenant);
  }

  #forget(tenant: string): void {
    this.#tenants.get(tenant)?.claim.set(0);
    this.#tenants.delete(tenant);
  }

  async #get(
    key: string,
    signal: AbortSignal,
    late: AbortController,
  ): Promise<Uint8Array | undefined> {
    if (late.signal.aborted)
      throw new OpError(
        "object-storage-unavailable",
        "another object of this tenant has timed out",
      );
    const timer = this.#clock.after(READ_TIMEOUT_MS, () => late.abort());
    try {
      return await this.#bucket.get(key, GROUP_BYTES_MAX, AbortSignal.any([signal, late.signal]));
    } catch (error) {
      if (!late.signal.aborted) throw error;
      throw new OpError(
        "object-storage-unavailable",
        `no response within ${READ_TIMEOUT_MS / 1000} s`,
      );
    } finally {
      timer.cancel();
    }
  }

  async #readObject(
    object: Listed,
    known: Entry | undefined,
    added: Claim,
    signal: AbortSignal,
    late: AbortController,
  ): Promise<Entry> {
    const { key, sizeBytes, modifiedMs } = object;
    const isSame = known?.sizeBytes === sizeBytes && known.modifiedMs === modifiedMs;
    if (isSame && known.isSettled) return known;
    const isSettled = Math.abs(this.#clock.nowMs() - modifiedMs) > SETTLE_MS;
    const isTried = !late.signal.aborted;
    const knownBytes = known?.memoryBytes ?? 0;
    let addedBytes = 0;
    const reserve = (bytes: number): void => {
      const moreBytes = Math.max(0, bytes - knownBytes) - addedBytes;
      if (!added.tryAdd(moreBytes, bytes)) throw added.refusal("the group", FEWER_GROUPS);
      addedBytes += moreBytes;
    };
    try {
      if (!isSame || known.stored === undefined)
        reserve(GROUP_BYTES + Math.min(sizeBytes, GROUP_BYTES_MAX));
      const bytes = await this.#get(key, signal, late);
      if (bytes === undefined)
        return { ...object, bytes, stored: undefined, memoryBytes: 0, isSettled: false };
      if (known?.bytes !== undefined && Buffer.compare(known.bytes, bytes) === 0)
        return { ...object, bytes, stored: known.stored, memoryBytes: knownBytes, isSettled };
      reserve(GROUP_BYTES + decodedBytes(bytes));
      const stored = decodeAt(key, bytes);
      const memoryBytes = groupBytes(stored.group);
      reserve(memoryBytes);
      return { ...object, bytes, stored, memoryBytes, isSettled };
    } catch (error) {
      added.tryAdd(-addedBytes);
      signal.throwIfAborted();
      const names = `group ${JSON.stringify(object.name)} of namespace ${JSON.stringify(object.namespace)}`;
      const message = `cannot read ${names} at ${key}: ${errorMessage(error)}`;
      const isTransient = error instanceof OpError && error.code === "object-storage-unavailable";
      const timeouts = (known?.timeouts ?? 0) + Number(isTried && late.signal.aborted);
      const problem = { namespace: object.namespace, name: object.name, message, isTransient };
      return {
        ...object,
        bytes: known?.bytes,
        stored: known?.stored,
        memoryBytes: knownBytes,
        problem,
        timeouts,
        isSettled: false,
      };
    }
  }
}

/** Throws unless the bytes are the group with this key. */
function decodeAt(key: string, bytes: Uint8Array): StoredGroup {
  const stored = decodeGroup(bytes);
  if (keyOf(stored.tenant, stored.namespace, stored.name) === key) return stored;
  throw new Error("its tenant, namespace or name differs from its key");
}

/** The key of a group, or the prefix of a namespace or tenant. */
function keyOf(tenant: string, namespace?: string, name?: string): string {
  const folder = `${RULES_FOLDER}${tenant}/`;
  if (namespace === undefined) return folder;
  return `${folder}${encode(namespace)}/${name === undefined ? "" : encode(name)}`;
}

/** URL-safe base64 with padding, which Node's "base64url" omits. */
function encode(name: string): string {
  return Buffer.from(name).toString("base64").replaceAll("+", "-").replaceAll("/", "_");
}
