import { OpError } from "../../base/errors.ts";

/** V8 refuses more entries in one Map. */
export const MAP_ENTRIES_MAX = 2 ** 24;

/** For a block that passes a limit of the index format or of this program. */
export function blockTooLarge(what: string): OpError<"block-too-large"> {
  return new OpError(
    "block-too-large",
    `the block is too large: ${what}. Split the tenant's blocks with limits.compactor_split_and_merge_shards`,
  );
}
