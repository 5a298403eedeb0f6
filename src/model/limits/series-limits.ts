/** What the ingester holds for one tenant. */

import * as z from "zod";
import { bool, duration, int, structure } from "../../base/options/option.ts";
import { NO_LIMIT } from "./constants.ts";

export const seriesLimits = {
  maxGlobalSeriesPerUser: int({
    yaml: "limits.max_global_series_per_user",
    flag: "ingester.max-global-series-per-user",
    default: 0,
    basic: true,
    doc: "Maximum in-memory series, across all ingesters and before replication. Series that a ring or shard change moved to other ingesters count only there. 0 means no limit.",
  }),
  maxGlobalSeriesPerMetric: int({
    yaml: "limits.max_global_series_per_metric",
    flag: "ingester.max-global-series-per-metric",
    default: 0,
    doc: "Maximum in-memory series per metric name, across all ingesters and before replication. 0 means no limit.",
  }),
  maxActiveSeriesPerUser: int({
    yaml: "limits.max_active_series_per_user",
    flag: "distributor.max-active-series-per-user",
    default: 0,
    waitsFor: "active series limit",
    doc: "Maximum active series, across all ingesters. 0 means no limit.",
  }),
  maxGlobalMetadataPerUser: int({
    yaml: "limits.max_global_metadata_per_user",
    flag: "ingester.max-global-metadata-per-user",
    default: 0,
    doc: "Maximum number of metrics with metadata, across all ingesters. 0 means no limit.",
  }),
  maxGlobalMetadataPerMetric: int({
    yaml: "limits.max_global_metadata_per_metric",
    flag: "ingester.max-global-metadata-per-metric",
    default: 1000,
    doc: "Maximum distinct metadata entries per metric. 0 means no limit.",
  }),
  maxGlobalExemplarsPerUser: int({
    yaml: "limits.max_global_exemplars_per_user",
    flag: "ingester.max-global-exemplars-per-user",
    default: NO_LIMIT,
    min: NO_LIMIT,
    doc: "Number of exemplars kept; new ones replace the oldest. Each ingester applies the whole limit, so a large ring may keep more. -1 leaves it to `ingester.max_exemplars_size`; 0 discards exemplars without an error.",
  }),
  ignoreOooExemplars: bool({
    yaml: "limits.ignore_ooo_exemplars",
    flag: "ingester.ignore-ooo-exemplars",
    default: false,
    noEffect: "out-of-order exemplars are stored",
    doc: "Drop exemplars that are out of order without an error.",
  }),
  nativeHistogramsIngestionEnabled: bool({
    yaml: "limits.native_histograms_ingestion_enabled",
    flag: "ingester.native-histograms-ingestion-enabled",
    default: true,
    doc: "Ingest native histograms. If false, remote write 1.0 and OTLP drop them, and 2.0 gets a 400.",
  }),
  activeSeriesCustomTrackers: structure(
    "map of tracker name to series selector",
    z.record(z.string(), z.string()) as z.ZodType<Readonly<Record<string, string>>>,
    {
      yaml: "limits.active_series_custom_trackers",
      default: {},
      waitsFor: "counts by label",
      doc: "Counts active series by selector: `name: '{job=\"x\"}'`.",
    },
  ),
  outOfOrderTimeWindowMs: duration({
    yaml: "limits.out_of_order_time_window",
    flag: "ingester.out-of-order-time-window",
    default: "14d",
    basic: true,
    doc: "Out-of-order samples are accepted up to this far behind the tenant's newest sample, not counting rule results. 0 accepts none (which is Mimir's default). The newest sample of a series may be half a block range behind in any case.",
  }),
  outOfOrderBlocksExternalLabelEnabled: bool({
    yaml: "limits.out_of_order_blocks_external_label_enabled",
    flag: "ingester.out-of-order-blocks-external-label-enabled",
    default: false,
    doc: "Mark blocks of out-of-order samples with the label `__out_of_order__`.",
  }),
};
