/** POST requests to other services over kept-alive connections, with TLS settings and a proxy. */

import { isIP } from "node:net";
import type { SecureVersion } from "node:tls";
import { LRUCache } from "lru-cache";
import type { buildConnector, Dispatcher } from "undici";
import { firstErrorMessage } from "../base/errors.ts";
import { untilAborted } from "../base/until-aborted.ts";
import { expectedServer } from "./tls-name.ts";

export interface HttpPoster {
  /**
   * Rejects if no response comes. Any status is a response, also a redirect. The server may get the
   * request twice.
   */
  post(request: PostRequest): Promise<PostResponse>;
  close(): Promise<void>;
}

export interface PostRequest {
  readonly url: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string;
  readonly transport: Transport;
  readonly signal: AbortSignal;
}

export interface Transport {
  readonly tls?: ClientTls;
  readonly proxyUrl?: string;
}

/** Options of `tls.connect`; `ca`, `cert` and `key` are PEM texts. */
export interface ClientTls {
  readonly ca?: string;
  readonly cert?: string;
  readonly key?: string;
  readonly servername?: string;
  readonly rejectUnauthorized?: boolean;
  readonly ciphers?: string;
  readonly minVersion?: SecureVersion;
}

export interface PostResponse {
  readonly status: number;
  /** As much as arrived, up to 64 KiB. */
  readonly body: string;
  readonly location?: string | undefined;
  /** The `Date` header, if it is valid. */
  readonly dateMs?: number | undefined;
}

const BODY_BYTES_MAX = 64 << 10;
const TRANSPORTS_MAX = 256;
const CLOSED_CODES: ReadonlySet<unknown> = new Set(["UND_ERR_SOCKET", "ECONNRESET", "EPIPE"]);

type Undici = typeof import("undici");

/** `Date.parse` takes almost any text. Go cannot read the year 10000, which a time near the header's must not reach. */
function parseDate(text: string): number | undefined {
  const timeMs = /^\w{3}, \d\d \w{3} [12]\d{3} [\d:]{8} GMT$/.test(text) ? Date.parse(text) : 0;
  return timeMs > 0 ? timeMs : undefined;
}

/** As in Go. undici by itself sends no user without a password, or the reverse, and leaves escapes in those for SOCKS5. */
function proxyOptions(uri: string): { uri: string } & Record<string, string> {
  const url = new URL(uri);
  const [username, password] = [decodeURIComponent(url.username), decodeURIComponent(url.password)];
  if (username === "" && password === "") return { uri };
  const token = `Basic ${Buffer.from(`${username}:${password}`).toString("base64")}`;
  return { uri, token, username, password };
}

function newDispatcher(undici: Undici, { tls: given = {}, proxyUrl }: Transport): Dispatcher {
  const { servername, ...rest } = given;
  const tls = { ...rest, ...expectedServer(servername), allowH2: false };
  if (proxyUrl === undefined) return new undici.Agent({ connect: tls });
  // undici sends a proxy's address as the server name, which Node refuses.
  const factory = (origin: string | URL, options: object): Dispatcher => {
    const { connect } = options as { readonly connect: buildConnector.connector };
    return new undici.Pool(origin, {
      ...options,
      connect: (target, done) => {
        const isAddress = isIP(target.servername?.replace(/^\[|]$/g, "") ?? "") !== 0;
        connect(isAddress ? { ...target, servername: "" } : target, done);
      },
    });
  };
  const isSecure = new URL(proxyUrl).protocol === "https:";
  return new undici.ProxyAgent({
    ...proxyOptions(proxyUrl),
    requestTls: tls,
    // As in Go, the same settings apply to an HTTPS proxy.
    ...(isSecure && { proxyTls: tls, factory, clientFactory: factory }),
    proxyTunnel: false,
  });
}

async function textOf(body: AsyncIterable<Uint8Array>): Promise<string> {
  const parts: Uint8Array[] = [];
  let size = 0;
  try {
    for await (const part of body) {
      parts.push(part);
      size += part.length;
      if (size >= BODY_BYTES_MAX) break;
    }
  } catch {
    // The status has already said what became of the request.
  }
  return Buffer.concat(parts).toString("utf8", 0, BODY_BYTES_MAX);
}

export class UndiciPoster implements HttpPoster {
  readonly #dispatchers = new LRUCache<string, Dispatcher>({
    max: TRANSPORTS_MAX,
    // Requests in flight finish first.
    dispose: (dispatcher) => void dispatcher.close().catch(() => {}),
  });

  async post({ url, transport, ...sent }: PostRequest): Promise<PostResponse> {
    // Loaded when it is needed: the server starts without it.
    const undici = await import("undici");
    try {
      const key = JSON.stringify(transport);
      const dispatcher = this.#dispatchers.get(key) ?? newDispatcher(undici, transport);
      this.#dispatchers.set(key, dispatcher);
      const send = (): Promise<Dispatcher.ResponseData> =>
        undici.request(url, { ...sent, method: "POST", dispatcher });
      // A server may close an idle connection just as a request is sent on it.
      const responded = send().catch((error: NodeJS.ErrnoException) =>
        CLOSED_CODES.has(error.code) && !sent.signal.aborted ? send() : Promise.reject(error),
      );
      // undici ignores the signal until it is connected, which a proxy can delay for minutes.
      const { statusCode, headers, body } = await untilAborted(responded, sent.signal);
      return {
        status: statusCode,
        body: await textOf(body),
        location: [headers["location"]].flat()[0],
        dateMs: parseDate(String(headers["date"])),
      };
    } catch (error) {
      throw new Error(firstErrorMessage(error), { cause: error });
    }
  }

  async close(): Promise<void> {
    await Promise.all(Array.from(this.#dispatchers.values(), (one) => one.destroy()));
    this.#dispatchers.clear();
  }
}
