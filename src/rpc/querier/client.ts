import type { Clock } from "../../base/clock.ts";
import { OpError } from "../../base/errors.ts";
import { TimeSlicer } from "../../base/time-slicer.ts";
import { addChildStats, type QueryStats } from "../../query/stats.ts";
import { QUERIER_CALLS, type RemoteQuerier, statsOfFailure } from "../calls/querier.ts";
import type { RpcClientOptions } from "../http/options.ts";
import type { Peer } from "../http/peer-error.ts";
import { type Closable, connect } from "../http/rpc-client.ts";
import type { CallMetrics } from "../metrics.ts";

export type QuerierClient = RemoteQuerier & Closable;

/** Counts responses in the memory budget, and keeps the stats of a query that fails. */
export function connectQuerier(
  peer: Peer,
  options: RpcClientOptions,
  deps: {
    readonly clock: Clock;
    readonly slicer?: TimeSlicer | undefined;
    readonly metrics: CallMetrics;
  },
): QuerierClient {
  const slicer = deps.slicer ?? new TimeSlicer(deps.clock);
  const client = connect(QUERIER_CALLS, { ...peer, component: "querier" }, options, {
    ...deps,
    intercept: (_call, request, send) =>
      slicer.withBudget(request.tenant ?? "", request.signal, (budget) =>
        send({ ...request, budget }),
      ),
  });
  return {
    ...client,
    query: (tenant, request, signal, stats) =>
      client.query(tenant, request, signal, stats).catch(addingStats(stats)),
    read: (tenant, request, signal, stats) =>
      client.read(tenant, request, signal, stats).catch(addingStats(stats)),
  };
}

function addingStats(stats: QueryStats): (error: unknown) => never {
  return (error) => {
    const spent = error instanceof OpError ? statsOfFailure(error) : undefined;
    if (spent !== undefined) addChildStats(stats, spent);
    throw error;
  };
}
