/** HTTP requests to the server that is imported. Its errors say whether another request could succeed. */
import * as z from "zod";
import { errorMessage } from "../../../../base/errors.ts";
import { tryParseJson } from "../../../../base/parse-json.ts";
import type { TimeRange } from "../../../../base/time-range.ts";
import type { HttpClient, HttpRequest } from "../../../../sys/http-client.ts";
import { CommandError } from "../../../command.ts";
import { harmless } from "../../table.ts";
import { reasonOf } from "../upload-client.ts";

/** For a whole response. One that is silent for five minutes fails too. */
const TIMEOUT_MS = 60 * 60_000;

const API_RESPONSE = z.object({
  data: z.unknown(),
  warnings: z.array(z.string()).nullish(),
  /** Of a VictoriaMetrics cluster. */
  isPartial: z.boolean().optional(),
});

/** A request that gave no complete result. `cure` is what may help. */
export class SourceFailure extends CommandError {
  readonly cure: "smaller" | "later" | "smaller-or-later";

  constructor(message: string, cure: SourceFailure["cure"]) {
    super(message);
    this.cure = cure;
  }
}

export function incomplete(reason: string): SourceFailure {
  return new SourceFailure(`the response is incomplete: ${harmless(reason)}`, "smaller-or-later");
}

export function tooLarge(what: string, bytesMax: number): SourceFailure {
  return new SourceFailure(`${what} is larger than ${bytesMax / 2 ** 20} MiB`, "smaller");
}

type Call = Pick<HttpRequest, "method" | "form" | "bytes" | "headers">;

export class SourceClient {
  /** Of remote read or the export. The other APIs are beside it. */
  readonly url: string;
  readonly #headers: Readonly<Record<string, string>>;
  readonly #http: HttpClient;

  constructor(url: string, tenant: string | undefined, http: HttpClient) {
    this.url = url;
    this.#headers = tenant === undefined ? {} : { "x-scope-orgid": tenant };
    this.#http = http;
  }

  /** Rejects with what `consume` throws, or with a CommandError. */
  async stream(
    call: Call,
    consume: NonNullable<HttpRequest["consume"]>,
    search = "",
  ): Promise<void> {
    let thrown: { readonly error: unknown } | undefined;
    const answer = await this.#send(this.url + search, {
      ...call,
      consume: (body, contentType) =>
        consume(withFailures(body), contentType).catch((error: unknown) => {
          thrown = { error };
          throw error;
        }),
    });
    if (thrown !== undefined) throw thrown.error;
    if (answer.status !== 200) throw failureOf(answer.status, answer.body);
  }

  /** The `data` of the query API's response. */
  async query(form: Readonly<Record<string, string>>): Promise<unknown> {
    const { status, body } = await this.#send(this.#beside("query"), { method: "POST", form });
    if (status !== 200) throw failureOf(status, body);
    return dataOf(body);
  }

  /**
   * Remote read has no warnings, so this is also where a source says that a store is missing.
   * A server may offer remote read alone: then no names are known.
   */
  async metricNames({ minTimeMs, maxTimeMs }: TimeRange): Promise<string[]> {
    const path = `label/__name__/values?start=${minTimeMs / 1000}&end=${maxTimeMs / 1000}`;
    const { status, body } = await this.#send(this.#beside(path), { method: "GET" });
    if ([0, 429, 502, 503].includes(status)) throw failureOf(status, body);
    return status === 200 ? (z.array(z.string()).safeParse(dataOf(body)).data ?? []) : [];
  }

  #beside(path: string): string {
    return new URL(path, this.url).href;
  }

  /** Status 0: there was no response, and the body says why. */
  async #send(url: string, call: Call & Pick<HttpRequest, "consume">) {
    const headers = { ...this.#headers, ...call.headers };
    return await this.#http
      .request({ ...call, url, headers, accept: "*/*", timeoutMs: TIMEOUT_MS })
      .catch((error: unknown) => ({ status: 0, body: errorMessage(error) }));
  }
}

async function* withFailures(body: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  try {
    yield* body;
  } catch (error) {
    throw incomplete(errorMessage(error));
  }
}

function dataOf(body: string): unknown {
  const response = API_RESPONSE.safeParse(tryParseJson(body)).data;
  const warning = response?.isPartial ? "its result is partial" : response?.warnings?.[0];
  if (warning === undefined) return response?.data;
  throw new SourceFailure(`the source warns: ${harmless(warning.slice(0, 1000))}`, "later");
}

function failureOf(status: number, body: string): CommandError {
  const reason = reasonOf({ status, body });
  const advice = adviceOf(status, body);
  if (advice !== undefined) return new CommandError(`${reason}\n${advice}`);
  if (status === 0 || status === 429) return new SourceFailure(reason, "later");
  return new SourceFailure(reason, status < 500 ? "smaller" : "smaller-or-later");
}

/** For what no other request would change. */
function adviceOf(status: number, body: string): string | undefined {
  if (status === 401 && body.includes("no org id")) return "Name its tenant with --source-tenant.";
  if (status === 401 || status === 403) {
    return "Pass its credential in --source-token-file or MUNINN_SOURCE_TOKEN, and for a password also --source-user.";
  }
  if (status >= 300 && status < 400) return "Redirects are not followed; name the target.";
  if (status === 404 || status === 405 || (status === 400 && body.includes("unsupported path"))) {
    return "Name the whole URL: /api/v1/read of Prometheus, /prometheus/api/v1/read of Mimir or Muninn, or /api/v1/export of VictoriaMetrics.";
  }
  if (status === 0 && /certificate|TLS|PEM|ENOTFOUND/.test(body)) return "Check the source's URL.";
  return undefined;
}
