/** What happens to one tenant's blocks, and its rules. */
import * as z from "zod";
import { errorMessage } from "../../base/errors.ts";
import { retentionKind } from "../../base/options/kinds.ts";
import {
  bool,
  choice,
  duration,
  int,
  retention,
  size,
  structure,
  text,
} from "../../base/options/option.ts";

/** Series with a period of their own. 0: for ever. */
export interface SeriesRetention {
  /** As in `match[]`. */
  readonly selector: string;
  readonly periodMs: number;
}

/** Throws if the text is not a series selector. The parser is PromQL's, which is in a higher layer. */
type SelectorCheck = (selector: string) => unknown;

const periodKind = retentionKind();

const seriesRetention = (checkSelector: SelectorCheck): z.ZodType<readonly SeriesRetention[]> =>
  z.array(
    z
      .strictObject({ selector: z.string(), period: z.string() })
      .transform(({ selector, period }, context) => {
        const parsed = periodKind.parse(period);
        if ("problem" in parsed) {
          context.addIssue({ code: "custom", path: ["period"], message: parsed.problem });
          return z.NEVER;
        }
        try {
          checkSelector(selector);
        } catch (error) {
          context.addIssue({ code: "custom", path: ["selector"], message: errorMessage(error) });
          return z.NEVER;
        }
        return { selector, periodMs: parsed.value };
      }),
  );

export const storageLimits = (checkSelector: SelectorCheck) => ({
  storeGatewayTenantShardSize: int({
    yaml: "limits.store_gateway_tenant_shard_size",
    flag: "store-gateway.tenant-shard-size",
    default: 0,
    doc: "Number of store-gateways that serve the tenant's blocks (shuffle sharding). 0 means all.",
  }),
  compactorBlocksRetentionPeriodMs: retention({
    yaml: "limits.compactor_blocks_retention_period",
    flag: "compactor.blocks-retention-period",
    default: "0",
    basic: true,
    doc: "How long data is kept, such as 1y: older blocks are deleted from the bucket. 0 keeps data forever.",
  }),
  compactorRetentionRawMs: retention({
    yaml: "limits.compactor_retention_raw",
    flag: "compactor.retention-raw",
    default: "0",
    doc: "Retention period of raw blocks. With downsampling, a raw block is not deleted before its lossless copy is verified. 0 uses `compactor_blocks_retention_period`.",
  }),
  compactorRetention5mMs: retention({
    yaml: "limits.compactor_retention_5m",
    flag: "compactor.retention-5m",
    default: "0",
    doc: "Like the retention period of raw blocks, for lossless copies and for blocks downsampled to 5m.",
  }),
  compactorRetention1hMs: retention({
    yaml: "limits.compactor_retention_1h",
    flag: "compactor.retention-1h",
    default: "0",
    doc: "Like the retention period of raw blocks, for blocks downsampled to 1h. They are made when a lossless copy expires.",
  }),
  compactorSeriesRetention: structure("list of retention rules", seriesRetention(checkSelector), {
    yaml: "limits.compactor_series_retention",
    default: [],
    print: (rules) =>
      rules.map(({ selector, periodMs }) => ({ selector, period: periodKind.print(periodMs) })),
    doc: "Retention periods per series, longer or shorter than `compactor_blocks_retention_period`: a list of `{selector: '{job=\"debug\"}', period: 7d}`. The first matching selector applies; a period of 0 retains forever.",
  }),
  compactorDownsamplingEnabled: bool({
    yaml: "limits.compactor_downsampling_enabled",
    flag: "compactor.downsampling-enabled",
    default: true,
    doc: "Keep a lossless copy of each day, for queries over long time ranges, and downsample it to 1h when it expires.",
  }),
  adminApiEnabled: bool({
    yaml: "limits.admin_api_enabled",
    flag: "admin-api.enabled",
    default: false,
    doc: "The tenant may delete series (`/api/v1/admin/tsdb/delete_series`).",
  }),
  compactorSplitAndMergeShards: int({
    yaml: "limits.compactor_split_and_merge_shards",
    flag: "compactor.split-and-merge-shards",
    default: 0,
    doc: "Number of shards into which the series of one time range are split. 0 disables splitting.",
  }),
  compactorSplitGroups: int({
    yaml: "limits.compactor_split_groups",
    flag: "compactor.split-groups",
    default: 1,
    doc: "Number of groups of source blocks that are split independently.",
  }),
  compactorTenantShardSize: int({
    yaml: "limits.compactor_tenant_shard_size",
    flag: "compactor.compactor-tenant-shard-size",
    default: 0,
    doc: "Number of compactors that compact the tenant (shuffle sharding). 0 means all.",
  }),
  compactorPartialBlockDeletionDelayMs: duration({
    yaml: "limits.compactor_partial_block_deletion_delay",
    flag: "compactor.partial-block-deletion-delay",
    default: "1d",
    doc: "Uploads that stay incomplete this long are deleted; at least 4h. 0 disables it.",
  }),
  compactorBlockUploadEnabled: bool({
    yaml: "limits.compactor_block_upload_enabled",
    flag: "compactor.block-upload-enabled",
    default: false,
    doc: "The tenant may upload blocks, as `muninn tool import` and `mimirtool backfill` do; see [Move from Prometheus](../migrate/from-prometheus.md).",
  }),
  compactorBlockUploadValidationEnabled: bool({
    yaml: "limits.compactor_block_upload_validation_enabled",
    flag: "compactor.block-upload-validation-enabled",
    default: true,
    doc: "Verify an uploaded block before it becomes visible.",
  }),
  compactorBlockUploadVerifyChunks: bool({
    yaml: "limits.compactor_block_upload_verify_chunks",
    flag: "compactor.block-upload-verify-chunks",
    default: true,
    doc: "Verify the chunks of an uploaded block as well as its index.",
  }),
  compactorBlockUploadMaxBlockSizeBytes: size({
    yaml: "limits.compactor_block_upload_max_block_size_bytes",
    flag: "compactor.block-upload-max-block-size-bytes",
    default: "0",
    doc: "Maximum size of an uploaded block. 0 is no limit but the compactor's free disk space.",
  }),
  compactorMaxLookbackMs: duration({
    yaml: "limits.compactor_max_lookback",
    flag: "compactor.max-lookback",
    default: "0",
    waitsFor: "compactor",
    doc: "Blocks uploaded longer ago than this are not compacted. 0 means no limit.",
  }),
  compactorMaxPerBlockUploadConcurrency: int({
    yaml: "limits.compactor_max_per_block_upload_concurrency",
    flag: "compactor.max-per-block-upload-concurrency",
    default: 8,
    min: 1,
    waitsFor: "compactor",
    doc: "Maximum number of files of one block uploaded concurrently.",
  }),
  s3SseType: choice(["", "SSE-KMS", "SSE-S3"], {
    yaml: "limits.s3_sse_type",
    flag: null,
    default: "",
    doc: "Server-side encryption of the tenant's objects in S3.",
  }),
  s3SseKmsKeyId: text({
    yaml: "limits.s3_sse_kms_key_id",
    flag: null,
    default: "",
    doc: "KMS key ID for SSE-KMS.",
  }),
  s3SseKmsEncryptionContext: text({
    yaml: "limits.s3_sse_kms_encryption_context",
    flag: null,
    default: "",
    doc: "Encryption context for SSE-KMS, as JSON.",
  }),
});
