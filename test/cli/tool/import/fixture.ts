/** `muninn tool import` between a disk and a compactor, both in memory. */
import { Registry } from "prom-client";
import { maxOf, minOf } from "../../../../src/base/arrays.ts";
import { SeededRandom } from "../../../../src/base/random.ts";
import { CommandError } from "../../../../src/cli/command.ts";
import { importTool } from "../../../../src/cli/tool/import/import.ts";
import { BlockUploads } from "../../../../src/compactor/upload/block-uploads.ts";
import { uploadMetrics } from "../../../../src/compactor/upload/metrics.ts";
import { registerUploadRoutes } from "../../../../src/compactor/upload/routes.ts";
import { defaultConfig } from "../../../../src/config/defaults.ts";
import { userLimits } from "../../../../src/config/print.ts";
import { HTTP_DEFAULTS } from "../../../../src/http/options.ts";
import { requestParameters } from "../../../../src/http/parameters.ts";
import { HttpServer } from "../../../../src/http/server.ts";
import { compileMatcher } from "../../../../src/model/compiled-matcher.ts";
import type { Limits } from "../../../../src/model/limits.ts";
import { parseSeriesSelector } from "../../../../src/promql/syntax/series-selector.ts";
import type { HttpAnswer, HttpRequest } from "../../../../src/sys/http-client.ts";
import type { BlockMeta } from "../../../../src/tsdb/block/block-meta.ts";
import { writeBlock } from "../../../../src/tsdb/block/block-writer.ts";
import { openLocalBlock } from "../../../../src/tsdb/block/local-block.ts";
import { workersOn } from "../../../compactor/fixture.ts";
import { type AnySample, mixedChunks } from "../../../testkit/encoded-series.ts";
import { SILENT } from "../../../testkit/loggers.ts";
import { MemoryBucket } from "../../../testkit/memory-bucket.ts";
import { MemoryFileSystem } from "../../../testkit/memory-file-system.ts";
import { readSeriesSet } from "../../../testkit/read-series-set.ts";
import { seriesSource } from "../../../testkit/series-source.ts";
import { TestClock } from "../../../testkit/test-clock.ts";

export const HOUR_MS = 3_600_000;
export const DAY_MS = 24 * HOUR_MS;
/** Noon of 2024-10-04. */
export const NOW_MS = 20_000 * DAY_MS + 12 * HOUR_MS;

export class Rig {
  readonly disk = new MemoryFileSystem();
  readonly clock = new TestClock(NOW_MS);
  readonly bucket = new MemoryBucket(this.clock);
  readonly limits: Limits;
  readonly #server: HttpServer;
  /** Requests and messages, in the order in which they happened. */
  events: string[] = [];
  env: Record<string, string> = {};
  partBytesMax = 1 << 20;
  lacksHaTracker = false;
  /** Stands between the tool and the server. */
  proxy: (request: HttpRequest, pass: () => Promise<HttpAnswer>) => Promise<HttpAnswer> = (
    _request,
    pass,
  ) => pass();

  constructor(limits: Partial<Limits> = {}) {
    this.limits = { ...defaultConfig().limits, compactorBlockUploadEnabled: true, ...limits };
    const { clock, bucket } = this;
    const files = new MemoryFileSystem();
    const registry = new Registry();
    const uploads = new BlockUploads(
      { directory: "uploads", validationsMax: 1 },
      {
        ...{ bucket, clock, files, logger: SILENT, metrics: uploadMetrics(registry) },
        random: new SeededRandom(1),
        announce: async () => undefined,
        limits: { forTenant: () => this.limits, version: 1 },
        compactionWorkers: workersOn(files),
      },
    );
    const deps = { clock, registry, logger: SILENT, fileSystem: files };
    this.#server = new HttpServer(HTTP_DEFAULTS, deps);
    this.#server.routes((app) => {
      registerUploadRoutes(app, uploads);
      app.get("/api/v1/user_limits", { config: { access: "read" } }, () =>
        userLimits(this.limits, this.lacksHaTracker),
      );
      app.post("/prometheus/api/v1/labels", { config: { access: "read" } }, async (request) => {
        const parameters = requestParameters(request);
        const timeOf = (name: string) => 1000 * Number(parameters.get(name));
        const hasBlock = (await this.stored()).metas.some(
          ({ minTimeMs, maxTimeMs }) => minTimeMs <= timeOf("end") && timeOf("start") < maxTimeMs,
        );
        return { status: "success", data: hasBlock ? ["__name__"] : [] };
      });
      app.post("/prometheus/api/v1/query", { config: { access: "read" } }, (request) =>
        this.#query(requestParameters(request)),
      );
    });
  }

  /** Stands in for a querier: a selector with a range. */
  async #query(parameters: { get(name: string): string | null | undefined }): Promise<object> {
    const [, selector, rangeMs] = /^(\{.*\})\[(\d+)ms\]$/.exec(parameters.get("query") ?? "") ?? [];
    if (selector === undefined) return { status: "success" };
    const matchers = parseSeriesSelector(selector);
    const endMs = Date.parse(parameters.get("time") ?? "");
    const result = Object.entries((await this.stored()).series).flatMap(([key, samples]) => {
      const metric = Object.fromEntries(key.split(",").map((pair) => pair.split("=")));
      if (!matchers.every((one) => compileMatcher(one).matches(metric[one.name] ?? ""))) return [];
      const values = samples
        .filter(([timeMs]) => endMs - Number(rangeMs) < timeMs && timeMs <= endMs)
        .map(([timeMs, value]) => [timeMs / 1000, value.replace("Infinity", "Inf")]);
      return [{ metric, values }];
    });
    return { status: "success", data: { result } };
  }

  /** Writes a block into `data`, and returns its directory. */
  async block(
    number: number,
    series: readonly (readonly [Record<string, string>, readonly AnySample[]])[],
    compaction: Partial<BlockMeta["compaction"]> = {},
    maxTimeMs?: number,
  ): Promise<string> {
    const ulid = `01HZZZZZZZZZZZZZZZZZZZZZZ${number}`;
    const times = series.flatMap(([, samples]) => samples.map(([timeMs]) => timeMs));
    const fixtures = series.map(([labels, samples]) => ({ labels, chunks: mixedChunks(samples) }));
    await writeBlock(this.disk, `data/${ulid}`, seriesSource(fixtures), {
      ulid,
      minTimeMs: minOf(times),
      maxTimeMs: maxTimeMs ?? maxOf(times) + 1,
      compaction: { level: 1, sources: [ulid], ...compaction },
      thanos: { labels: {}, resolutionMs: 0, source: "" },
    });
    return `data/${ulid}`;
  }

  async write(path: string, content: string | Uint8Array): Promise<void> {
    await this.disk.makeDirectory(path.replace(/\/[^/]+$/, ""));
    await this.disk.writeFileAtomic(path, Buffer.from(content));
  }

  async run(...words: readonly string[]): Promise<{ code: number; text: string }> {
    await this.disk.makeDirectory("work");
    this.events = [];
    const lines: string[] = [];
    const print = (line: string): void => {
      lines.push(line);
      this.events.push(line);
    };
    let sleptMs = 0;
    const machine = {
      clock: {
        nowMs: () => NOW_MS,
        monotonicMs: () => sleptMs,
        after(delayMs: number, run: () => void) {
          sleptMs += delayMs;
          const timer = setImmediate(run);
          return { cancel: () => clearImmediate(timer) };
        },
      },
      http: { request: (request: HttpRequest) => this.proxy(request, () => this.send(request)) },
      fileSystem: this.disk,
      env: this.env,
      out: print,
      err: print,
    };
    const options = { partBytesMax: this.partBytesMax, collectGarbage: () => undefined };
    const tenant = words.some((word) => word.startsWith("--tenant=")) ? [] : ["--tenant=t"];
    const all = [...tenant, "--work-dir=work", ...words];
    const code = await importTool(all, machine, options).catch((error: unknown) => {
      if (!(error instanceof CommandError)) throw error;
      print(error.message);
      return 2;
    });
    return { code, text: lines.join("\n") };
  }

  /** The complete blocks of the bucket, and the samples of all of them. */
  async stored(): Promise<{ metas: BlockMeta[]; series: Record<string, [number, string][]> }> {
    const copy = new MemoryFileSystem();
    const directories: string[] = [];
    for await (const { key } of this.bucket.list("t/")) {
      await copy.makeDirectory(key.replace(/\/[^/]+$/, ""));
      await copy.writeFileAtomic(key, (await this.bucket.get(key, 1 << 30)) as Uint8Array);
      if (key.endsWith("/meta.json")) directories.push(key.replace("/meta.json", ""));
    }
    const metas: BlockMeta[] = [];
    const series: Record<string, [number, string][]> = {};
    for (const directory of directories) {
      const { block } = await openLocalBlock(copy, directory);
      metas.push(block.meta);
      for await (const set of block.batches()) {
        for (const [labels, samples] of Object.entries(readSeriesSet(set))) {
          series[labels] = [...(series[labels] ?? []), ...samples].sort(([a], [b]) => a - b);
        }
      }
    }
    return { metas, series };
  }

  async send(request: Omit<HttpRequest, "accept" | "timeoutMs">): Promise<HttpAnswer> {
    const { method, url, headers = {}, bytes, form } = request;
    this.events.push(`${method} ${url}`);
    const { statusCode, body } = await this.#server.app.inject({
      method,
      url: url.replace("http://localhost:8080", ""),
      headers: { ...headers, ...(form && { "content-type": "application/x-www-form-urlencoded" }) },
      payload: form ? new URLSearchParams(form).toString() : Buffer.from(bytes ?? []),
    });
    return { status: statusCode, body };
  }
}

export function asText(samples: readonly (readonly [number, number])[]): [number, string][] {
  return samples.map(([timeMs, value]) => [timeMs, String(value)]);
}
