/** All rulers as one, for any process that serves the API. */
import { errorMessage, OpError } from "../base/errors.ts";
import type {
  Alertmanagers,
  GroupStatus,
  RuleFilter,
  RuleGroups,
  RulesService,
} from "../query/rules-service.ts";
import type { RulerClient, RuleScope, StatusResponse } from "../rpc/ruler.ts";
import { ranked } from "./ruler-ring.ts";
import { nameIdOf } from "./store/source.ts";

export interface AllRulersDependencies {
  /** The live rulers by id, that of this process first. */
  readonly clients: () => ReadonlyMap<string, RulerClient>;
  /** False: the cluster has no ruler, so there are no rules. */
  readonly hasRulers: () => boolean;
}

export class AllRulers implements RulesService {
  readonly #deps: AllRulersDependencies;

  constructor(deps: AllRulersDependencies) {
    this.#deps = deps;
  }

  get exist(): boolean {
    return this.#deps.clients().size > 0 || this.#deps.hasRulers();
  }

  async alertmanagers(tenant: string): Promise<Alertmanagers> {
    if (!this.exist) return { urls: [], warnings: [] };
    return await askOne(this.#deps.clients(), tenant, (client) => client.alertmanagers(tenant));
  }

  /** Groups that no ruler reports are filled in from storage, with a warning. */
  async groups(tenant: string, filter: RuleFilter, signal: AbortSignal): Promise<RuleGroups> {
    if (!this.exist) return { groups: [], warnings: [] };
    const clients = [...this.#deps.clients()];
    const failures: string[] = [];
    const responses: { readonly client: RulerClient; readonly response: StatusResponse }[] = [];
    const results = await Promise.allSettled(
      clients.map(([, client]) => client.status(tenant, { filter }, signal)),
    );
    for (const [at, [id, client]] of clients.entries()) {
      const result = results[at];
      if (result?.status === "fulfilled") responses.push({ client, response: result.value });
      else failures.push(`${id}: ${errorMessage(result?.reason)}`);
    }
    const [first] = responses;
    if (first === undefined) {
      const text = failures.length === 0 ? "no ruler is alive" : failures.join("; ");
      throw new OpError("ruler-unavailable", `the state of rules is not available: ${text}`);
    }
    // By name: a ruler may have missed that a group was created again.
    const found = new Map<string, GroupStatus>();
    for (const { id, status } of responses.flatMap(({ response }) => response.groups)) {
      // During a hand-over two rulers may report a group.
      const other = found.get(nameIdOf(id));
      if (status.lastEvaluation >= (other?.lastEvaluation ?? "")) found.set(nameIdOf(id), status);
    }
    const warnings = [...first.response.problems];
    if (new Set(responses.map(({ response }) => response.ids.toSorted().join())).size > 1) {
      warnings.push(
        "rulers see different rule groups; if this lasts, they do not share ruler_storage",
      );
    }
    const known = first.response.ids.filter((id) => found.has(nameIdOf(id)));
    if (known.length < first.response.ids.length) {
      const rest = await first.client.status(tenant, { filter, known }, signal);
      for (const { id, status } of rest.groups) found.set(nameIdOf(id), status);
      for (const problem of new Set(rest.problems).difference(new Set(warnings)))
        warnings.push(problem);
      if (failures.length > 0) {
        const text = `${rest.groups.length} rule groups are shown as they were last stored, because rulers do not respond`;
        warnings.push(`${text}: ${failures.join("; ")}`);
      }
    }
    return { groups: [...found.values()], warnings };
  }

  /** Tells every ruler that the tenant's groups have changed. One that misses it finds out at its next poll. */
  async sync(tenant: string, changed?: RuleScope): Promise<void> {
    await Promise.allSettled(
      Array.from(this.#deps.clients().values(), (client) => client.sync(tenant, changed)),
    );
  }
}

/**
 * Asks the same ruler for a tenant, where its changes run one at a time, and the next if that one is
 * down. Not after a timeout: the first may still make the change, and later than a newer one.
 */
export async function askOne<Client, Result>(
  clients: ReadonlyMap<string, Client>,
  tenant: string,
  ask: (client: Client) => Promise<Result>,
): Promise<Result> {
  const failures: string[] = [];
  for (const id of ranked([...clients.keys()], tenant)) {
    try {
      return await ask(clients.get(id) as Client);
    } catch (error) {
      if (!(error instanceof OpError) || error.code !== "ingester-unreachable") throw error;
      failures.push(error.message);
    }
  }
  throw new OpError("ruler-unavailable", failures.join("; ") || "no ruler is alive");
}
