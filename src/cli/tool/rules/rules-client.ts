/** One tenant's rule groups, through Mimir's configuration API. */
import { errorMessage } from "../../../base/errors.ts";
import { parseNamespaces } from "../../../ruler/rules/parse.ts";
import { printRuleGroup } from "../../../ruler/rules/print.ts";
import type { HttpAnswer, HttpClient, HttpRequest } from "../../../sys/http-client.ts";
import { CommandError } from "../../command.ts";
import { prefixAdvice } from "../member-access.ts";
import type { PlacedGroup } from "./rule-files.ts";

const TIMEOUT_MS = 60_000;
const BODY_SHOWN_MAX = 2_000;

export class RulesClient {
  readonly #url: string;
  readonly #tenant: string | undefined;
  readonly #http: HttpClient;

  /** `url` ends with the Prometheus prefix. */
  constructor(url: string, tenant: string | undefined, http: HttpClient) {
    this.#url = `${url.replace(/\/+$/, "")}/config/v1/rules`;
    this.#tenant = tenant;
    this.#http = http;
  }

  async list(): Promise<PlacedGroup[]> {
    const answer = await this.#request("GET", []);
    // Cortex and early versions of Mimir say so of a tenant without rules.
    if (answer.status === 404 && answer.body.includes("no rule groups found")) return [];
    const parsed = answer.status === 200 ? parseNamespaces(answer.body) : undefined;
    if (parsed?.ok) {
      return parsed.value.flatMap(({ name, groups }) =>
        groups.map((group) => ({ namespace: name, group })),
      );
    }
    const reason = parsed?.problems.join("\n") ?? refusal(answer) + prefixAdvice(this.#url);
    throw new CommandError(`cannot read the rules at ${this.#url}; nothing was changed: ${reason}`);
  }

  /** Why it was refused, if so. */
  async put({ namespace, group }: PlacedGroup): Promise<string | undefined> {
    const answer = await this.#request("POST", [namespace], printRuleGroup(group));
    return isSuccess(answer) ? undefined : refusal(answer);
  }

  /** Why it was refused, if so. */
  async delete({ namespace, group }: PlacedGroup): Promise<string | undefined> {
    const answer = await this.#request("DELETE", [namespace, group.name]);
    const isGone = answer.status === 404 && answer.body.includes("does not exist");
    return isSuccess(answer) || isGone ? undefined : refusal(answer);
  }

  async #request(
    method: HttpRequest["method"],
    names: readonly string[],
    text?: string,
  ): Promise<HttpAnswer> {
    // URLs drop such segments, so that deleting the group "." would delete its namespace.
    const unfit = names.find((name) => /^\.{0,2}$/.test(name));
    if (unfit !== undefined) throw new CommandError(`the name "${unfit}" cannot be part of a URL`);
    const url = [this.#url, ...names.map(encodeURIComponent)].join("/");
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
