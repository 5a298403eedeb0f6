/** The words behind the name of a tool. What makes no sense is a CommandError. */

import { type ParseArgsConfig, parseArgs } from "node:util";
import { closest, distance } from "fastest-levenshtein";
import { errorMessage } from "../../base/errors.ts";
import { decodeText, NAMED_FILE_BYTES_MAX } from "../../base/file-text.ts";
import { pathMistake } from "../../config/path-checks.ts";
import { CommandError, type CommandMachine } from "../command.ts";

export function verbOf<Verb>(verbs: ReadonlyMap<string, Verb>, word: string, help: string): Verb {
  const verb = verbs.get(word);
  if (verb !== undefined) return verb;
  throw new CommandError(`${word === "" ? "" : `unknown verb "${word}"\n\n`}${help}`);
}

/** A repeated flag takes its last value. Those in `subjects` name what to act on, so a repeat would mean both, and is refused. */
export function parseFlags<Flags extends ParseArgsConfig>(
  flags: Flags,
  subjects: readonly string[] = [],
) {
  refuseRepeats(flags, subjects);
  try {
    return parseArgs(flags);
  } catch (error) {
    throw new CommandError(unknownFlag(flags) ?? errorMessage(error));
  }
}

function refuseRepeats(
  { args = [], options = {} }: ParseArgsConfig,
  subjects: readonly string[],
): void {
  const seen = new Map<string, string | undefined>();
  for (const token of parseArgs({ args, options, strict: false, tokens: true }).tokens) {
    if (token.kind !== "option" || !subjects.includes(token.name)) continue;
    const { name, value } = token;
    if (options[name]?.multiple === true) continue;
    if (seen.getOrInsert(name, value) !== value)
      throw new CommandError(`--${name} is given twice, and takes one value`);
  }
}

/** Node takes `-url` for three short flags, and suggests no other spelling. */
function unknownFlag({ args = [], options = {} }: ParseArgsConfig): string | undefined {
  const { tokens } = parseArgs({ args, options, strict: false, tokens: true });
  const token = tokens.find((one) => one.kind === "option" && !Object.hasOwn(options, one.name));
  const flag = token && args[token.index]?.split("=", 1)[0];
  if (flag === undefined) return undefined;
  const name = flag.replace(/^-+/, "");
  const known = Object.keys(options);
  const nearest = known.length === 0 ? "" : closest(name, known);
  const isNear = nearest !== "" && distance(name, nearest) <= 2;
  return `Unknown option '${flag}'; ${isNear ? `did you mean --${nearest}?` : "see --help"}`;
}

export async function readFlagFile(
  flag: string,
  path: string,
  { fileSystem }: Pick<CommandMachine, "fileSystem">,
): Promise<string> {
  try {
    return decodeText(await fileSystem.readFile(path, NAMED_FILE_BYTES_MAX));
  } catch (error) {
    throw new CommandError(`${flag}: ${fileProblem(path, error)}`);
  }
}

/** A shell does not expand the `~` in `--file=~/x`, which the system's error does not tell. */
export function fileProblem(path: string, error: unknown): string {
  return path === "" ? "the path is empty" : (pathMistake(path) ?? errorMessage(error));
}

export function topOf(text = "10"): number {
  if (/^\s*\d+\s*$/.test(text)) return Number(text);
  throw new CommandError(`--top=${text}: a whole number is expected`);
}
