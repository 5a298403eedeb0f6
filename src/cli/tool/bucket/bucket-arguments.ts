/** The words after `muninn tool bucket <verb>`. The tool's flags have two dashes; the server's name the bucket. */
import type { ParseArgsOptionsConfig } from "node:util";
import { isUlid } from "../../../blocks/layout.ts";
import { configFlags } from "../../../config/key-table.ts";
import { parseTenant } from "../../../http/tenancy.ts";
import { CommandError } from "../../command.ts";
import { parseFlags, topOf } from "../words.ts";

export interface BucketArguments {
  readonly tenant: string | undefined;
  readonly blocks: readonly string[];
  readonly json: boolean;
  readonly top: number;
  readonly deep: boolean;
  readonly as: string | undefined;
  readonly details: string;
  readonly remove: boolean;
  readonly seriesDeletion: string | undefined;
  readonly print: boolean;
  readonly apply: boolean;
  readonly from: string | undefined;
  readonly forgetDisks: readonly string[];
  readonly dryRun: boolean;
}

const flag = { type: "boolean", default: false } as const;
const text = { type: "string" } as const;

const FLAGS: Readonly<Record<string, ParseArgsOptionsConfig>> = {
  ls: { json: flag },
  inspect: { top: text },
  verify: { json: flag, deep: flag },
  mark: { as: text, details: text, remove: flag },
  restore: { "series-deletion": text },
  "dry-run": { json: flag },
  lifecycle: { print: flag, apply: flag },
  adopt: { from: text, "forget-disk": text, "dry-run": flag },
};

const SUBJECTS = ["from", "to", "as", "series-deletion", "forget-disk", "start", "end"];

function takesValue(flag: string): boolean {
  const name = flag.replace(/^-+/, "");
  const known = configFlags.get(name);
  return (
    name === "config.file" || (known !== undefined && known.option.kind.bareFlag === undefined)
  );
}

/** Sets the server's flags apart from the tool's own. */
export function parseWithServerFlags<Options extends ParseArgsOptionsConfig>(
  argv: readonly string[],
  options: Options,
) {
  const isServers = (word: string): boolean => {
    const [, dashes, name = ""] = /^(--?)([^-=][^=]*)/.exec(word) ?? [];
    if (dashes === "-") return !Object.hasOwn(options, name);
    return name.includes(".") || configFlags.has(name);
  };
  const serverWords = argv.filter(isServers);
  const { values, positionals } = parseFlags(
    {
      args: argv.filter((word) => !isServers(word)),
      allowPositionals: true,
      options,
    },
    SUBJECTS,
  );
  const apart = argv.find(
    (word, at) =>
      isServers(word) && !word.includes("=") && takesValue(word) && at + 1 < argv.length,
  );
  if (apart !== undefined)
    throw new CommandError(`${apart}: write its value after "=": ${apart}=VALUE`);
  return { values, positionals, serverWords };
}

/** A shell's completion and the listing of a bucket put a slash after a folder. */
function folderName(word: string): string {
  return word.trim().replace(/(?<=.)\/$/, "");
}

export function tenantOf(word: string): string {
  const tenant = folderName(word);
  if (parseTenant(tenant).kind === "tenant") return tenant;
  throw new CommandError(`"${tenant}" is not a valid tenant ID`);
}

/** Throws a CommandError about words that make no sense. */
export function parseBucketArguments(
  verb: string,
  argv: readonly string[],
): BucketArguments & { readonly serverWords: readonly string[] } {
  const { values, positionals, serverWords } = parseWithServerFlags(argv, FLAGS[verb] ?? {});
  const tenant = positionals[0] === undefined ? undefined : tenantOf(positionals[0]);
  const blocks = positionals.slice(1).map(folderName);
  for (const block of blocks) {
    if (!isUlid(block)) throw new CommandError(`"${block}" is not a block ID (a ULID)`);
  }
  const top = topOf(values["top"] as string | undefined);
  const from = values["from"] as string | undefined;
  if (from !== undefined && !/^[0-9a-f]{16}$/.test(from))
    throw new CommandError("--from: the ID of a bucket has 16 hexadecimal digits");
  const forgetDisks = (values["forget-disk"] as string | undefined)?.split(",") ?? [];
  if (forgetDisks.some((id) => !/^[\w-]+$/.test(id)))
    throw new CommandError("--forget-disk: IDs are expected, separated by commas");
  if ((verb === "adopt" || verb === "lifecycle") && tenant !== undefined)
    throw new CommandError(`${verb} takes no tenant: it applies to the whole bucket`);
  if ((verb === "ls" || verb === "dry-run") && blocks.length > 0)
    throw new CommandError(`${verb} takes no blocks: it shows the whole tenant`);
  if (values["print"] && values["apply"])
    throw new CommandError("--apply has no effect with --print, which writes nothing");
  if (values["remove"] && values["details"] !== undefined)
    throw new CommandError("--details has no effect with --remove");
  return {
    serverWords,
    from,
    forgetDisks,
    dryRun: values["dry-run"] === true,
    tenant,
    blocks,
    top,
    json: values["json"] === true,
    deep: values["deep"] === true,
    as: values["as"] as string | undefined,
    details: String(values["details"] ?? ""),
    remove: values["remove"] === true,
    seriesDeletion: values["series-deletion"] as string | undefined,
    print: values["print"] === true,
    apply: values["apply"] === true,
  };
}
