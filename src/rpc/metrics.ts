import { Counter, Gauge, type Registry } from "prom-client";
import { FastHistogram, type HistogramSeries } from "../http/fast-histogram.ts";

/** Seconds, Mimir's buckets of this metric. */
const DURATION_BOUNDS = [0.001, 0.004, 0.016, 0.064, 0.256, 1.024, 4.096, 16.384];

/** Metrics of the RPC server. Its requests are counted with all other HTTP requests. */
export interface RpcServerMetrics {
  readonly rejected: Counter<"reason">;
}

export function newRpcServerMetrics(
  registry: Registry,
  connections: () => number,
): RpcServerMetrics {
  const registers = [registry];
  new Gauge({
    name: "muninn_rpc_server_connections",
    help: "Open RPC connections from other members.",
    registers,
    collect() {
      this.set(connections());
    },
  });
  return {
    rejected: new Counter({
      name: "muninn_rpc_server_rejected_total",
      help: "Calls and connections rejected before processing, by reason: the error code, `tls` or `garbage`.",
      labelNames: ["reason"],
      registers,
    }),
  };
}

export function ingesterCallMetrics(registry: Registry): CallMetrics {
  return new CallMetrics(registry, {
    name: "cortex_ingester_client_request_duration_seconds",
    help: "Time (in seconds) spent on calls to ingesters, by outcome: 2xx, 4xx, 5xx, cancel, or error when there was no response.",
  });
}

export function storeGatewayCallMetrics(registry: Registry): CallMetrics {
  return new CallMetrics(registry, {
    name: "cortex_storegateway_client_request_duration_seconds",
    help: "Time (in seconds) spent on calls to store-gateways, by outcome: 2xx, 4xx, 5xx, cancel, or error when there was no response.",
  });
}

export function sidecarCallMetrics(registry: Registry): CallMetrics {
  return new CallMetrics(registry, {
    name: "muninn_sidecar_client_request_duration_seconds",
    help: "Time (in seconds) spent on calls to sidecars, by outcome: 2xx, 4xx, 5xx, cancel, or error when there was no response.",
  });
}

export function rulerCallMetrics(registry: Registry): CallMetrics {
  return new CallMetrics(registry, {
    name: "cortex_ruler_client_request_duration_seconds",
    help: "Time (in seconds) spent on calls to rulers, by outcome: 2xx, 4xx, 5xx, cancel, or error when there was no response.",
  });
}

export function exemplarMetadataCallMetrics(registry: Registry): CallMetrics {
  return new CallMetrics(registry, {
    name: "muninn_exemplars_client_request_duration_seconds",
    help: "Time (in seconds) spent on calls for exemplars and metadata, by outcome: 2xx, 4xx, 5xx, cancel, or error when there was no response.",
  });
}

/** Call durations for one component. Series are created on first use. */
export class CallMetrics {
  readonly #duration: FastHistogram<"operation" | "status_code">;
  readonly #series = new Map<string, Map<string, HistogramSeries>>();

  constructor(registry: Registry, metric: { readonly name: string; readonly help: string }) {
    this.#duration = new FastHistogram(
      {
        ...metric,
        labelNames: ["operation", "status_code"],
        bounds: DURATION_BOUNDS,
      },
      registry,
    );
  }

  observe(operation: string, statusCode: string, durationMs: number): void {
    let byStatus = this.#series.get(operation);
    if (byStatus === undefined) {
      byStatus = new Map();
      this.#series.set(operation, byStatus);
    }
    let series = byStatus.get(statusCode);
    if (series === undefined) {
      series = this.#duration.series({ operation, status_code: statusCode });
      byStatus.set(statusCode, series);
    }
    series.observe(durationMs / 1000);
  }
}

export type RequestType = "push" | "read";

const REQUEST_TYPES: readonly RequestType[] = ["push", "read"];
const RESULTS = ["success", "error", "circuit_breaker_open"] as const;
const STATES = ["closed", "open", "half-open"] as const;

/** Counters that all ingesters' guards share, read at scrape time. */
export interface GuardCounts {
  readonly results: Record<RequestType, Record<(typeof RESULTS)[number], number>>;
  readonly transitions: Record<RequestType, Record<(typeof STATES)[number], number>>;
  readonly overloaded: { requests: number; bytes: number };
}

export function newGuardCounts(): GuardCounts {
  const perType = <Value>(value: () => Value): Record<RequestType, Value> => ({
    push: value(),
    read: value(),
  });
  return {
    results: perType(() => ({ success: 0, error: 0, circuit_breaker_open: 0 })),
    transitions: perType(() => ({ closed: 0, open: 0, "half-open": 0 })),
    overloaded: { requests: 0, bytes: 0 },
  };
}

/** For one type of call to one ingester. */
export interface GuardState {
  readonly inflightRequests: number;
  readonly inflightBytes: number;
  readonly breakerState: (typeof STATES)[number] | undefined;
}

/** The current ingester clients, for the gauges. */
export type GuardStates = () => readonly Readonly<Record<RequestType, GuardState>>[];

/**
 * Mimir's breaker is in the ingester. Ours is in the client, so its metrics have the client's
 * prefix.
 */
export function registerGuardMetrics(
  registry: Registry,
  counts: GuardCounts,
  states: GuardStates,
): void {
  const registers = [registry];
  new Counter({
    name: "cortex_ingester_client_circuit_breaker_results_total",
    help: "Calls to ingesters, by circuit breaker result.",
    labelNames: ["request_type", "result"],
    registers,
    collect() {
      this.reset();
      for (const request_type of REQUEST_TYPES) {
        for (const result of RESULTS) {
          this.inc({ request_type, result }, counts.results[request_type][result]);
        }
      }
    },
  });
  new Counter({
    name: "cortex_ingester_client_circuit_breaker_transitions_total",
    help: "State transitions of ingester circuit breakers, by new state. The log names the ingester.",
    labelNames: ["request_type", "state"],
    registers,
    collect() {
      this.reset();
      for (const request_type of REQUEST_TYPES) {
        for (const state of STATES) {
          this.inc({ request_type, state }, counts.transitions[request_type][state]);
        }
      }
    },
  });
  new Gauge({
    name: "cortex_ingester_client_circuit_breaker_current_state",
    help: "Ingesters whose circuit breaker is in the state.",
    labelNames: ["request_type", "state"],
    registers,
    collect() {
      for (const request_type of REQUEST_TYPES) {
        for (const state of STATES) {
          const inState = states().filter((one) => one[request_type].breakerState === state);
          this.set({ request_type, state }, inState.length);
        }
      }
    },
  });
  new Counter({
    name: "muninn_ingester_client_overloaded_total",
    help: "Calls rejected by the per-ingester limit on in-flight `requests` or `bytes`.",
    labelNames: ["limit"],
    registers,
    collect() {
      this.reset();
      this.inc({ limit: "requests" }, counts.overloaded.requests);
      this.inc({ limit: "bytes" }, counts.overloaded.bytes);
    },
  });
  registerGuardGauges(registry, states);
}

function registerGuardGauges(registry: Registry, states: GuardStates): void {
  const registers = [registry];
  new Gauge({
    name: "muninn_ingester_client_inflight_requests",
    help: "In-flight calls to ingesters.",
    labelNames: ["request_type"],
    registers,
    collect() {
      for (const request_type of REQUEST_TYPES) {
        const counts = states().map((one) => one[request_type].inflightRequests);
        this.set({ request_type }, sum(counts));
      }
    },
  });
  new Gauge({
    name: "muninn_ingester_client_inflight_bytes",
    help: "Bytes of in-flight pushes to ingesters.",
    registers,
    collect() {
      this.set(sum(states().map((one) => one.push.inflightBytes)));
    },
  });
  new Gauge({
    name: "cortex_distributor_ingester_clients",
    help: "The current number of ingester clients.",
    registers,
    collect() {
      this.set(states().length);
    },
  });
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, number) => total + number, 0);
}
