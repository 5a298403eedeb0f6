import { type ErrorRule, rule } from "./rule.ts";

/** Errors about the contents and the upload of blocks. */
export const BLOCK_ERROR_RULES: Readonly<Record<string, ErrorRule>> = {
  "block-too-large": rule(
    500,
    "internal",
    "A block would exceed a limit of its format, which the message names. Split the tenant's blocks with `limits.compactor_split_and_merge_shards`.",
  ),
  "block-exists": rule(409, "bad_data", "The uploaded block already exists in the bucket."),
  "block-upload-invalid": rule(
    400,
    "bad_data",
    "Block upload is disabled for the tenant, or the request does not fit the block or the state of its upload. The message says which.",
  ),
  "block-upload-not-found": rule(404, "not_found", "No upload of this block was started."),
  "block-upload-too-old": rule(
    422,
    "bad_data",
    "The uploaded block is older than the tenant's retention period, and would be deleted at once.",
  ),
  "block-upload-busy": rule(
    429,
    "too_many_requests",
    "The compactor reached its limit of concurrent file uploads or block validations (`-compactor.max-block-upload-validation-concurrency`). Retry.",
  ),
  "block-upload-no-space": rule(
    507,
    "unavailable",
    "Uploads in progress would use more than half of the free space in `-compactor.data-dir`.",
  ),
  "block-verification": rule(
    500,
    "internal",
    "A new block does not match the head or the blocks it was made from. It is discarded and its source is kept. Check the disk; otherwise it is a bug.",
  ),
  "unsupported-chunk-encoding": rule(
    422,
    "execution",
    "The operation would have to decode a chunk in an encoding that Muninn cannot read. The chunk is kept.",
  ),
};
