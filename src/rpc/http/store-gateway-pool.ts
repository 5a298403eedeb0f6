import type { Registry } from "prom-client";
import type { Clock } from "../../base/clock.ts";
import { storeGatewayCallMetrics } from "../metrics.ts";
import { isUnreachable, PeerHealth } from "../peer-health.ts";
import type { StoreGatewayClient } from "../store-gateway.ts";
import { ClientPool } from "./client-pool.ts";
import { HttpStoreGatewayClient } from "./http-store-gateway-client.ts";
import type { RpcClientOptions } from "./options.ts";
import type { Peer } from "./peer-error.ts";

export interface StoreGatewayPoolDependencies {
  readonly clock: Clock;
  readonly registry: Registry;
}

interface Entry {
  readonly address: string;
  readonly http: HttpStoreGatewayClient;
  readonly client: StoreGatewayClient;
  readonly health: PeerHealth;
}

/** The clients to the store-gateways of the ring. */
export class StoreGatewayPool extends ClientPool<Entry> {
  readonly #options: RpcClientOptions;
  readonly #deps: StoreGatewayPoolDependencies;
  readonly #metrics: ReturnType<typeof storeGatewayCallMetrics>;

  constructor(options: RpcClientOptions, deps: StoreGatewayPoolDependencies) {
    super();
    this.#options = options;
    this.#deps = deps;
    this.#metrics = storeGatewayCallMetrics(deps.registry);
  }

  /** Connects on the first call. A new address gets a new client. */
  clientFor(peer: Peer): StoreGatewayClient {
    const { instanceId, address } = peer;
    const known = this.entries.get(instanceId);
    if (known?.address === address) return known.client;
    const { clock } = this.#deps;
    const named = { ...peer, component: "store-gateway" } as const;
    const http = new HttpStoreGatewayClient(named, this.#options, {
      clock,
      metrics: this.#metrics,
    });
    const health = new PeerHealth(clock);
    const entry: Entry = { address, http, client: trackingHealth(http, health), health };
    this.replace(instanceId, entry);
    return entry.client;
  }

  /** True if it was recently unreachable. */
  isAvoided(instanceId: string): boolean {
    return this.entries.get(instanceId)?.health.isAvoided ?? false;
  }
}

function trackingHealth(client: StoreGatewayClient, health: PeerHealth): StoreGatewayClient {
  const tracked = <Result>(result: Promise<Result>): Promise<Result> =>
    result.catch((error: unknown) => {
      if (isUnreachable(error)) health.failed();
      throw error;
    });
  return {
    select: (tenant, request) => tracked(client.select(tenant, request)),
    labelNames: (tenant, request) => tracked(client.labelNames(tenant, request)),
    labelValues: (tenant, name, request) => tracked(client.labelValues(tenant, name, request)),
    series: (tenant, request) => tracked(client.series(tenant, request)),
  };
}
