import type { Registry } from "prom-client";
import type { Clock } from "../../base/clock.ts";
import { perform, type Work } from "../../base/work.ts";
import type { MatchRequest, Queryable } from "../../storage/queryable.ts";
import { type CallMetrics, sidecarCallMetrics } from "../metrics.ts";
import { ClientPool } from "./client-pool.ts";
import {
  decodeList,
  encodeLabelsRequest,
  encodeLabelValuesRequest,
  encodeSelectRequest,
  encodeSeriesRequest,
} from "./messages.ts";
import { observedCall } from "./observed-call.ts";
import type { RpcClientOptions } from "./options.ts";
import type { Peer } from "./peer-error.ts";
import { SIDECAR_OPERATIONS, SIDECAR_PATHS, type SidecarCall } from "./protocol.ts";
import { JSON_MAX_BYTES } from "./response-json.ts";
import { bodyOf, preambleOf, seriesInSteps } from "./responses.ts";
import { RpcConnection, type RpcResponse } from "./rpc-connection.ts";
import { withWarningsOf } from "./set-warnings.ts";

interface Entry {
  readonly http: RpcConnection;
  readonly client: Queryable;
}

/** The clients to the sidecars of the ring. Errors are those of HttpIngesterClient, and name the sidecar. */
export class SidecarPool extends ClientPool<Entry> {
  readonly #options: () => RpcClientOptions;
  readonly #clock: Clock;
  readonly #metrics: CallMetrics;

  constructor(
    options: () => RpcClientOptions,
    deps: { readonly clock: Clock; readonly registry: Registry },
  ) {
    super();
    this.#options = options;
    this.#clock = deps.clock;
    this.#metrics = sidecarCallMetrics(deps.registry);
  }

  /** An instance that moved to another address gets a new client. */
  clientFor(peer: Peer): Queryable {
    const known = this.entries.get(peer.instanceId);
    if (known?.http.peer.address === peer.address) return known.client;
    const http = new RpcConnection({ ...peer, component: "sidecar" }, this.#options(), this.#clock);
    const client = this.#clientOn(http);
    this.replace(peer.instanceId, { http, client });
    return client;
  }

  #clientOn(http: RpcConnection): Queryable {
    const { readTimeoutMs: timeoutMs, responseSizeMaxBytes } = this.#options();
    const observer = { peer: http.peer, clock: this.#clock, metrics: this.#metrics };
    const to = { sidecar: http.peer.instanceId };
    const caller = <Result>(
      expectsSeries: boolean,
      decode: (response: RpcResponse) => Work<Result>,
    ) => {
      const responseMaxBytes = Math.min(
        responseSizeMaxBytes,
        expectsSeries ? Infinity : JSON_MAX_BYTES,
      );
      return (
        name: SidecarCall,
        tenant: string,
        body: string,
        { signal, share }: Pick<MatchRequest, "signal" | "share">,
      ) => {
        const path = SIDECAR_PATHS[name];
        const call = {
          path,
          tenant,
          body,
          timeoutMs,
          responseMaxBytes,
          expectsSeries,
          signal,
          share,
        };
        return observedCall(
          observer,
          SIDECAR_OPERATIONS[name],
          () => http.call(call),
          (response) => perform(decode(response), share),
        );
      };
    };
    const series = caller(true, function* (response) {
      return withWarningsOf(preambleOf(response), yield* seriesInSteps(response));
    });
    const texts = caller(false, (response) => decodeList(bodyOf(response)));
    return {
      select: (tenant, request) =>
        series("select", tenant, encodeSelectRequest(request, to), request),
      series: (tenant, request) =>
        series("series", tenant, encodeSeriesRequest(request, to), request),
      labelNames: (tenant, request) =>
        texts("labelNames", tenant, encodeLabelsRequest(request, to), request),
      labelValues: (tenant, name, request) =>
        texts("labelValues", tenant, encodeLabelValuesRequest(name, request, to), request),
    };
  }
}
