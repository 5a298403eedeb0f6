/** Replaces the querier component in a process that has a frontend but no querier. */

import type { Registry } from "prom-client";
import type { Clock } from "../../base/clock.ts";
import type { TimeSlicer } from "../../base/time-slicer.ts";
import type { LimitsSource } from "../../model/limits.ts";
import type { QuerierOptions } from "../../query/options.ts";
import { QueryQueue } from "../../query/queue.ts";
import type { QueryService, RemoteReadService } from "../../query/service.ts";
import { federatedLimits } from "../../query/tenants.ts";
import type { RingWatch } from "../../ring/ring-watch.ts";
import type { RpcClientOptions } from "../../rpc/http/options.ts";
import type { Peer } from "../../rpc/http/peer-error.ts";
import { connectQuerier, type QuerierClient } from "../../rpc/querier/client.ts";
import { querierCallMetrics, type SchedulerMetrics, schedulerMetrics } from "./metrics.ts";
import { QuerierPool } from "./querier-pool.ts";
import { Scheduler } from "./scheduler.ts";

/** What a frontend sends queries to: the in-process querier or the scheduler. */
export interface Queriers {
  readonly querier: QueryService;
  readonly reader: RemoteReadService;
  /** A separate queue for parent queries, whose splits and shards need slots in the main one. */
  newQueue(): QueryQueue;
  /** Why queries cannot be served now. */
  readonly unready?: string | undefined;
}

export interface SchedulerComponentDependencies {
  /** The querier ring. */
  readonly ring: RingWatch;
  /** Available once RPC has started. */
  readonly clientOptions: () => RpcClientOptions;
  readonly limits: LimitsSource;
  readonly clock: Clock;
  readonly slicer?: TimeSlicer | undefined;
  readonly registry: Registry;
}

export class SchedulerComponent implements Queriers {
  readonly querier: Scheduler;
  readonly #options: QuerierOptions;
  readonly #clock: Clock;
  readonly #metrics: SchedulerMetrics;
  readonly #pool: QuerierPool;

  constructor(options: QuerierOptions, dependencies: SchedulerComponentDependencies) {
    const { ring, clientOptions, clock, slicer, registry } = dependencies;
    const limits = federatedLimits(dependencies.limits);
    this.#options = options;
    this.#clock = clock;
    const callMetrics = querierCallMetrics(registry);
    const clientFor = (peer: Peer): QuerierClient =>
      connectQuerier(peer, clientOptions(), { clock, slicer, metrics: callMetrics });
    this.#pool = new QuerierPool({ ring, clientFor, limits, clock });
    const gate = this.#pool.newGate(options);
    this.#metrics = schedulerMetrics(registry);
    const queue = new QueryQueue(options, { gate, clock, metrics: this.#metrics });
    const parts = { pool: this.#pool, queue, limits, clock, metrics: this.#metrics };
    this.querier = new Scheduler(options, parts);
  }

  get reader(): Scheduler {
    return this.querier;
  }

  newQueue(): QueryQueue {
    const gate = this.#pool.newGate(this.#options);
    return new QueryQueue(this.#options, { gate, clock: this.#clock, metrics: this.#metrics });
  }

  start(): void {
    this.#pool.start();
  }

  close(): Promise<void> {
    return this.#pool.close();
  }

  get unready(): string | undefined {
    if (this.#pool.size === 0) return "no querier is in the ring";
    return this.#pool.isOutOfReach ? "no querier can be reached" : undefined;
  }
}
