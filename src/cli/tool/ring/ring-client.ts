/** Ring pages of members, over HTTP. */

import { errorMessage } from "../../../base/errors.ts";
import { tryParseJson } from "../../../base/parse-json.ts";
import type { HttpClient } from "../../../sys/http-client.ts";
import { CommandError } from "../../command.ts";
import { prefixAdvice } from "../member-access.ts";
import { type RingPage, readRingPage } from "./ring-page.ts";

export const RING_NAMES = [
  "ingester",
  "distributor",
  "store-gateway",
  "compactor",
  "querier",
  "ruler",
  "sidecar",
] as const;
export type RingName = (typeof RING_NAMES)[number];

export interface RingQuestion {
  /** Also what happened to quorum without this instance. */
  readonly without?: string;
  readonly withTokens?: boolean;
}

export type ForgetAnswer =
  | { readonly kind: "forgotten" }
  /** The member itself has something against it: it may know more than its page said. */
  | { readonly kind: "refused"; readonly message: string }
  | { readonly kind: "unknown" };

const REQUEST_TIMEOUT_MS = 10_000;
const JSON_TYPE = "application/json";
const TOKEN_ADVICE =
  "give a token with the scope admin for all tenants: --token-file or MUNINN_TOKEN";

/** The member responds, and would refuse again. */
export class RefusedError extends CommandError {}

/** The ring of one name, as the member at one URL sees it. */
export class RingClient {
  readonly url: string;
  readonly ring: RingName;
  readonly #base: string;
  readonly #endpoint: string;
  /** Only ingesters hold what nobody else has: elsewhere an instance that goes is no loss. */
  readonly #hasQuorum: boolean;
  readonly #http: HttpClient;

  constructor(url: string, name: RingName, http: HttpClient) {
    this.url = url;
    this.ring = name;
    this.#base = url.replace(/\/+$/, "");
    this.#endpoint = `${this.#base}/${name}/ring`;
    this.#hasQuorum = name === "ingester";
    this.#http = http;
  }

  /** Another ring, at the same member. */
  of(name: RingName): RingClient {
    return new RingClient(this.url, name, this.#http);
  }

  /** Undefined: it is ready. Rejects as `read` does. */
  async whyNotReady(): Promise<string | undefined> {
    const url = `${this.#base}/ready`;
    const { status, body } = await this.#request("GET", url);
    if (status === 200) return undefined;
    if (status < 500) throw new RefusedError(`${url}: ${status} ${errorOf(body)}`);
    const reasons = body.split("\n").filter((line) => !/^(?:not ready$|note: |$)/.test(line));
    return firstLine(reasons.join("; "));
  }

  /** Rejects with a CommandError that names the URL. */
  async read({ without, withTokens }: RingQuestion = {}): Promise<RingPage> {
    const query = new URLSearchParams();
    if (without !== undefined) query.set("without", without);
    if (withTokens) query.set("tokens", "true");
    const url = query.size === 0 ? this.#endpoint : `${this.#endpoint}?${query.toString()}`;
    const { status, body } = await this.#request("GET", url);
    if (status === 404) {
      throw new RefusedError(
        `${url}: 404: ${firstLine(body)} (does the member have this ring?)${prefixAdvice(url)}`,
      );
    }
    if (status === 401 || status === 403) {
      throw new RefusedError(`${url}: ${status} ${errorOf(body)} (${TOKEN_ADVICE})`);
    }
    if (status !== 200) throw new CommandError(`${url}: ${status} ${firstLine(body)}`);
    try {
      const page = readRingPage(body);
      return this.#hasQuorum ? page : { ...page, quorum: undefined, impact: undefined };
    } catch (error) {
      throw new CommandError(`${url}: ${errorMessage(error)}`);
    }
  }

  async forget(id: string, isForced: boolean): Promise<ForgetAnswer> {
    const form = isForced ? { forget: id, force: "true" } : { forget: id };
    const { status, body } = await this.#request("POST", this.#endpoint, form);
    if (status === 200 || status === 302) return { kind: "forgotten" };
    if (status === 409) return { kind: "refused", message: errorOf(body) };
    if (status === 404) return { kind: "unknown" };
    throw new CommandError(`${this.#endpoint}: ${status} ${errorOf(body)}`);
  }

  async #request(method: "GET" | "POST", url: string, form?: Record<string, string>) {
    try {
      return await this.#http.request({
        method,
        url,
        accept: JSON_TYPE,
        timeoutMs: REQUEST_TIMEOUT_MS,
        ...(form === undefined ? {} : { form }),
      });
    } catch (error) {
      throw new CommandError(`${url}: ${errorMessage(error)}`);
    }
  }
}

/** The page of the first member that answers; if none does, a CommandError with what each of them said. */
export async function readFirst(
  clients: readonly RingClient[],
  question?: RingQuestion,
): Promise<{ readonly client: RingClient; readonly page: RingPage }> {
  const failures: string[] = [];
  for (const client of clients) {
    try {
      return { client, page: await client.read(question) };
    } catch (error) {
      failures.push(errorMessage(error));
    }
  }
  throw noPageError(failures);
}

export function noPageError(failures: readonly string[]): CommandError {
  const list = failures.join("\n  ");
  if (list.includes(TOKEN_ADVICE)) return new CommandError(`access was refused:\n  ${list}`);
  return new CommandError(
    `no member responds:\n  ${list}\nName the HTTP port of a running member with --url=http://HOST:PORT or MUNINN_URL.`,
  );
}

function errorOf(body: string): string {
  const error = (tryParseJson(body) as { error?: unknown } | null | undefined)?.error;
  return typeof error === "string" ? error : firstLine(body);
}

function firstLine(text: string): string {
  return text.split("\n", 1)[0]?.slice(0, 500) ?? "";
}
