import type { FastifyInstance } from "fastify";
import { Registry } from "prom-client";
import { OpError } from "../../src/base/errors.ts";
import { SeededRandom } from "../../src/base/random.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { Distributor, type DistributorDependencies } from "../../src/distributor/distributor.ts";
import { HaTracker } from "../../src/distributor/ha-tracker/ha-tracker.ts";
import { HA_TRACKER_DEFAULTS } from "../../src/distributor/ha-tracker/options.ts";
import { Origins } from "../../src/distributor/merges/origins.ts";
import {
  DISTRIBUTOR_DEFAULTS,
  type DistributorOptions,
  type InstanceLimits,
} from "../../src/distributor/options.ts";
import { OtlpHandler } from "../../src/distributor/otlp/handler.ts";
import { registerOtlpRoutes } from "../../src/distributor/otlp/routes.ts";
import type { PushMemoryDependencies } from "../../src/distributor/push-memory.ts";
import type { Limits } from "../../src/model/limits.ts";
import { emptySeriesSet } from "../../src/storage/encoded-series.ts";
import { LocalAppender } from "../../src/write/local-appender.ts";
import { localWriters } from "../../src/write/local-writers.ts";
import { newAppenderMetrics } from "../../src/write/metrics.ts";
import { FakeIngester } from "../testkit/fake-ingester.ts";
import { SILENT } from "../testkit/loggers.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { newKv } from "./ha-tracker/fixture.ts";

export interface DistributorFixture {
  readonly distributor: Distributor;
  readonly ingester: FakeIngester;
  readonly clock: TestClock;
  readonly registry: Registry;
  readonly dependencies: DistributorDependencies;
  /** Changes limits of all tenants, as a reload of the runtime file does. */
  readonly setLimits: (changes: Partial<Limits>) => void;
  readonly setInstanceLimits: (changes: Partial<InstanceLimits>) => void;
  /** Value of a metric's series as /metrics has it; undefined when there is none. */
  readonly metric: (name: string, labels?: Record<string, string>) => Promise<number | undefined>;
}

/** Without the conversion of deltas, which needs a real ingester. */
export function serveOtlp(
  app: FastifyInstance,
  { distributor, dependencies }: Pick<DistributorFixture, "distributor" | "dependencies">,
  pause: () => Promise<void>,
  changes: Partial<DistributorOptions> = {},
): void {
  const options = { ...DISTRIBUTOR_DEFAULTS, ...changes };
  const handler = new OtlpHandler(options, {
    tellEnded: async () => {},
    distributor,
    limits: dependencies.limits,
    pause,
    appender: dependencies.appender,
    select: async () => emptySeriesSet(),
    lastSamples: () => Promise.reject(new OpError("unavailable", "the fixture reads nothing")),
    forward: async () => undefined,
  });
  registerOtlpRoutes(app, options, distributor, handler);
}

/** With `ha` it follows pairs, for all tenants. */
export function newFixture(
  options: Partial<DistributorOptions> = {},
  { ha = false, decodedBudget }: { readonly ha?: boolean } & PushMemoryDependencies = {},
): DistributorFixture {
  const ingester = new FakeIngester();
  const clock = new TestClock();
  const registry = new Registry();
  const defaults: Limits = defaultConfig().limits;
  const source = { limits: { ...defaults, acceptHaSamples: ha }, version: 1 };
  let instanceLimits: InstanceLimits = defaultConfig().distributor.instanceLimits;
  const limits = {
    forTenant: () => source.limits,
    get version() {
      return source.version;
    },
  };
  const random = new SeededRandom(1);
  const store = newKv(clock);
  const haTracker = new HaTracker(HA_TRACKER_DEFAULTS, { clock, random, registry, limits, store });
  const origins = new Origins(DISTRIBUTOR_DEFAULTS.knownSeriesMax, 1);
  const dependencies: DistributorDependencies = {
    clock,
    random,
    logger: SILENT,
    registry,
    limits,
    ha: ha ? { tracker: haTracker, writers: localWriters(ingester) } : undefined,
    instanceLimits: () => instanceLimits,
    decodedBudget,
    origins: { judge: async (tenant, claims) => origins.judge(tenant, claims) },
    appender: new LocalAppender({
      ingester,
      clock,
      metrics: newAppenderMetrics(registry),
      remoteTimeoutMs: { ...DISTRIBUTOR_DEFAULTS, ...options }.remoteTimeoutMs,
    }),
  };
  const distributor = new Distributor({ ...DISTRIBUTOR_DEFAULTS, ...options }, dependencies);
  return {
    distributor,
    ingester,
    clock,
    registry,
    dependencies,
    setLimits(changes) {
      source.limits = { ...source.limits, ...changes };
      source.version++;
    },
    setInstanceLimits(changes) {
      instanceLimits = { ...instanceLimits, ...changes };
    },
    async metric(name, labels = {}) {
      const all = await registry.getMetricsAsJSON();
      for (const metric of all) {
        const values = metric.values as {
          metricName?: string;
          value: number;
          labels: Record<string, unknown>;
        }[];
        for (const sample of values) {
          if ((sample.metricName ?? metric.name) !== name) continue;
          const same = Object.entries(labels).every(([key, value]) => sample.labels[key] === value);
          if (same) return sample.value;
        }
      }
      return undefined;
    },
  };
}
