/** The backfill tool, API and steps together, with scripted query results and a bucket in memory. */
import assert from "node:assert/strict";
import Fastify, { type onRequestHookHandler } from "fastify";
import { Registry } from "prom-client";
import { querierOptions } from "../../src/app/options.ts";
import { SeededRandom } from "../../src/base/random.ts";
import { buildBucketIndex } from "../../src/blocks/bucket-index-builder.ts";
import { BUCKET_INDEXES_DEFAULTS, BucketIndexes } from "../../src/blocks/bucket-indexes.ts";
import { tool } from "../../src/cli/tool/tool.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import type { Scope } from "../../src/http/access.ts";
import { answerFor } from "../../src/http/errors.ts";
import type { Limits } from "../../src/model/limits.ts";
import type { VectorRequest, VectorResult } from "../../src/query/vector-service.ts";
import { Backfiller, type BackfillerOptions } from "../../src/ruler/backfill/backfiller.ts";
import { registerBackfillRoute } from "../../src/ruler/backfill/routes.ts";
import { type BufferedSeries, encodeSeries } from "../../src/ruler/corrections/sample-buffer.ts";
import { RuleParser } from "../../src/ruler/rules/parse-thread.ts";
import { BucketRules } from "../../src/ruler/store/bucket-rules.ts";
import type { HttpRequest } from "../../src/sys/http-client.ts";
import { SampleCodec } from "../../src/tsdb/block/sample-codec.ts";
import { MemoryLogger } from "../testkit/loggers.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { groupOf, START_MS, sample } from "./fixture.ts";

export const MINUTE_MS = 60_000;
export const FROM_MS: number = START_MS - 20 * MINUTE_MS;
const RANGE = [`--start=${FROM_MS / 1000}`, `--end=${FROM_MS / 1000 + 4 * 60}`];

export const pods = (...names: string[]): VectorResult => ({
  samples: names.map((pod) => sample({ pod })),
  warnings: [],
});

export class Rig {
  /** Timers fire at once, and the time stands still. */
  readonly clock = {
    nowMs: () => START_MS,
    monotonicMs: () => 0,
    after: (_delayMs: number, run: () => void) => {
      const timer = setImmediate(run);
      return { cancel: () => clearImmediate(timer) };
    },
  };
  readonly bucket = new MemoryBucket(this.clock);
  readonly disk = new MemoryFileSystem();
  readonly #rules = new BucketRules(this.bucket, this.clock, 300);
  readonly #app = Fastify();
  readonly requests: VectorRequest[] = [];
  /** This is what a backfill finds stored. */
  recorded: BufferedSeries[] = [];
  hasOldMembers = false;
  limits: Partial<Limits> = {};
  sourceLimits: Partial<Limits> = {};
  scopes: Scope[] = ["rules", "write"];
  /** `minute`: from the start of the range. */
  script: (minute: number, query: string) => VectorResult | Promise<VectorResult> = () => pods("a");
  onResponse: (body: string) => Promise<void> = async () => undefined;

  constructor(own: Partial<BackfillerOptions> = {}) {
    const { clock, bucket } = this;
    const defaults = defaultConfig();
    const options = {
      ...defaults.ruler,
      directory: "/scratch",
      evaluation: querierOptions(defaults),
      isSingleProcess: true,
      indexDelayMs: 20 * MINUTE_MS,
      prometheusPrefix: "/prometheus",
      sourceTenantsMax: 0,
      ...own,
    };
    const limits = {
      version: 0,
      forTenant: (tenant: string) => ({
        ...defaults.limits,
        rulerEvaluationDelayDurationMs: MINUTE_MS,
        ...(tenant === "t" ? this.limits : this.sourceLimits),
      }),
    };
    const common = { clock, bucket, limits, logger: new MemoryLogger(), registry: new Registry() };
    const backfiller = new Backfiller(options, {
      ...common,
      queries: {
        vector: async (_tenant, request) => {
          this.requests.push(request);
          const { endMs = request.timeMs, stepMs = 0 } = request.range ?? {};
          const all: VectorResult[] = [];
          for (let timeMs = request.timeMs; timeMs <= endMs; timeMs += stepMs || 1) {
            const one = await this.script((timeMs - FROM_MS) / MINUTE_MS, request.query);
            all.push({ ...one, samples: one.samples.map((point) => ({ ...point, timeMs })) });
          }
          return {
            samples: all.flatMap(({ samples }) => samples),
            warnings: all.flatMap(({ warnings }) => warnings),
            mayLackSamples: all.some(({ mayLackSamples }) => mayLackSamples),
          };
        },
      },
      stored: { storedSeries: async () => encodeSeries(this.recorded, new SampleCodec()) },
      writersOf: () => [],
      hasOldMembers: () => this.hasOldMembers,
      files: this.disk,
      random: new SeededRandom(1),
      indexes: new BucketIndexes(BUCKET_INDEXES_DEFAULTS, common),
      deletedTenants: { isDeleting: async () => false },
      updateIndex: async () => undefined,
    });
    const app = this.#app;
    app.addContentTypeParser("application/json", { parseAs: "buffer" }, (_, body, done) =>
      done(null, body),
    );
    app.setErrorHandler((error, _request, reply) =>
      reply.code(answerFor(error).status).send(answerFor(error).message),
    );
    app.decorate("requireTenant", async (request: object) => {
      const caller = { name: "ci", scopes: new Set(this.scopes), tenants: new Set(["t", "b"]) };
      Object.assign(request, { tenant: "t", caller });
    });
    const gate: onRequestHookHandler = (_request, _reply, done) => done();
    registerBackfillRoute(app, options, {
      backfiller,
      source: this.#rules,
      parser: new RuleParser(),
      limits,
      gate,
    });
  }

  async store(rules: readonly object[], more: object = {}): Promise<void> {
    const group = { name: "g", align_evaluation_time_on_interval: true, rules, ...more };
    await this.#rules.put("t", "ns", groupOf(group));
  }

  async #tool(...words: string[]): Promise<{ status: number; text: string }> {
    const lines: string[] = [];
    const print = (line: string): void => void lines.push(line);
    const request = async ({ url, headers = {}, text = "" }: HttpRequest) => {
      const sent = { method: "POST", url: new URL(url).pathname, headers, payload: text } as const;
      const { statusCode: status, body } = await this.#app.inject(sent);
      await this.onResponse(body);
      return { status, body };
    };
    const machine = { clock: this.clock, fileSystem: this.disk, env: {}, out: print, err: print };
    return { status: await tool(words, { ...machine, http: { request } }), text: lines.join("\n") };
  }

  async run(status: number, pattern: RegExp, ...flags: string[]): Promise<void> {
    const group = ["--namespace=ns", "--group=g", "--state-file=/state"];
    const result = await this.#tool("rules", "backfill", ...group, ...RANGE, ...flags);
    assert.match(result.text, pattern);
    assert.equal(result.status, status, result.text);
  }

  async index() {
    return (await buildBucketIndex(this.bucket, "t", undefined, { nowMs: START_MS })).index;
  }

  /** By pod, the minutes of its samples in all blocks; "-" follows a stale marker. */
  async stored(): Promise<Record<string, string>> {
    const found: Record<string, string> = {};
    for (const { ulid } of (await this.index()).blocks.toSorted(
      (a, b) => a.minTimeMs - b.minTimeMs,
    )) {
      await this.disk.makeDirectory("/block/chunks");
      for (const path of ["meta.json", "index", "chunks/000001"]) {
        const bytes = await this.bucket.get(`t/${ulid}/${path}`, 1 << 20);
        await this.disk.writeFileAtomic(`/block/${path}`, bytes ?? assert.fail(path));
      }
      const { text } = await this.#tool("block", "dump", "/block");
      for (const [, pod = "", value, timeMs] of text.matchAll(/pod="(\w)"} (\S+) (\d+)/g)) {
        const minute = (Number(timeMs) - FROM_MS) / MINUTE_MS;
        found[pod] = `${found[pod] ?? ""}${minute}${value === "NaN" ? "-" : ""}`;
      }
    }
    return found;
  }
}
