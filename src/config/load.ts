/**
 * From command line, file and environment to a `Config`, or to all that is wrong with them at once. Touches nothing itself:
 * the file comes through `readFile`.
 */
import { errorMessage } from "../base/errors.ts";
import type { Option } from "../base/options/option.ts";
import { maskUrls } from "../base/url-secrets.ts";
import { configFaults } from "./checks.ts";
import {
  type Classified,
  classify,
  inertWarnings,
  refusals,
  unhonouredWarnings,
} from "./classify.ts";
import { buildConfig, defaultConfig } from "./defaults.ts";
import { realDirectoryFaults } from "./directory-checks.ts";
import { EnvExpansion, type Environment } from "./expand-env.ts";
import type { Fault } from "./fault.ts";
import { type Command, type CommandLine, parseCommandLine } from "./flags.ts";
import { configKeys } from "./key-table.ts";
import { reconcile } from "./mimir/reconcile.ts";
import { type Disk, keepFormerPaths, pathFaults, pathMistake } from "./path-checks.ts";
import { readMapping } from "./read-yaml.ts";
import { inheritedByRuler, rulerFaults } from "./ruler-settings.ts";
import { type Config, placedOptions, schema } from "./schema.ts";
import { type Setting, type Settings, settle } from "./setting.ts";
import { tenantFaults } from "./tenant-checks.ts";
import { unusedFaults } from "./unused-checks.ts";
import { environmentWarnings, valueWarnings } from "./value-checks.ts";
import { walInTsdb } from "./wal-place.ts";
import { configWarnings } from "./warnings.ts";
import { YamlFile } from "./yaml-file.ts";

export interface LoadInput {
  /** Without the program's name. */
  readonly argv: readonly string[];
  readonly readFile: (path: string) => Promise<string>;
  readonly env: Environment;
  /** Resolves a path on the machine that will run the configuration. Absent: directories are compared as text. */
  readonly realPath?: (path: string) => Promise<string>;
  readonly linksIn?: (directory: string) => Promise<readonly string[]>;
  /** Of the machine that will run the configuration. Absent: paths are not looked up. */
  readonly disk?: Disk;
}

export interface Loaded {
  readonly config: Config;
  readonly command: Command;
  /** One sentence each, for the log. */
  readonly warnings: readonly string[];
  /** YAML paths of the options to which the operator gave a value, by whatever name, also if it is the default. */
  readonly explicit: ReadonlySet<string>;
  /** Everything that the operator set, with its class. */
  readonly classified: readonly Classified[];
}

export interface NotLoaded {
  readonly errors: readonly string[];
  readonly classified: readonly Classified[];
  /** From the settings that could be read: enough to check the runtime files too, not to run. */
  readonly partial: Config;
}

export type LoadResult = Loaded | NotLoaded;

/** Messages quote invalid values, so a URL in the wrong place is masked here. */
export async function loadConfig(input: LoadInput): Promise<LoadResult> {
  const loaded = await load(input);
  return "errors" in loaded
    ? { ...loaded, errors: loaded.errors.map(maskUrls) }
    : { ...loaded, warnings: loaded.warnings.map(maskUrls) };
}

async function load(input: LoadInput): Promise<LoadResult> {
  const commandLine = parseCommandLine(input.argv);
  const { command } = commandLine;
  // Who asks for help may well have a mistake elsewhere.
  if (command.kind === "help" || command.kind === "version") {
    return { config: defaultConfig(), command, warnings: [], explicit: new Set(), classified: [] };
  }
  const file = await readSettings(commandLine, input);
  const given = reconcile({
    settings: [...file.settings, ...commandLine.settings],
    unhonoured: [...file.unhonoured, ...commandLine.unhonoured],
  });
  const classified = classify(given);
  const { winners, problems } = settle([...given.settings, ...inheritedByRuler(given.settings)]);
  const values = new Map([...winners].map(([option, { value }]) => [option, value]));
  const byYaml = new Map([...winners].map(([option, setting]) => [option.yaml, setting]));
  const isSet = (yaml: string): boolean => byYaml.has(yaml);
  const walDir = await walInTsdb(buildConfig(values), isSet, input.disk);
  if (walDir !== undefined) values.set(schema.ingester.wal.dir as Option, walDir);
  const config = buildConfig(values);
  const found = [...commandLine.problems, ...file.problems, ...refusals(given), ...problems];
  // The checks below compare values; with values missing they would find faults that are not there.
  if (found.length > 0) {
    // A warning about a value, such as an unset variable, is often the cause of its error.
    const causes = file.warnings.filter((text) => {
      const place = text.slice(0, text.indexOf(": ") + 1);
      return found.some((error) => error.startsWith(place));
    });
    return { errors: [...found, ...causes], classified, partial: config };
  }
  const ofPaths = input.disk && (await pathFaults(config, byYaml, input.disk));
  let faults = [
    ...configFaults(config, isSet),
    ...rulerFaults(config, given),
    ...tenantFaults(config),
    ...unusedFaults(config, isSet),
    ...(ofPaths?.errors ?? []),
  ];
  if (faults.length === 0 && input.realPath !== undefined) {
    faults = await realDirectoryFaults(config, input.realPath, input.linksIn);
  }
  const errors = faults.map((fault) => faultText(fault, byYaml));
  if (errors.length > 0) return { errors, classified, partial: config };
  const warnings = [
    ...file.warnings,
    ...[
      ...configWarnings(config, isSet),
      ...valueWarnings(winners.values()),
      ...(ofPaths?.warnings ?? []),
    ].map((fault) => faultText(fault, byYaml)),
    ...environmentWarnings(config, input.env),
    ...inertWarnings(placedOptions.flatMap(({ option }) => winners.get(option) ?? [])),
    ...unhonouredWarnings(given),
  ];
  return { config, command, warnings, explicit: new Set(byYaml.keys()), classified };
}

interface FileSettings extends Settings {
  readonly problems: readonly string[];
  readonly warnings: readonly string[];
}

const NOTHING: FileSettings = { settings: [], unhonoured: [], problems: [], warnings: [] };

async function readSettings(commandLine: CommandLine, input: LoadInput): Promise<FileSettings> {
  const path = commandLine.configFile;
  if (path === undefined) {
    const warning = "command line: -config.expand-env: has no effect without -config.file";
    return { ...NOTHING, warnings: commandLine.expandEnv ? [warning] : [] };
  }
  if (path === "") return { ...NOTHING, problems: ["command line: -config.file: is empty"] };
  let text: string;
  try {
    text = await input.readFile(path);
  } catch (error) {
    return { ...NOTHING, problems: [pathMistake(path) ?? `${path}: ${errorMessage(error)}`] };
  }
  const file = new YamlFile(path, text);
  const root = file.root();
  const env = new EnvExpansion(commandLine.expandEnv, input.env);
  const read =
    root === undefined
      ? NOTHING
      : readMapping(file, root, { keys: configKeys, expand: env.expand });
  const kept = input.disk && (await keepFormerPaths(read.settings, env.formerPaths, input.disk));
  return {
    settings: kept?.settings ?? read.settings,
    unhonoured: read.unhonoured,
    problems: [...env.problems, ...file.problems],
    warnings: [...file.warnings, ...env.warnings, ...(kept?.warnings ?? [])],
  };
}

function faultText({ key, message, other }: Fault, byYaml: ReadonlyMap<string, Setting>): string {
  const own = byYaml.get(key);
  const where = (own ?? byYaml.get(other ?? ""))?.where ?? "configuration";
  return `${where}: ${own?.name ?? key}: ${message}`;
}
