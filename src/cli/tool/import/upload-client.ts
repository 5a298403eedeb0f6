/** The client side of the block upload API (docs/reference/http-api.md). Its errors name the cure. */

import * as z from "zod";
import { errorMessage } from "../../../base/errors.ts";
import { tryParseJson } from "../../../base/parse-json.ts";
import type { HttpAnswer, HttpClient, HttpRequest } from "../../../sys/http-client.ts";
import { formatBlockMeta } from "../../../tsdb/block/format-block-meta.ts";
import { CommandError, type CommandMachine } from "../../command.ts";
import { harmless } from "../table.ts";
import type { Counts } from "./block-series.ts";
import type { PartBlock } from "./part-block.ts";

const REQUEST_TIMEOUT_MS = 5 * 60_000;
const PROBE_TIMEOUT_MS = 30_000;
/** Enough for a restart of the server. */
export const RETRIES_MS: readonly number[] = [1_000, 2_000, 4_000, 8_000, 15_000, 30_000, 60_000];
/** For a turn to be validated, and for the validation. One that was interrupted resumes after five minutes. */
const WAIT_MS_MAX = 30 * 60_000;
const SILENT_WAIT_MS_MAX = 30_000;
const POLL_MS_MAX = 1_000;
const CLOCK_LAG_MS_MAX = 60_000;
const UNUSED_ULID = "0".repeat(26);

/** What users paste from a remote_write section or a Grafana data source. */
const API_SUFFIXES = [/\/api\/(?:v1|prom)\/(?:push|write|receive)$/, /\/(?:prometheus|api\/prom)$/];

const PROXY_CURE = `A proxy in front of Muninn limits request bodies. For /api/v1/upload/, set nginx's
  client_max_body_size 0;
or the Ingress annotation nginx.ingress.kubernetes.io/proxy-body-size: "0", or pass Muninn's own address as --url.`;

const CHECK = z.object({
  result: z.string(),
  error: z.string().optional(),
  stats: z.object({ numSeries: z.number(), numSamples: z.number() }).optional(),
});

/** The server answered, and said no. */
export class Refusal extends CommandError {}

/** `counts` is absent if the server is too old to report them. */
export type Outcome =
  | { readonly kind: "expired" }
  | { readonly kind: "uploaded" | "present"; readonly counts: Counts | undefined };

type Call = Pick<HttpRequest, "method" | "bytes"> & { readonly path: string };

export class UploadClient {
  #url: string;
  readonly #tenant: string | undefined;
  readonly #http: HttpClient;
  readonly #machine: Pick<CommandMachine, "clock" | "err">;

  constructor(
    target: { url: string; tenant: string | undefined; http: HttpClient },
    machine: Pick<CommandMachine, "clock" | "err">,
  ) {
    this.#url = target.url.replace(/\/+$/, "");
    this.#tenant = target.tenant;
    this.#http = target.http;
    this.#machine = machine;
  }

  get url(): string {
    return this.#url;
  }

  /** Finds the API at or above the URL, and throws unless the tenant may use it. */
  async connect(): Promise<void> {
    const given = this.#url;
    const candidates = [given];
    for (const suffix of API_SUFFIXES)
      candidates.push(candidates.at(-1)?.replace(suffix, "") ?? "");
    let problem: CommandError | undefined;
    for (this.#url of new Set(candidates)) {
      const call = checkOf(UNUSED_ULID);
      const answer = await this.#send(call, PROBE_TIMEOUT_MS);
      if (answer.status === 404 && answer.body.includes("block doesn't exist")) return;
      // What Muninn says is more use than a 404 of a shorter URL.
      if (!(problem instanceof Refusal)) problem = this.#failure(call, answer);
      if (answer.status === 0) break;
    }
    throw problem ?? new CommandError(`--url=${given}`);
  }

  /** The tenant's limits as JSON, or why they cannot be read. */
  async limits(): Promise<{ readonly json: unknown } | { readonly problem: string }> {
    const answer = await this.#send({ method: "GET", path: "user_limits" }, PROBE_TIMEOUT_MS);
    return answer.status === 200
      ? { json: tryParseJson(answer.body) }
      : { problem: reasonOf(answer) };
  }

  /** What an upload must meet, as JSON. Undefined if the server is too old to say. */
  async conditions(): Promise<unknown> {
    const call = { method: "GET", path: "upload/conditions" } as const;
    const answer = await this.#retrying(call);
    if (answer.status === 404) return undefined;
    if (answer.status !== 200) throw this.#failure(call, answer);
    return tryParseJson(answer.body);
  }

  async has(ulid: string): Promise<boolean> {
    const answer = await this.#retrying(checkOf(ulid));
    return CHECK.safeParse(tryParseJson(answer.body)).data?.result === "complete";
  }

  async upload({ meta, files }: PartBlock): Promise<Outcome> {
    const base = `upload/block/${meta.ulid}`;
    const start = { method: "POST", path: `${base}/start`, bytes: formatBlockMeta(meta) } as const;
    const calls: Call[] = [
      start,
      ...[...files].map(([path, bytes]) => ({
        method: "POST" as const,
        path: `${base}/files?path=${encodeURIComponent(path)}`,
        bytes,
      })),
      { method: "POST", path: `${base}/finish` },
    ];
    let kind: "uploaded" | "present" = "uploaded";
    for (const call of calls) {
      const answer = await this.#retrying(call);
      if (answer.status === 200) continue;
      if (answer.status === 422 && answer.body.includes("retention")) return { kind: "expired" };
      // An earlier attempt, or a request whose response was lost, has got that far.
      const isDone = answer.status === 409 || answer.body.includes("validation in progress");
      if (!isDone) throw this.#failure(call, answer);
      if (call === start) kind = "present";
      break;
    }
    return { kind, counts: await this.#validated(meta.ulid) };
  }

  async #validated(ulid: string): Promise<Counts | undefined> {
    const { clock, err } = this.#machine;
    const beganMs = clock.monotonicMs();
    let isExplained = false;
    for (let waitedMs = 0; waitedMs < WAIT_MS_MAX; waitedMs = clock.monotonicMs() - beganMs) {
      const answer = await this.#retrying(checkOf(ulid));
      const check =
        answer.status === 200 ? CHECK.safeParse(tryParseJson(answer.body)).data : undefined;
      if (check === undefined) throw this.#failure(checkOf(ulid), answer);
      const { result, error, stats } = check;
      if (result === "complete") {
        return stats && { series: stats.numSeries, samples: stats.numSamples };
      }
      if (result === "failed") {
        throw new Refusal(`the server rejected block ${ulid}: ${harmless(error ?? "")}`);
      }
      if (waitedMs > SILENT_WAIT_MS_MAX && !isExplained) {
        isExplained = true;
        err(
          `Waiting for the server to validate block ${ulid}. After a crash it resumes within 5m.`,
        );
      }
      await this.#sleep(Math.min(POLL_MS_MAX, 10 + waitedMs / 8));
    }
    throw new CommandError(`the server has not validated block ${ulid} within 30m; see its log`);
  }

  /** Repeats a request while the server is busy or away. */
  async #retrying(call: Call): Promise<HttpAnswer> {
    const { clock, err } = this.#machine;
    const beganMs = clock.monotonicMs();
    const retriesMs = [...RETRIES_MS];
    for (;;) {
      const answer = await this.#send(call, REQUEST_TIMEOUT_MS);
      const { status, body } = answer;
      const waitedMs = clock.monotonicMs() - beganMs;
      const isEarly = status === 400 && body.includes("greater than the present");
      if ((status === 429 && waitedMs < WAIT_MS_MAX) || (isEarly && waitedMs < CLOCK_LAG_MS_MAX)) {
        await this.#sleep(POLL_MS_MAX);
        continue;
      }
      const delayMs =
        status === 0 || status === 408 || status >= 500 ? retriesMs.shift() : undefined;
      if (delayMs === undefined) return answer;
      err(`Retrying in ${delayMs / 1000}s: ${this.#failure(call, answer).message}`);
      await this.#sleep(delayMs);
    }
  }

  /** Status 0: there was no response, and the body says why. */
  async #send({ path, ...call }: Call, timeoutMs: number): Promise<HttpAnswer> {
    const headers = {
      ...(this.#tenant !== undefined && { "x-scope-orgid": this.#tenant }),
      ...(call.bytes !== undefined && { "content-type": "application/octet-stream" }),
    };
    const url = `${this.#url}/api/v1/${path}`;
    return await this.#http
      .request({ ...call, url, headers, accept: "*/*", timeoutMs })
      .catch((error: unknown) => ({ status: 0, body: errorMessage(error) }));
  }

  #failure(call: Call, answer: HttpAnswer): CommandError {
    const { status } = answer;
    const cure = this.#cure(call, answer);
    const request = call.path.includes(UNUSED_ULID)
      ? `cannot upload to ${this.#url}`
      : `${call.method} ${this.#url}/api/v1/${call.path}`;
    const message = `${request}: ${reasonOf(answer)}${cure && `\n${cure}`}`;
    const isRefused = status >= 400 && status < 500 && status !== 404 && status !== 405;
    return isRefused ? new Refusal(message) : new CommandError(message);
  }

  #cure({ bytes }: Call, { status, body }: HttpAnswer): string {
    if (body.includes("block upload is disabled")) {
      const tenant = JSON.stringify(this.#tenant ?? "anonymous");
      return `Start the compactor with -compactor.block-upload-enabled=true, or add this to its -runtime-config.file, which needs no restart:
  overrides:
    ${tenant}:
      compactor_block_upload_enabled: true`;
    }
    if (body.includes("greater than the present")) {
      return "The server's clock is over a minute behind this machine's; correct the wrong one.";
    }
    // A proxy may close the connection before the client can read its 413.
    const isCutOff = status === 0 && /EPIPE|ECONNRESET|closed/.test(body);
    if (status === 413) return PROXY_CURE;
    if (isCutOff && (bytes?.length ?? 0) > 1 << 20) return `If Muninn is running: ${PROXY_CURE}`;
    if (status === 401 && body.includes("no org id")) return "Name the tenant with --tenant.";
    if (status === 401 || status === 403) {
      return "Pass a token with the scopes write and read for this tenant, in --token-file or MUNINN_TOKEN.";
    }
    if (status >= 300 && status < 400)
      return "Redirects are not followed; pass the target as --url.";
    if (status === 200 || status === 404 || status === 405) {
      return "--url must be a Muninn that runs a compactor, or a proxy that sends /api/v1/upload/ to one.";
    }
    if (status === 0) return "Check the scheme, host and port of --url, and for HTTPS --ca-file.";
    return "";
  }

  #sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.#machine.clock.after(delayMs, () => resolve()));
  }
}

function checkOf(ulid: string): Call {
  return { method: "GET", path: `upload/block/${ulid}/check?stats=true` };
}

export function reasonOf({ status, body }: HttpAnswer): string {
  // Of a proxy's HTML page, only the title is of use.
  const text = /<title>([^<]*)<\/title>/i.exec(body)?.[1] ?? body.slice(0, 1000);
  return `${status === 0 ? "" : `status ${status}: `}${harmless(text.trim().replaceAll(/\s+/g, " "))}`;
}
