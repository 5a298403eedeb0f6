/** `muninn tool bucket mark`: what the compactor is to do with a block, or not to do. */
import { foldersWithBlock } from "../../../blocks/block-listing.ts";
import {
  DELETION_MARK_FILE,
  NO_COMPACT_MARK_FILE,
  NO_DOWNSAMPLE_MARK_FILE,
} from "../../../blocks/layout.ts";
import {
  type MarkedBlock,
  markForDeletion,
  markNotToCompact,
  markNotToDownsample,
  removeMark,
} from "../../../blocks/marks.ts";
import type { Bucket } from "../../../objstore/bucket.ts";
import { CommandError, type CommandMachine, EXIT, type ExitCode } from "../../command.ts";
import type { BucketArguments } from "./bucket-arguments.ts";
import type { Storage } from "./storage.ts";

interface MarkKind {
  readonly file: string;
  write(bucket: Bucket, block: MarkedBlock, details: string, nowMs: number): Promise<void>;
}

const KINDS: ReadonlyMap<string | undefined, MarkKind> = new Map([
  [
    "deletion",
    {
      file: DELETION_MARK_FILE,
      write: (bucket, block, details, nowMs) => markForDeletion(bucket, block, { nowMs, details }),
    },
  ],
  [
    "no-compact",
    {
      file: NO_COMPACT_MARK_FILE,
      write: (bucket, block, details, nowMs) =>
        markNotToCompact(bucket, block, { nowMs, reason: "manual", details }),
    },
  ],
  [
    "no-downsample",
    {
      file: NO_DOWNSAMPLE_MARK_FILE,
      write: (bucket, block, details, nowMs) =>
        markNotToDownsample(bucket, block, { nowMs, details }),
    },
  ],
]);

export async function mark(
  { bucket }: Storage,
  { tenant, blocks, as, details, remove }: BucketArguments,
  { clock, out, err }: CommandMachine,
): Promise<ExitCode> {
  const kind = KINDS.get(as);
  if (tenant === undefined || blocks.length === 0 || kind === undefined) {
    throw new CommandError(
      "name a tenant, blocks, and --as=deletion or --as=no-compact or --as=no-downsample",
    );
  }
  let code: ExitCode = EXIT.ok;
  for (const ulid of blocks) {
    if ((await foldersWithBlock(bucket, tenant, ulid)).length === 0) {
      err(`${ulid}: ${tenant} has no such block; nothing was marked`);
      code = EXIT.refused;
    } else if (remove) {
      await removeMark(bucket, { tenant, ulid }, kind.file);
      out(`${ulid}: no longer marked "${as}"`);
    } else {
      await kind.write(bucket, { tenant, ulid }, details, clock.nowMs());
      out(`${ulid}: marked "${as}"`);
    }
  }
  return code;
}
