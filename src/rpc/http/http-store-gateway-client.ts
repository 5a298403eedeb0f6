import type { Clock } from "../../base/clock.ts";
import { perform } from "../../base/work.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import type { LabelsRequest, SelectRequest, SeriesRequest } from "../../storage/queryable.ts";
import type { CallMetrics } from "../metrics.ts";
import type { BlocksResponse, RequestedBlocks, StoreGatewayClient } from "../store-gateway.ts";
import {
  encodeLabelsRequest,
  encodeLabelValuesRequest,
  encodeSelectRequest,
  encodeSeriesRequest,
} from "./messages.ts";
import { observedCall } from "./observed-call.ts";
import type { RpcClientOptions } from "./options.ts";
import type { Peer } from "./peer-error.ts";
import {
  STORE_GATEWAY_OPERATIONS,
  STORE_GATEWAY_PATHS,
  type StoreGatewayCall,
} from "./protocol.ts";
import { JSON_MAX_BYTES } from "./response-json.ts";
import { bodyOf, preambleOf, seriesInSteps } from "./responses.ts";
import { type OutgoingCall, RpcConnection, type RpcResponse } from "./rpc-connection.ts";
import { withWarningsOf } from "./set-warnings.ts";
import { decodeBlocksRead, decodeBlocksResponse } from "./store-gateway-messages.ts";

export interface HttpStoreGatewayClientDependencies {
  readonly clock: Clock;
  readonly metrics: CallMetrics;
}

/** A store-gateway in another process. Errors are those of HttpIngesterClient, and name the gateway. */
export class HttpStoreGatewayClient implements StoreGatewayClient {
  readonly #options: RpcClientOptions;
  readonly #deps: HttpStoreGatewayClientDependencies;
  readonly #connection: RpcConnection;

  constructor(peer: Peer, options: RpcClientOptions, deps: HttpStoreGatewayClientDependencies) {
    this.#options = options;
    this.#deps = deps;
    this.#connection = new RpcConnection(peer, options, deps.clock);
  }

  select(
    tenant: string,
    request: SelectRequest & RequestedBlocks,
  ): Promise<BlocksResponse<EncodedSeriesSet>> {
    const { blocks, versions } = request;
    return this.#series(
      "select",
      tenant,
      encodeSelectRequest(request, { blocks, versions }),
      request,
    );
  }

  labelNames(
    tenant: string,
    request: LabelsRequest & RequestedBlocks,
  ): Promise<BlocksResponse<string[]>> {
    const { blocks, versions } = request;
    const body = encodeLabelsRequest(request, { blocks, versions });
    return this.#run("labelNames", this.#call("labelNames", tenant, body, request), (response) =>
      perform(decodeBlocksResponse(bodyOf(response)), request.share),
    );
  }

  labelValues(
    tenant: string,
    name: string,
    request: LabelsRequest & RequestedBlocks,
  ): Promise<BlocksResponse<string[]>> {
    const { blocks, versions } = request;
    const body = encodeLabelValuesRequest(name, request, { blocks, versions });
    return this.#run("labelValues", this.#call("labelValues", tenant, body, request), (response) =>
      perform(decodeBlocksResponse(bodyOf(response)), request.share),
    );
  }

  series(
    tenant: string,
    request: SeriesRequest & RequestedBlocks,
  ): Promise<BlocksResponse<EncodedSeriesSet>> {
    const { blocks, versions } = request;
    return this.#series(
      "series",
      tenant,
      encodeSeriesRequest(request, { blocks, versions }),
      request,
    );
  }

  /** Calls in flight may finish; later ones are rejected. */
  close(): Promise<void> {
    return this.#connection.close();
  }

  #series(
    name: "select" | "series",
    tenant: string,
    body: string,
    { signal, share }: Pick<SelectRequest, "signal" | "share">,
  ): Promise<BlocksResponse<EncodedSeriesSet>> {
    const call: OutgoingCall = {
      ...this.#call(name, tenant, body, { signal, share }),
      responseMaxBytes: this.#options.responseSizeMaxBytes,
      expectsSeries: true,
    };
    return this.#run(name, call, async (response) => {
      const set = await perform(seriesInSteps(response), share);
      const preamble = preambleOf(response);
      return { ...decodeBlocksRead(preamble), answer: withWarningsOf(preamble, set) };
    });
  }

  #call(
    call: StoreGatewayCall,
    tenant: string,
    body: string,
    { signal, share }: Pick<OutgoingCall, "signal" | "share">,
  ): OutgoingCall {
    return {
      path: STORE_GATEWAY_PATHS[call],
      tenant,
      body,
      timeoutMs: this.#options.readTimeoutMs,
      responseMaxBytes: Math.min(this.#options.responseSizeMaxBytes, JSON_MAX_BYTES),
      signal,
      share,
    };
  }

  #run<Result>(
    name: StoreGatewayCall,
    call: OutgoingCall,
    decode: (response: RpcResponse) => Result | Promise<Result>,
  ): Promise<Result> {
    const connection = this.#connection;
    return observedCall(
      { ...this.#deps, peer: connection.peer },
      STORE_GATEWAY_OPERATIONS[name],
      () => connection.call(call),
      decode,
    );
  }
}
