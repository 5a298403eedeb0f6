/** What an operator can change about each reason for a rejection. */
import { ERROR_RULES } from "../../http/errors.ts";

export interface Advice {
  /** Keys under `limits`, which the runtime configuration can override for one tenant. */
  readonly limits?: readonly string[];
  /** A flag of the process. */
  readonly flag?: string;
  readonly text?: string;
  /** The cardinality page shows the cause. */
  readonly isCardinality?: true;
}

const FIX_SENDER: Advice = {
  text: "No setting allows this: fix or drop the series at the sender.",
};
const RETRY = "Prometheus drops these samples unless its queue_config has retry_on_http_429: true.";
const LATE: Advice = { limits: ["out_of_order_time_window"] };
const BUCKETS: Advice = { limits: ["max_native_histogram_buckets"] };
const CREDENTIALS: Advice = { flag: "auth.credentials-file" };
const TOO_LARGE: Advice = { flag: "distributor.max-recv-msg-size" };
const TENANT_HEADER: Advice = { text: "The sender must name one valid tenant in X-Scope-OrgID." };

const ADVICE: ReadonlyMap<string, Advice> = new Map(
  Object.entries({
    "max-series-per-user": { limits: ["max_global_series_per_user"], isCardinality: true },
    "max-series-per-metric": { limits: ["max_global_series_per_metric"], isCardinality: true },
    "ingester-max-series": { flag: "ingester.instance-limits.max-series", isCardinality: true },
    "memory-full": {
      text: "Give the ingesters more memory, add ingesters, or send fewer series.",
      isCardinality: true,
    },
    "tenant-max-ingestion-rate": {
      limits: ["ingestion_rate", "ingestion_burst_size"],
      text: RETRY,
    },
    "tenant-max-request-rate": { limits: ["request_rate", "request_burst_size"], text: RETRY },
    "tenant-too-many-ha-clusters": { limits: ["ha_max_clusters"] },
    "max-label-names-per-series": { limits: ["max_label_names_per_series"] },
    "max-label-names-per-info-series": { limits: ["max_label_names_per_info_series"] },
    "label-name-too-long": { limits: ["max_label_name_length"] },
    "label-value-too-long": { limits: ["max_label_value_length"] },
    "too-far-in-future": { limits: ["creation_grace_period"], text: "Check the sender's clock." },
    "too-far-in-past": { limits: ["past_grace_period"] },
    "sample-out-of-order": LATE,
    "sample-timestamp-too-old": LATE,
    "sample-in-deleted-range": {
      text: "If they are corrections, end the series deletion with finish_deletion, and send them again.",
    },
    "series-merged": {
      text: "Change drop_labels, metric_relabel_configs or extra_label, so that a label tells the series apart.",
    },
    "sample-duplicate-timestamp": {
      text: "No setting allows this: two senders or targets write the same series. Give them different labels.",
    },
    "metric-name-invalid": { limits: ["name_validation_scheme"] },
    "label-invalid": { limits: ["name_validation_scheme"] },
    "missing-metric-name": FIX_SENDER,
    "label-value-invalid": FIX_SENDER,
    "label-reserved": FIX_SENDER,
    "duplicate-label-names": FIX_SENDER,
    "exemplar-too-far-in-future": { limits: ["creation_grace_period"] },
    "exemplar-too-far-in-past": { limits: ["past_grace_period"] },
    "exemplar-in-deleted-range": { text: "Send corrected samples without their exemplars." },
    "exemplar-labels-too-long": FIX_SENDER,
    "exemplar-labels-invalid": FIX_SENDER,
    "exemplar-timestamp-invalid": FIX_SENDER,
    "max-exemplars-per-series-per-request": { limits: ["max_exemplars_per_series_per_request"] },
    "metadata-missing-metric-name": { limits: ["enforce_metadata_metric_name"] },
    "metric-name-too-long": { limits: ["max_metadata_length"] },
    "unit-too-long": { limits: ["max_metadata_length"] },
    "max-metadata-per-user": { limits: ["max_global_metadata_per_user"] },
    "max-metadata-per-metric": { limits: ["max_global_metadata_per_metric"] },
    "ingester-max-metadata-size": { flag: "ingester.max-metadata-size" },
    "symbol-reference-invalid": FIX_SENDER,
    "malformed-message": FIX_SENDER,
    "request-too-many-items": { text: "The sender must send smaller batches." },
    "max-native-histogram-buckets": {
      limits: ["max_native_histogram_buckets", "reduce_native_histogram_over_max_buckets"],
    },
    "not-reducible-native-histogram": BUCKETS,
    "native-histogram-custom-buckets-not-reducible": BUCKETS,
    "invalid-native-histogram-schema": FIX_SENDER,
    "native-histograms-disabled": { limits: ["native_histograms_ingestion_enabled"] },
    "push-memory": {
      text: "The sender must send smaller batches, or the process needs more memory.",
    },
    "body-too-large": TOO_LARGE,
    "distributor-max-write-message-size": TOO_LARGE,
    "unsupported-media-type": { text: "The sender must use remote write 1.0 or 2.0, with snappy." },
    "no-org-id": TENANT_HEADER,
    "invalid-tenant": TENANT_HEADER,
    unauthenticated: CREDENTIALS,
    forbidden: CREDENTIALS,
    "push-failed": { text: "Look at the ingester ring and at the status of each ingester." },
    "sender-gave-up": {
      text: "Look for a slow disk or ingester, or raise the sender's remote_timeout.",
    },
  }),
);

/** A push that is refused as a whole has the ID of its error as its reason. */
function ofError(reason: string): Advice {
  const rule = Object.hasOwn(ERROR_RULES, reason) ? ERROR_RULES[reason] : undefined;
  return { text: rule?.meaning.replaceAll("`", "") ?? "The example's message names the cause." };
}

export function adviceFor(reason: string): Advice {
  const [, component, limit] = /^(ingester|distributor)-(max-.+)$/.exec(reason) ?? [];
  const ofInstance =
    limit === undefined ? ofError(reason) : { flag: `${component}.instance-limits.${limit}` };
  return ADVICE.get(reason) ?? (reason.startsWith("native-histogram-") ? FIX_SENDER : ofInstance);
}
