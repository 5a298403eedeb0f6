/**
 * A YAML file whose nodes know their line and column, and the problems found in it. Anchors, aliases and merge keys (`<<`)
 * work, since Mimir's files use them; a node may be nested or merged at most DEPTH_MAX deep, so that an anchor that contains
 * itself ends in an error.
 */
import {
  type Document,
  isAlias,
  isMap,
  isNode,
  isScalar,
  isSeq,
  LineCounter,
  type Node,
  parseDocument,
  type Scalar,
  visit,
  type YAMLMap,
} from "yaml";
import { pushAll } from "../base/arrays.ts";
import {
  findIndentingTab,
  findOddSpace,
  type Oddity,
  withoutLoneCr,
  yamlErrorText,
} from "../base/file-text.ts";
import { maskReferences, unmaskReferences } from "./expand-env.ts";

const DEPTH_MAX = 32;
const NO_ANCHOR = '"*" begins an alias, and no anchor has this name; put a text in quotes';

export interface Entry {
  readonly key: string;
  readonly keyNode: Node;
  readonly value: Node | null;
}

export class YamlFile {
  readonly document: Document;
  readonly #problems: string[] = [];
  readonly #name: string;
  readonly #lines = new LineCounter();
  /** Invisible characters, which are the likely cause of any other problem. */
  readonly #oddities: string[];
  /** With ordinary spaces there would be no syntax errors, so listing them would only distract. */
  readonly #isOnlyOdd: boolean;

  constructor(name: string, rawText: string) {
    this.#name = name;
    const text = withoutLoneCr(rawText);
    this.document = parseDocument(maskReferences(text), {
      lineCounter: this.#lines,
      prettyErrors: false,
      merge: true,
    });
    const anchors = new Set<string | undefined>();
    visit(this.document, {
      Collection: (_key, node) => void anchors.add(node.anchor),
      Alias: (_key, node) => {
        // It would count as no value.
        if (!anchors.has(node.source)) this.problem(node, NO_ANCHOR);
      },
      Scalar: (_key, node) => {
        anchors.add(node.anchor);
        if (typeof node.value === "string") node.value = unmaskReferences(node.value);
        if (node.source !== undefined) node.source = unmaskReferences(node.source);
      },
    });
    const { errors } = this.document;
    // The parser drops an unknown tag with a warning, which leaves "!password" empty.
    const tags = this.document.warnings.filter(({ code }) => code === "TAG_RESOLVE_FAILED");
    for (const error of [...errors, ...tags]) {
      const message =
        error.code === "DUPLICATE_KEY"
          ? "this key is in the same mapping twice"
          : `not valid YAML: ${yamlErrorText(error)}`;
      this.#problems.push(`${this.#at(error.pos[0])}: ${message}`);
    }
    const tab = errors.length > 0 ? findIndentingTab(text) : undefined;
    this.#oddities = [tab, this.#firstOddSpace(text)]
      .filter((oddity) => oddity !== undefined)
      .map(({ offset, message }) => `${this.#at(offset)}: ${message}`);
    this.#isOnlyOdd =
      errors.length > 0 &&
      this.#oddities.length > 0 &&
      parseDocument(text.replaceAll(/[\t\p{Zs}]/gu, " ")).errors.length === 0;
  }

  get problems(): readonly string[] {
    if (this.#problems.length === 0) return [];
    return this.#isOnlyOdd ? this.#oddities : [...this.#oddities, ...this.#problems];
  }

  get warnings(): readonly string[] {
    return this.#problems.length === 0 ? this.#oddities : [];
  }

  /** In quotes and comments such a character is harmless, or meant. */
  #firstOddSpace(text: string): Oddity | undefined {
    const first = findOddSpace(text, 0, text.length);
    // The tree of a file with syntax errors may lack the place.
    if (first === undefined || this.document.errors.length > 0) return first;
    let found: Oddity | undefined;
    visit(this.document, {
      Scalar(_key, { type, range }) {
        if (type === "PLAIN" && range) found ??= findOddSpace(text, range[0], range[1]);
      },
    });
    return found;
  }

  /** The top of the file: undefined if it is empty or no mapping (which is then a problem). */
  root(): YAMLMap | undefined {
    const top = this.document.contents;
    if (this.#problems.length > 0 || top === null || isEmpty(top)) return undefined;
    if (isMap(top)) return top;
    this.problem(top, "the file must be a mapping of keys to values");
    return undefined;
  }

  problem(node: Node, message: string): void {
    this.#problems.push(`${this.where(node)}: ${message}`);
  }

  /** "file:line:column". */
  where(node: Node): string {
    return this.#at(node.range?.[0] ?? 0);
  }

  /** What an alias stands for; other nodes are themselves. */
  resolve(value: unknown): Node | null {
    const node = isAlias(value) ? value.resolve(this.document) : value;
    return isNode(node) ? node : null;
  }

  /** The entries of a mapping with those that it merges, which its own go before. */
  entries(map: YAMLMap, depth = 0): Entry[] {
    const found = new Map<string, Entry>();
    const merged: YAMLMap[] = [];
    for (const pair of map.items) {
      const keyNode = pair.key as Node;
      const key = isScalar(keyNode) ? scalarText(keyNode) : String(keyNode);
      const value = this.resolve(pair.value);
      if (key === "<<") pushAll(merged, this.#mapsOf(keyNode, value));
      else found.set(key, { key, keyNode, value });
    }
    if (merged.length > 0 && depth >= DEPTH_MAX) {
      this.problem(map, "mappings are merged too deep");
      return [...found.values()];
    }
    for (const other of merged) {
      for (const entry of this.entries(other, depth + 1)) {
        if (!found.has(entry.key)) found.set(entry.key, entry);
      }
    }
    return [...found.values()];
  }

  #mapsOf(key: Node, value: Node | null): YAMLMap[] {
    const items = isSeq(value) ? value.items.map((item) => this.resolve(item)) : [value];
    if (items.length === 0 || !items.every(isMap)) {
      this.problem(key, "<<: must be a mapping or an alias of one, such as *name");
    }
    return items.filter(isMap);
  }

  #at(offset: number): string {
    const { line, col } = this.#lines.linePos(offset);
    return `${this.#name}:${line}:${col}`;
  }
}

/** `key:` with nothing after it. */
export function isEmpty(node: Node | null): node is null {
  return node === null || (isScalar(node) && node.value === null);
}

/** As it was written, so that `0x10`, `1e3` and `007` are the option's business and not YAML's. */
export function scalarText(node: Scalar): string {
  return typeof node.value === "string" ? node.value : (node.source ?? String(node.value));
}

/** Without the space after its colon, a value becomes part of the key. */
export function shownKey(key: string): string {
  return key.replace(/(?<=[:= ]).+/s, "…");
}

/** An empty value that was typed as `&text` or `#text`, which YAML reads as an anchor and as a comment. */
export function hidesText(node: Node | null): boolean {
  return isScalar(node) && (node.anchor !== undefined || /^\S/.test(node.comment ?? ""));
}
