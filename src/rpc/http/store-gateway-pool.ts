import type { Registry } from "prom-client";
import type { Clock } from "../../base/clock.ts";
import { STORE_GATEWAY_CALLS } from "../calls/store-gateway.ts";
import { storeGatewayCallMetrics } from "../metrics.ts";
import { isUnreachable, PeerHealth } from "../peer-health.ts";
import type { StoreGatewayClient } from "../store-gateway.ts";
import type { RpcClientOptions } from "./options.ts";
import { connect, type RpcClient } from "./rpc-client.ts";
import { RpcPool } from "./rpc-pool.ts";

export type StoreGatewayPool = RpcPool<
  RpcClient<StoreGatewayClient> & { readonly health: PeerHealth }
>;

/** Each client remembers whether its store-gateway was recently unreachable. */
export function storeGatewayPool(
  options: RpcClientOptions,
  { clock, registry }: { readonly clock: Clock; readonly registry: Registry },
): StoreGatewayPool {
  const metrics = storeGatewayCallMetrics(registry);
  return new RpcPool((peer) => {
    const health = new PeerHealth(clock);
    const client = connect(STORE_GATEWAY_CALLS, { ...peer, component: "store-gateway" }, options, {
      clock,
      metrics,
      intercept: (_call, request, send) =>
        send(request).catch((error: unknown) => {
          if (isUnreachable(error)) health.failed();
          throw error;
        }),
    });
    return { ...client, health };
  });
}
