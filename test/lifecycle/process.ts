/** A process made of the program's own modules (src/app/modules.ts), on a disk in memory and without an HTTP port. */
import assert from "node:assert/strict";
import type { FastifyInstance, InjectOptions } from "fastify";
import { Registry } from "prom-client";
import {
  type BuiltModule,
  buildModules,
  inOrderOfNeed,
  type Module,
} from "../../src/app/module.ts";
import { loadModules } from "../../src/app/modules.ts";
import { httpOptions } from "../../src/app/options.ts";
import type { Parts } from "../../src/app/parts.ts";
import { requestResources } from "../../src/app/request-resources.ts";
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
import { SimNetwork } from "../testkit/sim-network.ts";
import { LaggingIndex } from "./lagging-index.ts";
import { DAY_MS, EXCLUDED_TENANT, READERS, type Reader, type Settings, TENANT } from "./steps.ts";
import type { Connection } from "./store.ts";
import { ProcessClock, type Time } from "./time.ts";

const MODULES = await loadModules(["all"]);
const RUNTIME_FILE = "runtime.yaml";
const DEFAULTS = defaultConfig();

const WANTED = {
  server: ["ingesterRing", "storeGateway", "querier", "queryFrontend", "queryApi"],
  compactor: ["compactor"],
} as const;

export interface ProcessOptions {
  readonly role: keyof typeof WANTED;
  readonly seed: number;
  readonly time: Time;
  readonly disk: MemoryFileSystem;
  readonly connection: Connection;
  readonly logger: Logger;
  readonly hasEnabledList: boolean;
  readonly aheadMs: number;
  /** Its readers have an index each. */
  readonly mayLag: boolean;
  /** These processes do not gossip, so a compactor reaches the server's ingester through this. */
  readonly awaitedIngesters: Parts["deletionConfirmations"];
}

export class Process {
  readonly options: ProcessOptions;
  readonly clock: ProcessClock;
  readonly parts: Parts;
  readonly indexes = new Map<Reader, LaggingIndex>();
  readonly #built: readonly BuiltModule[];
  readonly #routes: ((app: FastifyInstance) => void | Promise<void>)[] = [];
  readonly #newHttp: () => HttpServer;
  #http: HttpServer | undefined;
  /** False while its runtime file is empty. */
  hasLimits = false;

  constructor(options: ProcessOptions) {
    this.options = options;
    this.clock = new ProcessClock(options.time);
    this.clock.aheadMs = options.aheadMs;
    const config = configOf(options);
    const registry = new Registry();
    const plain = this.#machine();
    const machine = { ...plain, ...requestResources(config, plain, registry) };
    this.#newHttp = () => new HttpServer(httpOptions(config), { ...machine, registry });
    const http = {
      routes: (register: () => void) => this.#routes.push(register),
      credentialsDigest: { value: "", onChange: () => {} },
    };
    const build = () => ({ part: http as unknown as HttpServer });
    const ordered = inOrderOfNeed(MODULES, WANTED[options.role]).map((module) => {
      if (module.name === "deletionConfirmations")
        return { ...module, build: () => ({ part: options.awaitedIngesters }) };
      return module.name === "http" ? { ...module, build } : this.#withOwnIndex(module);
    });
    const overview = {
      services: () => [],
      readiness: () => ({ isReady: true, reasons: [] }),
      notices: () => [],
      tenants: () => [],
      whyStarting: () => "",
    };
    const context = { config, explicit: new Set<string>(), machine, registry, overview };
    const { built, parts } = buildModules(ordered, context);
    this.#built = built;
    this.parts = parts as Parts;
  }

  /** Without settings, the runtime file is empty. */
  async start(settings: Settings | undefined): Promise<void> {
    await xxhashLoaded;
    await this.#writeRuntimeFile(settings);
    const { role, time } = this.options;
    for (const { service } of this.#built) {
      // Steps say when a compactor runs, and the rings of a single process never change.
      this.clock.setsTimers = role === "server" && !/^rings$|Ring$/.test(service.name);
      await time.during(service.start());
    }
    this.clock.setsTimers = true;
    this.parts.gate?.open();
  }

  async load(settings: Settings): Promise<void> {
    await this.#writeRuntimeFile(settings);
    await this.parts.limits.reload();
    assert.deepEqual(this.parts.limits.status().errors, []);
  }

  /** Few processes get a request, and Fastify takes long to set up. */
  async request(method: "GET" | "POST", url: string, body?: Uint8Array) {
    if (this.#http === undefined) {
      this.#http = this.#newHttp();
      for (const register of this.#routes) this.#http.routes(register);
    }
    const request: InjectOptions = {
      method,
      url,
      headers: { "x-scope-orgid": TENANT, ...(body && { "content-type": "application/json" }) },
      ...(body && { payload: Buffer.from(body) }),
    };
    return await this.options.time.during(this.#http.app.inject(request));
  }

  /** As SIGKILL. */
  kill(): void {
    this.clock.isDead = true;
    this.options.connection.cut();
  }

  #withOwnIndex(module: Module<Parts>): Module<Parts> {
    const reader = READERS.find((name) => name === module.name);
    if (reader === undefined || !this.options.mayLag) return module;
    return {
      ...module,
      build: (context, parts) => {
        const { bucketIndexes: current, cluster } = parts as Parts;
        const bucketIndexes = new LaggingIndex(current);
        this.indexes.set(reader, bucketIndexes);
        const own = reader === "queryFrontend" ? { isSingleProcess: false } : cluster;
        return module.build(context, { ...parts, bucketIndexes, cluster: own } as never);
      },
    };
  }

  async #writeRuntimeFile(settings: Settings | undefined): Promise<void> {
    this.hasLimits = settings !== undefined;
    const text = settings === undefined ? "" : runtimeText(settings);
    await this.options.disk.writeFileAtomic(RUNTIME_FILE, new TextEncoder().encode(text));
  }

  #machine(): Machine {
    const { disk, connection, logger, seed, role } = this.options;
    const { clock } = this;
    const random = new SeededRandom(seed);
    const refuse = (): never => assert.fail("nothing calls other programs");
    return {
      clock,
      logger,
      random,
      fileSystem: disk,
      network: new SimNetwork({}, { clock, random }).host("10.0.0.1"),
      hostName: role,
      lockDirectory: async () => ({ release: async () => undefined }),
      openCutThread: () => cutHere(disk),
      compactionWorkers: workersOn(disk),
      httpClient: { request: refuse, exchange: refuse },
      openS3: () => connection,
    };
  }
}

function configOf({ hasEnabledList }: ProcessOptions): Config {
  const exclusion = hasEnabledList
    ? { enabledTenants: [TENANT] }
    : { disabledTenants: [EXCLUDED_TENANT] };
  return {
    ...DEFAULTS,
    storage: { ...DEFAULTS.storage, backend: "s3" },
    ring: { ...DEFAULTS.ring, numTokens: 1, heartbeatPeriodMs: 365 * DAY_MS },
    compactor: { ...DEFAULTS.compactor, ...exclusion },
    runtimeConfig: { ...DEFAULTS.runtimeConfig, files: [RUNTIME_FILE] },
    // Short, so that it shows when the defaults are applied where they must not be.
    limits: { ...DEFAULTS.limits, compactorBlocksRetentionPeriodMs: 2 * DAY_MS },
  };
}

function runtimeText(settings: Settings): string {
  const limits = {
    admin_api_enabled: true,
    compactor_block_upload_enabled: true,
    out_of_order_time_window: "6h",
    compactor_blocks_retention_period: `${settings.period}d`,
    compactor_retention_raw: `${settings.raw}d`,
    compactor_retention_5m: `${settings.fiveMinutes}d`,
    compactor_retention_1h: `${settings.hour}d`,
    compactor_series_retention: settings.series.map(([selector, days]) => ({
      selector,
      period: `${days}d`,
    })),
    compactor_downsampling_enabled: settings.downsampling,
    compactor_split_and_merge_shards: settings.shards,
  };
  return JSON.stringify({ overrides: { [TENANT]: limits } });
}
