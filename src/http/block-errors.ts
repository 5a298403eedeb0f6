import { type ErrorRule, rule } from "./error-rule.ts";

/** The part of the table in errors.ts that concerns the contents of blocks. */
export const BLOCK_ERROR_RULES: Readonly<Record<string, ErrorRule>> = {
  "block-too-large": rule(
    500,
    "internal",
    "A block would exceed a limit of its format, which the text names. Split the tenant's blocks with `limits.compactor_split_and_merge_shards`.",
  ),
  "block-verification": rule(
    500,
    "internal",
    "A new block does not match the head or the blocks it was made from. It is discarded and its source is kept. Check the disk; otherwise it is a bug.",
  ),
  "unsupported-chunk-encoding": rule(
    422,
    "execution",
    "The operation would have to decode a chunk in an encoding that Muninn cannot read, such as a native histogram. The chunk is kept.",
  ),
};
