/** Builds and closes the querier, its queue and its worker threads. */

import type { Registry } from "prom-client";
import type { Clock } from "../base/clock.ts";
import type { ProcessMemory } from "../base/process-memory.ts";
import { QueryGate } from "../base/query-gate.ts";
import { TimeSlicer } from "../base/time-slicer.ts";
import type { LimitsSource } from "../model/limits.ts";
import { QUERIER_DEFAULTS, type QuerierOptions } from "../query/options.ts";
import { GUEST_PLACES, QueryQueue } from "../query/queue.ts";
import { federatedLimits } from "../query/tenants.ts";
import type { Queryable } from "../storage/queryable.ts";
import { defaultQueryThreads, type openWorkerPool } from "../sys/worker-pool.ts";
import { type QuerierMetrics, querierMetrics } from "./metrics.ts";
import { PairTenants } from "./pair-tenants.ts";
import { Querier } from "./querier.ts";
import { QueryThreads } from "./query-threads.ts";
import { RemoteReader } from "./remote-read/remote-reader.ts";
import { FederatedQueryable } from "./sources/federation.ts";
import { JoinedParts } from "./sources/joined-parts.ts";
import { mergedQueryable } from "./sources/merged-queryable.ts";
import { permittedSeries } from "./sources/permitted-series.ts";

export interface QuerierComponentOptions extends Partial<QuerierOptions> {
  /** Worker threads; the default depends on the number of cores. */
  readonly threads?: number;
  /** It evaluates all queries, also small ones, in place of the PromQL engine. */
  readonly workerFile?: URL;
}

export interface QuerierComponentDependencies {
  /** All are queried and their results merged. */
  readonly sources: readonly Queryable[];
  readonly limits: LimitsSource;
  readonly clock: Clock;
  readonly registry: Registry;
  readonly slicer?: TimeSlicer | undefined;
  readonly memory?: ProcessMemory | undefined;
  readonly openPool?: typeof openWorkerPool | undefined;
}

const ENGINE_FILE = new URL("./query-worker.ts", import.meta.url);

export class QuerierComponent {
  readonly querier: Querier;
  readonly reader: RemoteReader;
  readonly #options: QuerierOptions;
  readonly #clock: Clock;
  readonly #metrics: QuerierMetrics;
  readonly #threads: QueryThreads;

  constructor(options: QuerierComponentOptions, dependencies: QuerierComponentDependencies) {
    const { threads, workerFile, ...others } = options;
    const { sources, limits, clock, registry } = dependencies;
    this.#options = { ...QUERIER_DEFAULTS, ...others };
    this.#clock = clock;
    this.#threads = new QueryThreads(
      {
        file: workerFile ?? ENGINE_FILE,
        threads: threads ?? defaultQueryThreads(),
        // Every admitted query may wait for a thread, and so may `series` requests, which take no slot.
        queueMax: this.#options.concurrentMax + this.#options.waitingPerTenantMax,
      },
      clock,
      dependencies.openPool,
    );
    const gate = this.#newGate();
    this.#metrics = querierMetrics(registry, { gate, threads: this.#threads });
    const source = permittedSeries(mergedQueryable(sources));
    const pairs = new PairTenants(limits, clock);
    const parts = {
      queryable: new JoinedParts(new FederatedQueryable({ source, limits, clock }), clock),
      queue: new QueryQueue(this.#options, { gate, clock, metrics: this.#metrics }),
      threads: this.#threads,
      evaluatesSmall: workerFile === undefined,
      limits: federatedLimits(pairs),
      pairs,
      memory: dependencies.memory,
      clock,
      metrics: this.#metrics,
      slicer: dependencies.slicer ?? new TimeSlicer(clock),
    };
    this.querier = new Querier(this.#options, parts);
    this.reader = new RemoteReader(this.#options, parts);
  }

  /** A separate queue for parent queries, whose splits and shards need slots in the main one. */
  newQueue(): QueryQueue {
    const parts = { gate: this.#newGate(), clock: this.#clock, metrics: this.#metrics };
    return new QueryQueue(this.#options, parts);
  }

  #newGate(): QueryGate {
    return new QueryGate({ ...this.#options, guestPlaces: GUEST_PLACES });
  }

  /** Kills in-flight queries: stop the HTTP server first. */
  close(): Promise<void> {
    return this.#threads.close();
  }
}
