import type { Clock } from "../../base/clock.ts";
import { perform } from "../../base/work.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import type {
  LabelStatistics,
  LabelStatisticsRequest,
  UserStats,
} from "../../storage/label-statistics.ts";
import type { LateSamples } from "../../storage/late-samples.ts";
import type { LabelsRequest, SelectRequest, SeriesRequest } from "../../storage/queryable.ts";
import type { IngesterClient, PushAnswer } from "../ingester.ts";
import type { CallMetrics } from "../metrics.ts";
import { JSON_MAX_BYTES } from "./answer-json.ts";
import { bodyOf, seriesInSteps } from "./answers.ts";
import {
  decodeLateSamples,
  decodeList,
  decodePushAnswer,
  decodeUserStats,
  encodeLabelsRequest,
  encodeLabelValuesRequest,
  encodeSelectRequest,
  encodeSeriesRequest,
  encodeStatisticsRequest,
  lastSamplesOf,
} from "./messages.ts";
import { type CallObserver, observedCall } from "./observed-call.ts";
import type { RpcClientOptions } from "./options.ts";
import { OutgoingStreams } from "./outgoing-stream.ts";
import type { Peer } from "./peer-error.ts";
import { type IngesterCall, OPERATIONS, PATHS } from "./protocol.ts";
import { type OutgoingCall, RpcConnection, type RpcResponse } from "./rpc-connection.ts";
import { decodeStatisticsInSteps } from "./statistics-answer.ts";

const PUSHES = { path: PATHS.push, answerMaxBytes: 64 * 1024 * 1024, isExclusive: false };

const ALL_STORED: PushAnswer = { unknownSeries: new Uint32Array(0), rejected: [] };

export interface HttpIngesterClientDependencies {
  readonly clock: Clock;
  readonly metrics: CallMetrics;
}

/**
 * An ingester in another process. Its own errors come back with their codes; besides them "ingester-unreachable",
 * "ingester-timeout", "ingester-answer-too-large", "canceled" and the "rpc-…" codes. Pushes and reads have
 * connections of their own, so that long reads hold up no push.
 */
export class HttpIngesterClient implements IngesterClient {
  readonly #options: RpcClientOptions;
  readonly #observer: CallObserver;
  readonly #pushes: OutgoingStreams;
  readonly #reads: RpcConnection;

  constructor(peer: Peer, options: RpcClientOptions, deps: HttpIngesterClientDependencies) {
    this.#options = options;
    this.#observer = { ...deps, peer };
    const pushes = { ...options, ...PUSHES, timeoutMs: options.pushTimeoutMs };
    this.#pushes = new OutgoingStreams(peer, pushes, deps.clock);
    this.#reads = new RpcConnection(peer, options, deps.clock);
  }

  pushFrame(tenant: string, frame: Uint8Array, signal?: AbortSignal): Promise<PushAnswer> {
    return this.#run(
      "push",
      () => this.#pushes.call(tenant, frame, signal),
      (response) => (response.status === 204 ? ALL_STORED : decodePushAnswer(bodyOf(response))),
    );
  }

  select(tenant: string, request: SelectRequest): Promise<EncodedSeriesSet> {
    return this.#series("select", tenant, encodeSelectRequest(request), request);
  }

  labelNames(tenant: string, request: LabelsRequest): Promise<string[]> {
    const call = this.#read("labelNames", tenant, encodeLabelsRequest(request), request);
    return this.#run(
      "labelNames",
      () => this.#reads.call(call),
      (response) => perform(decodeList(bodyOf(response)), request.share),
    );
  }

  labelValues(tenant: string, name: string, request: LabelsRequest): Promise<string[]> {
    const body = encodeLabelValuesRequest(name, request);
    const call = this.#read("labelValues", tenant, body, request);
    return this.#run(
      "labelValues",
      () => this.#reads.call(call),
      (response) => perform(decodeList(bodyOf(response)), request.share),
    );
  }

  series(tenant: string, request: SeriesRequest): Promise<EncodedSeriesSet> {
    return this.#series("series", tenant, encodeSeriesRequest(request), request);
  }

  labelStatistics(tenant: string, request: LabelStatisticsRequest): Promise<LabelStatistics> {
    const body = encodeStatisticsRequest(request);
    const call = this.#read("labelStatistics", tenant, body, request);
    return this.#run(
      "labelStatistics",
      () => this.#reads.call(call),
      (response) => perform(decodeStatisticsInSteps(bodyOf(response)), request.share),
    );
  }

  lastSamples(tenant: string, frame: Uint8Array, signal?: AbortSignal): Promise<BigInt64Array> {
    const call = this.#read("lastSamples", tenant, frame, { signal });
    return this.#run(
      "lastSamples",
      () => this.#reads.call(call),
      (response) => lastSamplesOf(bodyOf(response), frame),
    );
  }

  lateSamples(tenant: string, signal?: AbortSignal): Promise<LateSamples> {
    const call = this.#read("lateSamples", tenant, "{}", { signal });
    return this.#run(
      "lateSamples",
      () => this.#reads.call(call),
      (response) => decodeLateSamples(bodyOf(response)),
    );
  }

  allUserStats(signal?: AbortSignal): Promise<readonly UserStats[]> {
    const call = this.#read("userStats", "", "{}", { signal });
    return this.#run(
      "userStats",
      () => this.#reads.call(call),
      (response) => decodeUserStats(bodyOf(response)),
    );
  }

  /** Calls under way may finish; later ones are refused. */
  async close(): Promise<void> {
    await Promise.all([this.#pushes.close(), this.#reads.close()]);
  }

  #series(
    name: "select" | "series",
    tenant: string,
    body: string,
    { signal, share }: Pick<SelectRequest, "signal" | "share">,
  ): Promise<EncodedSeriesSet> {
    const call: OutgoingCall = {
      ...this.#read(name, tenant, body, { signal, share }),
      answerMaxBytes: this.#options.responseSizeMaxBytes,
      wantsSeries: true,
    };
    return this.#run(
      name,
      () => this.#reads.call(call),
      (response) => perform(seriesInSteps(response), share),
    );
  }

  #read(
    call: IngesterCall,
    tenant: string,
    body: Uint8Array | string,
    { signal, share }: Pick<OutgoingCall, "signal" | "share">,
  ): OutgoingCall {
    return {
      path: PATHS[call],
      tenant,
      body,
      timeoutMs: this.#options.readTimeoutMs,
      answerMaxBytes: Math.min(this.#options.responseSizeMaxBytes, JSON_MAX_BYTES),
      signal,
      share,
    };
  }

  #run<Response extends RpcResponse, Answer>(
    name: IngesterCall,
    call: () => Promise<Response>,
    decode: (response: Response) => Answer | Promise<Answer>,
  ): Promise<Answer> {
    return observedCall(this.#observer, OPERATIONS[name], call, decode);
  }
}
