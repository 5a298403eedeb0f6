/** A YAML file whose nodes know their line and column, and the problems found in it. Its aliases and merge keys are expanded. */
import {
  type Document,
  isMap,
  isNode,
  isScalar,
  LineCounter,
  type Node,
  parseDocument,
  type Scalar,
  visit,
  type YAMLMap,
} from "yaml";
import {
  findIndentingTab,
  findOddSpace,
  type Oddity,
  withoutLoneCr,
  yamlErrorText,
} from "../base/file-text.ts";
import { expandYaml } from "../base/yaml-expand.ts";
import { SETTINGS_FILE, settingsSizeProblem } from "../base/yaml-tokens.ts";
import { maskReferences, unmaskReferences } from "./expand-env.ts";

const PARSING = { prettyErrors: false, uniqueKeys: false } as const;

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
    const tooLarge = settingsSizeProblem(rawText);
    if (tooLarge !== undefined) this.#problems.push(`${name}: ${tooLarge}`);
    const text = tooLarge === undefined ? withoutLoneCr(rawText) : "";
    this.document = parseDocument(maskReferences(text), { ...PARSING, lineCounter: this.#lines });
    visit(this.document, {
      Scalar: (_key, node) => {
        if (typeof node.value === "string") node.value = unmaskReferences(node.value);
        if (node.source !== undefined) node.source = unmaskReferences(node.source);
      },
    });
    const { errors } = this.document;
    // The parser drops an unknown tag with a warning, which leaves "!password" empty.
    const tags = this.document.warnings.filter(({ code }) => code === "TAG_RESOLVE_FAILED");
    for (const error of [...errors, ...tags]) {
      this.#problems.push(`${this.#at(error.pos[0])}: not valid YAML: ${yamlErrorText(error)}`);
    }
    const tab = errors.length > 0 ? findIndentingTab(text) : undefined;
    this.#oddities = [tab, this.#firstOddSpace(text)]
      .filter((oddity) => oddity !== undefined)
      .map(({ offset, message }) => `${this.#at(offset)}: ${message}`);
    this.#isOnlyOdd =
      errors.length > 0 &&
      this.#oddities.length > 0 &&
      parseDocument(text.replaceAll(/[\t\p{Zs}]/gu, " "), PARSING).errors.length === 0;
    const expansion = { bytesMax: SETTINGS_FILE.expandedBytesMax, quotesNames: false };
    for (const { offset, message } of expandYaml([this.document], expansion)) {
      this.#problems.push(`${this.#at(offset)}: ${message}`);
    }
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

  entries(map: YAMLMap): Entry[] {
    return map.items.map((pair) => {
      const keyNode = pair.key as Node;
      const key = isScalar(keyNode) ? scalarText(keyNode) : String(keyNode);
      return { key, keyNode, value: isNode(pair.value) ? pair.value : null };
    });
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
