/** RPC routes through which remote frontends call this process's querier. */

import type { Clock } from "../../base/clock.ts";
import { OpError } from "../../base/errors.ts";
import type { QueryService, RemoteReadService } from "../../query/service.ts";
import { newQueryStats, type QueryStats } from "../../query/stats.ts";
import { QUERIER_OPERATIONS, QUERIER_PATHS, type QuerierCall } from "../http/protocol.ts";
import type { RouteResponse, RpcRoute } from "../http/rpc-route.ts";
import {
  decodeLabelsQuery,
  decodeLabelValuesQuery,
  decodeQueryRequest,
  decodeReadRequest,
  encodeListResult,
  encodeListStatus,
  encodeQueryPreamble,
  encodeReadPreamble,
  statsForFailure,
} from "./messages.ts";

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
    return [
      this.#route("query", async ({ tenant, body, signal }) => {
        const request = decodeQueryRequest(body);
        return await withStats(async (stats) => {
          const { body: bytes, ...rest } = await querier.query(tenant, request, signal, stats);
          return { kind: "bytes", bytes, preamble: encodeQueryPreamble(rest, stats) };
        });
      }),
      this.#route("read", async ({ tenant, body, signal }) => {
        const request = decodeReadRequest(body);
        return await withStats(async (stats) => {
          const result = await reader.read(tenant, request, signal, stats);
          return {
            kind: "bytes",
            bytes: result.bytes,
            preamble: encodeReadPreamble(result, stats),
          };
        });
      }),
      this.#route("labelNames", async ({ tenant, body, signal }) => {
        const found = await querier.labelNames(tenant, decodeLabelsQuery(body), signal);
        return encodeListResult(found);
      }),
      this.#route("labelValues", async ({ tenant, body, signal }) => {
        const { name, query } = decodeLabelValuesQuery(body);
        const found = await querier.labelValues(tenant, name, query, signal);
        return encodeListResult(found);
      }),
      this.#route("series", async ({ tenant, body, signal }) => {
        const { body: bytes, ...rest } = await querier.series(
          tenant,
          decodeLabelsQuery(body),
          signal,
        );
        return { kind: "bytes", bytes, preamble: encodeListStatus(rest) };
      }),
    ];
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

  #route(call: QuerierCall, handle: RpcRoute["handle"]): RpcRoute {
    return {
      method: "POST",
      path: QUERIER_PATHS[call],
      operation: QUERIER_OPERATIONS[call],
      forTenant: "several",
      ownsResponse: true,
      isStreamed: call === "query",
      handle: async (request) => {
        if (this.#isFinishing) throw new OpError("stopping", "the querier is shutting down");
        this.#inFlight++;
        try {
          return await handle(request);
        } finally {
          this.#inFlight--;
          if (this.#inFlight === 0) this.#onIdle();
        }
      },
    };
  }
}

/** Attaches the stats to the error of a failed query. */
async function withStats(
  handle: (stats: QueryStats) => Promise<RouteResponse>,
): Promise<RouteResponse> {
  const stats = newQueryStats();
  try {
    return await handle(stats);
  } catch (error) {
    if (!(error instanceof OpError)) throw error;
    const data = { ...error.data, ...statsForFailure(stats) };
    throw new OpError(error.code, error.message, data, { cause: error });
  }
}
