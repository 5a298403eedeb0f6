/** A distributor before a ring of real ingesters, on virtual time. */
import { Registry } from "prom-client";
import { must } from "../../src/base/assert.ts";
import type { ProcessMemory } from "../../src/base/process-memory.ts";
import { localSeriesMax } from "../../src/cluster/ring-shares.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { Distributor } from "../../src/distributor/distributor.ts";
import { type HaStore, HaTracker } from "../../src/distributor/ha-tracker/ha-tracker.ts";
import { HA_TRACKER_DEFAULTS } from "../../src/distributor/ha-tracker/options.ts";
import { DISTRIBUTOR_DEFAULTS, type DistributorOptions } from "../../src/distributor/options.ts";
import type { PushOutcome } from "../../src/distributor/push-outcome.ts";
import type { Limits } from "../../src/model/limits.ts";
import { peerSamples } from "../../src/replication/peer-samples.ts";
import { ReplicatedAppender } from "../../src/replication/push/replicated-appender.ts";
import { RingWriters } from "../../src/replication/ring-writers.ts";
import type { Member, RingView } from "../../src/ring/ring-view.ts";
import type { RingWatch } from "../../src/ring/ring-watch.ts";
import { newAppenderMetrics } from "../../src/write/metrics.ts";
import { IngesterFixture } from "../ingester/ingester-fixture.ts";
import { NOW_MS } from "../ring/fixture.ts";
import { writeBody } from "../testkit/remote-write.ts";
import type { TimeSeries } from "../testkit/write-request.ts";
import { newFixture } from "./fixture.ts";
import { newKv } from "./ha-tracker/fixture.ts";

export class RealReplicas implements AsyncDisposable {
  readonly #base = newFixture({}, { ha: true });
  readonly clock = this.#base.clock;
  readonly ingesters = new Map<string, IngesterFixture>();
  readonly #limits: Limits;
  readonly #options: DistributorOptions;
  readonly setDistributorLimits = this.#base.setLimits;
  distributor: Distributor;
  #view: RingView | undefined;
  readonly #ring = { shard: () => must(this.#view, "a ring was set"), changed: async () => false };

  constructor(limits: Partial<Limits> = {}, options: Partial<DistributorOptions> = {}) {
    this.#options = { ...DISTRIBUTOR_DEFAULTS, ...options };
    this.#limits = { ...defaultConfig().limits, outOfOrderTimeWindowMs: 1_800_000, ...limits };
    this.distributor = this.#newDistributor();
  }

  /** With an empty key-value store, as after a restart of all processes. */
  restartDistributor(): void {
    this.distributor = this.#newDistributor(NOW_MS - 86_400_000);
  }

  /** One that knows no series, and that does not take its first HA election for a failover. */
  switchDistributor(): void {
    this.distributor = this.#newDistributor();
  }

  /** Running ones that share their elections, as behind a load balancer. */
  startDistributors(count: number, memory?: ProcessMemory): Distributor[] {
    const store = newKv(this.clock);
    return Array.from({ length: count }, () => {
      const distributor = this.#newDistributor(this.clock.nowMs(), { store, memory });
      distributor.start();
      return distributor;
    });
  }

  #newDistributor(
    storedSinceMs = this.clock.nowMs(),
    shared?: { readonly store: HaStore; readonly memory: ProcessMemory | undefined },
  ): Distributor {
    const registry = new Registry();
    const ingesters = {
      ring: this.#ring,
      clientFor: ({ instance }: Member) => this.ingester(instance.id).ingester,
      clock: this.clock,
      remoteTimeoutMs: 2000,
    };
    const appender = new ReplicatedAppender({
      ...ingesters,
      metrics: newAppenderMetrics(registry),
    });
    const writers = new RingWriters({
      ...ingesters,
      shardSize: () => this.#limits.ingestionTenantShardSize,
    });
    const deps = { ...this.#base.dependencies, registry, memory: shared?.memory };
    const tracker = new HaTracker(HA_TRACKER_DEFAULTS, {
      ...deps,
      store: shared?.store ?? newKv(this.clock),
      storedSinceMs: () => storedSinceMs,
    });
    if (shared) tracker.start();
    return new Distributor(this.#options, { ...deps, appender, ha: { tracker, writers } });
  }

  ingester(id: string): IngesterFixture {
    return must(this.ingesters.get(id), "the ingester is in the ring");
  }

  /** Starts the ingesters that are new. */
  async setRing(view: RingView): Promise<void> {
    this.#view = view;
    const { shard } = this.#ring;
    const watch = { view, shard } as unknown as RingWatch;
    for (const { instance } of view.members) {
      if (this.ingesters.has(instance.id)) continue;
      const deps = {
        ring: { instanceId: instance.id, shard },
        peerSamples: peerSamples({
          ownId: instance.id,
          ring: this.#ring,
          clientFor: (member) => this.ingester(member.instance.id).ingester,
          isUnreachable: () => false,
          shardSize: () => 0,
          timeoutMs: 1000,
          clock: this.clock,
        }),
        seriesMax: (tenant: string) => localSeriesMax(this.#limits, watch, tenant),
      };
      const options = { clock: this.clock, limits: this.#limits, deps };
      this.ingesters.set(instance.id, await IngesterFixture.start(options));
    }
  }

  /** Also waits for the replica that the quorum does not need. */
  async push(series: readonly TimeSeries[], waitMs = 20): Promise<PushOutcome> {
    const pushed = this.distributor.push("t", writeBody(...series));
    await this.clock.advance(waitMs);
    return await pushed;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const one of this.ingesters.values())
      await one.during(one.ingester.stop({ flush: false }));
  }
}
