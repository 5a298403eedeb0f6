/**
 * What both sides of the protocol between members agree on: docs/rpc.md is the page about it.
 * A change that an older member would misread gets a new version, and with it new paths.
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

/** Mimir's frontend sends the requests of its clients as they are, all under one name. */
export const QUERIER_OPERATIONS = {
  query: "/muninn.Querier/Query",
  labelNames: "/muninn.Querier/LabelNames",
  labelValues: "/muninn.Querier/LabelValues",
  series: "/muninn.Querier/Series",
  read: "/muninn.Querier/RemoteRead",
} as const;

export type QuerierCall = keyof typeof QUERIER_OPERATIONS;

/** Label of the caller's cluster: members of two clusters never talk by accident. */
export const CLUSTER_HEADER = "x-muninn-cluster";
export const SECRET_HEADER = "authorization";
/** Of an answer that is no JSON as a whole: so many bytes of JSON stand before the rest. */
export const PREAMBLE_HEADER = "x-muninn-preamble-bytes";
/** Which life of an ingester the caller means: other-life.ts. */
export const LIFE_HEADER = "x-muninn-instance-life";
/** Of an answer: a digest of the ring of ingesters as that member knows it (ring/ring-digest.ts). */
export const RING_HEADER = "x-muninn-ring-digest";

/** What a request is upgraded to for calls one after another and side by side on its connection. */
export const STREAM_PROTOCOL = "muninn-calls";
/** The code of a message that asks for no more calls on the stream. */
export const GOING_AWAY = 1;

/** Labels and secrets may hold anything; header values may not. */
export function clusterValue(label: string): string {
  return encodeURIComponent(label.toWellFormed());
}

export function secretValue(secret: string): string {
  return `Bearer ${Buffer.from(secret, "utf8").toString("base64url")}`;
}

/** What every request to another member carries. `lifeMs`: the life of the ingester that is meant. */
export function memberHeaders(
  caller: { readonly clusterLabel: string; readonly secret: string },
  lifeMs: number | undefined,
): Record<string, string> {
  const { clusterLabel, secret } = caller;
  return {
    [CLUSTER_HEADER]: clusterValue(clusterLabel),
    ...(lifeMs === undefined ? {} : { [LIFE_HEADER]: String(lifeMs) }),
    ...(secret === "" ? {} : { [SECRET_HEADER]: secretValue(secret) }),
  };
}
