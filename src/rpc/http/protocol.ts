/**
 * The RPC protocol's paths and headers (docs/internals/rpc.md). A change that an older member would misread
 * needs a new version, and so new paths.
 */
export const PROTOCOL_VERSION = 1;

const INGESTER = `/rpc/v${PROTOCOL_VERSION}/ingester`;
const STORE_GATEWAY = `/rpc/v${PROTOCOL_VERSION}/store-gateway`;
const QUERIER = `/rpc/v${PROTOCOL_VERSION}/querier`;
const SIDECAR = `/rpc/v${PROTOCOL_VERSION}/sidecar`;

export const PATHS = {
  health: `/rpc/v${PROTOCOL_VERSION}/health`,
  push: `${INGESTER}/push`,
  select: `${INGESTER}/select`,
  labelNames: `${INGESTER}/label-names`,
  labelValues: `${INGESTER}/label-values`,
  series: `${INGESTER}/series`,
  labelStatistics: `${INGESTER}/label-statistics`,
  lastSamples: `${INGESTER}/last-other-samples`,
  lateSamples: `${INGESTER}/late-samples`,
  userStats: `${INGESTER}/user-stats`,
} as const;

/** Names of the calls in metrics: Mimir's where it has them, so that its dashboards find them. */
export const OPERATIONS = {
  push: "/cortex.Ingester/Push",
  select: "/cortex.Ingester/QueryStream",
  labelNames: "/cortex.Ingester/LabelNames",
  labelValues: "/cortex.Ingester/LabelValues",
  series: "/cortex.Ingester/MetricsForLabelMatchers",
  labelStatistics: "/cortex.Ingester/LabelValuesCardinality",
  lastSamples: "/muninn.Ingester/LastSamples",
  lateSamples: "/muninn.Ingester/LateSamples",
  userStats: "/cortex.Ingester/AllUserStats",
} as const;

export type IngesterCall = keyof typeof OPERATIONS;

export const STORE_GATEWAY_PATHS = {
  select: `${STORE_GATEWAY}/select`,
  labelNames: `${STORE_GATEWAY}/label-names`,
  labelValues: `${STORE_GATEWAY}/label-values`,
  series: `${STORE_GATEWAY}/series`,
} as const;

export const STORE_GATEWAY_OPERATIONS = {
  select: "/gatewaypb.StoreGateway/Series",
  labelNames: "/gatewaypb.StoreGateway/LabelNames",
  labelValues: "/gatewaypb.StoreGateway/LabelValues",
  series: "/gatewaypb.StoreGateway/SeriesLabels",
} as const;

export type StoreGatewayCall = keyof typeof STORE_GATEWAY_OPERATIONS;

export const SIDECAR_PATHS = {
  select: `${SIDECAR}/select`,
  labelNames: `${SIDECAR}/label-names`,
  labelValues: `${SIDECAR}/label-values`,
  series: `${SIDECAR}/series`,
} as const;

export const SIDECAR_OPERATIONS = {
  select: "/muninn.Sidecar/Select",
  labelNames: "/muninn.Sidecar/LabelNames",
  labelValues: "/muninn.Sidecar/LabelValues",
  series: "/muninn.Sidecar/Series",
} as const;

export type SidecarCall = keyof typeof SIDECAR_OPERATIONS;

export const QUERIER_PATHS = {
  query: `${QUERIER}/query`,
  labelNames: `${QUERIER}/label-names`,
  labelValues: `${QUERIER}/label-values`,
  series: `${QUERIER}/series`,
  read: `${QUERIER}/read`,
} as const;

/** Mimir has no counterparts: its frontend forwards all requests under one name. */
export const QUERIER_OPERATIONS = {
  query: "/muninn.Querier/Query",
  labelNames: "/muninn.Querier/LabelNames",
  labelValues: "/muninn.Querier/LabelValues",
  series: "/muninn.Querier/Series",
  read: "/muninn.Querier/RemoteRead",
} as const;

export type QuerierCall = keyof typeof QUERIER_OPERATIONS;

/** The caller's cluster label, so that two clusters never talk by accident. */
export const CLUSTER_HEADER = "x-muninn-cluster";
export const SECRET_HEADER = "authorization";
/** The length of the JSON that precedes a binary response body. */
export const PREAMBLE_HEADER = "x-muninn-preamble-bytes";
/** The registration epoch that the caller expects (rpc/epoch.ts). */
export const EPOCH_HEADER = "x-muninn-instance-life";
/** In a response: a digest of the responder's ingester ring. */
export const RING_HEADER = "x-muninn-ring-digest";

/** The Upgrade token for multiplexing calls on one connection. */
export const STREAM_PROTOCOL = "muninn-calls";
/** The message code that tells the caller to start no more calls on the stream. */
export const GOING_AWAY = 1;

/** Labels and secrets may hold anything; header values may not. */
export function clusterValue(label: string): string {
  return encodeURIComponent(label.toWellFormed());
}

export function secretValue(secret: string): string {
  return `Bearer ${Buffer.from(secret, "utf8").toString("base64url")}`;
}

/** The headers of every RPC request. `epochMs`: the expected epoch of the ingester. */
export function memberHeaders(
  caller: { readonly clusterLabel: string; readonly secret: string },
  epochMs: number | undefined,
): Record<string, string> {
  const { clusterLabel, secret } = caller;
  return {
    [CLUSTER_HEADER]: clusterValue(clusterLabel),
    ...(epochMs === undefined ? {} : { [EPOCH_HEADER]: String(epochMs) }),
    ...(secret === "" ? {} : { [SECRET_HEADER]: secretValue(secret) }),
  };
}

export const OTLP_PATH: string = `/rpc/v${PROTOCOL_VERSION}/distributor/otlp`;

export const STATUS_PATHS = {
  rejections: `/rpc/v${PROTOCOL_VERSION}/distributor/rejections`,
  senders: `/rpc/v${PROTOCOL_VERSION}/ingester/senders`,
  clock: `/rpc/v${PROTOCOL_VERSION}/clock`,
} as const;
