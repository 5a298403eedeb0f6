/** A whole single process, on a disk in memory and without an HTTP port. */
import assert from "node:assert/strict";
import { setImmediate } from "node:timers/promises";
import type { FastifyInstance } from "fastify";
import { Registry } from "prom-client";
import { App } from "../../src/app/app.ts";
import { loadModules } from "../../src/app/modules.ts";
import { httpOptions } from "../../src/app/options.ts";
import type { Parts } from "../../src/app/parts.ts";
import type { Clock, Timer } from "../../src/base/clock.ts";
import type { Logger } from "../../src/base/logger.ts";
import { SeededRandom } from "../../src/base/random.ts";
import type { Config } from "../../src/config/config.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { HttpServer } from "../../src/http/server.ts";
import type { Machine } from "../../src/process/machine.ts";
import { xxhashLoaded } from "../../src/promql/engine/xxhash64.ts";
import { workersOn } from "../compactor/fixture.ts";
import { cutHere } from "../testkit/cut-here.ts";
import type { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { readSeriesSet } from "../testkit/read-series-set.ts";
import { SimNetwork } from "../testkit/sim-network.ts";
import { METRIC, sampleIdsIn } from "./samples.ts";
import { DAY_MS, TENANTS } from "./steps.ts";
import type { Store } from "./store.ts";
import type { Time } from "./time.ts";

await xxhashLoaded;
const MODULES = await loadModules(["all"]);
const DEFAULTS = defaultConfig();
/** They cost CPU time, and a single process does not use these rings. */
const RARE_HEARTBEATS = { heartbeatPeriodMs: 365 * DAY_MS, heartbeatTimeoutMs: 730 * DAY_MS };

export const LOCAL_RETENTION_MS = DEFAULTS.tsdb.retentionPeriodMs;

export interface ProcessOptions {
  readonly seed: number;
  readonly time: Time;
  readonly disk: MemoryFileSystem;
  readonly store: Store;
  readonly logger: Logger;
  /** 0: unlimited. */
  readonly retentionMs: number;
  readonly downsamples: boolean;
}

export class Process {
  readonly app: App;
  readonly parts: Parts;
  readonly #options: ProcessOptions;
  readonly #config: Config;
  readonly #machine: Machine;
  readonly #routes: ((app: FastifyInstance) => void | Promise<void>)[] = [];
  readonly #timers = new Set<Timer>();
  #isDead = false;

  constructor(options: ProcessOptions) {
    this.#options = options;
    this.#config = {
      ...DEFAULTS,
      storage: { ...DEFAULTS.storage, backend: "s3" },
      ring: { ...DEFAULTS.ring, numTokens: 1 },
      distributorRing: { ...DEFAULTS.distributorRing, ...RARE_HEARTBEATS },
      querierRing: { ...DEFAULTS.querierRing, ...RARE_HEARTBEATS },
      compactorRing: { ...DEFAULTS.compactorRing, ...RARE_HEARTBEATS },
      storeGatewayRing: { ...DEFAULTS.storeGatewayRing, ...RARE_HEARTBEATS },
      limits: {
        ...DEFAULTS.limits,
        compactorBlocksRetentionPeriodMs: options.retentionMs,
        compactorDownsamplingEnabled: options.downsamples,
      },
    };
    this.#machine = this.#newMachine();
    // Fastify takes longer to set up than the rest of a start.
    const http = {
      routes: (register: () => void) => this.#routes.push(register),
      files: { failures: [] },
      credentialsDigest: { value: "", onChange: () => {} },
      onAnswer: () => {},
      shutdown: async () => {},
    };
    const build = () => ({ part: http as unknown as HttpServer });
    const modules = MODULES.map((module) =>
      module.name === "http" ? { ...module, build } : module,
    );
    this.app = new App(modules, this.#config, this.#machine);
    this.parts = this.app.parts as Parts;
  }

  /** As SIGKILL. */
  kill(): void {
    this.#isDead = true;
    for (const timer of this.#timers) timer.cancel();
  }

  async deleteTenant(tenant: string): Promise<void> {
    const deps = { ...this.#machine, registry: new Registry() };
    const http = new HttpServer(httpOptions(this.#config), deps);
    for (const register of this.#routes) http.routes(register);
    const headers = { "x-scope-orgid": tenant };
    const response = http.app.inject({ method: "POST", url: "/compactor/delete_tenant", headers });
    // Fastify needs turns of the event loop. Time stands still, so their number does not matter.
    while (!(await this.#options.time.within(0, response))) await setImmediate();
    assert.equal((await response).statusCode, 200);
  }

  /** In the head and in local blocks. */
  async localSampleIds(): Promise<Set<string>> {
    const ids = new Set<string>();
    for (const tenant of TENANTS) {
      const selected = this.parts.ingester.ingester.select(tenant, {
        matchers: [{ type: "=", name: "__name__", value: METRIC }],
        minTimeMs: 0,
        maxTimeMs: this.#options.time.nowMs(),
        limits: { seriesMax: 0, chunksMax: 0, chunkBytesMax: 0 },
      });
      assert.ok(await this.#options.time.within(60_000, selected), "the ingester responds");
      for (const id of sampleIdsIn(Object.keys(readSeriesSet(await selected)).join())) ids.add(id);
    }
    return ids;
  }

  /** ULIDs. */
  async localBlocks(): Promise<string[]> {
    const { disk } = this.#options;
    const { dir } = this.#config.tsdb;
    const present = await disk.list(dir);
    const folders = TENANTS.filter((tenant) => present.includes(tenant));
    const names = await Promise.all(folders.map((tenant) => disk.list(`${dir}/${tenant}`)));
    return names.flat().filter((name) => /^[0-9A-Z]{26}$/.test(name));
  }

  #newClock(): Clock {
    const { time } = this.#options;
    const startMs = time.monotonicMs();
    return {
      nowMs: () => time.nowMs(),
      monotonicMs: () => time.monotonicMs() - startMs,
      after: (delayMs, run) => {
        const timer = time.after(delayMs, () => {
          this.#timers.delete(timer);
          if (!this.#isDead) run();
        });
        this.#timers.add(timer);
        return {
          cancel: () => {
            this.#timers.delete(timer);
            timer.cancel();
          },
        };
      },
    };
  }

  #newMachine(): Machine {
    const { disk, store, logger, seed } = this.#options;
    const clock = this.#newClock();
    const random = new SeededRandom(seed);
    const refuse = (): never => assert.fail("nothing calls other programs");
    return {
      clock,
      logger,
      random,
      fileSystem: disk,
      network: new SimNetwork({}, { clock, random }).host("10.0.0.1"),
      hostName: "muninn",
      lockDirectory: async () => ({ release: async () => undefined }),
      openCutThread: () => cutHere(disk),
      compactionWorkers: workersOn(disk),
      httpClient: { request: refuse, exchange: refuse },
      openS3: () => store.connect(() => this.#isDead),
    };
  }
}
