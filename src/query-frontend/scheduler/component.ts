/** What a process with a query frontend and no querier has in place of the querier's component. */

import type { Registry } from "prom-client";
import type { Clock } from "../../base/clock.ts";
import type { LimitsSource } from "../../model/limits.ts";
import type { QuerierOptions } from "../../query/options.ts";
import { QueryQueue } from "../../query/queue.ts";
import type { QueryService, RemoteReadService } from "../../query/service.ts";
import { federatedLimits } from "../../query/tenants.ts";
import type { RingWatch } from "../../ring/ring-watch.ts";
import type { RpcClientOptions } from "../../rpc/http/options.ts";
import type { Peer } from "../../rpc/http/peer-error.ts";
import { HttpQuerierClient } from "../../rpc/querier/client.ts";
import { querierCallMetrics, type SchedulerMetrics, schedulerMetrics } from "./metrics.ts";
import { QuerierPool } from "./querier-pool.ts";
import { Scheduler } from "./scheduler.ts";

/** Who answers for a frontend: the querier of its process, or this. */
export interface Queriers {
  readonly querier: QueryService;
  readonly reader: RemoteReadService;
  /** For queries that are asked in parts, which wait for places of their own. */
  newQueue(): QueryQueue;
  /** Why queries cannot be answered now. */
  readonly unready?: string | undefined;
}

export interface SchedulerComponentDependencies {
  /** Of queriers. */
  readonly ring: RingWatch;
  /** Known once RPC has started. */
  readonly clientOptions: () => RpcClientOptions;
  readonly limits: LimitsSource;
  readonly clock: Clock;
  readonly registry: Registry;
}

export class SchedulerComponent implements Queriers {
  readonly querier: Scheduler;
  readonly #options: QuerierOptions;
  readonly #clock: Clock;
  readonly #metrics: SchedulerMetrics;
  readonly #pool: QuerierPool;

  constructor(options: QuerierOptions, dependencies: SchedulerComponentDependencies) {
    const { ring, clientOptions, clock, registry } = dependencies;
    const limits = federatedLimits(dependencies.limits);
    this.#options = options;
    this.#clock = clock;
    const callMetrics = querierCallMetrics(registry);
    const clientFor = (peer: Peer): HttpQuerierClient =>
      new HttpQuerierClient(peer, clientOptions(), { clock, metrics: callMetrics });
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
