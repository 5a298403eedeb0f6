/** HTTP as a client, for the tools: small requests, whole answers, one timeout for both. */
import type { Dispatcher } from "undici";
import { firstErrorMessage } from "../base/errors.ts";

export interface HttpClient {
  /** Rejects with an Error that says why, if no whole answer comes. Any status is an answer, also a redirect. */
  request(request: HttpRequest): Promise<HttpAnswer>;
}

/** The same for bytes. */
export interface HttpByteClient {
  exchange(request: HttpExchange): Promise<HttpBytes>;
}

export interface HttpRequest {
  readonly method: "GET" | "POST" | "DELETE";
  readonly url: string;
  /** The Accept header. */
  readonly accept: string;
  /** Sent as a form. */
  readonly form?: Readonly<Record<string, string>>;
  /** In place of `form`: one that is encoded already, and may repeat a name. */
  readonly encodedForm?: string;
  /** In place of a form; its type goes in `headers`. */
  readonly text?: string;
  readonly bytes?: Uint8Array;
  readonly headers?: Readonly<Record<string, string>>;
  /** PEM texts; `ca` replaces the authorities that Node knows. */
  readonly tls?: Readonly<Record<"ca" | "cert" | "key", string | undefined>>;
  readonly timeoutMs: number;
  /** Takes a body of status 200 as it arrives, of any length. The answer's `body` is then empty. */
  readonly consume?: (body: AsyncIterable<Uint8Array>, contentType: string) => Promise<void>;
}

export interface HttpExchange {
  readonly url: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Uint8Array;
  readonly timeoutMs: number;
  readonly signal?: AbortSignal | undefined;
}

export interface HttpBytes {
  readonly status: number;
  readonly contentType: string;
  readonly body: Uint8Array;
}

export interface HttpAnswer {
  readonly status: number;
  readonly body: string;
}

/** A ring of 10,000 instances with all their tokens stays below this. */
const BODY_BYTES_MAX = 64 << 20;
const FORM_TYPE = "application/x-www-form-urlencoded";
/** undici would prefer HTTP/2. The timeouts and the detection of a cut response are tested with HTTP/1.1. */
const HTTP_1 = { allowH2: false } as const;

export class UndiciClient implements HttpClient, HttpByteClient {
  /** For requests without TLS settings of their own. */
  #shared: Dispatcher | undefined;

  async request({
    method,
    url,
    accept,
    form,
    encodedForm,
    text,
    bytes,
    headers,
    tls,
    timeoutMs,
    consume,
  }: HttpRequest): Promise<HttpAnswer> {
    const sent = form === undefined ? encodedForm : new URLSearchParams(form).toString();
    // Loaded when it is needed: the server starts without it.
    const { Agent, request } = await import("undici");
    const own = tls && new Agent({ ...HTTP_1, connect: tls });
    const dispatcher = own ?? (this.#shared ??= new Agent(HTTP_1));
    try {
      const response = await request(url, {
        method,
        headers: {
          ...headers,
          accept,
          ...(sent === undefined ? {} : { "content-type": FORM_TYPE }),
        },
        dispatcher,
        body: sent ?? text ?? bytes ?? null,
        signal: AbortSignal.timeout(timeoutMs),
      });
      const { statusCode: status, body } = response;
      if (consume === undefined || status !== 200) {
        return { status, body: (await readBytes(body)).toString("utf8") };
      }
      try {
        await consume(body, String(response.headers["content-type"] ?? ""));
      } finally {
        // An unread body would keep its connection.
        body.on("error", () => undefined).destroy();
      }
      return { status, body: "" };
    } catch (error) {
      throw new Error(firstErrorMessage(error), { cause: error });
    } finally {
      await own?.destroy();
    }
  }

  async exchange({ url, timeoutMs, signal, ...sent }: HttpExchange): Promise<HttpBytes> {
    const timeout = AbortSignal.timeout(timeoutMs);
    try {
      const { Agent, request } = await import("undici");
      const { statusCode, headers, body } = await request(url, {
        ...sent,
        method: "POST",
        dispatcher: (this.#shared ??= new Agent(HTTP_1)),
        signal: signal === undefined ? timeout : AbortSignal.any([signal, timeout]),
      });
      const contentType = String(headers["content-type"] ?? "");
      return { status: statusCode, contentType, body: await readBytes(body) };
    } catch (error) {
      throw new Error(firstErrorMessage(error), { cause: error });
    }
  }
}

async function readBytes(body: AsyncIterable<Uint8Array>): Promise<Buffer> {
  const parts: Uint8Array[] = [];
  let size = 0;
  for await (const part of body) {
    size += part.length;
    if (size > BODY_BYTES_MAX)
      throw new Error(`the response is longer than ${BODY_BYTES_MAX} bytes`);
    parts.push(part);
  }
  return Buffer.concat(parts);
}
