/** `muninn tool`: what an operator does to a running cluster and to its data. */
import { CommandError, type CommandMachine, EXIT, type ExitCode } from "../command.ts";

const TOOL_HELP = `Usage: muninn tool <name> [flags]

  import    upload the history of a Prometheus or another server to a tenant
  export    write the history of a tenant as Prometheus blocks
  ring      inspect and repair the rings of a cluster
  block     inspect, dump or rewrite a block on this machine
  bucket    list, verify and mark the blocks in object storage
  config    check configuration and runtime files without starting anything
  rules     check and test rule files, sync them to a tenant, or backfill recording rules
  credential  add, list, revoke and expire the tokens of -auth.credentials-file

Run a tool with --help for details.`;

interface Tool {
  readonly help: string;
  run(argv: readonly string[], machine: CommandMachine): Promise<ExitCode>;
}

const TOOLS = new Map<string, () => Promise<Tool>>([
  [
    "import",
    () => import("./import/import.ts").then((m) => ({ help: m.IMPORT_HELP, run: m.importTool })),
  ],
  [
    "export",
    () => import("./export/export.ts").then((m) => ({ help: m.EXPORT_HELP, run: m.exportTool })),
  ],
  ["ring", () => import("./ring/ring.ts").then((m) => ({ help: m.RING_HELP, run: m.ringTool }))],
  [
    "bucket",
    () => import("./bucket/bucket.ts").then((m) => ({ help: m.BUCKET_HELP, run: m.bucketTool })),
  ],
  [
    "block",
    () => import("./block/block.ts").then((m) => ({ help: m.BLOCK_HELP, run: m.blockTool })),
  ],
  [
    "config",
    () => import("./config/config.ts").then((m) => ({ help: m.CONFIG_HELP, run: m.configTool })),
  ],
  [
    "rules",
    () => import("./rules/rules.ts").then((m) => ({ help: m.RULES_HELP, run: m.rulesTool })),
  ],
  [
    "credential",
    () =>
      import("./credential/credential.ts").then((m) => ({
        help: m.CREDENTIAL_HELP,
        run: m.credentialTool,
      })),
  ],
]);

const HELP_WORDS = ["--help", "-help", "-h", "help"];

export async function tool(argv: readonly string[], machine: CommandMachine): Promise<ExitCode> {
  const [name, ...rest] = argv;
  const known = await TOOLS.get(name ?? "")?.();
  if (known !== undefined) {
    // An unset shell variable leaves no word.
    if (rest.length === 0) throw new CommandError(known.help);
    // Among other words, "help" is the name of a tenant, a folder or a credential.
    const wantsHelp = rest.some((word) => isHelp(word) && (word !== "help" || rest.length === 1));
    if (!wantsHelp) return await known.run(rest, machine);
    machine.out(known.help);
    return EXIT.ok;
  }
  if (name !== undefined && !isHelp(name)) {
    throw new CommandError(`unknown tool "${name}"\n\n${TOOL_HELP}`);
  }
  machine.out(TOOL_HELP);
  return EXIT.ok;
}

function isHelp(word: string): boolean {
  return HELP_WORDS.includes(word);
}
