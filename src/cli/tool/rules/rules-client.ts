/** One tenant's rule groups, through Mimir's configuration API. */
import * as z from "zod";
import { errorMessage } from "../../../base/errors.ts";
import { tryParseJson } from "../../../base/parse-json.ts";
import type { ConfigRequest } from "../../../rpc/ruler.ts";
import { DRY_RUN_PATH, RULES_PATH } from "../../../ruler/api/config-protocol.ts";
import { parseNamespaces } from "../../../ruler/rules/parse.ts";
import { printRuleGroup } from "../../../ruler/rules/print.ts";
import type { HttpAnswer, HttpClient, HttpRequest } from "../../../sys/http-client.ts";
import { CommandError } from "../../command.ts";
import { prefixAdvice } from "../member-access.ts";
import type { PlacedGroup } from "./rule-files.ts";

const TIMEOUT_MS = 60_000;
const BODY_SHOWN_MAX = 2_000;

const OWNED_LISTING = z.object({
  yaml: z.string(),
  owners: z.array(z.object({ namespace: z.string(), group: z.string(), owner: z.string() })),
});

export interface ListedGroup extends PlacedGroup {
  readonly owner: string | undefined;
}

export interface Listing {
  readonly groups: readonly ListedGroup[];
  /** False for Mimir and for releases up to 0.5.0, which make no dry runs either. */
  readonly keepsOwners: boolean;
}

/** A change is only tried if this is given. It counts the groups that the dry run has created so far. */
export type Trial = NonNullable<ConfigRequest["added"]>;

export class RulesClient {
  readonly #url: string;
  readonly #tenant: string | undefined;
  readonly #http: HttpClient;

  /** `url` ends with the Prometheus prefix. */
  constructor(url: string, tenant: string | undefined, http: HttpClient) {
    this.#url = url.replace(/\/+$/, "");
    this.#tenant = tenant;
    this.#http = http;
  }

  async list(): Promise<Listing> {
    const url = `${this.#url}${RULES_PATH}`;
    const answer = await this.#request("GET", `${url}?owners=true`);
    // Cortex and early versions of Mimir say so of a tenant without rules.
    if (answer.status === 404 && answer.body.includes("no rule groups found"))
      return { groups: [], keepsOwners: false };
    const owned = OWNED_LISTING.safeParse(tryParseJson(answer.body)).data;
    const parsed = answer.status === 200 ? parseNamespaces(owned?.yaml ?? answer.body) : undefined;
    if (!parsed?.ok) {
      const reason = parsed?.problems.join("\n") ?? refusal(answer) + prefixAdvice(url);
      throw new CommandError(`cannot read the rules at ${url}; nothing was changed: ${reason}`);
    }
    const keyOf = (namespace: string, name: string): string => JSON.stringify([namespace, name]);
    const owners = new Map(
      owned?.owners.map(({ namespace, group, owner }) => [keyOf(namespace, group), owner]),
    );
    const groups = parsed.value.flatMap(({ name: namespace, groups: some }) =>
      some.map((group) => ({ namespace, group, owner: owners.get(keyOf(namespace, group.name)) })),
    );
    return { groups, keepsOwners: owned !== undefined };
  }

  /** Why it was refused, if so. */
  async put(
    { namespace, group }: PlacedGroup,
    owner: string,
    trial: Trial | undefined,
  ): Promise<string | undefined> {
    const counts = trial && { added: `${trial.all}`, added_here: `${trial.here}` };
    const query = new URLSearchParams({ owner, ...counts }).toString();
    const url = `${this.#urlOf([namespace], trial)}?${query}`;
    const answer = await this.#request("POST", url, printRuleGroup(group));
    return isSuccess(answer) ? undefined : refusal(answer);
  }

  /** Why it was refused, if so. */
  async delete(
    { namespace, group }: PlacedGroup,
    trial: Trial | undefined,
  ): Promise<string | undefined> {
    const answer = await this.#request("DELETE", this.#urlOf([namespace, group.name], trial));
    const isGone = answer.status === 404 && answer.body.includes("does not exist");
    return isSuccess(answer) || isGone ? undefined : refusal(answer);
  }

  #urlOf(names: readonly string[], trial: Trial | undefined): string {
    // URLs drop such segments, so that deleting the group "." would delete its namespace.
    const unfit = names.find((name) => /^\.{0,2}$/.test(name));
    if (unfit !== undefined) throw new CommandError(`the name "${unfit}" cannot be part of a URL`);
    const path = trial === undefined ? RULES_PATH : DRY_RUN_PATH;
    return [`${this.#url}${path}`, ...names.map(encodeURIComponent)].join("/");
  }

  async #request(method: HttpRequest["method"], url: string, text?: string): Promise<HttpAnswer> {
    const headers = {
      ...(this.#tenant !== undefined && { "x-scope-orgid": this.#tenant }),
      ...(text !== undefined && { "content-type": "application/yaml" }),
    };
    try {
      const request = { method, url, headers, accept: "*/*", timeoutMs: TIMEOUT_MS };
      return await this.#http.request(text === undefined ? request : { ...request, text });
    } catch (error) {
      throw new CommandError(`${method} ${url}: ${errorMessage(error)}`);
    }
  }
}

function isSuccess({ status }: HttpAnswer): boolean {
  return status >= 200 && status < 300;
}

export function refusal({ status, body }: HttpAnswer): string {
  const text = body
    .slice(0, BODY_SHOWN_MAX)
    .trim()
    .replaceAll(/(?!\n)\p{Cc}/gu, " ");
  return `status ${status}: ${text}${text.includes("no org id") ? " (give --tenant)" : ""}`;
}
