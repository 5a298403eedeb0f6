import type { Registry } from "prom-client";
import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import { GuardedIngester, type GuardOptions } from "../guard.ts";
import type { IngesterClient } from "../ingester.ts";
import {
  type CallMetrics,
  type GuardCounts,
  ingesterCallMetrics,
  newGuardCounts,
  registerGuardMetrics,
} from "../metrics.ts";
import { ClientPool } from "./client-pool.ts";
import { HttpIngesterClient } from "./http-ingester-client.ts";
import type { RpcClientOptions } from "./options.ts";
import type { Peer } from "./peer-error.ts";

export interface IngesterPoolDependencies {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly registry: Registry;
}

interface Entry {
  readonly peer: Peer;
  readonly http: HttpIngesterClient;
  readonly guarded: GuardedIngester;
}

/**
 * Guarded clients for the ring's ingesters. The distributor and querier of a process share the
 * pool, and so its connections.
 */
export class IngesterPool extends ClientPool<Entry> {
  readonly #options: RpcClientOptions;
  readonly #guardOptions: GuardOptions;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #callMetrics: CallMetrics;
  readonly #guardCounts: GuardCounts = newGuardCounts();

  constructor(
    options: RpcClientOptions,
    guardOptions: GuardOptions,
    { clock, logger, registry }: IngesterPoolDependencies,
  ) {
    super();
    this.#options = options;
    this.#guardOptions = guardOptions;
    this.#clock = clock;
    this.#logger = logger;
    this.#callMetrics = ingesterCallMetrics(registry);
    registerGuardMetrics(registry, this.#guardCounts, () =>
      [...this.entries.values()].map(({ guarded }) => ({
        push: guarded.pushGuard,
        read: guarded.readGuard,
      })),
    );
  }

  /** Connects on the first call. A new address or epoch gets a new client. */
  clientFor(peer: Peer): IngesterClient {
    const { instanceId, address, epochMs } = peer;
    const known = this.entries.get(instanceId);
    if (known?.peer.address === address && known.peer.epochMs === epochMs) return known.guarded;
    const entry = this.#open(peer);
    this.replace(instanceId, entry);
    return entry.guarded;
  }

  #open(peer: Peer): Entry {
    const { instanceId } = peer;
    const clock = this.#clock;
    const deps = { clock, metrics: this.#callMetrics };
    const http = new HttpIngesterClient(peer, this.#options, deps);
    const guarded = new GuardedIngester(instanceId, http, this.#guardOptions, {
      clock,
      logger: this.#logger,
      counts: this.#guardCounts,
    });
    return { peer, http, guarded };
  }
}
