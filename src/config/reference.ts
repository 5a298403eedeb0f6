/** docs/configuration.md, written from the tables. `UPDATE=1 node --test test/config/reference.test.ts` rewrites the page. */
import { commandFlags } from "./flags.ts";
import { sectionOf, sectionTitles } from "./help.ts";
import { CLASS_ROWS, type ClassRow } from "./mimir/classes.ts";
import { flagOfPath, type Option, shownDefault } from "./option.ts";
import { placedOptions } from "./schema.ts";
import { IDLE_TARGETS } from "./targets.ts";

const introduction = `# Configuration

<!-- Written by src/config/reference.ts from the tables in src/config/options: change those, then run
     UPDATE=1 node --test test/config/reference.test.ts -->

Muninn reads a YAML file (\`-config.file\`) and flags. Keys and flags are Mimir's where Mimir has them, and so are the defaults,
but for a few: \`limits.out_of_order_time_window\` is 30m (Mimir: 0), every local path derives from \`data_dir\`, and those of rings
and gossip whose texts below say so.

- A flag goes before the file, the file before the default. Flags are written \`-flag=value\`, \`-flag value\` or with two dashes; a boolean flag
  alone means true.
- The file is strict. An unknown key, a wrong type, a key given twice or a combination that cannot work ends the program with status 1 and a
  message with file, line, column and, for a misspelt key, the right one if it is close. All problems are told at once.
- Mimir's keys and flags that are not listed here are ignored or refused: see [Mimir's settings](#mimirs-settings).
  \`muninn tool config check\` validates files without starting a server.
- Durations: \`500ms\`, \`30s\`, \`1h30m\`, \`2d\`, \`1w\`. Sizes: bytes as a number, or \`64KiB\`, \`100MiB\`, \`1GB\`. Lists: YAML lists, or texts with commas.
- \`\${NAME}\` and \`\${NAME:default}\` in values are replaced by environment variables with \`-config.expand-env\`; without it they stay as they are
  written, with a warning.
- Aliases are other names for the same key. A key and its alias with different values are an error.
- **Waits for**: the key is read and checked, but has no effect until this version has that feature; when it is set, a warning in the log says so.
- **No effect**: Mimir has the key, and here it is not needed. It is read and checked; when it is set, a warning in the log says so.
- **Scope**: \`process\` options may differ between members, \`cluster\` options must be the same in all of them, \`limit\`s can be overridden for
  each tenant in the runtime file.

\`-print.config\` prints what is in force; \`GET /config\` does so for a running process, and \`?mode=diff\` shows only what is not a default.

## Runtime file

\`-runtime-config.file\` names YAML files that are read again every \`-runtime-config.reload-period\`. Of several, a later one wins key by key.

\`\`\`yaml
overrides:
  team-a: # a tenant; any key of "Limits" below
    ingestion_rate: 50000
    max_global_series_per_user: 1000000
distributor_limits: # in place of distributor.instance_limits
  max_inflight_push_requests: 4000
ingester_limits: # in place of ingester.instance_limits
  max_series: 2000000
\`\`\`

A file that cannot be read or has a mistake changes nothing: the limits of before stay in force, the log says why (once for each change of
the file), \`cortex_runtime_config_last_reload_successful\` becomes 0 and \`GET /runtime_config\` shows the error. At start a mistake ends the program.

Replace the file by renaming a new one over it, as Kubernetes does with a ConfigMap. A file that is
rewritten in place can be read half written, so Muninn takes two precautions:

- A file that becomes empty counts as a mistake. To remove all overrides, write \`overrides: {}\`.
  A file that is empty at start is fine.
- A change that removes a setting or cuts off the end of the file takes effect at the first reading
  that finds the file unchanged for 5 seconds. A writer that stalls longer at a place where the text
  is valid cannot be told from a deliberate removal.

An override that has no effect is logged, listed in the comment at the top of \`/runtime_config\` and
left out of the tenant's limits. \`/config\` and \`/runtime_config\` mark such options with \`# no effect\`,
and \`/api/v1/user_limits\` names them in \`limits_without_effect\`.
`;

const mimirIntroduction = `## Mimir's settings

Every key and flag of Mimir 2.0 to 3.2, in the main file and in runtime files, is in one of three
classes. Any other name is an error. [migrating.md](migrating.md) has the steps of a migration.

1. **Honoured**: the options above, unless marked as waiting or without effect. Mimir's flag for a
   key or alias works too, such as \`-server.grpc-listen-port\`.
2. **Not applicable**: accepted without checking the value, and listed once at start. Those marked
   *warned* below get a warning of their own.
3. **Unsafe to ignore**: refused, unless a flag or a more specific key overrides the setting.

For a key that is not honoured, or a value that its option rejects, the first matching row decides.
A flag has the class of its key.
`;

export function referencePage(): string {
  const parts = [introduction, "## Command\n", commandTable()];
  for (const [section, title] of sectionTitles) {
    const options = placedOptions
      .filter((placed) => sectionOf(placed) === section)
      .map(({ option }) => option);
    parts.push(`## ${title}\n`, table(options));
  }
  parts.push(mimirIntroduction, classTable());
  return `${parts.join("\n")}`;
}

function classTable(): string {
  const classes = { refused: "3, refused", warned: "2, warned", ignored: "2" };
  const line = ({ keys, when, verdict, reason }: ClassRow): string =>
    `| ${keys.map(code).join(", ")} | ${when?.say ?? ""} | ${classes[verdict]} | ${cell(reason)} |\n`;
  const targets = [...IDLE_TARGETS].map(
    ([name, reason]) => `| ${code("target")} | ${name} | ${classes.warned} | ${cell(reason)} |\n`,
  );
  const head = "| Keys | Only if | Class | Reason |\n| --- | --- | --- | --- |\n";
  return head + [...CLASS_ROWS.map(line), ...targets].join("");
}

function commandTable(): string {
  const rows = commandFlags.map(({ name, doc }) => `| \`-${name}\` | ${cell(doc)} |`);
  return `| Flag | Meaning |\n| --- | --- |\n${rows.join("\n")}\n`;
}

function table(options: readonly Option[]): string {
  const head = "| Key and flag | Type | Default | Meaning |\n| --- | --- | --- | --- |\n";
  return `${head}${options.map(row).join("\n")}\n`;
}

function row(option: Option): string {
  const flag = option.flag === undefined ? "no flag" : code(`-${option.flag}`);
  const shown = shownDefault(option);
  return `| ${code(option.yaml)}<br>${flag} | ${cell(option.kind.name)} | ${shown === "" ? "" : code(shown)} | ${cell(meaning(option))} |`;
}

function meaning(option: Option): string {
  const parts = [option.doc];
  if (option.scope === "cluster") parts.push("Scope: cluster.");
  if (option.inherits !== undefined) {
    parts.push(
      `Not set: as ${code(option.inherits)} (${code(`-${flagOfPath(option.inherits)}`)}).`,
    );
  }
  if (option.aliases.length > 0) parts.push(`Alias: ${option.aliases.map(code).join(", ")}.`);
  if (option.waitsFor !== undefined) parts.push(`**Waits for**: ${option.waitsFor}.`);
  if (option.noEffect !== undefined) parts.push(`**No effect**: ${option.noEffect}.`);
  return parts.join(" ");
}

function code(text: string): string {
  return `\`${text}\``;
}

/** A bar would end the cell. */
function cell(text: string): string {
  return text.replaceAll("|", "\\|");
}
