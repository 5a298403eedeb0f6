/** Reads and changes rule groups on a ruler, for its own HTTP routes and those of other processes. */
import { OpError } from "../../base/errors.ts";
import type { DeletedTenants } from "../../blocks/deleted-tenants.ts";
import type { LimitsSource } from "../../model/limits.ts";
import { parseOptions } from "../../query/planning.ts";
import type {
  ConfigRequest,
  ConfigResponse,
  RuleConfigService,
  RuleScope,
} from "../../rpc/ruler.ts";
import type { RuleParser } from "../rules/parse-thread.ts";
import { printNamespaces, printRuleGroup, printTenantNamespaces } from "../rules/print.ts";
import type { RuleNamespace } from "../rules/types.ts";
import type { RuleSource, RuleWriter, StoredGroup, TenantRules } from "../store/source.ts";
import { type AdmissionOptions, checkLimits, checkSources } from "./admission.ts";
import { dotNameProblem } from "./config-protocol.ts";

export interface ConfigApiOptions extends AdmissionOptions {
  readonly enableApi: boolean;
}

export interface ConfigApiDependencies {
  readonly source: RuleSource;
  readonly parser: Pick<RuleParser, "group">;
  readonly limits: LimitsSource;
  readonly deletedTenants: Pick<DeletedTenants, "isDeleting" | "isHidden" | "refresh">;
  /** Throws if other rulers might not see a change. */
  readonly beforeChange?: () => Promise<void>;
  /** Tells the rulers. Never rejects. */
  readonly onChange: (tenant: string, changed: RuleScope | undefined) => Promise<void>;
}

const READ_ONLY = "rules are read from files (-ruler-storage.backend=local); change them there";
const NEVER_ABORTED = new AbortController().signal;

export class ConfigApi implements RuleConfigService {
  readonly #options: ConfigApiOptions;
  readonly #deps: ConfigApiDependencies;
  /** A tenant's changes run one at a time, so that they cannot pass a limit together. */
  readonly #changes = new Map<string, Promise<unknown>>();

  constructor(options: ConfigApiOptions, deps: ConfigApiDependencies) {
    this.#options = options;
    this.#deps = deps;
  }

  async config(tenant: string, request: ConfigRequest): Promise<ConfigResponse> {
    if (!this.#options.enableApi) {
      throw new OpError("ruler-unavailable", "the ruler runs with -ruler.enable-api=false");
    }
    if (request.action === "get") return await this.#get(tenant, request);
    return await (request.action.endsWith("put")
      ? this.#put(tenant, request)
      : this.#remove(tenant, request));
  }

  async #get(tenant: string, { namespace, group }: ConfigRequest): Promise<ConfigResponse> {
    const { source, deletedTenants } = this.#deps;
    const scope = namespace === undefined ? undefined : { namespace, name: group };
    const rules: TenantRules = (await deletedTenants.isHidden(tenant))
      ? { groups: [], problems: [] }
      : await source.load(tenant, NEVER_ABORTED, scope);
    const { groups } = rules;
    const found = groups.find(({ name }) => name === group);
    if (found === undefined) this.#checkComplete(rules);
    if (found === undefined && group !== undefined) {
      // Grafana asks for a missing group, and offers to edit rules unless it gets a 400.
      if (this.#deps.source.writer === undefined)
        throw new OpError("rules-read-only", `no such group; ${READ_ONLY}`);
      throw new OpError("rule-group-not-found", "group does not exist");
    }
    const guarded = this.#deps.limits
      .forTenant(tenant)
      .rulerProtectedNamespaces.filter((name) => groups.some((one) => one.namespace === name));
    const yaml = found ? printRuleGroup(found.group) : printNamespaces(namespacesOf(groups));
    const owners = groups.flatMap(({ namespace, name, owner }) =>
      owner === undefined ? [] : { namespace, group: name, owner },
    );
    return { yaml, owners, protectedNamespaces: guarded };
  }

  /**
   * A client that syncs would act on a list with a group missing. Nobody syncs to rule files, and a
   * bad one must not hide the others.
   */
  #checkComplete({ problems: [problem] }: TenantRules): void {
    if (this.#deps.source.writer === undefined) return;
    if (problem !== undefined) throw new OpError("rules-unreadable", problem.message);
  }

  async #all(): Promise<ReadonlyMap<string, TenantRules>> {
    const { source, deletedTenants } = this.#deps;
    const all = new Map(source.lastPoll ?? (await source.loadAll(NEVER_ABORTED)));
    for (const tenant of all.keys()) if (await deletedTenants.isHidden(tenant)) all.delete(tenant);
    return all;
  }

  async tenants(): Promise<string[]> {
    return [...(await this.#all()).keys()].sort();
  }

  async listAll(): Promise<string> {
    const entries = Array.from(await this.#all(), ([tenant, rules]) => {
      this.#checkComplete(rules);
      return printTenantNamespaces(tenant, namespacesOf(rules.groups));
    });
    return entries.join("") || "{}\n";
  }

  async #put(tenant: string, request: ConfigRequest): Promise<ConfigResponse> {
    const { parser, deletedTenants } = this.#deps;
    const { action, caller, body, owner, added } = request;
    const namespace = this.#namespaceToChange(tenant, request);
    const limits = this.#deps.limits.forTenant(tenant);
    const parsed = await parser.group(body, {
      nameValidationScheme: limits.nameValidationScheme,
      parseOptions: parseOptions(limits),
    });
    if (!parsed.ok) throw new OpError("rule-group-invalid", parsed.problems.join("\n"));
    const group = parsed.value;
    const problem = dotNameProblem(namespace, group);
    if (problem !== undefined) throw new OpError("rule-group-invalid", problem);
    checkSources(group, caller, this.#options);
    const admit = async (writer: RuleWriter): Promise<void> => {
      // Another member may just have deleted the tenant, and rulers would discard the group.
      await deletedTenants.refresh();
      if (await deletedTenants.isDeleting(tenant)) {
        throw new OpError(
          "tenant-deleted",
          `tenant ${tenant} is being deleted and accepts no rules`,
        );
      }
      await checkLimits(namespace, group, () => writer.names(tenant), limits, added);
    };
    if (action === "try-put") {
      const writer = await this.#writer();
      await admit(writer);
      writer.check(tenant, namespace, group);
    } else {
      await this.#change(tenant, { namespace, name: group.name }, async (writer) => {
        await admit(writer);
        await writer.put(tenant, namespace, group, owner);
      });
    }
    return { warnings: parsed.warnings };
  }

  async #remove(tenant: string, request: ConfigRequest): Promise<ConfigResponse> {
    const { group } = request;
    const namespace = this.#namespaceToChange(tenant, request);
    if (request.action === "try-remove") return await this.#writer().then(() => ({}));
    const remove = (writer: RuleWriter): Promise<number> => writer.remove(tenant, namespace, group);
    const isHidden = await this.#deps.deletedTenants.isHidden(tenant);
    if (!isHidden && (await this.#change(tenant, { namespace, name: group }, remove)) > 0)
      return {};
    const what = group === undefined ? "group namespace" : "group";
    throw new OpError("rule-group-not-found", `${what} does not exist`);
  }

  async removeTenant(tenant: string): Promise<void> {
    await this.#change(tenant, undefined, (writer) => writer.remove(tenant));
  }

  #namespaceToChange(tenant: string, { namespace = "", overrides }: ConfigRequest): string {
    if (namespace === "")
      throw new OpError("rule-group-invalid", "the namespace must not be empty");
    const isProtected = this.#deps.limits
      .forTenant(tenant)
      .rulerProtectedNamespaces.includes(namespace);
    if (!isProtected || overrides.includes(namespace)) return namespace;
    const text = `namespace ${JSON.stringify(namespace)} is protected; to change it, name it in the header X-Mimir-Ruler-Override-Namespace-Protection`;
    throw new OpError("namespace-protected", text);
  }

  /** Rejects if no change can be made now. */
  async #writer(): Promise<RuleWriter> {
    const { writer } = this.#deps.source;
    if (writer === undefined) throw new OpError("rules-read-only", READ_ONLY);
    await this.#deps.beforeChange?.();
    return writer;
  }

  async #change<Result>(
    tenant: string,
    scope: RuleScope | undefined,
    run: (writer: RuleWriter) => Promise<Result>,
  ): Promise<Result> {
    const next = async (): Promise<Result> => await run(await this.#writer());
    const change = (this.#changes.get(tenant) ?? Promise.resolve()).then(next, next);
    this.#changes.set(tenant, change);
    try {
      const result = await change;
      await this.#deps.onChange(tenant, scope);
      return result;
    } finally {
      if (this.#changes.get(tenant) === change) this.#changes.delete(tenant);
    }
  }
}

function namespacesOf(groups: readonly StoredGroup[]): RuleNamespace[] {
  return Array.from(
    Map.groupBy(groups, ({ namespace }) => namespace),
    ([name, stored]) => ({ name, groups: stored.map(({ group }) => group) }),
  );
}
