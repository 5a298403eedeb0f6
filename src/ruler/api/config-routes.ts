/** Mimir's API for reading and changing rule groups. */
import type { FastifyInstance, FastifyReply, FastifyRequest, onRequestHookHandler } from "fastify";
import { OpError } from "../../base/errors.ts";
import type { DeletedTenants } from "../../blocks/deleted-tenants.ts";
import type { Access } from "../../http/access.ts";
import type { ErrorFormat } from "../../http/server.ts";
import type { LimitsSource } from "../../model/limits.ts";
import { parseOptions } from "../../query/planning.ts";
import { parseRuleGroup } from "../rules/parse.ts";
import { printNamespaces, printRuleGroup, printTenantNamespaces } from "../rules/print.ts";
import type { RuleNamespace } from "../rules/types.ts";
import type { RuleSource, RuleWriter, StoredGroup, TenantRules } from "../store/source.ts";
import { type AdmissionOptions, checkLimits, checkSources } from "./admission.ts";

export interface ConfigRoutesOptions extends AdmissionOptions {
  readonly prometheusPrefix: string;
  readonly enableApi: boolean;
}

export interface ConfigRoutesDependencies {
  readonly source: RuleSource;
  readonly limits: LimitsSource;
  readonly deletedTenants: Pick<DeletedTenants, "isDeleting">;
  /** Tells the rulers. Never rejects. */
  readonly onChange: (tenant: string) => Promise<void>;
  /** The readiness check. */
  readonly gate: onRequestHookHandler;
}

interface Names {
  readonly namespace?: string;
  readonly group?: string;
}

/** Parsing takes the main thread about a millisecond per kilobyte. */
const BODY_BYTES_MAX = 1 << 20;
const OVERRIDE_HEADER = "x-mimir-ruler-override-namespace-protection";
const ACCEPTED = { status: "success", data: null, errorType: "", error: "" };
const NEVER_ABORTED = new AbortController().signal;

/** Grafana and mimirtool show these bodies as they are. */
const asText: ErrorFormat = ({ status, message }) => ({
  status,
  type: "text/plain; charset=utf-8",
  body: Buffer.from(`${message}\n`),
});

export function registerConfigRoutes(
  app: FastifyInstance,
  options: ConfigRoutesOptions,
  deps: ConfigRoutesDependencies,
): void {
  const api = new ConfigApi(options, deps);
  const route = (access: Access) => ({
    config: { access, errorFormat: asText },
    onRequest: access === "operator" ? [deps.gate] : [deps.gate, app.requireTenant],
  });
  const change = { ...route("rules"), bodyLimit: BODY_BYTES_MAX };
  app.get("/ruler/rule_groups", route("operator"), (_request, reply) => api.listAll(reply));
  app.post("/ruler/delete_tenant_config", route("admin"), (request, reply) =>
    api.removeTenant(request, reply),
  );
  if (!options.enableApi) return;
  const root = `${options.prometheusPrefix}/config/v1/rules`;
  const namespace = `${root}/:namespace`;
  const group = `${namespace}/:group`;
  for (const url of [root, namespace, group]) {
    app.get(url, route("rules-read"), (request, reply) => api.get(request, reply));
  }
  app.post(namespace, change, (request, reply) => api.put(request, reply));
  for (const url of [namespace, group]) {
    app.delete(url, { ...change, config: { ...change.config } }, (request, reply) =>
      api.remove(request, reply),
    );
  }
}

class ConfigApi {
  readonly #options: ConfigRoutesOptions;
  readonly #deps: ConfigRoutesDependencies;
  /** A tenant's changes run one at a time, so that they cannot pass a limit together. */
  readonly #changes = new Map<string, Promise<unknown>>();

  constructor(options: ConfigRoutesOptions, deps: ConfigRoutesDependencies) {
    this.#options = options;
    this.#deps = deps;
  }

  async get({ tenant, params }: FastifyRequest, reply: FastifyReply): Promise<FastifyReply> {
    const { namespace, group } = params as Names;
    const rules = await this.#deps.source.load(tenant, NEVER_ABORTED);
    const groups = rules.groups.filter((one) => (namespace ?? one.namespace) === one.namespace);
    const found = groups.find(({ name }) => name === group);
    if (found === undefined) this.#checkComplete(rules, namespace);
    if (found === undefined && group !== undefined) {
      throw new OpError("rule-group-not-found", "group does not exist");
    }
    const guarded = this.#deps.limits
      .forTenant(tenant)
      .rulerProtectedNamespaces.filter((name) => groups.some((one) => one.namespace === name));
    if (guarded.length > 0) {
      const names = guarded.map((name) => name.replaceAll(/[^ -~]+/g, encodeURIComponent));
      void reply.header("x-mimir-ruler-protected-namespaces", names.join(","));
    }
    return sendYaml(
      reply,
      found ? printRuleGroup(found.group) : printNamespaces(namespacesOf(groups)),
    );
  }

  /**
   * A client that syncs would act on a list with a group missing. Nobody syncs to rule files, and a
   * bad one must not hide the others.
   */
  #checkComplete({ problems }: TenantRules, namespace: string | undefined): void {
    if (this.#deps.source.writer === undefined) return;
    const problem = problems.find((one) => (namespace ?? one.namespace) === one.namespace);
    if (problem !== undefined) throw new OpError("rules-unreadable", problem.message);
  }

  async listAll(reply: FastifyReply): Promise<FastifyReply> {
    const entries = Array.from(
      await this.#deps.source.loadAll(NEVER_ABORTED),
      ([tenant, rules]) => {
        this.#checkComplete(rules, undefined);
        return printTenantNamespaces(tenant, namespacesOf(rules.groups));
      },
    );
    return sendYaml(reply, entries.join("") || "{}\n");
  }

  async put(request: FastifyRequest, reply: FastifyReply): Promise<FastifyReply> {
    const { source, deletedTenants } = this.#deps;
    const { tenant, caller, body } = request;
    const namespace = this.#namespaceToChange(request);
    const limits = this.#deps.limits.forTenant(tenant);
    const parsed = parseRuleGroup(Buffer.isBuffer(body) ? body : "", {
      nameValidationScheme: limits.nameValidationScheme,
      parseOptions: parseOptions(limits),
    });
    if (!parsed.ok) throw new OpError("rule-group-invalid", parsed.problems.join("\n"));
    const group = parsed.value;
    // Clients resolve these in a URL, so deleting the group could delete its namespace.
    if ([namespace, group.name].some((name) => name === "." || name === "..")) {
      const text = 'the name of a namespace or group must not be "." or ".."';
      throw new OpError("rule-group-invalid", text);
    }
    checkSources(group, caller, this.#options);
    await this.#change(tenant, async (writer) => {
      if (await deletedTenants.isDeleting(tenant)) {
        throw new OpError(
          "tenant-deleted",
          `tenant ${tenant} is being deleted and accepts no rules`,
        );
      }
      checkLimits(namespace, group, (await source.load(tenant, NEVER_ABORTED)).groups, limits);
      await writer.put(tenant, namespace, group);
    });
    const { warnings } = parsed;
    return reply.code(202).send(warnings.length === 0 ? ACCEPTED : { ...ACCEPTED, warnings });
  }

  async remove(request: FastifyRequest, reply: FastifyReply): Promise<FastifyReply> {
    const { tenant } = request;
    const { group } = request.params as Names;
    const namespace = this.#namespaceToChange(request);
    if ((await this.#change(tenant, (writer) => writer.remove(tenant, namespace, group))) > 0) {
      return reply.code(202).send(ACCEPTED);
    }
    const what = group === undefined ? "group namespace" : "group";
    throw new OpError("rule-group-not-found", `${what} does not exist`);
  }

  async removeTenant({ tenant }: FastifyRequest, reply: FastifyReply): Promise<FastifyReply> {
    await this.#change(tenant, (writer) => writer.remove(tenant));
    return reply.code(200).send();
  }

  #namespaceToChange({ tenant, params, headers }: FastifyRequest): string {
    const { namespace = "" } = params as Names;
    if (namespace === "")
      throw new OpError("rule-group-invalid", "the namespace must not be empty");
    const isProtected = this.#deps.limits
      .forTenant(tenant)
      .rulerProtectedNamespaces.includes(namespace);
    const overridden = String(headers[OVERRIDE_HEADER] ?? "").split(",");
    if (!isProtected || overridden.some((name) => name.trim() === namespace)) return namespace;
    const text = `namespace ${JSON.stringify(namespace)} is protected; to change it, name it in the header X-Mimir-Ruler-Override-Namespace-Protection`;
    throw new OpError("namespace-protected", text);
  }

  async #change<Result>(
    tenant: string,
    run: (writer: RuleWriter) => Promise<Result>,
  ): Promise<Result> {
    const { writer } = this.#deps.source;
    if (writer === undefined) {
      const text = "rules are read from files (-ruler-storage.backend=local); change them there";
      throw new OpError("rules-read-only", text);
    }
    const next = (): Promise<Result> => run(writer);
    const change = (this.#changes.get(tenant) ?? Promise.resolve()).then(next, next);
    this.#changes.set(tenant, change);
    try {
      const result = await change;
      await this.#deps.onChange(tenant);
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

function sendYaml(reply: FastifyReply, text: string): FastifyReply {
  return reply.type("application/yaml").header("x-content-type-options", "nosniff").send(text);
}
