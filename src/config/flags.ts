/**
 * The command line, in the syntax of Go's `flag` package, which Mimir's users know: `-name=value`, `-name value`, two dashes
 * as well as one, a boolean alone is true (and takes its value only after `=`), `--` ends the flags. There are no arguments beside flags.
 */
import { unexpandedProblem } from "./expand-env.ts";
import { closest, configFlags } from "./key-table.ts";
import { classOfKey, classOfValue } from "./mimir/classes.ts";
import { mimirFlag, mimirFlags } from "./mimir/names.ts";
import { ranks, type Setting, type Settings, type Unhonoured } from "./setting.ts";
import { shownKey } from "./yaml-file.ts";

export const printModes = ["full", "diff", "defaults"] as const;
export type PrintMode = (typeof printModes)[number];

/** What the process is asked to do. */
export type Command =
  | { readonly kind: "run" }
  | { readonly kind: "help"; readonly all: boolean }
  | { readonly kind: "version" }
  | { readonly kind: "print-config"; readonly mode: PrintMode };

export interface CommandLine extends Settings {
  readonly command: Command;
  readonly configFile: string | undefined;
  readonly expandEnv: boolean;
  readonly problems: readonly string[];
}

interface CommandFlag {
  readonly name: string;
  /** Empty: the flag stands alone. */
  readonly value: string;
  readonly doc: string;
}

/** Flags that are not options of the file. */
export const commandFlags: readonly CommandFlag[] = [
  {
    name: "config.file",
    value: "path",
    doc: "YAML file with options. Flags take precedence over the file.",
  },
  {
    name: "config.expand-env",
    value: "",
    doc: "Replace `${NAME}`, `${NAME:-default}` and the like in values of the file with environment variables.",
  },
  {
    name: "print.config",
    value: "",
    doc: "Print the configuration as YAML, secrets masked, and exit. `-print.config=diff`: only non-default values; `-print.config=defaults`: the defaults.",
  },
  { name: "help", value: "", doc: "Print the most used flags and exit." },
  { name: "help-all", value: "", doc: "Print all flags and exit." },
  { name: "version", value: "", doc: "Print the version and exit." },
];

export function parseCommandLine(argv: readonly string[]): CommandLine {
  return new CommandLineParser(argv).parse();
}

function isCommandFlag(name: string): boolean {
  return commandFlags.some((flag) => flag.name === name);
}

const WHERE = "command line";

interface Flag {
  readonly name: string;
  /** Undefined: nothing after "=". */
  readonly value: string | undefined;
}

class CommandLineParser {
  readonly #rest: string[];
  readonly #settings: Setting[] = [];
  readonly #unhonoured: Unhonoured[] = [];
  readonly #problems: string[] = [];
  #command: Command = { kind: "run" };
  #configFile: string | undefined;
  #expandEnv = false;
  /** The last flag, if its value may be a secret. */
  #maybeSecret: string | undefined;

  constructor(argv: readonly string[]) {
    this.#rest = [...argv];
  }

  parse(): CommandLine {
    for (let word = this.#rest.shift(); word !== undefined; word = this.#rest.shift()) {
      if (word === "--") break;
      const found = /^--?([^-=][^=]*)(?:=([\s\S]*))?$/.exec(word);
      if (found === null)
        this.#problem(`unexpected ${this.#argument(word)} (all options are flags)`);
      else this.#flag({ name: found[1] as string, value: found[2] });
    }
    for (const word of this.#rest) this.#problem(`unexpected ${this.#argument(word)}`);
    return {
      command: this.#command,
      configFile: this.#configFile,
      expandEnv: this.#expandEnv,
      settings: this.#settings,
      unhonoured: this.#unhonoured,
      problems: this.#problems,
    };
  }

  /** After a secret or a misspelt flag, a stray word may be a secret or a part of one. */
  #argument(word: string): string {
    if (this.#maybeSecret !== undefined) return `argument after -${this.#maybeSecret}`;
    return `argument "${shownKey(word)}"`;
  }

  #flag(flag: Flag): void {
    const known = configFlags.get(flag.name);
    const isPlain = known === undefined ? isCommandFlag(flag.name) : !known.option.kind.isSecret;
    this.#maybeSecret = isPlain ? undefined : shownKey(flag.name);
    if (known === undefined) return this.#commandFlag(flag);
    const { option, inherited, key } = known;
    const value = this.#valueOf(flag, option.kind.bareFlag);
    if (value === undefined) return;
    const name = `-${flag.name}`;
    const given = {
      key,
      name,
      where: WHERE,
      rank: inherited ? ranks.inheritedFlag : ranks.ownFlag,
    };
    // path-checks.ts judges paths.
    const unexpanded = option.kind.name === "path" ? undefined : unexpandedProblem(value, option);
    if (unexpanded !== undefined) return this.#problem(`${name}: ${unexpanded}`);
    // A list flag that stands several times names more items each time.
    const before = this.#settings.findLast((setting) => setting.name === name);
    const text =
      option.kind.form === "list" && before !== undefined ? `${before.text},${value}` : value;
    const parsed = option.kind.parse(text);
    if ("value" in parsed) return void this.#settings.push({ ...given, option, text, ...parsed });
    const row = classOfValue(key, value);
    if (row === undefined) this.#problem(`${name}: ${parsed.problem}`);
    else this.#unhonoured.push({ ...given, row });
  }

  #mimirFlag(flag: Flag): void {
    const known = mimirFlag(flag.name);
    if (known === undefined) return this.#unknown(flag);
    const { key, isBoolean } = known;
    const value = this.#valueOf(flag, isBoolean ? "true" : undefined);
    if (value === undefined) return;
    const row = classOfKey(key, () => value);
    if (row === undefined) return this.#unknown(flag);
    const rank = key.startsWith("common.") ? ranks.inheritedFlag : ranks.ownFlag;
    this.#unhonoured.push({ key, name: `-${flag.name}`, where: WHERE, rank, row });
  }

  #commandFlag(flag: Flag): void {
    switch (flag.name) {
      case "config.file":
        return this.#setConfigFile(this.#valueOf(flag));
      case "config.expand-env":
        this.#expandEnv = this.#switch(flag);
        return;
      case "print.config":
        return this.#printConfig(flag);
      case "h":
      case "help":
        return this.#ask(flag, { kind: "help", all: false });
      case "help-all":
        return this.#ask(flag, { kind: "help", all: true });
      case "version":
        return this.#ask(flag, { kind: "version" });
      default:
        return this.#mimirFlag(flag);
    }
  }

  #setConfigFile(path: string | undefined): void {
    const before = this.#configFile;
    this.#configFile = path ?? before;
    if (before === undefined || before === this.#configFile) return;
    this.#problem(`-config.file: is given twice, and the settings in ${before} would be ignored`);
  }

  #printConfig(flag: Flag): void {
    const mode = printModes.find((known) => known === flag.value);
    if (mode !== undefined) this.#command = { kind: "print-config", mode };
    else this.#ask(flag, { kind: "print-config", mode: "full" });
  }

  #ask(flag: Flag, command: Command): void {
    if (this.#switch(flag)) this.#command = command;
  }

  #switch(flag: Flag): boolean {
    if (flag.value === undefined || flag.value === "true") return true;
    if (flag.value !== "false") this.#problem(`-${flag.name}: "${flag.value}" is not a boolean`);
    return false;
  }

  #valueOf(flag: Flag, bare?: string): string | undefined {
    // Taken for the value, the next flag would be lost, and its own value shown.
    const isFlagNext = configFlags.has(/^--?([^=]+)=/.exec(this.#rest[0] ?? "")?.[1] ?? "");
    const value = flag.value ?? bare ?? (isFlagNext ? undefined : this.#rest.shift());
    if (value === undefined) this.#problem(`-${flag.name}: the value is missing`);
    return value;
  }

  #unknown(flag: Flag): void {
    const own = [...configFlags.keys(), ...commandFlags.map(({ name }) => name)];
    const nearest = closest(flag.name, [...own, ...mimirFlags.keys()]);
    const hint = nearest === undefined ? "" : `; did you mean -${nearest}?`;
    this.#problem(`-${shownKey(flag.name)}: unknown flag${hint}`);
  }

  #problem(message: string): void {
    this.#problems.push(`${WHERE}: ${message}`);
  }
}
