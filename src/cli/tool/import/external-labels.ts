/** The labels that a Prometheus adds to what it sends, from its configuration file and from flags. */
import { LineCounter, parseDocument, visit } from "yaml";
import * as z from "zod";
import { errorMessage } from "../../../base/errors.ts";
import { yamlErrorText } from "../../../base/file-text.ts";
import { isHiddenLabel } from "../../../model/hidden-labels.ts";
import { CommandError, type CommandMachine } from "../../command.ts";
import { readFlagFile } from "../words.ts";

export type ExternalLabels = ReadonlyMap<string, string>;

/** An empty YAML value reads as "". */
function orEmpty<Schema extends z.ZodType>(schema: Schema) {
  return z.preprocess((value) => (value === "" ? undefined : value), schema.nullish());
}

const CONFIGURATION = z.object({
  global: orEmpty(
    z.object({ external_labels: orEmpty(z.record(z.string(), z.string().nullable())) }),
  ),
  remote_write: orEmpty(z.array(z.object({ write_relabel_configs: orEmpty(z.array(z.any())) }))),
});

/** As Go's os.Expand reads them. */
const VARIABLE = /\$(?:\{([^}]*)\}|([*#$@!?\-0-9])|(\w+))/g;

export interface LabelFlags {
  readonly labels: ExternalLabels;
  /** The flags give these an empty value. */
  readonly removedLabels: ReadonlySet<string>;
  /** The configuration file has these. */
  readonly configuredLabels: ReadonlySet<string>;
}

export async function readExternalLabels(
  file: string | undefined,
  flags: readonly string[],
  machine: CommandMachine,
): Promise<LabelFlags> {
  const labels = new Map<string, string>();
  for (const flag of flags) {
    const [, name, value] = /^([^=]+)=(.*)$/s.exec(flag) ?? [];
    if (name === undefined || value === undefined) {
      throw new CommandError(`--external-label=${flag}: write it as --external-label=NAME=VALUE`);
    }
    labels.set(name, value);
  }
  const removedLabels = new Set(labels.keys().filter((name) => labels.get(name) === ""));
  const configuredLabels = new Set<string>();
  if (file !== undefined) {
    const { global, remote_write: writes } = await readConfiguration(file, machine);
    const configured = Object.entries(global?.external_labels ?? {});
    if (configured.length === 0) machine.err(`warning: ${file} has no global.external_labels`);
    for (const [name, value] of configured) {
      configuredLabels.add(name);
      if (!labels.has(name)) labels.set(name, expanded(name, value ?? "", machine));
    }
    if (writes?.some((write) => (write.write_relabel_configs?.length ?? 0) > 0)) {
      machine.err(
        `warning: the write_relabel_configs of ${file} are not applied: series that they drop are imported, and those that they change will not join their history`,
      );
    }
  }
  const added = new Map([...labels].filter(([, value]) => value !== ""));
  const hidden = added.keys().find(isHiddenLabel);
  if (hidden !== undefined)
    throw new CommandError(`the external label ${hidden} is reserved, and queries would hide it`);
  return { labels: added, removedLabels, configuredLabels };
}

async function readConfiguration(
  file: string,
  machine: CommandMachine,
): Promise<z.infer<typeof CONFIGURATION>> {
  const text = await readFlagFile("--prometheus-config", file, machine);
  const lineCounter = new LineCounter();
  try {
    // Failsafe, because Prometheus keeps 1.10 and 007 as they are written.
    const document = parseDocument(text, {
      schema: "failsafe",
      merge: true,
      lineCounter,
      prettyErrors: false,
    });
    // The parser's own message shows the lines around the error, which may hold a password.
    const [syntax] = document.errors;
    if (syntax !== undefined) {
      throw new Error(`line ${lineCounter.linePos(syntax.pos[0]).line}: ${yamlErrorText(syntax)}`);
    }
    visit(document, {
      Scalar(key, node) {
        const isNull = node.type === "PLAIN" && /^(?:~|null|Null|NULL)$/.test(node.source ?? "");
        if (key === "value" && isNull) node.value = "";
      },
    });
    return CONFIGURATION.parse(document.toJS() ?? {});
  } catch (error) {
    const reason = error instanceof z.ZodError ? z.prettifyError(error) : errorMessage(error);
    throw new CommandError(`--prometheus-config: ${file} is not a prometheus.yml: ${reason}`);
  }
}

function expanded(label: string, value: string, { env }: CommandMachine): string {
  return value.replaceAll(VARIABLE, (_, braced?: string, special?: string, plain?: string) => {
    const name = braced ?? special ?? plain ?? "";
    const found = name === "$" ? "$" : env[name];
    if (found !== undefined) return found;
    // Prometheus would take it as empty, but its environment is not ours.
    throw new CommandError(
      `--prometheus-config: the external label ${label} uses the variable ${name}, which is not set here; set it as it is for Prometheus, or pass --external-label=${label}=VALUE`,
    );
  });
}
