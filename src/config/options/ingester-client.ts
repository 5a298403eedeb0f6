/** How distributors and queriers call ingesters: TLS, and what one ingester that is slow or broken may cost them. */
import { bool, duration, int, path, size, text } from "../../base/options/option.ts";

const client = (key: string) => ({
  yaml: `ingester_client.${key}`,
  flag: `ingester.client.${key.replaceAll("_", "-")}`,
  aliases: [`ingester_client.grpc_client_config.${key}`],
});

const own = (key: string) => ({
  yaml: `ingester_client.${key}`,
  flag: `ingester.client.${key.replaceAll("_", "-")}`,
});

export const ingesterClientOptions = {
  tlsEnabled: bool({
    ...client("tls_enabled"),
    default: false,
    doc: "Call members over TLS with certificates, in place of the key from the secret.",
  }),
  tlsCaFile: path({
    ...client("tls_ca_path"),
    default: "",
    doc: "PEM file with the CA certificates for verifying ingesters. Empty: the system CAs.",
  }),
  tlsCertFile: path({
    ...client("tls_cert_path"),
    default: "",
    doc: "PEM file with the client certificate presented to ingesters.",
  }),
  tlsKeyFile: path({
    ...client("tls_key_path"),
    default: "",
    doc: "PEM file with the key of that certificate.",
  }),
  tlsServerName: text({
    ...client("tls_server_name"),
    default: "",
    doc: "Name expected in the ingesters' certificates. Empty: the host that is called.",
  }),
  maxInflightRequests: int({
    ...own("max_inflight_requests"),
    default: 1000,
    min: 1,
    doc: "Maximum in-flight requests to one ingester. Further requests to it fail immediately, and other ingesters take its place.",
  }),
  maxInflightBytes: size({
    ...own("max_inflight_bytes"),
    default: "64MiB",
    min: 1,
    doc: "Maximum bytes of in-flight requests to one ingester. Bounds the memory that a stuck ingester can tie up.",
  }),
  circuitBreaker: {
    enabled: bool({
      ...own("circuit_breaker.enabled"),
      default: true,
      doc: "Enable the circuit breaker, which pauses calls to an ingester when too many fail or time out.",
    }),
    failureThresholdPercent: int({
      ...own("circuit_breaker.failure_threshold_percentage"),
      default: 10,
      min: 1,
      max: 100,
      aliases: ["ingester_client.circuit_breaker.failure_threshold"],
      doc: "Percentage of failed calls at which the circuit breaker opens.",
    }),
    failureExecutionThreshold: int({
      ...own("circuit_breaker.failure_execution_threshold"),
      default: 100,
      min: 1,
      doc: "Minimum number of calls within `thresholding_period` before the circuit breaker can open.",
    }),
    thresholdingPeriodMs: duration({
      ...own("circuit_breaker.thresholding_period"),
      default: "1m",
      min: 1,
      doc: "Length of the window in which calls are counted.",
    }),
    cooldownPeriodMs: duration({
      ...own("circuit_breaker.cooldown_period"),
      default: "10s",
      min: 1,
      doc: "How long the circuit breaker stays open before the ingester is tried again.",
    }),
  },
  maxResponseSizeBytes: size({
    ...own("max_response_size"),
    default: "1GiB",
    min: 1,
    doc: "Maximum size of a response from an ingester.",
  }),
};
