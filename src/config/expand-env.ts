/**
 * `${NAME}`, `${NAME:default}` and the shell's forms in values of the file. Mimir replaces them in the text before it is YAML; here
 * they are replaced inside values, after: a password with `#` or `: ` in it cannot change the structure of the file, and lines and
 * columns in messages stay right.
 */
import type { Option } from "../base/options/option.ts";

export interface Environment {
  readonly [name: string]: string | undefined;
}

/** Name, operator and word. The word may hold references of its own, one level deep. */
const REFERENCE = /\$\{([A-Za-z_]\w*)(?:(:[-=?]?|[-=?])((?:\$\{[^{}]*\}|[^}])*))?\}/g;
const OTHER_FORM = /\$\{(?:[#!]\w|[A-Za-z_]\w*(?:[^\w:}=?-]|:\+))[^}]*\}/;
const NUMBERS: ReadonlySet<string> = new Set(["int", "float", "duration", "size"]);
/** Stored data or running members may have these names with the dash, as earlier releases read `${NAME:-name}`. */
const IDENTITY =
  /(?:tenant|cluster_label|node_name|instance_id|availability_zone|rpc_secret|external_labels)$/;

/** As a shell and Kubernetes write a variable. */
const OTHER_REFERENCE = /^\$(?:[A-Z_][A-Z0-9_]*|\([A-Z_][A-Z0-9_]*\))$/;
/** Without these, the SDK looks for credentials by itself, and fails loudly. */
const OPTIONAL = /\.s3\.(?:access_key_id|secret_access_key)$/;

/** For a place where nothing is expanded. A secret that is a variable's name is one that anybody can guess. */
export function unexpandedProblem(text: string, option: Option | undefined): string | undefined {
  if (option === undefined || !hasReference(text, option)) return undefined;
  return "refers to an environment variable, which is not expanded here: -config.expand-env expands ${NAME} only in the file of -config.file";
}

function hasReference(text: string, option: Option | undefined): boolean {
  const mayBeSecret = option?.kind.isSecret === true || option?.kind.form === "structure";
  return text.search(REFERENCE) >= 0 || (mayBeSecret && OTHER_REFERENCE.test(text));
}

/** Expands when asked to. A reference that stays or finds nothing is an error, unless its key is one that Muninn ignores. */
export class EnvExpansion {
  readonly warnings: string[] = [];
  readonly problems: string[] = [];
  /** By the place of a path in the file: what earlier releases made of it, if that differs. */
  readonly formerPaths = new Map<string, string>();
  readonly #isOn: boolean;
  readonly #env: Environment;

  constructor(isOn: boolean, env: Environment) {
    this.#isOn = isOn;
    this.#env = env;
  }

  /** `option` is undefined for Mimir's keys that have none. */
  readonly expand = (text: string, where: string, name: string, option?: Option): string => {
    const warn = (message: string): void =>
      void this.warnings.push(`${where}: ${name}: ${message}`);
    const refuse = (message: string): void =>
      void this.problems.push(`${where}: ${name}: ${message}`);
    const object = option === undefined ? warn : refuse;
    if (!this.#isOn) {
      if (hasReference(text, option)) {
        object(
          "refers to an environment variable, which is not expanded: write ${NAME} and start with -config.expand-env",
        );
      }
      return text;
    }
    if (/^\$[A-Z_][A-Z0-9_]*[/:]/.test(text) || OTHER_REFERENCE.test(text)) {
      object("$NAME is not expanded by -config.expand-env, unlike in Mimir; write ${NAME}");
    }
    if (OTHER_FORM.test(text)) {
      object(
        "this shell expansion is not supported; write ${NAME}, ${NAME:-default} or ${NAME:?message}",
      );
    }
    const asShell = this.#replace(text, OPTIONAL.test(option?.yaml ?? "") ? warn : object, refuse);
    const asBefore = this.#asBefore(text);
    if (asShell === asBefore) return asShell;
    if (option?.kind.name === "path") this.formerPaths.set(where, asBefore);
    if (!/\$\{\w+:-/.test(text)) return asShell;
    const isNumber = option === undefined || NUMBERS.has(option.kind.name);
    const isValid = option !== undefined && "value" in option.kind.parse(asBefore);
    // It often means "no limit", for which 1 would be a bad guess.
    if (isNumber && asBefore === "-1") {
      if (option !== undefined && !isValid) warn("${NAME:-1} means -1 here; for 1 write ${NAME:1}");
      return asBefore;
    }
    const isNegative = /^-[\d.]*[1-9]/.test(asBefore);
    if (!(isNumber ? isNegative && isValid : IDENTITY.test(option.yaml))) return asShell;
    warn(
      "the default in ${NAME:-default} keeps its dash here, as in earlier releases; for one without it write ${NAME:default}",
    );
    return asBefore;
  };

  #replace(text: string, unset: (text: string) => void, refuse: (text: string) => void): string {
    return text.replace(REFERENCE, (_, name: string, operator: string = "", word: string = "") => {
      const value = this.#env[name];
      if (value !== undefined && (value !== "" || !operator.startsWith(":"))) return value;
      if (operator === "") {
        unset(
          `the environment variable ${name} is not set; if it may be empty, write \${${name}:}`,
        );
      }
      if (!operator.endsWith("?")) return this.#replace(word, unset, refuse);
      const state = value === undefined ? "not set" : "empty";
      refuse(`the environment variable ${name} is ${state}${word === "" ? "" : `: ${word}`}`);
      return "";
    });
  }

  /** Only Mimir's two forms. */
  #asBefore(text: string): string {
    return text.replace(
      /\$\{([A-Za-z_]\w*)(?::([^}]*))?\}/g,
      (_, name: string, word: string = "") => this.#env[name] || word,
    );
  }
}

/** Braces would end a plain scalar inside `[…]` or `{…}`, so private-use characters stand for them while YAML is parsed. */
export function maskReferences(text: string): string {
  return text.replace(REFERENCE, (found) =>
    found.replaceAll(/(?<=\$)\{/g, "\uE000").replaceAll("}", "\uE001"),
  );
}

export function unmaskReferences(text: string): string {
  return text.includes("$\uE000")
    ? text.replaceAll("$\uE000", "$${").replaceAll("\uE001", "}")
    : text;
}
