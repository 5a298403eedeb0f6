/** `muninn tool bucket inspect`: what is in a block, read in place. */
import { CommandError, type CommandMachine, EXIT, type ExitCode } from "../../command.ts";
import { inspect as inspectBlock } from "../block/inspect.ts";
import type { BucketArguments } from "./bucket-arguments.ts";
import { openRemoteBlock } from "./remote-block.ts";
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
  await inspectBlock(await openRemoteBlock(bucket, tenant, ulid), { top }, machine);
  return EXIT.ok;
}
