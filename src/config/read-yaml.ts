/** A YAML mapping read against a table of keys: each value parsed by its option, everything else a problem that says where. */
import { isMap, isNode, isScalar, isSeq, type Node, visit, type YAMLMap } from "yaml";
import type { Kind } from "../base/options/kinds.ts";
import type { Option } from "../base/options/option.ts";
import { bad, good, type Parsed } from "../base/options/parsed.ts";
import type { KeyTable, KnownKey } from "./key-table.ts";
import { classOfKey, classOfValue } from "./mimir/classes.ts";
import { ranks, type Setting, type Settings, type Unhonoured } from "./setting.ts";
import { hidesText, isEmpty, scalarText, shownKey, type YamlFile } from "./yaml-file.ts";

export interface ReadOptions {
  readonly keys: KeyTable;
  /** In front of the keys in messages: "overrides.team-a." */
  readonly prefix?: string;
  /** Applied to each text before it is parsed. */
  readonly expand?: (text: string, where: string, name: string, option?: Option) => string;
}

export function readMapping(file: YamlFile, map: YAMLMap, options: ReadOptions): Settings {
  const reader = new MappingReader(file, options);
  reader.read(map, "");
  return { settings: reader.settings, unhonoured: reader.unhonoured };
}

/** Aliases share their scalars, and a variable's value must not be expanded again. */
const expanded = new WeakSet<Node>();

class MappingReader {
  readonly settings: Setting[] = [];
  readonly unhonoured: Unhonoured[] = [];
  readonly #file: YamlFile;
  readonly #options: ReadOptions;
  readonly #prefix: string;

  constructor(file: YamlFile, options: ReadOptions) {
    this.#file = file;
    this.#options = options;
    this.#prefix = options.prefix ?? "";
  }

  read(map: YAMLMap, section: string): void {
    const { keys } = this.#options;
    for (const { key, keyNode, value } of this.#file.entries(map)) {
      const path = section === "" ? key : `${section}.${key}`;
      const known = keys.find(path);
      if (known !== undefined) this.#setting(known, path, value);
      else if (keys.isSection(path)) this.#section(path, value);
      else this.#undeclared(path, keyNode, value);
    }
  }

  #section(path: string, value: Node | null): void {
    if (isEmpty(value)) return;
    if (isMap(value)) return this.read(value, path);
    this.#file.problem(value, `${this.#prefix}${path}: must be a mapping of keys to values`);
  }

  #undeclared(path: string, keyNode: Node, node: Node | null): void {
    const name = this.#prefix + path;
    const key = this.#options.keys.mimirKey(path);
    if (key === undefined) return this.#unknown(path, keyNode);
    if (isEmpty(node)) return;
    // Read at most once, because expanding it may warn.
    let text: string | undefined;
    const row = classOfKey(key, () => (text ??= this.#anyText(node, name)));
    if (row === undefined) return this.#unknown(path, keyNode);
    const rank = key.startsWith("common.") ? ranks.inheritedKey : ranks.ownKey;
    this.unhonoured.push({ key, name, where: this.#file.where(node), rank, row });
  }

  /** For a list or mapping, all that a class asks is whether it is empty. */
  #anyText(node: Node, name: string): string {
    if (isMap(node) || isSeq(node)) return node.items.length === 0 ? "" : "items";
    return this.#text(node, name);
  }

  #unknown(path: string, keyNode: Node): void {
    const nearest = this.#options.keys.nearest(path);
    const hint = nearest === undefined ? "" : `; did you mean ${this.#prefix}${nearest}?`;
    this.#file.problem(keyNode, `${this.#prefix}${shownKey(path)}: unknown key${hint}`);
  }

  #setting({ option, inherited, key }: KnownKey, path: string, node: Node | null): void {
    const name = this.#prefix + path;
    if (option.kind.isSecret && node !== null && isEmpty(node) && hidesText(node)) {
      this.#file.problem(node, `${name}: is empty; put a secret that begins with # or & in quotes`);
    }
    if (isEmpty(node)) return;
    const rank = inherited ? ranks.inheritedKey : ranks.ownKey;
    const given = { key, name, where: this.#file.where(node), rank };
    const reject = (at: Node, path: string, problem: string): void => {
      this.#file.problem(at, `${name}${path}: ${problem}`);
    };
    if (option.kind.form === "structure") {
      // The ruler's structures hold URLs and passwords; the others hold patterns, where "${1}" is no variable.
      if (/alertmanager_client|external_labels/.test(key)) this.#expandInside(node, name, option);
      const checked = this.#structure(option.kind, node, reject);
      if (checked !== undefined) this.settings.push({ ...given, option, text: "", ...checked });
      return;
    }
    if (option.acceptsListOfOne && isSeq(node) && node.items.length === 0) return;
    const read = this.#valueText(option, node, name);
    if ("problem" in read) return reject(node, "", read.problem);
    const text = read.value;
    const parsed = option.kind.parse(text);
    const isUnset = text === "" && isScalar(node) && scalarText(node) !== "";
    // An empty address opens the port to all, which a forgotten variable must not do.
    if (isUnset && key === "server.http_listen_address") return;
    if ("value" in parsed) return void this.settings.push({ ...given, option, text, ...parsed });
    // `key: ${UNSET}` is `key:` to Mimir, which expands variables before it parses the file.
    if (isUnset) return;
    const row = classOfValue(key, text);
    if (row === undefined) reject(node, "", parsed.problem);
    else this.unhonoured.push({ ...given, row });
  }

  /** The value as a flag would have it. */
  #valueText(option: Option, node: Node, name: string): Parsed<string> {
    const { kind, acceptsListOfOne } = option;
    if (isScalar(node)) return good(this.#text(node, name, option));
    if (!isSeq(node)) return bad(`must be of type ${kind.name}, not a mapping`);
    const nodes = node.items;
    if (!nodes.every((item) => isScalar(item))) return bad(`must be of type ${kind.name}`);
    if (kind.form === "list" || (acceptsListOfOne && nodes.length === 1)) {
      return good(nodes.map((item) => this.#text(item, name, option)).join(","));
    }
    return bad(
      acceptsListOfOne ? `must be one ${kind.name}` : `must be of type ${kind.name}, not a list`,
    );
  }

  #text(node: Node, name: string, option?: Option): string {
    const text = isScalar(node) ? scalarText(node) : "";
    return this.#options.expand?.(text, this.#file.where(node), name, option) ?? text;
  }

  /** Undefined: the problems have been reported, each at its own place inside the value. */
  #structure(
    kind: Kind<unknown>,
    node: Node,
    reject: (at: Node, path: string, problem: string) => void,
  ): { value: unknown } | undefined {
    this.#keepAsText(node, kind.textKeys ?? []);
    const checked = kind.structure?.safeParse(node.toJS(this.#file.document));
    if (checked?.success) return { value: checked.data };
    for (const issue of checked?.error.issues ?? []) {
      const place = ["", ...issue.path].join(".");
      const keys = issue.code === "unrecognized_keys" ? issue.keys : [];
      const message = keys.reduce(
        (text, key) => text.replace(key, () => shownKey(key)),
        issue.message,
      );
      reject(this.#inside(node, issue.path), place, `not a ${kind.name}: ${message}`);
    }
    return undefined;
  }

  #expandInside(node: Node, name: string, option: Option): void {
    visit(node, {
      Scalar: (role, scalar) => {
        if (role !== "key" && typeof scalar.value === "string" && !expanded.has(scalar)) {
          expanded.add(scalar);
          scalar.value = this.#text(scalar, name, option);
        }
      },
    });
  }

  #keepAsText(list: Node, keys: readonly string[]): void {
    if (!isSeq(list)) return;
    for (const item of list.items.filter(isMap)) {
      for (const { key, value } of this.#file.entries(item)) {
        if (keys.includes(key) && isScalar(value) && value.value !== null) {
          value.value = scalarText(value);
        }
      }
    }
  }

  /** The deepest node on the way to a part of a value. */
  #inside(node: Node, path: readonly PropertyKey[]): Node {
    let at = node;
    for (const key of path) {
      const next = isMap(at) || isSeq(at) ? at.get(key, true) : undefined;
      if (!isNode(next)) break;
      at = next;
    }
    return at;
  }
}
