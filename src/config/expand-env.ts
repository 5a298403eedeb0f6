/**
 * `${NAME}`, `${NAME:default}` and the shell's forms in values of the file. Mimir replaces them in the text before it is YAML; here
 * they are replaced inside values, after: a password with `#` or `: ` in it cannot change the structure of the file, and lines and
 * columns in messages stay right.
 */
import type { Option } from "./option.ts";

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

/** Expands when asked to; else keeps the text, as Mimir does, but says so: a literal "${KEY}" is hardly what was meant. */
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
    if (!this.#isOn) {
      if (text.search(REFERENCE) >= 0) {
        warn(
          "refers to an environment variable, which is not expanded: start with -config.expand-env to expand it",
        );
      }
      return text;
    }
    if (/^\$[A-Z_][A-Z0-9_]*(?:$|[/:])/.test(text)) {
      warn("$NAME is not expanded, unlike in Mimir; write ${NAME}");
    }
    if (OTHER_FORM.test(text)) {
      warn(
        "this shell expansion is not supported; write ${NAME}, ${NAME:-default} or ${NAME:?message}",
      );
    }
    const asShell = this.#replace(text, warn, (message) =>
      this.problems.push(`${where}: ${name}: ${message}`),
    );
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

  #replace(text: string, warn: (text: string) => void, refuse: (text: string) => void): string {
    return text.replace(REFERENCE, (_, name: string, operator: string = "", word: string = "") => {
      const value = this.#env[name];
      if (value !== undefined && (value !== "" || !operator.startsWith(":"))) return value;
      if (operator === "") {
        warn(`the environment variable ${name} is not set: it expands to an empty string`);
      }
      if (!operator.endsWith("?")) return this.#replace(word, warn, refuse);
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
