/** `muninn tool bucket inspect`: what is in a block, read in place. */
import { OpError } from "../../../base/errors.ts";
import { openRemoteBlock } from "../../../blocks/remote-block.ts";
import { CommandError, type CommandMachine, type ExitCode } from "../../command.ts";
import { inspect as inspectBlock } from "../block/inspect.ts";
import type { BucketArguments } from "./bucket-arguments.ts";
import type { Storage } from "./storage.ts";

export async function inspect(
  { bucket }: Storage,
  { tenant, blocks, top }: BucketArguments,
  machine: CommandMachine,
): Promise<ExitCode> {
  const [ulid] = blocks;
  if (tenant === undefined || ulid === undefined || blocks.length > 1) {
    throw new CommandError("name a tenant and one of its blocks: muninn tool bucket ls TENANT");
  }
  const block = await openRemoteBlock(bucket, tenant, ulid).catch((error: unknown) => {
    const isMissing = error instanceof OpError && error.code === "object-missing";
    throw isMissing ? new CommandError(error.message) : error;
  });
  return await inspectBlock(block, { top }, machine);
}
