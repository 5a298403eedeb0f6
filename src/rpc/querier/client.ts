import type { Clock } from "../../base/clock.ts";
import { OpError } from "../../base/errors.ts";
import { retryForMemory } from "../../base/retry-for-memory.ts";
import { Turns } from "../../base/turns.ts";
import type { Share } from "../../base/work.ts";
import type {
  LabelsQuery,
  ListResult,
  QueryRequest,
  QueryResult,
  QueryService,
  ReadResult,
  RemoteReadService,
  SeriesResult,
} from "../../query/service.ts";
import { addChildStats, type QueryStats } from "../../query/stats.ts";
import type { ReadRequest } from "../../wire/remote-read.ts";
import { type CallObserver, observedCall } from "../http/observed-call.ts";
import type { RpcClientOptions } from "../http/options.ts";
import { OutgoingStreams } from "../http/outgoing-stream.ts";
import type { Peer } from "../http/peer-error.ts";
import { QUERIER_OPERATIONS, QUERIER_PATHS, type QuerierCall } from "../http/protocol.ts";
import { JSON_MAX_BYTES } from "../http/response-json.ts";
import { bodyOf, preambleOf } from "../http/responses.ts";
import { type OutgoingCall, RpcConnection, type RpcResponse } from "../http/rpc-connection.ts";
import type { CallMetrics } from "../metrics.ts";
import {
  decodeListResult,
  decodeListStatus,
  decodeQueryPreamble,
  decodeReadPreamble,
  encodeLabelsQuery,
  encodeLabelValuesQuery,
  encodeQueryRequest,
  encodeReadRequest,
  statsOfFailure,
} from "./messages.ts";

/** The query's deadline must fire first, or a slow query looks like a failed querier. */
const DEADLINE_GRACE_MS = 1000;

export interface QuerierClient extends Omit<QueryService, "explain" | "query">, RemoteReadService {
  query: (
    tenant: string,
    request: QueryRequest,
    signal: AbortSignal,
    stats: QueryStats,
  ) => Promise<QueryResult>;
  /** In-flight calls may finish; later ones are rejected. */
  close(): Promise<void>;
  /** Fails in-flight calls with the error. Only `close` may follow. */
  abandon(error: OpError): void;
}

export interface HttpQuerierClientDependencies {
  readonly clock: Clock;
  readonly turns?: Turns | undefined;
  readonly metrics: CallMetrics;
}

/** A remote querier. Its errors pass through unchanged; transport errors name the querier. */
export class HttpQuerierClient implements QuerierClient {
  readonly #options: RpcClientOptions;
  readonly #turns: Turns;
  readonly #observer: CallObserver;
  readonly #queries: OutgoingStreams;
  readonly #connection: RpcConnection;

  constructor(peer: Peer, options: RpcClientOptions, deps: HttpQuerierClientDependencies) {
    this.#options = options;
    const querier: Peer = { ...peer, component: "querier" };
    this.#observer = { ...deps, peer: querier };
    this.#turns = deps.turns ?? new Turns(deps.clock);
    const streams = {
      path: QUERIER_PATHS.query,
      timeoutMs: options.readTimeoutMs + DEADLINE_GRACE_MS,
      responseMaxBytes: options.responseSizeMaxBytes,
      isExclusive: true,
    };
    this.#queries = new OutgoingStreams(querier, { ...options, ...streams }, deps.clock);
    this.#connection = new RpcConnection(querier, options, deps.clock);
  }

  query(
    tenant: string,
    request: QueryRequest,
    signal: AbortSignal,
    stats: QueryStats,
  ): Promise<QueryResult> {
    const call = (): Promise<RpcResponse> =>
      this.#turns.withShare(tenant, signal, (share) =>
        retryForMemory(share, (admit) =>
          this.#queries.call(tenant, encodeQueryRequest(request), signal, admit),
        ),
      );
    return addingStats(stats, () =>
      observedCall(this.#observer, QUERIER_OPERATIONS.query, call, (response) => {
        const { stats: spent, warnings, infos } = decodeQueryPreamble(preambleOf(response));
        addChildStats(stats, spent);
        return { warnings, infos, body: bodyOf(response) };
      }),
    );
  }

  read(
    tenant: string,
    request: ReadRequest,
    signal: AbortSignal,
    stats: QueryStats,
  ): Promise<ReadResult> {
    return addingStats(stats, () =>
      this.#call("read", { tenant, body: encodeReadRequest(request), signal }, (response) => {
        const { stats: spent, format } = decodeReadPreamble(preambleOf(response));
        addChildStats(stats, spent);
        return { format, bytes: bodyOf(response) };
      }),
    );
  }

  labelNames(
    tenant: string,
    request: LabelsQuery,
    signal: AbortSignal,
  ): Promise<ListResult<string>> {
    const body = encodeLabelsQuery(request);
    return this.#call("labelNames", { tenant, body, signal }, (response, share) =>
      share.run(decodeListResult(bodyOf(response))),
    );
  }

  labelValues(
    tenant: string,
    name: string,
    request: LabelsQuery,
    signal: AbortSignal,
  ): Promise<ListResult<string>> {
    const body = encodeLabelValuesQuery(name, request);
    return this.#call("labelValues", { tenant, body, signal }, (response, share) =>
      share.run(decodeListResult(bodyOf(response))),
    );
  }

  series(tenant: string, request: LabelsQuery, signal: AbortSignal): Promise<SeriesResult> {
    const body = encodeLabelsQuery(request);
    return this.#call("series", { tenant, body, signal }, (response) => ({
      ...decodeListStatus(preambleOf(response)),
      body: bodyOf(response),
    }));
  }

  async close(): Promise<void> {
    await Promise.all([this.#queries.close(), this.#connection.close()]);
  }

  abandon(error: OpError): void {
    this.#queries.abandon(error);
    this.#connection.abandon(error);
  }

  #call<Result>(
    name: QuerierCall,
    request: Pick<OutgoingCall, "tenant" | "body" | "signal">,
    decode: (response: RpcResponse, share: Share) => Result | Promise<Result>,
  ): Promise<Result> {
    const { readTimeoutMs: timeoutMs, responseSizeMaxBytes } = this.#options;
    const isText = name === "labelNames" || name === "labelValues";
    const call = {
      ...request,
      path: QUERIER_PATHS[name],
      timeoutMs,
      responseMaxBytes: isText
        ? Math.min(responseSizeMaxBytes, JSON_MAX_BYTES)
        : responseSizeMaxBytes,
    };
    return this.#turns.withShare(request.tenant, request.signal, (share) =>
      observedCall(
        this.#observer,
        QUERIER_OPERATIONS[name],
        () => this.#connection.call({ ...call, share }),
        (response) => decode(response, share),
      ),
    );
  }
}

async function addingStats<Result>(
  stats: QueryStats,
  call: () => Promise<Result>,
): Promise<Result> {
  try {
    return await call();
  } catch (error) {
    const spent = error instanceof OpError ? statsOfFailure(error) : undefined;
    if (spent !== undefined) addChildStats(stats, spent);
    throw error;
  }
}
