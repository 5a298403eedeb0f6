/** The server as the soak's tenants see it: one address, through restarts. */
import { Agent, type Dispatcher, request } from "undici";

export interface Call {
  readonly path: string;
  readonly tenant?: string;
  /** With a body it is a POST. */
  readonly body?: Uint8Array | string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly signal?: AbortSignal;
}

export interface Answer {
  /** 0: the connection failed, or the call was aborted. */
  readonly status: number;
  /** Cut after TEXT_MAX. */
  readonly text: string;
  readonly tookMs: number;
}

const TEXT_MAX = 100_000;
/** Prometheus' default for a push, and Grafana's for a query. */
const TIMEOUT_MS = 30_000;

export class Target implements AsyncDisposable {
  readonly #server: { readonly url: string };
  readonly #agent = new Agent();
  #isUp: Promise<void> = Promise.resolve();
  #restarts = 0;

  constructor(server: { readonly url: string }) {
    this.#server = server;
  }

  /** Repeats a call that a restart has made fail. Without a signal it has a client's usual timeout. */
  async call(call: Call): Promise<Answer> {
    for (;;) {
      const restarts = await this.#whenUp();
      const answer = await this.#once({ signal: AbortSignal.timeout(TIMEOUT_MS), ...call });
      if (isSuccess(answer) || restarts === this.#restarts) return answer;
    }
  }

  /** Leaves the body unread. */
  async open({ path, tenant, body, headers, signal }: Call): Promise<Dispatcher.ResponseData> {
    await this.#whenUp();
    return await request(this.#server.url + path, {
      dispatcher: this.#agent,
      method: body === undefined ? "GET" : "POST",
      headers: { ...headers, "x-scope-orgid": tenant },
      body: body ?? null,
      signal: signal ?? null,
    });
  }

  /** Holds calls back while `restart` runs. */
  async during(restart: () => Promise<void>): Promise<void> {
    this.#restarts++;
    this.#isUp = restart();
    await this.#isUp;
  }

  /** Returns the number of restarts so far. */
  async #whenUp(): Promise<number> {
    for (;;) {
      const restarts = this.#restarts;
      await this.#isUp;
      if (restarts === this.#restarts) return restarts;
    }
  }

  async #once(call: Call): Promise<Answer> {
    const beganMs = performance.now();
    try {
      const { statusCode, body } = await this.open(call);
      let text = "";
      for await (const piece of body) if (text.length < TEXT_MAX) text += String(piece);
      return { status: statusCode, text, tookMs: performance.now() - beganMs };
    } catch (error) {
      return { status: 0, text: String(error), tookMs: performance.now() - beganMs };
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#agent.destroy();
  }
}

export function isSuccess({ status }: Answer): boolean {
  return status >= 200 && status < 300;
}

export function queryPath(
  route: "query" | "query_range",
  parameters: Readonly<Record<string, string | number>>,
): string {
  const search = new URLSearchParams();
  for (const [name, value] of Object.entries(parameters)) search.set(name, String(value));
  return `/prometheus/api/v1/${route}?${search.toString()}`;
}
