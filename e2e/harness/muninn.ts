/** Muninn as its users have it: bin/muninn.js with flags, spoken to over HTTP. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { Agent, request } from "undici";
import { freePort } from "./free-port.ts";
import { LAUNCHER } from "./launcher.ts";
import { pollUntil } from "./poll.ts";
import { type Exit, Program } from "./program.ts";
import { encodeBody, type Series, WRITE_HEADERS } from "./remote-write.ts";

const TIMEOUT_MS = 60_000;
/** A dozen processes may start at once on two cores, each of which compiles the sources if the compile cache is cold. */
const START_TIMEOUT_MS = 240_000;
const READY_POLL_MS = 100;
/** Requests take CPU from the processes that are starting, so they are this rare until the log says that it is ready. */
const STARTING_POLL_MS = 1000;
const READY_LINE = /\bmsg=ready\b/;

export interface MuninnOptions {
  readonly dataDirectory: string;
  /** Beyond -data-dir and the address, e.g. "-ingester.out-of-order-time-window=5m". */
  readonly flags?: readonly string[];
  readonly environment?: Readonly<Record<string, string>>;
  readonly port?: number;
  /** Sent with each request, for a server with credentials. */
  readonly token?: string | undefined;
  /** Where it listens and is spoken to; 127.0.0.1 if not given. */
  readonly host?: string;
  /** Words before the command: `ip netns exec name`. */
  readonly within?: readonly string[];
  /** Another built checkout to run, such as an earlier release. */
  readonly checkout?: string;
  /** For each request, and for the start if that needs more than START_TIMEOUT_MS. */
  readonly timeoutMs?: number;
  /** Added to the wall clock of the process. Not above 0: files it has just written would look abandoned. */
  readonly clockOffsetMs?: number;
}

export interface Answer {
  readonly status: number;
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
  readonly body: string;
}

export interface RequestOptions {
  readonly method?: "GET" | "POST" | "PUT" | "DELETE";
  readonly tenant?: string | undefined;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array | string;
}

export class Muninn implements AsyncDisposable {
  readonly url: string;
  readonly port: number;
  readonly program: Program;
  readonly #agent: Agent;
  readonly #timeoutMs: number;
  #token: string | undefined;

  private constructor(program: Program, host: string, port: number, timeoutMs: number) {
    this.#agent = new Agent({ connections: 16, headersTimeout: timeoutMs, bodyTimeout: timeoutMs });
    this.#timeoutMs = timeoutMs;
    this.program = program;
    this.port = port;
    this.url = `http://${host.includes(":") ? `[${host}]` : host}:${port}`;
  }

  /** Starts it and returns at once. */
  static async launch(options: MuninnOptions): Promise<Muninn> {
    const { host = "127.0.0.1", within = [] } = options;
    const port = options.port ?? (await freePort());
    const [command, ...words] = [...within, process.execPath];
    const program = new Program({
      name: "muninn",
      command,
      arguments: [
        ...words,
        ...(options.clockOffsetMs ? [shiftClock(options.clockOffsetMs)] : []),
        options.checkout === undefined ? LAUNCHER : join(options.checkout, "bin/muninn.js"),
        `-data-dir=${options.dataDirectory}`,
        `-server.http-listen-address=${host}`,
        `-server.http-listen-port=${port}`,
        ...(options.flags ?? []),
      ],
      ...(options.environment !== undefined && { environment: options.environment }),
    });
    const muninn = new Muninn(program, host, port, options.timeoutMs ?? TIMEOUT_MS);
    muninn.#token = options.token;
    return muninn;
  }

  /** Starts it and waits until it says that it is ready. */
  static async start(options: MuninnOptions): Promise<Muninn> {
    const muninn = await Muninn.launch(options);
    await muninn.ready();
    return muninn;
  }

  async ready(): Promise<void> {
    let response: Promise<Answer> | undefined;
    let staleAtMs = 0;
    const probe = async (): Promise<"ended" | "ready"> => {
      if (this.program.exit !== undefined) return "ended";
      const isStale = performance.now() >= staleAtMs || READY_LINE.test(this.program.output);
      if (response === undefined || isStale) {
        response = this.request("/ready");
        staleAtMs = performance.now() + STARTING_POLL_MS;
      }
      const { status, body } = await response;
      if (status !== 200) throw new Error(`/ready responded ${status}: ${body}`);
      return "ready";
    };
    const timeoutMs = Math.max(this.#timeoutMs, START_TIMEOUT_MS);
    const state = await pollUntil("muninn to be ready", timeoutMs, probe, READY_POLL_MS).catch(
      (cause: unknown) => {
        throw new Error(`muninn did not start:\n${this.program.output.slice(-4000)}`, { cause });
      },
    );
    if (state === "ended") throw new Error(`muninn ended early:\n${this.program.output}`);
  }

  async request(path: string, options: RequestOptions = {}): Promise<Answer> {
    const { statusCode, headers, body } = await request(this.url + path, {
      dispatcher: this.#agent,
      method: options.method ?? "GET",
      headers: {
        ...(options.tenant !== undefined && { "x-scope-orgid": options.tenant }),
        ...(this.#token !== undefined && { authorization: `Bearer ${this.#token}` }),
        ...options.headers,
      },
      body: options.body ?? null,
    });
    return { status: statusCode, headers, body: await body.text() };
  }

  async push(tenant: string, series: readonly Series[]): Promise<Answer> {
    return await this.pushBody(tenant, encodeBody(series));
  }

  /**
   * Pushes as Prometheus does, which retries a 5xx. A tenant's first push syncs several files, and on a busy machine that can take
   * longer than `distributor.remote_timeout`.
   */
  async deliver(tenant: string, series: readonly Series[]): Promise<void> {
    const { status, body } = await pollUntil("a response that is no 5xx", TIMEOUT_MS, async () => {
      const answer = await this.push(tenant, series);
      if (answer.status >= 500) throw new Error(answer.body);
      return answer;
    });
    assert.equal(status, 200, body);
  }

  async pushBody(
    tenant: string | undefined,
    body: Uint8Array,
    headers: Readonly<Record<string, string>> = {},
  ): Promise<Answer> {
    return await this.request("/api/v1/push", {
      method: "POST",
      tenant,
      headers: { ...WRITE_HEADERS, ...headers },
      body,
    });
  }

  /** Writes every head to blocks and uploads them. */
  async flush(): Promise<void> {
    const { status, body } = await this.request("/ingester/flush", { method: "POST" });
    assert.equal(status, 204, `flush answered ${status}: ${body}`);
  }

  /** One of its own metrics, summed over all labels. */
  async metric(name: string): Promise<number> {
    const { body } = await this.request("/metrics");
    assert.ok(body.includes(`# TYPE ${name} `), `there is no metric ${name}`);
    const lines = body.matchAll(new RegExp(`^${name}(?:\\{.*\\})? (\\S+)$`, "gm"));
    return lines.reduce((sum, [, value]) => sum + Number(value), 0);
  }

  async stop(signal: NodeJS.Signals = "SIGTERM"): Promise<Exit> {
    return await this.program.stop(signal);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.program.exit === undefined) await this.stop("SIGKILL");
    await this.#agent.destroy();
  }
}

/** An option for Node, which worker threads inherit. */
function shiftClock(offsetMs: number): string {
  return `--import=data:text/javascript,const now = Date.now; Date.now = () => now() + ${offsetMs};`;
}
