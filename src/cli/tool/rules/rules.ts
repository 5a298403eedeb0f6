/** `muninn tool rules`: checks rule files, and makes a tenant's rules match a folder. */
import { errorMessage } from "../../../base/errors.ts";
import type { ValidationOptions } from "../../../ruler/rules/validate.ts";
import { CommandError, type CommandMachine, EXIT, type ExitCode } from "../../command.ts";
import { ACCESS_FLAGS, checkedUrl, DEFAULT_URL, memberClient } from "../member-access.ts";
import { parseFlags, verbOf } from "../words.ts";
import { groupTitle, type RuleFiles, readRuleFiles } from "./rule-files.ts";
import { RulesClient } from "./rules-client.ts";
import { syncRules } from "./sync.ts";

export const RULES_HELP: string = `Usage: muninn tool rules check PATH... [flags]
       muninn tool rules sync FOLDER [flags]

  check   validate rule files, or folders of them, without a server
  sync    create, update and delete a tenant's groups until they match the folder

A file's namespace is its "namespace" key, or else its name without the extension.

  --name-validation-scheme=utf8|legacy
  --experimental-functions=LIST   experimental PromQL functions that are allowed, or all

For sync:
  --tenant=ID          the tenant, if multi-tenancy is on
  --url=URL            HTTP address of a ruler (or MUNINN_URL; default ${DEFAULT_URL})
  --prometheus-prefix=PATH   default /prometheus
  --namespace=NAME     sync only this namespace; may be repeated
  --dry-run            print the changes without making them
  --allow-empty        let an empty folder, file or group delete groups
  --token-file=PATH    a token that may change the tenant's rules (or MUNINN_TOKEN, the token itself)
  --user=NAME          send it as this user's password (or MUNINN_USER)
  --ca-file=PATH, --cert-file=PATH, --key-file=PATH   for TLS

Exit status: 0 success; 1 invalid rules or a refused change; 2 wrong usage or no usable response.`;

const CHECK_FLAGS = {
  "name-validation-scheme": { type: "string", default: "utf8" },
  "experimental-functions": { type: "string", default: "" },
} as const;

const SYNC_FLAGS = {
  ...CHECK_FLAGS,
  ...ACCESS_FLAGS,
  tenant: { type: "string" },
  url: { type: "string" },
  "prometheus-prefix": { type: "string", default: "/prometheus" },
  namespace: { type: "string", multiple: true },
  "dry-run": { type: "boolean", default: false },
  "allow-empty": { type: "boolean", default: false },
} as const;

const VERBS = new Map([
  ["check", check],
  ["sync", sync],
]);

export async function rulesTool(
  [verb = "", ...words]: readonly string[],
  machine: CommandMachine,
): Promise<ExitCode> {
  return await verbOf(VERBS, verb, RULES_HELP)(words, machine);
}

async function check(args: string[], machine: CommandMachine): Promise<ExitCode> {
  const { values, positionals } = parseFlags({
    args,
    options: CHECK_FLAGS,
    allowPositionals: true,
  });
  if (positionals.length === 0) throw new CommandError(`nothing to check\n\n${RULES_HELP}`);
  const found = await readRuleFiles(positionals, machine.fileSystem, validationOptions(values));
  warn(found, machine);
  const { files, groups, problems } = found;
  if (files.length + problems.length === 0) problems.push("no rule files were found");
  for (const problem of problems) machine.out(problem);
  if (problems.length > 0) return EXIT.refused;
  const rules = groups.reduce((sum, { group }) => sum + group.rules.length, 0);
  machine.out(
    `The rules are valid. Files: ${files.length}, groups: ${groups.length}, rules: ${rules}.`,
  );
  return EXIT.ok;
}

async function sync(args: string[], machine: CommandMachine): Promise<ExitCode> {
  const { values, positionals } = parseFlags({ args, options: SYNC_FLAGS, allowPositionals: true });
  const [folder, more] = positionals;
  if (folder === undefined || more !== undefined) {
    throw new CommandError(`sync takes one folder\n\n${RULES_HELP}`);
  }
  const { isDirectory } = await machine.fileSystem.stat(folder).catch((error: unknown) => {
    throw new CommandError(`${folder}: ${errorMessage(error)}`);
  });
  if (!isDirectory) {
    throw new CommandError(
      `${folder} is not a folder; to sync one file, give its folder and --namespace`,
    );
  }
  // An unset shell variable must not select another tenant.
  if (values.tenant === "") throw new CommandError("--tenant is empty");
  const url = checkedUrl(
    values.url ?? machine.env["MUNINN_URL"]?.split(",")[0]?.trim() ?? DEFAULT_URL,
  );
  const client = new RulesClient(
    `${url.replace(/\/+$/, "")}/${values["prometheus-prefix"].replace(/^\/+/, "")}`,
    values.tenant,
    await memberClient(values, machine),
  );
  const found = await readRuleFiles([folder], machine.fileSystem, validationOptions(values));
  warn(found, machine);
  if (found.problems.length > 0) {
    for (const problem of found.problems) machine.err(problem);
    machine.err("Nothing was changed.");
    return EXIT.refused;
  }
  const { namespace: namespaces, "dry-run": dryRun, "allow-empty": allowEmpty } = values;
  return await syncRules(found, client, { namespaces, dryRun, allowEmpty }, machine);
}

function validationOptions(values: Record<keyof typeof CHECK_FLAGS, string>): ValidationOptions {
  const { "name-validation-scheme": scheme, "experimental-functions": functions } = values;
  if (scheme !== "utf8" && scheme !== "legacy") {
    throw new CommandError("--name-validation-scheme must be utf8 or legacy");
  }
  const experimentalFunctions = functions.split(/[\s,]+/).filter((name) => name !== "");
  return { nameValidationScheme: scheme, parseOptions: { experimentalFunctions } };
}

function warn({ warnings, empty, groups }: RuleFiles, { err }: CommandMachine): void {
  for (const warning of warnings) err(`warning: ${warning}`);
  for (const { file } of empty) err(`warning: ${file}: no groups`);
  for (const one of groups.filter(({ group }) => group.rules.length === 0)) {
    err(`warning: ${one.file}: ${groupTitle(one)} has no rules, so it cannot be synced`);
  }
}
