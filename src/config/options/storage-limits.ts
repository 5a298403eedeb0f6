/** What happens to one tenant's blocks, and its rules. */
import { z } from "zod";
import { formatDuration } from "../../base/duration.ts";
import { errorMessage } from "../../base/errors.ts";
import type { SeriesRetention } from "../../model/limits.ts";
import { parseSeriesSelector } from "../../promql/syntax/series-selector.ts";
import { parseDuration } from "../duration.ts";
import { bool, choice, duration, int, size, structure, text } from "../option.ts";

const seriesRetention: z.ZodType<readonly SeriesRetention[]> = z.array(
  z
    .strictObject({ selector: z.string(), period: z.string() })
    .transform(({ selector, period }, context) => {
      const parsed = parseDuration(period);
      if ("problem" in parsed) {
        context.addIssue({ code: "custom", path: ["period"], message: parsed.problem });
        return z.NEVER;
      }
      try {
        parseSeriesSelector(selector);
      } catch (error) {
        context.addIssue({ code: "custom", path: ["selector"], message: errorMessage(error) });
        return z.NEVER;
      }
      return { selector, periodMs: parsed.value };
    }),
);

export const storageLimits = {
  rulerEvaluationDelayDurationMs: duration({
    yaml: "limits.ruler_evaluation_delay_duration",
    flag: "ruler.evaluation-delay-duration",
    default: "1m",
    waitsFor: "ruler",
    doc: "How far behind the present rules are evaluated.",
  }),
  rulerMaxRulesPerRuleGroup: int({
    yaml: "limits.ruler_max_rules_per_rule_group",
    flag: "ruler.max-rules-per-rule-group",
    default: 20,
    waitsFor: "ruler",
    doc: "Rules in a group. 0 is no limit.",
  }),
  rulerMaxRuleGroupsPerTenant: int({
    yaml: "limits.ruler_max_rule_groups_per_tenant",
    flag: "ruler.max-rule-groups-per-tenant",
    default: 70,
    waitsFor: "ruler",
    doc: "Groups of rules. 0 is no limit.",
  }),
  storeGatewayTenantShardSize: int({
    yaml: "limits.store_gateway_tenant_shard_size",
    flag: "store-gateway.tenant-shard-size",
    default: 0,
    doc: "Store-gateways that hold the tenant's blocks. 0 is all.",
  }),
  compactorBlocksRetentionPeriodMs: duration({
    yaml: "limits.compactor_blocks_retention_period",
    flag: "compactor.blocks-retention-period",
    default: "0",
    doc: "Blocks older than this are deleted. 0 is never.",
  }),
  compactorRetentionRawMs: duration({
    yaml: "limits.compactor_retention_raw",
    flag: "compactor.retention-raw",
    default: "0",
    doc: "Blocks of samples as they were written are deleted when they are older than this; while the tenant is downsampled, not before their 5 m successors exist. 0 is as `compactor_blocks_retention_period`.",
  }),
  compactorRetention5mMs: duration({
    yaml: "limits.compactor_retention_5m",
    flag: "compactor.retention-5m",
    default: "0",
    doc: "The same for blocks with a resolution of 5 minutes.",
  }),
  compactorRetention1hMs: duration({
    yaml: "limits.compactor_retention_1h",
    flag: "compactor.retention-1h",
    default: "0",
    doc: "The same for blocks with a resolution of an hour.",
  }),
  compactorSeriesRetention: structure("list of retention rules", seriesRetention, {
    yaml: "limits.compactor_series_retention",
    default: [],
    print: (rules) =>
      rules.map(({ selector, periodMs }) => ({ selector, period: formatDuration(periodMs) })),
    doc: "Series that are kept for a time of their own, longer or shorter than `compactor_blocks_retention_period`: a list of `{selector: '{job=\"debug\"}', period: 7d}`. The first selector that fits decides; a period of 0 is for ever.",
  }),
  compactorDownsamplingEnabled: bool({
    yaml: "limits.compactor_downsampling_enabled",
    flag: "compactor.downsampling-enabled",
    default: true,
    doc: "Keep each day also at resolutions of 5 minutes and an hour, for queries over long times.",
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
    doc: "Blocks into which series of one time range are split. 0 is no split.",
  }),
  compactorSplitGroups: int({
    yaml: "limits.compactor_split_groups",
    flag: "compactor.split-groups",
    default: 1,
    doc: "Groups of blocks that are split apart from each other.",
  }),
  compactorTenantShardSize: int({
    yaml: "limits.compactor_tenant_shard_size",
    flag: "compactor.compactor-tenant-shard-size",
    default: 0,
    doc: "Compactors that work for the tenant. 0 is all.",
  }),
  compactorPartialBlockDeletionDelayMs: duration({
    yaml: "limits.compactor_partial_block_deletion_delay",
    flag: "compactor.partial-block-deletion-delay",
    default: "1d",
    doc: "Uploads that stay incomplete this long are deleted; at least 4h. 0 is never.",
  }),
  compactorBlockUploadEnabled: bool({
    yaml: "limits.compactor_block_upload_enabled",
    flag: "compactor.block-upload-enabled",
    default: false,
    doc: "The tenant may upload blocks, as `mimirtool backfill` does; see [block-upload.md](block-upload.md).",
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
    doc: "Verify its chunks as well as its index.",
  }),
  compactorBlockUploadMaxBlockSizeBytes: size({
    yaml: "limits.compactor_block_upload_max_block_size_bytes",
    flag: "compactor.block-upload-max-block-size-bytes",
    default: "0",
    doc: "Size of an uploaded block. 0 is no limit but the compactor's free disk space.",
  }),
  compactorMaxLookbackMs: duration({
    yaml: "limits.compactor_max_lookback",
    flag: "compactor.max-lookback",
    default: "0",
    waitsFor: "compactor",
    doc: "Blocks uploaded longer ago than this are not compacted. 0 is no limit.",
  }),
  compactorMaxPerBlockUploadConcurrency: int({
    yaml: "limits.compactor_max_per_block_upload_concurrency",
    flag: "compactor.max-per-block-upload-concurrency",
    default: 8,
    min: 1,
    waitsFor: "compactor",
    doc: "Files of one block that are uploaded at once.",
  }),
  s3SseType: choice(["", "SSE-KMS", "SSE-S3"], {
    yaml: "limits.s3_sse_type",
    flag: null,
    default: "",
    doc: "Encryption of the tenant's objects in S3.",
  }),
  s3SseKmsKeyId: text({
    yaml: "limits.s3_sse_kms_key_id",
    flag: null,
    default: "",
    doc: "Key for SSE-KMS.",
  }),
  s3SseKmsEncryptionContext: text({
    yaml: "limits.s3_sse_kms_encryption_context",
    flag: null,
    default: "",
    doc: "Context for SSE-KMS, as JSON.",
  }),
};
