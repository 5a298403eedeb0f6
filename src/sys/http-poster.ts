/** POST requests to other services over kept-alive connections, with TLS settings and a proxy. */
import type { SecureVersion } from "node:tls";
import { LRUCache } from "lru-cache";
import type { Dispatcher } from "undici";
import { errorMessage } from "../base/errors.ts";

export interface HttpPoster {
  /** Rejects if no response comes. Any status is a response, also a redirect. */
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
  /** Cut off after 64 KiB. */
  readonly body: string;
  /** The `Date` header, if it is valid. */
  readonly dateMs?: number | undefined;
}

const BODY_BYTES_MAX = 64 << 10;
const TRANSPORTS_MAX = 256;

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

export class UndiciPoster implements HttpPoster {
  readonly #dispatchers = new LRUCache<string, Dispatcher>({
    max: TRANSPORTS_MAX,
    // Requests in flight finish first.
    dispose: (dispatcher) => void dispatcher.close().catch(() => {}),
  });

  async post({ url, transport, ...sent }: PostRequest): Promise<PostResponse> {
    // Loaded when it is needed: the server starts without it.
    const { Agent, ProxyAgent, request } = await import("undici");
    const { tls = {}, proxyUrl } = transport;
    try {
      const key = JSON.stringify(transport);
      let dispatcher = this.#dispatchers.get(key);
      if (dispatcher === undefined) {
        dispatcher =
          proxyUrl === undefined
            ? new Agent({ connect: tls })
            : new ProxyAgent({
                ...proxyOptions(proxyUrl),
                requestTls: tls,
                // As in Go, the same settings apply to an HTTPS proxy.
                ...(new URL(proxyUrl).protocol === "https:" && { proxyTls: tls }),
                proxyTunnel: false,
              });
        this.#dispatchers.set(key, dispatcher);
      }
      const { statusCode, headers, body } = await request(url, {
        ...sent,
        method: "POST",
        dispatcher,
      });
      const parts: Uint8Array[] = [];
      let size = 0;
      for await (const part of body as AsyncIterable<Uint8Array>) {
        parts.push(part);
        size += part.length;
        if (size >= BODY_BYTES_MAX) break;
      }
      return {
        status: statusCode,
        body: Buffer.concat(parts).toString("utf8", 0, BODY_BYTES_MAX),
        dateMs: parseDate(String(headers["date"])),
      };
    } catch (error) {
      const first: unknown = error instanceof AggregateError ? (error.errors[0] ?? error) : error;
      throw new Error(errorMessage(first), { cause: error });
    }
  }

  async close(): Promise<void> {
    await Promise.all(Array.from(this.#dispatchers.values(), (one) => one.destroy()));
    this.#dispatchers.clear();
  }
}
