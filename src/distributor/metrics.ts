import { Counter, Gauge, type Registry } from "prom-client";
import { type DerivedMetric, type MetricSample, registerDerived } from "../http/derived-metric.ts";
import { FastHistogram, type HistogramSeries } from "../http/fast-histogram.ts";
import type { InstanceLimits } from "./options.ts";

/**
 * Metrics of the distributor, under Mimir's names. What is counted per tenant is kept in plain numbers
 * (`TenantCounts`) and handed to prom-client when somebody looks: a push then costs additions, not label hashing.
 * A tenant that is dropped takes its series with it.
 */
export interface TenantCounts {
  requestsIn: number;
  otlpRequests: number;
  samplesIn: number;
  exemplarsIn: number;
  metadataIn: number;
  requestsReceived: number;
  samplesReceived: number;
  exemplarsReceived: number;
  metadataReceived: number;
  relabelDroppedSamples: number;
  reducedHistograms: number;
  latestSampleSeconds: number;
  /** From tenants with HA: samples of no pair, and by cluster those of replicas that are not elected. */
  nonHaSamples: number;
  readonly dedupedSamples: Map<string, number>;
  heldStandbyRequests: number;
  appliedStandbySamples: number;
  unkeptStandbySamples: number;
  /** By reason, as in the label. */
  readonly discardedSamples: Map<string, number>;
  readonly discardedRequests: Map<string, number>;
  readonly discardedExemplars: Map<string, number>;
  readonly discardedMetadata: Map<string, number>;
}

export function newTenantCounts(): TenantCounts {
  return {
    requestsIn: 0,
    otlpRequests: 0,
    samplesIn: 0,
    exemplarsIn: 0,
    metadataIn: 0,
    requestsReceived: 0,
    samplesReceived: 0,
    exemplarsReceived: 0,
    metadataReceived: 0,
    relabelDroppedSamples: 0,
    reducedHistograms: 0,
    latestSampleSeconds: 0,
    nonHaSamples: 0,
    heldStandbyRequests: 0,
    appliedStandbySamples: 0,
    unkeptStandbySamples: 0,
    dedupedSamples: new Map(),
    discardedSamples: new Map(),
    discardedRequests: new Map(),
    discardedExemplars: new Map(),
    discardedMetadata: new Map(),
  };
}

export function addTo(counts: Map<string, number>, reason: string, count: number): void {
  counts.set(reason, (counts.get(reason) ?? 0) + count);
}

/** What the gauges read. */
export interface DistributorState {
  readonly tenants: ReadonlyMap<string, { readonly counts: TenantCounts }>;
  readonly inflightRequests: number;
  readonly inflightBytes: number;
  readonly ingestionRate: number;
  readonly instanceLimits: InstanceLimits;
  readonly replicationFactor: number;
  readonly knownSeries: number;
  readonly kernelMemoryBytes: number;
}

export interface DistributorMetrics {
  readonly instanceRejectedRequests: Counter<"reason">;
  /** Series that the table of known series did not have: each took the slow path. */
  readonly seriesChecked: Counter;
  observeRequest(tenant: string, samples: number, exemplars: number, decodedBytes: number): void;
  forgetTenant(tenant: string): void;
}

type NumberField = {
  [Field in keyof TenantCounts]: TenantCounts[Field] extends number ? Field : never;
}[keyof TenantCounts];
type ReasonField = Exclude<keyof TenantCounts, NumberField | "dedupedSamples">;

const TENANT_COUNTERS: readonly (readonly [name: string, field: NumberField, help: string])[] = [
  ["cortex_distributor_requests_in_total", "requestsIn", "Push requests received, valid or not."],
  [
    "cortex_distributor_otlp_requests_total",
    "otlpRequests",
    "OTLP requests received, valid or not.",
  ],
  ["cortex_distributor_samples_in_total", "samplesIn", "Samples received, valid or not."],
  ["cortex_distributor_exemplars_in_total", "exemplarsIn", "Exemplars received, stored or not."],
  ["cortex_distributor_metadata_in_total", "metadataIn", "Metadata items received, stored or not."],
  [
    "muninn_distributor_relabel_dropped_samples_total",
    "relabelDroppedSamples",
    "Samples of series that the tenant's relabel rules drop.",
  ],
  [
    "muninn_distributor_reduced_histograms_total",
    "reducedHistograms",
    "Native histograms whose resolution was lowered to fit the bucket limit.",
  ],
  [
    "cortex_distributor_received_requests_total",
    "requestsReceived",
    "Push requests accepted after validation and limits.",
  ],
  [
    "cortex_distributor_received_samples_total",
    "samplesReceived",
    "Samples accepted after validation and limits.",
  ],
  ["cortex_distributor_received_exemplars_total", "exemplarsReceived", "Exemplars accepted."],
  ["cortex_distributor_received_metadata_total", "metadataReceived", "Metadata items accepted."],
  [
    "cortex_distributor_non_ha_samples_received_total",
    "nonHaSamples",
    "Samples without HA labels, from tenants that send HA pairs.",
  ],
  [
    "muninn_distributor_ha_standby_held_requests_total",
    "heldStandbyRequests",
    "Pushes of an HA standby that got 503 because they were ahead of the elected replica's backlog.",
  ],
  [
    "muninn_distributor_ha_standby_applied_samples_total",
    "appliedStandbySamples",
    "Kept samples of an HA standby that were sent to the ingesters later, because the elected replica may have missed their time.",
  ],
  [
    "muninn_distributor_ha_standby_unkept_samples_total",
    "unkeptStandbySamples",
    "Samples of an HA standby that could not be kept until the elected replica had passed their time, for lack of memory or ingesters.",
  ],
];

const DISCARD_COUNTERS: readonly (readonly [name: string, field: ReasonField, help: string])[] = [
  ["cortex_discarded_requests_total", "discardedRequests", "Push requests rejected as a whole."],
  ["cortex_discarded_exemplars_total", "discardedExemplars", "Exemplars that were not stored."],
  ["cortex_discarded_metadata_total", "discardedMetadata", "Metadata items that were not stored."],
];

export function newDistributorMetrics(
  registry: Registry,
  state: () => DistributorState,
): DistributorMetrics {
  registerTenantMetrics(registry, state);
  registerInstanceGauges(registry, state);
  registerDedupedSamples(registry, state);
  const registers = [registry];
  return {
    instanceRejectedRequests: new Counter({
      name: "cortex_distributor_instance_rejected_requests_total",
      help: "Push requests rejected by an instance limit, by limit.",
      labelNames: ["reason"],
      registers,
    }),
    ...requestHistograms(registry),
    seriesChecked: new Counter({
      name: "muninn_distributor_series_checked_total",
      help: "Series whose labels had to be decoded and validated, because they were not in the series cache.",
      registers,
    }),
  };
}

function requestHistograms(
  registry: Registry,
): Pick<DistributorMetrics, "observeRequest" | "forgetTenant"> {
  const samplesPerRequest = new FastHistogram(
    {
      name: "cortex_distributor_samples_per_request",
      help: "Samples in a push request, valid or not.",
      labelNames: ["user"],
      bounds: [1, 10, 50, 100, 200, 500, 1000, 2000, 5000, 10000],
    },
    registry,
  );
  const exemplarsPerRequest = new FastHistogram(
    {
      name: "cortex_distributor_exemplars_per_request",
      help: "Exemplars in a push request.",
      labelNames: ["user"],
      bounds: [0, 1, 10, 100, 1000],
    },
    registry,
  );
  const uncompressedBodySize = new FastHistogram(
    {
      name: "cortex_distributor_uncompressed_request_body_size_bytes",
      help: "Size of push requests after decompression.",
      labelNames: ["user"],
      bounds: [1024, 4096, 16384, 65536, 262144, 1048576, 4194304, 16777216, 67108864],
    },
    registry,
  );
  const byTenant = new Map<string, Record<"samples" | "exemplars" | "bytes", HistogramSeries>>();
  return {
    observeRequest(user, samples, exemplars, decodedBytes) {
      let series = byTenant.get(user);
      if (series === undefined) {
        series = {
          samples: samplesPerRequest.series({ user }),
          exemplars: exemplarsPerRequest.series({ user }),
          bytes: uncompressedBodySize.series({ user }),
        };
        byTenant.set(user, series);
      }
      series.samples.observe(samples);
      series.exemplars.observe(exemplars);
      series.bytes.observe(decodedBytes);
    },
    forgetTenant(tenant) {
      for (const series of Object.values(byTenant.get(tenant) ?? {})) series.remove();
      byTenant.delete(tenant);
    },
  };
}

function registerTenantMetrics(registry: Registry, state: () => DistributorState): void {
  const register = (
    family: Omit<DerivedMetric, "samples">,
    samplesOf: (user: string, counts: TenantCounts) => MetricSample[],
  ): void =>
    registerDerived(registry, {
      ...family,
      *samples() {
        const { tenants } = state();
        for (const user of Array.from(tenants.keys())) {
          const tenant = tenants.get(user);
          if (tenant !== undefined) yield* samplesOf(user, tenant.counts);
        }
      },
    });
  for (const [name, field, help] of TENANT_COUNTERS) {
    register({ name, help, type: "counter", labelNames: ["user"] }, (user, counts) => [
      { labels: { user }, value: counts[field] },
    ]);
  }
  for (const [name, field, help] of DISCARD_COUNTERS) {
    register({ name, help, type: "counter", labelNames: ["reason", "user"] }, (user, counts) =>
      Array.from(counts[field], ([reason, value]) => ({ labels: { reason, user }, value })),
    );
  }
  register(
    {
      name: "cortex_discarded_samples_total",
      help: "Samples discarded, by reason.",
      type: "counter",
      // `group` is Mimir's; nothing sets it yet.
      labelNames: ["reason", "user", "group"],
    },
    (user, { discardedSamples }) =>
      Array.from(discardedSamples, ([reason, value]) => ({
        labels: { reason, user, group: "" },
        value,
      })),
  );
  register(
    {
      name: "cortex_distributor_latest_seen_sample_timestamp_seconds",
      help: "Unix timestamp of the tenant's newest sample.",
      type: "gauge",
      labelNames: ["user"],
    },
    (user, { latestSampleSeconds: value }) => (value > 0 ? [{ labels: { user }, value }] : []),
  );
}

function registerInstanceGauges(registry: Registry, state: () => DistributorState): void {
  const gauge = (name: string, help: string, read: (state: DistributorState) => number): void => {
    new Gauge({
      name,
      help,
      registers: [registry],
      collect() {
        this.set(read(state()));
      },
    });
  };
  gauge(
    "cortex_distributor_inflight_push_requests",
    "In-flight push requests.",
    (now) => now.inflightRequests,
  );
  gauge(
    "cortex_distributor_inflight_push_requests_bytes",
    "Bytes of in-flight push requests, as sent.",
    (now) => now.inflightBytes,
  );
  gauge(
    "cortex_distributor_ingestion_rate_samples_per_second",
    "Samples per second accepted by this distributor (moving average).",
    (now) => now.ingestionRate,
  );
  gauge(
    "cortex_distributor_replication_factor",
    "The configured replication factor.",
    (now) => now.replicationFactor,
  );
  gauge(
    "muninn_distributor_known_series",
    "Validated series in the distributor's series cache.",
    (now) => now.knownSeries,
  );
  gauge(
    "muninn_distributor_kernel_memory_bytes",
    "WebAssembly memory of the distributor: buffers and the series cache.",
    (now) => now.kernelMemoryBytes,
  );
  new Gauge({
    name: "cortex_distributor_instance_limits",
    help: "Instance limits of this distributor; 0 means unlimited.",
    labelNames: ["limit"],
    registers: [registry],
    collect() {
      const limits = state().instanceLimits;
      this.set({ limit: "max_ingestion_rate" }, limits.maxIngestionRate);
      this.set({ limit: "max_inflight_push_requests" }, limits.maxInflightPushRequests);
      this.set({ limit: "max_inflight_push_requests_bytes" }, limits.maxInflightPushRequestsBytes);
    },
  });
}

function registerDedupedSamples(registry: Registry, state: () => DistributorState): void {
  new Counter({
    name: "cortex_distributor_deduped_samples_total",
    help: "Samples dropped because another replica of the pair is elected.",
    labelNames: ["user", "cluster"],
    registers: [registry],
    collect() {
      this.reset();
      for (const [user, { counts }] of state().tenants) {
        for (const [cluster, count] of counts.dedupedSamples) this.inc({ user, cluster }, count);
      }
    },
  });
}

export interface ExemplarMetadataWriterMetrics {
  readonly truncated: Counter;
}

export function newExemplarMetadataWriterMetrics(
  registry: Registry,
): ExemplarMetadataWriterMetrics {
  const registers = [registry];
  return {
    truncated: new Counter({
      name: "muninn_distributor_metadata_help_truncated_total",
      help: "Metadata entries whose help was cut to max_metadata_length.",
      registers,
    }),
  };
}
