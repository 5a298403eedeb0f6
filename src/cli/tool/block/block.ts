/** `muninn tool block`: looks into a block in a directory, without a server. */

import { errorMessage, OpError } from "../../../base/errors.ts";
import type { Block } from "../../../tsdb/block/block.ts";
import { META_FILE } from "../../../tsdb/block/block-files.ts";
import { type LocalBlock, openLocalBlock } from "../../../tsdb/block/local-block.ts";
import { CommandError, type CommandMachine, EXIT, type ExitCode } from "../../command.ts";
import { matchersOf } from "../selection.ts";
import { parseFlags, topOf, verbOf } from "../words.ts";
import type { BlockArguments } from "./block-arguments.ts";
import { dump } from "./dump.ts";
import { inspect } from "./inspect.ts";
import { rewrite } from "./rewrite.ts";

export const BLOCK_HELP = `Usage: muninn tool block <inspect|dump> DIRECTORY [flags]
       muninn tool block rewrite DIRECTORY PARENT

  inspect   summarise a block: time range, counts, sizes of its parts, the labels with the most values and series
  dump      print its samples, one per line, in the format of promtool tsdb dump
  rewrite   verify the whole block and write a copy into the directory PARENT, without deleted samples

DIRECTORY is a block directory: the one that contains meta.json.

For inspect:
  --top=N              how many labels are listed (default 10)

For dump:
  --match=SELECTOR     only these series: --match='{job="api"}'
  --min-time=MS        only samples from this time on, in Unix milliseconds
  --max-time=MS        only samples until this time

Exit status: 0 done; 1 the block is corrupt, has chunks that cannot be decoded, or its copy failed verification,
or nothing matched; 2 there is no block, or the arguments are invalid.`;

type Verb = (
  block: Block,
  blockArguments: BlockArguments,
  machine: CommandMachine,
) => Promise<ExitCode>;

const VERBS: ReadonlyMap<string, Verb> = new Map([
  ["inspect", inspect],
  ["dump", dump],
  ["rewrite", rewrite],
]);

export async function blockTool(
  argv: readonly string[],
  machine: CommandMachine,
): Promise<ExitCode> {
  const [verb = "", ...rest] = argv;
  const run = verbOf(VERBS, verb, BLOCK_HELP);
  const { directory, ...blockArguments } = parseBlockArguments(verb, rest);
  let local: LocalBlock | undefined;
  try {
    local = await openLocalBlock(machine.fileSystem, directory);
    return await run(local.block, blockArguments, machine);
  } catch (error) {
    if (isMissing(error)) {
      throw new CommandError(
        `${directory} does not contain a complete block: ${errorMessage(error)}`,
      );
    }
    if (error instanceof Error && "syscall" in error) throw new CommandError(error.message);
    if (!(error instanceof OpError)) throw error;
    machine.err(
      `${error.code === "corruption" ? "the block is corrupt" : error.code}: ${error.message}`,
    );
    return EXIT.refused;
  } finally {
    await local?.close();
  }
}

function isMissing(error: unknown): boolean {
  const { code } = error as { code?: unknown };
  return code === "ENOENT" || code === "ENOTDIR";
}

const VERB_OF_FLAG = { top: "inspect", match: "dump", "min-time": "dump", "max-time": "dump" };

function parseBlockArguments(
  verb: string,
  argv: readonly string[],
): BlockArguments & { directory: string } {
  const { values, positionals } = parseFlags(
    {
      args: [...argv],
      allowPositionals: true,
      options: {
        top: { type: "string" },
        match: { type: "string", multiple: true },
        "min-time": { type: "string" },
        "max-time": { type: "string" },
      },
    },
    ["min-time", "max-time"],
  );
  const [directory, target] = positionals;
  if (directory === undefined || positionals.length > 2) {
    throw new CommandError(`name the directory of one block: the one that has its ${META_FILE}`);
  }
  for (const [flag, owner] of Object.entries(VERB_OF_FLAG)) {
    if (flag in values && owner !== verb)
      throw new CommandError(`--${flag} has an effect only on ${owner}`);
  }
  if (target !== undefined && verb !== "rewrite")
    throw new CommandError(`${verb} reads one block: run it again for ${target}`);
  return {
    directory: directory.replace(/(?<=.)\/+$/, ""),
    target,
    matchers: matchersOf(values.match ?? []),
    top: topOf(values.top),
    minTimeMs: numberOf("min-time", values["min-time"] ?? "-Infinity"),
    maxTimeMs: numberOf("max-time", values["max-time"] ?? "Infinity"),
  };
}

function numberOf(flag: string, text: string): number {
  const value = Number(text);
  if (text.trim() === "" || Number.isNaN(value)) {
    throw new CommandError(`--${flag}=${text}: a number is expected, in Unix milliseconds`);
  }
  return value;
}
