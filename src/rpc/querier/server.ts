/** RPC routes through which remote frontends call this process's querier. */

import type { Clock } from "../../base/clock.ts";
import { OpError } from "../../base/errors.ts";
import type { QueryService, RemoteReadService } from "../../query/service.ts";
import type { QueryStats } from "../../query/stats.ts";
import { QUERIER_CALLS, statsForFailure } from "../calls/querier.ts";
import { routesOf } from "../http/call.ts";
import type { RouteResponse, RpcCall, RpcRoute } from "../http/rpc-route.ts";

export interface QuerierServerDependencies {
  readonly querier: QueryService;
  readonly reader: RemoteReadService;
  readonly clock: Clock;
}

export class QuerierServer {
  readonly #deps: QuerierServerDependencies;
  #inFlight = 0;
  #isFinishing = false;
  #onIdle = (): void => {};

  constructor(dependencies: QuerierServerDependencies) {
    this.#deps = dependencies;
  }

  get inFlight(): number {
    return this.#inFlight;
  }

  get routes(): readonly RpcRoute[] {
    const { querier, reader } = this.#deps;
    const routes = routesOf(QUERIER_CALLS, {
      query: (tenant, request, signal, stats) =>
        withStats(stats, () => querier.query(tenant, request, signal, stats)),
      read: (tenant, request, signal, stats) =>
        withStats(stats, () => reader.read(tenant, request, signal, stats)),
      labelNames: (tenant, query, signal) => querier.labelNames(tenant, query, signal),
      labelValues: (tenant, name, query, signal) =>
        querier.labelValues(tenant, name, query, signal),
      series: (tenant, query, signal) => querier.series(tenant, query, signal),
    });
    return routes.map((route) => ({ ...route, handle: (call) => this.#handle(route, call) }));
  }

  /** Rejects new calls, which frontends retry elsewhere, and drains those in flight. */
  async finish(timeoutMs: number): Promise<void> {
    this.#isFinishing = true;
    if (this.#inFlight === 0) return;
    const idle = new Promise<void>((resolve) => {
      this.#onIdle = resolve;
    });
    const timer = this.#deps.clock.after(timeoutMs, this.#onIdle);
    await idle;
    timer.cancel();
  }

  async #handle(route: RpcRoute, call: RpcCall): Promise<RouteResponse> {
    if (this.#isFinishing) throw new OpError("stopping", "the querier is shutting down");
    this.#inFlight++;
    try {
      return await route.handle(call);
    } finally {
      this.#inFlight--;
      if (this.#inFlight === 0) this.#onIdle();
    }
  }
}

/** Attaches the stats to the error of a failed query. */
async function withStats<Result>(stats: QueryStats, run: () => Promise<Result>): Promise<Result> {
  try {
    return await run();
  } catch (error) {
    if (!(error instanceof OpError)) throw error;
    const data = { ...error.data, ...statsForFailure(stats) };
    throw new OpError(error.code, error.message, data, { cause: error });
  }
}
