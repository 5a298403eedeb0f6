/** Guarded clients for the ring's ingesters. */
import type { Registry } from "prom-client";
import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import { INGESTER_CALLS } from "../calls/ingester.ts";
import { type GuardOptions, IngesterGuard } from "../guard.ts";
import type { IngesterClient } from "../ingester.ts";
import { ingesterCallMetrics, newGuardCounts, registerGuardMetrics } from "../metrics.ts";
import type { RpcClientOptions } from "./options.ts";
import { connect, type RpcClient } from "./rpc-client.ts";
import { RpcPool } from "./rpc-pool.ts";

export type IngesterPool = RpcPool<RpcClient<IngesterClient> & { readonly guard: IngesterGuard }>;

/** The distributor and querier of a process share the pool, and so its connections. */
export function ingesterPool(
  options: RpcClientOptions,
  guardOptions: GuardOptions,
  {
    clock,
    logger,
    registry,
  }: { readonly clock: Clock; readonly logger: Logger; readonly registry: Registry },
): IngesterPool {
  const metrics = ingesterCallMetrics(registry);
  const counts = newGuardCounts();
  const pool: IngesterPool = new RpcPool((peer) => {
    const guard = new IngesterGuard(peer.instanceId, guardOptions, { clock, logger, counts });
    const deps = { clock, metrics, intercept: guard.intercept };
    return { ...connect(INGESTER_CALLS, peer, options, deps), guard };
  });
  registerGuardMetrics(registry, counts, () =>
    [...pool.clients.values()].map(({ guard }) => guard),
  );
  return pool;
}
