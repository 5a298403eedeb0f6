/**
 * The YAML keys that one mapping may hold, by dotted path, each with its option. Knows which paths are sections, and which
 * known path is nearest to one that is not known.
 */
import { distance } from "fastest-levenshtein";
import { flagOfPath, type Option } from "../base/options/option.ts";
import { mimirFlags, mimirKeys } from "./mimir/names.ts";
import { placedOptions } from "./schema.ts";

export interface KnownKey {
  readonly option: Option;
  /** The full YAML path: the option's own, an alias, or the one that it inherits from. */
  readonly key: string;
  /** The key is another option's (`common.storage.…`), which gives this one its value when it has none itself. */
  readonly inherited: boolean;
}

const declaredKeys: readonly KnownKey[] = placedOptions.flatMap(({ option }) => [
  ...[option.yaml, ...option.aliases].map((key) => ({ option, key, inherited: false })),
  ...(option.inherits === undefined ? [] : [{ option, key: option.inherits, inherited: true }]),
]);

export class KeyTable {
  readonly #base: string;
  readonly #declared = new Map<string, KnownKey>();
  readonly #mimir: readonly string[];
  readonly #sections: ReadonlySet<string>;

  /** The keys below `section`, without it; all keys by default. */
  constructor(section = "") {
    const base = section === "" ? "" : `${section}.`;
    this.#base = base;
    for (const known of declaredKeys) {
      if (known.key.startsWith(base)) this.#declared.set(known.key.slice(base.length), known);
    }
    this.#mimir = [...mimirKeys]
      .filter((key) => key.startsWith(base))
      .map((key) => key.slice(base.length));
    this.#sections = sectionsOf([...this.#declared.keys(), ...this.#mimir]);
  }

  find(path: string): KnownKey | undefined {
    return this.#declared.get(path);
  }

  /** The full path, if Mimir has this key. */
  mimirKey(path: string): string | undefined {
    return mimirKeys.has(this.#base + path) ? this.#base + path : undefined;
  }

  isSection(path: string): boolean {
    return this.#sections.has(path);
  }

  /** A similar name beside it, else the only option of the same name elsewhere. */
  nearest(path: string): string | undefined {
    const name = lastPart(path);
    const declared = [...this.#declared.keys()];
    const siblings = [...new Set([...declared, ...this.#sections, ...this.#mimir])]
      .filter((other) => parent(other) === parent(path))
      .map(lastPart);
    const sibling =
      closest(name, siblings) ?? onlyOne(siblings.filter((other) => other.startsWith(`${name}_`)));
    if (sibling !== undefined) return path.slice(0, path.length - name.length) + sibling;
    return onlyOne(
      [...sectionsOf(declared), ...declared].filter((other) => lastPart(other) === name),
    );
  }
}

function sectionsOf(paths: readonly string[]): Set<string> {
  const sections = new Set<string>();
  for (const path of paths) {
    for (let section = parent(path); section !== ""; section = parent(section)) {
      sections.add(section);
    }
  }
  return sections;
}

function onlyOne(texts: readonly string[]): string | undefined {
  return texts.length === 1 ? texts[0] : undefined;
}

/** The known text that differs least, if a slip of the fingers explains the difference. */
export function closest(text: string, known: readonly string[]): string | undefined {
  const allowed = text.length < 5 ? 1 : text.length < 20 ? 2 : 3;
  let best: string | undefined;
  let bestDistance = allowed + 1;
  for (const other of known) {
    const far = distance(text, other);
    if (far < bestDistance) [best, bestDistance] = [other, far];
  }
  return best;
}

/** All keys of the configuration file. */
export const configKeys: KeyTable = new KeyTable();

/** All flags that set an option: its own, and Mimir's for any of its keys. */
export const configFlags: ReadonlyMap<string, KnownKey> = new Map([
  ...[...mimirFlags].flatMap(([flag, { key }]): [string, KnownKey][] => {
    const known = configKeys.find(key);
    return known === undefined || known.option.kind.form === "structure" ? [] : [[flag, known]];
  }),
  ...declaredKeys.flatMap((known): [string, KnownKey][] => {
    const { option, key, inherited } = known;
    if (inherited) return [[flagOfPath(key), known]];
    return key === option.yaml && option.flag !== undefined ? [[option.flag, known]] : [];
  }),
]);

export function lastPart(path: string): string {
  return path.slice(path.lastIndexOf(".") + 1);
}

function parent(path: string): string {
  return path.slice(0, Math.max(0, path.lastIndexOf(".")));
}
