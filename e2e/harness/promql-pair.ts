/** The data set of generated queries in Muninn and in Prometheus, and the same question to both. */
import assert from "node:assert/strict";
import { Agent, request } from "undici";
import { DATA_SET } from "../../test/promql/generator/data-set.ts";
import { print, type QueryNode } from "../../test/promql/generator/query-node.ts";
import { type TemporaryFolder, temporaryFolder } from "./folder.ts";
import { Muninn } from "./muninn.ts";
import { Prometheus } from "./prometheus.ts";
import { labelKey, type QueryResult } from "./query.ts";
import { encodeBody, WRITE_HEADERS } from "./remote-write.ts";

export interface Times {
  readonly startMs: number;
  readonly endMs: number;
  /** 0: an instant query. */
  readonly stepMs: number;
}

export interface Reply {
  readonly status: number;
  readonly body: {
    readonly status: "success" | "error";
    readonly data?: QueryResult;
    readonly errorType?: string;
    readonly error?: string;
    readonly warnings?: readonly string[];
  };
}

export class PromqlPair implements AsyncDisposable {
  readonly #folder: TemporaryFolder;
  readonly #muninn: Muninn;
  readonly #prometheus: Prometheus;
  readonly #agent: Agent;

  private constructor(
    folder: TemporaryFolder,
    muninn: Muninn,
    prometheus: Prometheus,
    connections: number,
  ) {
    this.#folder = folder;
    this.#muninn = muninn;
    this.#prometheus = prometheus;
    this.#agent = new Agent({ connections });
  }

  /** `connections`: to each of the two. */
  static async start(connections: number): Promise<PromqlPair> {
    const folder = await temporaryFolder("promql");
    const muninn = await Muninn.start({
      dataDirectory: `${folder.path}/muninn`,
      flags: [
        "-auth.multitenancy-enabled=false",
        "-querier.query-ingesters-within=0",
        "-query-frontend.enabled-promql-experimental-functions=all",
      ],
    });
    const prometheus = await Prometheus.start({
      folder: folder.path,
      scrapeIntervalMs: 60_000,
      targets: {},
      flags: [
        "--web.enable-remote-write-receiver",
        "--enable-feature=promql-experimental-functions",
      ],
    });
    const pair = new PromqlPair(folder, muninn, prometheus, connections);
    await pair.#load();
    return pair;
  }

  /** Everything in one request: Prometheus takes an hour that is long past only as the first that it sees. */
  async #load(): Promise<void> {
    // Prometheus walks the series of its head as they came, Muninn in the order of their labels.
    const ordered = DATA_SET.toSorted((a, b) => (labelKey(a.labels) < labelKey(b.labels) ? -1 : 1));
    const body = encodeBody(
      ordered.map(({ labels, samples }) => ({
        labels: Object.entries(labels).sort(([a], [b]) => (a < b ? -1 : 1)),
        samples: samples.map(([timestampMs, value]) => ({ timestampMs, value })),
      })),
    );
    const pushed = await this.#muninn.pushBody(undefined, body);
    assert.equal(pushed.status, 200, pushed.body);
    const written = await request(`${this.#prometheus.url}/api/v1/write`, {
      method: "POST",
      headers: WRITE_HEADERS,
      body,
    });
    assert.equal(written.statusCode, 204, await written.body.text());
  }

  async ask(node: QueryNode, times: Times): Promise<{ ours: Reply; theirs: Reply }> {
    const [ours, theirs] = await Promise.all([
      this.#post(`${this.#muninn.url}/prometheus`, print(node), times),
      this.#post(this.#prometheus.url, print(node), times),
    ]);
    return { ours, theirs };
  }

  async #post(base: string, query: string, times: Times): Promise<Reply> {
    const [start, end, step] = [times.startMs, times.endMs, times.stepMs].map((ms) =>
      String(ms / 1000),
    ) as [string, string, string];
    const isInstant = times.stepMs === 0;
    const parameters = isInstant ? { query, time: start } : { query, start, end, step };
    const { statusCode, body } = await request(
      `${base}/api/v1/${isInstant ? "query" : "query_range"}`,
      {
        method: "POST",
        dispatcher: this.#agent,
        headers: { "content-type": "application/x-www-form-urlencoded" },
        body: new URLSearchParams(parameters).toString(),
      },
    );
    return { status: statusCode, body: (await body.json()) as Reply["body"] };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#agent.destroy();
    await this.#prometheus[Symbol.asyncDispose]();
    await this.#muninn[Symbol.asyncDispose]();
    await this.#folder[Symbol.asyncDispose]();
  }
}
