/** Prometheus rule files at `<directory>/<tenant>/<namespace>`. */
import { errorMessage, OpError } from "../../base/errors.ts";
import type { FileSystem } from "../../base/file-system.ts";
import type { Logger } from "../../base/logger.ts";
import type { MountRecord } from "../../base/mount-record.ts";
import { MountWatch } from "../../base/mount-watch.ts";
import { ProcessMemory } from "../../base/process-memory.ts";
import { parseTenant } from "../../http/tenancy.ts";
import type { LimitsSource } from "../../model/limits.ts";
import { parseOptions } from "../../query/planning.ts";
import type { RuleScope } from "../../rpc/ruler.ts";
import { Claim, FEWER_GROUPS, groupBytes } from "../memory.ts";
import type { RuleParser } from "../rules/parse-thread.ts";
import { RULE_FILE_BYTES_MAX } from "../rules/yaml-tree.ts";
import {
  isInScope,
  type RuleSource,
  type StoredGroup,
  storedGroup,
  type TenantRules,
} from "./source.ts";

interface Content {
  readonly bytes: Uint8Array;
  /** From before the read. */
  readonly modifiedMs: number;
}

interface File {
  /** What the last poll saw; undefined: no file. */
  readonly seen: Content | undefined;
  /** The version of the limits with which `seen` was parsed; undefined: not yet. */
  readonly parsedWith: number | undefined;
  readonly groups: readonly StoredGroup[];
  /** What `groups` take. */
  readonly memoryBytes: number;
  readonly problem: string | undefined;
  /** Set if `seen` was refused for lack of memory: how much more it needs. */
  readonly wantedBytes?: number;
}

interface LocalRulesDependencies {
  readonly logger?: Logger;
  readonly record?: MountRecord;
  readonly memory?: ProcessMemory | undefined;
}

type Files = ReadonlyMap<string, File>;

/** Some tools give every file the same modification time, so all files are read now and then. */
const POLLS_PER_FULL_READ = 12;

/**
 * A change to a known file applies once two polls have seen the same, so that a file caught while it
 * is rewritten or replaced does not unload its groups and reset their alerts.
 */
export class LocalRules implements RuleSource {
  lastPoll: ReadonlyMap<string, TenantRules> | undefined;
  readonly #directory: string;
  readonly #files: FileSystem;
  readonly #limits: LimitsSource;
  readonly #parser: RuleParser;
  #tenants: ReadonlyMap<string, Files> = new Map();
  readonly #memory: ProcessMemory;
  readonly #claims = new Map<string, Claim>();
  #polls = 0;
  readonly #mount: MountWatch;
  readonly #tenantMounts = new Map<string, MountWatch>();
  readonly #logger: Logger | undefined;
  /** What the present poll has skipped, and the one before it. */
  #skipped = { now: new Set<string>(), before: new Set<string>() };

  constructor(
    directory: string,
    files: FileSystem,
    limits: LimitsSource,
    parser: RuleParser,
    { logger, record, memory = new ProcessMemory() }: LocalRulesDependencies = {},
  ) {
    this.#memory = memory;
    this.#mount = new MountWatch(files, directory, { record, isEdited: true });
    this.#logger = logger;
    this.#parser = parser;
    this.#directory = directory;
    this.#files = files;
    this.#limits = limits;
  }

  async loadAll(): Promise<ReadonlyMap<string, TenantRules>> {
    this.#polls++;
    const listed = (await this.#files.list(this.#directory)).filter(isVisible);
    await this.#mount.check();
    this.#skipped = { now: new Set(), before: this.#skipped.now };
    const names = listed.filter((name) => parseTenant(name).kind === "tenant");
    for (const name of new Set(listed).difference(new Set([...names, "lost+found"])))
      this.#skip(`${this.#directory}/${name}`, "its name is not a tenant ID");
    const tenants = new Map<string, Files>();
    for (const tenant of new Set([...names, ...this.#tenants.keys()])) {
      const claim = this.#claims.get(tenant) ?? new Claim(this.#memory, "rule-groups", tenant);
      this.#claims.set(tenant, claim);
      const files = await this.#poll(tenant, claim);
      claim.set(files.values().reduce((sum, { memoryBytes }) => sum + memoryBytes, 0));
      if (files.size > 0) tenants.set(tenant, files);
      else for (const byTenant of [this.#tenantMounts, this.#claims]) byTenant.delete(tenant);
    }
    this.#tenants = tenants;
    this.lastPoll = new Map([...tenants].map(([tenant, files]) => [tenant, rulesOf(files)]));
    return this.lastPoll;
  }

  readFullyNext(): void {
    this.#polls = POLLS_PER_FULL_READ - 1;
  }

  /** As of the last poll. */
  async load(tenant: string, _signal?: AbortSignal, scope?: RuleScope): Promise<TenantRules> {
    if (this.lastPoll === undefined)
      throw new OpError(
        "ruler-unavailable",
        "the rule files have not been listed yet; see the ruler's log",
      );
    const { groups, problems } = rulesOf(this.#tenants.get(tenant) ?? new Map());
    return {
      groups: groups.filter((one) => isInScope(one, scope)),
      problems: problems.filter((one) => isInScope(one, scope)),
    };
  }

  async #poll(tenant: string, claim: Claim): Promise<Files> {
    const before = new Map(this.#tenants.get(tenant));
    before.delete("");
    let names: string[];
    try {
      names = await this.#list(tenant);
    } catch (error) {
      return before.set("", { ...NO_FILE, problem: errorMessage(error) });
    }
    const files = new Map<string, File>();
    for (const name of new Set([...names, ...before.keys()])) {
      const file = await this.#pollFile(tenant, name, before.get(name), claim);
      if (file !== undefined) files.set(name, file);
    }
    return files;
  }

  async #list(tenant: string): Promise<string[]> {
    const path = `${this.#directory}/${tenant}`;
    try {
      const names = await this.#files.list(path);
      const mount = this.#tenantMounts.get(tenant) ?? new MountWatch(this.#files, path);
      this.#tenantMounts.set(tenant, mount);
      await mount.check();
      return names.filter(isVisible);
    } catch (error) {
      if (!isMissing(error)) throw error;
      if ((error as { code?: string }).code === "ENOENT") await this.#mustNotBeLink(path);
      if (!this.#tenants.has(tenant)) this.#skip(path, "it is not a directory");
      return [];
    }
  }

  /** For a path that leads nowhere. Its volume may come back. */
  async #mustNotBeLink(path: string): Promise<void> {
    const isLink = await this.#files.links?.isLink(path).catch(() => false);
    if (isLink) throw new Error(`the target of the symbolic link ${path} is missing`);
  }

  async #pollFile(
    tenant: string,
    name: string,
    known: File | undefined,
    claim: Claim,
  ): Promise<File | undefined> {
    const fileName = `${this.#directory}/${tenant}/${name}`;
    let seen: Content | undefined;
    try {
      const isTrusted = known?.parsedWith !== undefined && this.#polls % POLLS_PER_FULL_READ !== 0;
      seen = await this.#read(fileName, isTrusted ? known.seen : undefined);
    } catch (error) {
      const problem = `${fileName}: ${errorMessage(error)}`;
      return { ...(known ?? NO_FILE), parsedWith: undefined, problem };
    }
    if (known !== undefined && !areEqual(known.seen, seen)) {
      return { ...known, seen, parsedWith: undefined };
    }
    if (seen === undefined) {
      if (known === undefined) this.#skip(fileName, "it is not a file");
      return undefined;
    }
    const parsedWith = this.#limits.version;
    const last = { groups: known?.groups ?? [], memoryBytes: known?.memoryBytes ?? 0 };
    const mayFitNow =
      known?.wantedBytes !== undefined && known.wantedBytes <= this.#memory.roomFor(tenant);
    if (known?.parsedWith === parsedWith && !mayFitNow) return { ...known, seen };
    const limits = this.#limits.forTenant(tenant);
    const { nameValidationScheme } = limits;
    const options = { fileName, nameValidationScheme, parseOptions: parseOptions(limits) };
    const parsed = await this.#parser.file(seen.bytes, options);
    if (!parsed.ok) {
      return { seen, parsedWith, ...last, problem: parsed.problems.join("; ") };
    }
    const memoryBytes = parsed.value.reduce((sum, group) => sum + groupBytes(group), 0);
    const wantedBytes = memoryBytes - last.memoryBytes;
    if (!claim.tryAdd(wantedBytes, memoryBytes)) {
      const { message } = claim.refusal(`${parsed.value.length} rule groups`, FEWER_GROUPS);
      return { seen, parsedWith, ...last, wantedBytes, problem: `${fileName}: ${message}` };
    }
    const { warnings } = parsed;
    if (warnings.length > 0)
      this.#logger?.warn({ warnings }, "a rule file is loaded with warnings");
    const groups = parsed.value.map((group) => storedGroup(tenant, name, group));
    return { seen, parsedWith, groups, memoryBytes, problem: undefined };
  }

  #skip(path: string, reason: string): void {
    this.#skipped.now.add(path);
    if (this.#skipped.before.has(path)) return;
    this.#logger?.warn(
      { path, reason },
      "skipped: rule files must be at DIRECTORY/TENANT/NAMESPACE",
    );
  }

  async #read(path: string, cached: Content | undefined): Promise<Content | undefined> {
    try {
      const { isDirectory, sizeBytes, modifiedMs } = await this.#files.stat(path);
      if (isDirectory) return undefined;
      if (cached?.modifiedMs === modifiedMs && cached.bytes.length === sizeBytes) return cached;
      if (sizeBytes <= RULE_FILE_BYTES_MAX)
        return { bytes: await this.#files.readFile(path, RULE_FILE_BYTES_MAX), modifiedMs };
    } catch (error) {
      if (!isMissing(error)) throw error;
      await this.#mustNotBeLink(path);
      return undefined;
    }
    throw new Error(`the file is larger than ${RULE_FILE_BYTES_MAX} bytes`);
  }
}

const NO_FILE: File = {
  seen: undefined,
  parsedWith: undefined,
  groups: [],
  memoryBytes: 0,
  problem: undefined,
};

function rulesOf(files: Files): TenantRules {
  return {
    groups: [...files.values()].flatMap(({ groups }) => groups),
    problems: [...files].flatMap(([namespace, { problem: message }]) =>
      message === undefined ? [] : [{ namespace, message }],
    ),
  };
}

/** Not an editor's swap or backup file, nor the `..data` of a Kubernetes volume. */
function isVisible(name: string): boolean {
  return !name.startsWith(".") && !name.endsWith("~");
}

function isMissing(error: unknown): boolean {
  const { code } = error as { code?: string };
  return code === "ENOENT" || code === "ENOTDIR";
}

function areEqual(a: Content | undefined, b: Content | undefined): boolean {
  return a === b || (a !== undefined && b !== undefined && Buffer.compare(a.bytes, b.bytes) === 0);
}
