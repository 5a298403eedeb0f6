/** `muninn tool block rewrite`: reads all of a block, checks it on the way, and writes it again. */
import { errorMessage } from "../../../base/errors.ts";
import { expectedDigests } from "../../../compactor/merge/expected-digests.ts";
import { kindOfPath } from "../../../config/path-checks.ts";
import type { Block } from "../../../tsdb/block/block.ts";
import { type BlockDigest, verifyWrittenBlock } from "../../../tsdb/block/block-digest.ts";
import { writeBlock } from "../../../tsdb/block/block-writer.ts";
import { CommandError, type CommandMachine, EXIT, type ExitCode } from "../../command.ts";
import type { BlockArguments } from "./block-arguments.ts";

export async function rewrite(
  block: Block,
  { target }: BlockArguments,
  { fileSystem, out }: CommandMachine,
): Promise<ExitCode> {
  if (target === undefined || target === "") {
    throw new CommandError("name the directory for the new block as the second argument");
  }
  const kind = await kindOfPath(fileSystem, target);
  if (kind === "file" || kind === "below a file")
    throw new CommandError(`${target} is not a directory`);
  const { meta } = block;
  const directory = `${target}/${meta.ulid}`;
  const isThere = await fileSystem.stat(directory).then(
    () => true,
    () => false,
  );
  if (isThere) throw new CommandError(`${directory} exists: nothing was written`);
  const [digest] = await expectedDigests([block]);
  // Otherwise its ENOENT would read as a missing file of the source.
  await fileSystem.makeDirectory(directory).catch((error: unknown) => {
    throw new CommandError(`cannot write to ${target}: ${errorMessage(error)}`);
  });
  const { labels = {}, resolutionMs = 0, source = "" } = meta.thanos ?? {};
  const { stats } = await writeBlock(fileSystem, directory, block, {
    ...meta,
    thanos: { labels, resolutionMs, source },
  });
  try {
    await verifyWrittenBlock(fileSystem, directory, digest as BlockDigest);
  } catch (error) {
    await fileSystem.removeDirectory(directory);
    throw error;
  }
  out(`${directory}: ${stats.numSeries} series, ${stats.numSamples} samples`);
  return EXIT.ok;
}
