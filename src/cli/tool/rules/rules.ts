/** `muninn tool rules`: checks and tests rule files, syncs a folder to a tenant, and backfills. */
import { resolve } from "node:path";
import { RE2JS } from "re2js";
import { pushAll } from "../../../base/arrays.ts";
import { errorMessage } from "../../../base/errors.ts";
import { withGroupsExpanded } from "../../../query/experiments.ts";
import { NAME_BYTES_MAX, OWNER_BYTES_MAX } from "../../../ruler/api/config-protocol.ts";
import type { BackfillRequest } from "../../../ruler/backfill/protocol.ts";
import { printRuleGroup } from "../../../ruler/rules/print.ts";
import type { ValidationOptions } from "../../../ruler/rules/validate.ts";
import { CommandError, type CommandMachine, EXIT, type ExitCode } from "../../command.ts";
import { ACCESS_FLAGS, checkedUrl, DEFAULT_URL, memberClient } from "../member-access.ts";
import { parseFlags, verbOf } from "../words.ts";
import { Backfill } from "./backfill.ts";
import { groupTitle, type PlacedGroup, type RuleFiles, readRuleFiles } from "./rule-files.ts";
import { RulesClient } from "./rules-client.ts";
import { serverProblems } from "./server-problems.ts";
import { syncRules } from "./sync.ts";

export const RULES_HELP: string = `Usage: muninn tool rules check PATH... [flags]
       muninn tool rules test FILE... [flags]
       muninn tool rules sync FOLDER [flags]
       muninn tool rules backfill [FILE] --start=TIME [flags]

  check      validate rule files, or folders of them, without a server
  test       run unit tests of rules, in promtool's format, without a server
  sync       store a folder's groups in a tenant, and delete those that were removed from the folder
  backfill   evaluate a group's recording rules over a past range, and store what differs

A file's namespace is its "namespace" key, or else its path in the folder without the extension.
That of a PrometheusRule manifest is NAMESPACE-NAME, from its metadata. If two manifests would then
have the same group, it is NAMESPACE/NAME, or SUBFOLDER/NAME for one without a namespace.

  --name-validation-scheme=utf8|legacy
  --experimental-functions=LIST   experimental PromQL functions that are allowed, or all

For check, which cannot know the tenant's quotas (sync --dry-run asks the server):
  --tenant-federation  the server allows source_tenants
  --object-storage     the server keeps rules in S3, Azure or GCS, which take longer names than a directory

For test:
  --run=REGEXP         only the tests whose name matches; may be repeated
  --junit=PATH         also write the results as JUnit XML
  --debug              print all series at the end of each test
  --ignore-unknown-fields   accept unknown keys in rule files
  --enable-feature=LIST     promtool's features, such as promql-experimental-functions

For sync and backfill:
  --tenant=ID          the tenant, if multi-tenancy is on
  --url=URL            HTTP address of a ruler (or MUNINN_URL; default ${DEFAULT_URL})
  --prometheus-prefix=PATH   default /prometheus
  --dry-run            let the server check the changes, and print them without making them
  --token-file=PATH    a token with the scope rules, for backfill also write (or MUNINN_TOKEN, the token itself)
  --user=NAME          send it as this user's password (or MUNINN_USER)
  --ca-file=PATH, --cert-file=PATH, --key-file=PATH   for TLS

For sync:
  --namespace=NAME     sync only this namespace; may be repeated
  --owner=NAME         stored with each group; a sync deletes only groups of its owner (default: the folder's full path)
  --prune              also delete groups of other owners, and those stored through the API
  --allow-empty        accept a folder or namespace without rules, and let an empty file or group delete groups

For backfill:
  --namespace=NAME, --group=NAME   the stored group, or one of the file's groups
  --rule=NAME          only this recording rule; may be repeated
  --start=TIME, --end=TIME   RFC 3339, Unix seconds, or a duration before now (7d); the end defaults to now
  --allow-gaps         leave out evaluations in which a rule fails, as the ruler does
  --allow-expired      fill gaps although retention has removed or downsampled inputs
  --state-file=PATH    where progress is kept (default ./muninn-backfill-HASH.json); the same command resumes

Exit status: 0 success; 1 invalid rules, a failed test, a refused change or a backfill without results;
2 wrong usage or no usable response.`;

const CHECK_FLAGS = {
  "name-validation-scheme": { type: "string", default: "utf8" },
  "experimental-functions": { type: "string", default: "" },
} as const;

const TEST_FLAGS = {
  ...CHECK_FLAGS,
  run: { type: "string", multiple: true },
  junit: { type: "string" },
  debug: { type: "boolean", default: false },
  // promtool's flag. Failures always show the difference.
  diff: { type: "boolean", default: false },
  "ignore-unknown-fields": { type: "boolean", default: false },
  "enable-feature": { type: "string", multiple: true },
} as const;

/** Those of promtool. */
const FEATURES = new Set([
  "promql-experimental-functions",
  "promql-extended-range-selectors",
  "promql-binop-fill-modifiers",
  "promql-delayed-name-removal",
  "promql-duration-expr",
]);

const SERVER_FLAGS = {
  ...CHECK_FLAGS,
  ...ACCESS_FLAGS,
  tenant: { type: "string" },
  url: { type: "string" },
  "prometheus-prefix": { type: "string", default: "/prometheus" },
  "dry-run": { type: "boolean", default: false },
} as const;

const SYNC_FLAGS = {
  ...SERVER_FLAGS,
  namespace: { type: "string", multiple: true },
  owner: { type: "string" },
  prune: { type: "boolean", default: false },
  "allow-empty": { type: "boolean", default: false },
} as const;

const BACKFILL_FLAGS = {
  ...SERVER_FLAGS,
  namespace: { type: "string" },
  group: { type: "string" },
  rule: { type: "string", multiple: true },
  start: { type: "string" },
  end: { type: "string" },
  "allow-gaps": { type: "boolean", default: false },
  "allow-expired": { type: "boolean", default: false },
  "state-file": { type: "string" },
} as const;

const SUBJECTS = ["tenant", "url", "namespace", "group"];

interface ServerValues {
  readonly tenant?: string | undefined;
  readonly url?: string | undefined;
  readonly "prometheus-prefix": string;
}

const VERBS = new Map([
  ["check", check],
  ["test", test],
  ["sync", sync],
  ["backfill", backfill],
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
    options: {
      ...CHECK_FLAGS,
      "tenant-federation": { type: "boolean", default: false },
      "object-storage": { type: "boolean", default: false },
    },
    allowPositionals: true,
  });
  if (positionals.length === 0) throw new CommandError(`nothing to check\n\n${RULES_HELP}`);
  const found = await readRuleFiles(positionals, machine.fileSystem, validationOptions(values));
  warn(found, machine);
  const { files, groups, problems } = found;
  for (const path of found.barren) problems.push(`${path}: no rule files were found`);
  const settings = {
    ...validationOptions(values),
    federationEnabled: values["tenant-federation"],
    nameBytesMax: NAME_BYTES_MAX[values["object-storage"] ? "s3" : "filesystem"],
  };
  pushAll(problems, serverProblems(groups, settings));
  const rules = groups.reduce((sum, { group }) => sum + group.rules.length, 0);
  if (rules + problems.length === 0) problems.push("the files have no rules");
  for (const problem of problems) machine.out(problem);
  if (problems.length > 0) return EXIT.refused;
  machine.out(
    `The rules are valid. Files: ${files.length}, groups: ${groups.length}, rules: ${rules}.`,
  );
  return EXIT.ok;
}

async function test(args: string[], machine: CommandMachine): Promise<ExitCode> {
  const { values, positionals } = parseFlags({ args, options: TEST_FLAGS, allowPositionals: true });
  if (positionals.length === 0) throw new CommandError(`nothing to test\n\n${RULES_HELP}`);
  const features = values["enable-feature"]?.flatMap((list) => list.match(/[^,]+/g) ?? []) ?? [];
  for (const name of features.filter((one) => !FEATURES.has(one))) {
    machine.err(`warning: --enable-feature: unknown feature ${JSON.stringify(name)}`);
  }
  const functions = features.includes("promql-experimental-functions")
    ? ["all"]
    : [values["experimental-functions"], ...features];
  const options = {
    rules: {
      ...validationOptions({ ...values, "experimental-functions": functions.join() }),
      ignoresUnknownKeys: values["ignore-unknown-fields"],
    },
    delayedNameRemoval: features.includes("promql-delayed-name-removal"),
    run: values.run?.map(namePattern),
    debug: values.debug,
    junitFile: values.junit,
  };
  // Only this verb needs the query engine.
  const { testFiles } = await import("./test-files.ts");
  return await testFiles(positionals, options, machine);
}

function namePattern(pattern: string): RE2JS {
  try {
    return RE2JS.compile(pattern);
  } catch (error) {
    throw new CommandError(`--run: ${errorMessage(error)}`);
  }
}

async function sync(args: string[], machine: CommandMachine): Promise<ExitCode> {
  const { values, positionals } = parseFlags(
    { args, options: SYNC_FLAGS, allowPositionals: true },
    SUBJECTS,
  );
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
  const { owner = resolve(folder) } = values;
  if (owner === "" || Buffer.byteLength(owner) > OWNER_BYTES_MAX) {
    throw new CommandError(`--owner must have 1 to ${OWNER_BYTES_MAX} bytes`);
  }
  const client = new RulesClient(
    apiUrl(values, machine),
    values.tenant,
    await memberClient(values, machine),
  );
  const found = await readRuleFiles([folder], machine.fileSystem, validationOptions(values));
  warn(found, machine);
  // The server's settings are left to the server.
  const widest = { federationEnabled: true, nameBytesMax: NAME_BYTES_MAX.s3 };
  const chosen = found.groups.filter((one) => values.namespace?.includes(one.namespace) ?? true);
  pushAll(found.problems, serverProblems(chosen, { ...validationOptions(values), ...widest }));
  if (found.problems.length > 0) {
    for (const problem of found.problems) machine.err(problem);
    machine.err("Nothing was changed.");
    return EXIT.refused;
  }
  const { namespace: namespaces, prune, "dry-run": dryRun, "allow-empty": allowEmpty } = values;
  return await syncRules(found, client, { namespaces, owner, prune, dryRun, allowEmpty }, machine);
}

async function backfill(args: string[], machine: CommandMachine): Promise<ExitCode> {
  const flags = { args, options: BACKFILL_FLAGS, allowPositionals: true } as const;
  const { values, positionals } = parseFlags(flags, SUBJECTS);
  const { namespace, group, start, end, tenant } = values;
  if (start === undefined) throw new CommandError(`backfill needs --start\n\n${RULES_HELP}`);
  for (const [flag, time = ""] of [
    ["--start", start],
    ["--end", end],
  ]) {
    // As Unix seconds it would be before 1974.
    if (/^[1-9]\d{0,7}$/.test(time)) {
      throw new CommandError(
        `${flag}=${time} has no unit: write a duration such as 7d, or a time such as 2026-01-31T00:00:00Z`,
      );
    }
  }
  let subject: Pick<BackfillRequest, "namespace" | "group" | "definition">;
  if (positionals.length > 0) {
    const found = await readRuleFiles(positionals, machine.fileSystem, validationOptions(values));
    warn(found, machine);
    for (const problem of found.problems) machine.err(problem);
    if (found.problems.length > 0) return EXIT.refused;
    const one = chosenGroup(found, namespace, group);
    subject = { namespace: one.namespace, definition: printRuleGroup(one.group) };
  } else if (namespace !== undefined && group !== undefined) subject = { namespace, group };
  else throw new CommandError(`backfill needs a file, or --namespace and --group\n\n${RULES_HELP}`);
  const request = {
    ...subject,
    rules: values.rule ?? [],
    start,
    end,
    dry_run: values["dry-run"],
    allow_gaps: values["allow-gaps"],
    allow_expired: values["allow-expired"],
  };
  const url = apiUrl(values, machine);
  const http = await memberClient(values, machine);
  const stateFile = values["state-file"];
  return await new Backfill({ url, tenant, http, request, stateFile }, machine).run();
}

function chosenGroup({ groups }: RuleFiles, namespace?: string, name?: string): PlacedGroup {
  const [chosen, more] = groups.filter(
    (one) =>
      (namespace ?? one.namespace) === one.namespace && (name ?? one.group.name) === one.group.name,
  );
  if (chosen !== undefined && more === undefined) return chosen;
  const titles = groups.map((one) => `\n  ${groupTitle(one)}`).join("");
  throw new CommandError(
    `choose one group with --group and --namespace; found:${titles || " none"}`,
  );
}

/** Ends with the Prometheus prefix. */
function apiUrl(values: ServerValues, { env }: CommandMachine): string {
  // An unset shell variable must not select another tenant.
  if (values.tenant === "") throw new CommandError("--tenant is empty");
  if (/\p{Cc}/u.test(values.tenant ?? "")) {
    throw new CommandError(`--tenant: ${JSON.stringify(values.tenant)} is not a valid tenant ID`);
  }
  const url = checkedUrl(values.url ?? env["MUNINN_URL"]?.split(",")[0]?.trim() ?? DEFAULT_URL);
  return `${url.replace(/\/+$/, "")}/${values["prometheus-prefix"].replace(/^\/+/, "")}`;
}

function validationOptions(
  values: Record<keyof typeof CHECK_FLAGS, string>,
): Required<ValidationOptions> {
  const { "name-validation-scheme": scheme, "experimental-functions": functions } = values;
  if (scheme !== "utf8" && scheme !== "legacy") {
    throw new CommandError("--name-validation-scheme must be utf8 or legacy");
  }
  const experimentalFunctions = withGroupsExpanded(functions.match(/[^\s,]+/g) ?? []);
  return { nameValidationScheme: scheme, parseOptions: { experimentalFunctions } };
}

function warn({ warnings, empty, groups }: RuleFiles, { err }: CommandMachine): void {
  for (const warning of warnings) err(`warning: ${warning}`);
  for (const { file } of empty) err(`warning: ${file}: no groups`);
  for (const one of groups.filter(({ group }) => group.rules.length === 0)) {
    err(`warning: ${one.file}: ${groupTitle(one)} has no rules, so it cannot be synced`);
  }
}
