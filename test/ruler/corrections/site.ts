/** A whole Muninn with default settings, whose requests and queries all run in this thread and on virtual time. */
import assert from "node:assert/strict";
import { loadConfig } from "../../../src/config/load.ts";
import runQuery, { type QueryJob } from "../../../src/promql/engine/worker.ts";
import { xxhashLoaded } from "../../../src/promql/engine/xxhash64.ts";
import type { RuleStatus } from "../../../src/query/rules-service.ts";
import { BACKFILL_PATH, type BackfillResponse } from "../../../src/ruler/backfill/protocol.ts";
import { stepsIn } from "../../../src/ruler/corrections/steps.ts";
import type { WorkerPool } from "../../../src/sys/worker-pool.ts";
import { type AppFixture, during, newApp } from "../../app/app-fixture.ts";
import { ProcessClock, SimClock } from "../../sim/sim-clock.ts";
import { MemoryBucket } from "../../testkit/memory-bucket.ts";
import { MemoryFileSystem } from "../../testkit/memory-file-system.ts";
import { namedSeries, writeBody } from "../../testkit/remote-write.ts";
import { tenantHeader } from "../../testkit/tenant-header.ts";
import { settle, type TestClock } from "../../testkit/test-clock.ts";
import type { TimeSeries } from "../../testkit/write-request.ts";
import { START_MS } from "../fixture.ts";

await xxhashLoaded;

const IN_THIS_THREAD: WorkerPool = {
  run: async (job) => runQuery(job as QueryJob),
  threadCount: 2,
  threadsMax: 4,
  busyCount: 0,
  queueLength: 0,
  close: async () => undefined,
};

export const SCRAPE_S = 10;

export const timeOf = (second: number): number => START_MS + 1000 * second;

/** Returns the seconds at which a target is scraped, from `from` to before `to`. */
export function scrapes(from: number, to: number): number[] {
  const first = Math.ceil(from / SCRAPE_S) * SCRAPE_S;
  return Array.from(
    { length: Math.ceil((to - first) / SCRAPE_S) },
    (_, at) => first + SCRAPE_S * at,
  );
}

/** The counter grows by 90 a second. */
export function counter(
  labels: Record<string, string>,
  seconds: readonly number[],
  name = "c",
): TimeSeries {
  return namedSeries(
    name,
    labels,
    seconds.map((second) => [timeOf(second), 90 * (second + 1e6)]),
  );
}

/** These are the points of a range query, by the labels of their series without the name. */
type Points = Record<string, unknown[]>;

interface Series {
  readonly metric: object;
  readonly values?: unknown[];
  readonly histograms?: unknown[];
}

export class Site {
  readonly clock: SimClock = new SimClock(START_MS);
  bucket: MemoryBucket = new MemoryBucket(this.clock);
  /** The next start reads this as the file of `-config.file`. */
  yaml = "";
  #disk = new MemoryFileSystem();
  readonly #flags: readonly string[];
  #process!: AppFixture & { readonly own: ProcessClock };

  private constructor(flags: readonly string[]) {
    this.#flags = flags;
  }

  static async run(flags: readonly string[], steps: (site: Site) => Promise<void>): Promise<void> {
    const site = new Site(flags);
    await site.start();
    try {
      await steps(site);
    } finally {
      await site.stop();
    }
  }

  get app(): AppFixture["app"] {
    return this.#process.app;
  }

  get second(): number {
    return (this.clock.nowMs() - START_MS) / 1000;
  }

  async start(): Promise<void> {
    const listen = ["-server.http-listen-address=127.0.0.1", "-server.http-listen-port=0"];
    const argv = [...listen, "-auth.multitenancy-enabled", ...this.#flags];
    const loaded = await loadConfig({ argv, readFile: async () => this.yaml, env: {} });
    assert.ok("config" in loaded, JSON.stringify("errors" in loaded && loaded.errors));
    const own = new ProcessClock(this.clock, 0);
    const machine = {
      clock: own as unknown as TestClock,
      openQueryPool: () => IN_THIS_THREAD,
      openS3: () => this.bucket,
    };
    const config = {
      ...loaded.config,
      storage: { ...loaded.config.storage, backend: "s3" as const },
    };
    this.#process = { ...newApp({ config, disk: this.#disk, machine }), own };
    await this.#during(this.app.start());
  }

  async stop(): Promise<void> {
    await this.#during(this.app.stop());
  }

  /** Ends the process as kill -9 does: the next one gets the disk and the bucket as they are now. */
  async kill(): Promise<void> {
    const disk = this.#disk.copy();
    const bucket = new MemoryBucket(this.clock);
    for await (const { key } of this.bucket.list(""))
      await bucket.put(key, (await this.bucket.get(key, 1 << 24))!);
    await this.stop();
    this.bucket = bucket;
    this.#disk = disk;
  }

  #during<Result>(work: Promise<Result>): Promise<Result> {
    const advance = async (byMs: number): Promise<void> => {
      await settle();
      await this.clock.advance(byMs / 10);
    };
    return during({ advance } as TestClock, work, 1_200_000);
  }

  async until(second: number): Promise<void> {
    const endMs = Math.round(timeOf(second));
    // The compactor's and the bucket's work needs turns of the event loop.
    while (this.clock.nowMs() < endMs) {
      await this.clock.advance(Math.min(5_000, endMs - this.clock.nowMs()));
      await settle();
    }
  }

  async call(
    method: "GET" | "POST" | "DELETE",
    url: string,
    payload?: string | Buffer,
    more: object = {},
  ) {
    const headers = { ...(url !== "/metrics" && tenantHeader(url, "t")), ...more };
    const request = { method, url, headers, ...(payload !== undefined && { payload }) };
    const { statusCode, body } = await this.#during(this.#process.server.app.inject(request));
    assert.ok(statusCode < 300, `${url}: ${statusCode} ${body}`);
    return body;
  }

  async push(series: readonly TimeSeries[], tenant = "t"): Promise<void> {
    const type = { "content-type": "application/x-protobuf", "content-encoding": "snappy" };
    await this.call("POST", "/api/v1/push", writeBody(...series), {
      ...type,
      "x-scope-orgid": tenant,
    });
  }

  /** Until this second, pushes what `seriesAt` returns at each scrape. */
  async send(to: number, seriesAt: (second: number) => readonly TimeSeries[]): Promise<void> {
    for (const second of scrapes(Math.floor(this.second), to)) {
      await this.until(second + 1);
      const series = seriesAt(second);
      if (series.length > 0) await this.push(series);
    }
    await this.until(to);
  }

  async put(rules: readonly object[], more: object = {}): Promise<void> {
    const group = JSON.stringify({ name: "g", interval: "15s", rules, ...more });
    await this.call("POST", "/prometheus/config/v1/rules/ns", group);
  }

  async backfill(request: object): Promise<BackfillResponse[]> {
    const steps: BackfillResponse[] = [];
    while (steps.at(-1)?.state !== "done") {
      assert.ok(steps.length < 20, "the backfill ends");
      const body = JSON.stringify({
        namespace: "ns",
        group: "g",
        ...request,
        cursor: steps.at(-1)?.cursor,
      });
      steps.push(JSON.parse(await this.call("POST", `/prometheus${BACKFILL_PATH}`, body)));
    }
    return steps;
  }

  /** Uploads the head, and merges the tenant's blocks. */
  async compact(): Promise<void> {
    await this.call("POST", "/ingester/flush");
    const { compactor } = this.app.parts.compactor ?? assert.fail("it has a compactor");
    await this.#during(
      compactor
        .clean()
        .then(() => compactor.compact())
        .then(() => compactor.clean()),
    );
  }

  async rule(name: string): Promise<RuleStatus> {
    const { data } = JSON.parse(await this.call("GET", "/prometheus/api/v1/rules"));
    const rules: RuleStatus[] = data.groups.flatMap((group: { rules: unknown }) => group.rules);
    return rules.find((rule) => rule.name === name) ?? assert.fail(`no rule ${name}`);
  }

  /** Returns the sum of a metric's series. */
  async metric(name: string): Promise<number> {
    const lines = (await this.call("GET", "/metrics")).matchAll(
      new RegExp(`^${name}(?:{.*})? (.*)$`, "gm"),
    );
    return lines.reduce((sum, [, value]) => sum + Number(value), 0);
  }

  /** Evaluates a query at the group's steps between two seconds. */
  async points(
    query: string,
    from: number,
    to: number,
    group = "g",
    tenant = "t",
  ): Promise<Points> {
    const runner = this.app.parts.ruler?.groups.find(({ plan }) => plan.stored.name === group);
    const plan = runner?.plan ?? assert.fail(`no group ${group}`);
    const [startMs, endMs] = stepsIn(plan, [timeOf(from), timeOf(to)]) ?? assert.fail("no steps");
    const times = {
      start: `${startMs / 1000}`,
      end: `${endMs / 1000}`,
      step: `${plan.intervalMs}ms`,
    };
    const url = `/prometheus/api/v1/query_range?${new URLSearchParams({ query, ...times }).toString()}`;
    const { data, warnings } = JSON.parse(
      await this.call("GET", url, undefined, { "x-scope-orgid": tenant }),
    );
    assert.equal(warnings, undefined);
    // The cache is filled after the response.
    await this.#during(Promise.resolve(this.app.parts.queryFrontend?.cache?.results.written()));
    return Object.fromEntries(
      data.result.map(({ metric, values = [], histograms = [] }: Series) => [
        JSON.stringify({ ...metric, __name__: undefined }),
        [...values, ...histograms],
      ]),
    );
  }

  async values(query: string, from: number, to: number, group = "g"): Promise<Set<unknown>> {
    const points = Object.values(await this.points(query, from, to, group)).flat() as unknown[][];
    return new Set(points.map(([, value]) => value));
  }

  /** Asserts that the recorded series has its expression's values at these steps, and is absent where that is. */
  async assertRight(
    { record, expr }: { readonly record: string; readonly expr: string },
    from: number,
    to: number,
    group = "g",
  ): Promise<void> {
    const expected = await this.points(expr, from, to, group);
    assert.notDeepEqual(expected, {}, `${expr} has a result`);
    assert.deepEqual(await this.points(record, from, to, group), expected, record);
  }
}
