/**
 * YAML as a tree of texts, lists and mappings, with aliases and merge keys expanded. Scalars keep
 * their spelling, as when Go reads them into strings. The input comes from tenants, so its size and
 * its expansion are bounded.
 */
import { isUtf8 } from "node:buffer";
import {
  type Document,
  isMap,
  isScalar,
  isSeq,
  LineCounter,
  type ParsedNode,
  parseAllDocuments,
  type Scalar,
  type YAMLMap,
} from "yaml";
import { decodeText, findIndentingTab, findOddSpace, type Oddity } from "../../base/file-text.ts";
import { expandYaml } from "../../base/yaml-expand.ts";
import { sizeProblem } from "../../base/yaml-tokens.ts";
import { findGoLineEnd, withoutGoExtensions } from "./yaml-scan.ts";

export type Tree = Text | List | Mapping | { readonly kind: "null"; readonly offset: number };

interface Text {
  readonly kind: "text";
  readonly offset: number;
  readonly text: string;
  /** Without quotes, and not a block. */
  readonly isPlain: boolean;
}

interface List {
  readonly kind: "list";
  readonly offset: number;
  readonly items: readonly Tree[];
}

export interface Mapping {
  readonly kind: "mapping";
  readonly offset: number;
  readonly entries: ReadonlyMap<string, { readonly keyOffset: number; readonly value: Tree }>;
}

export interface YamlTrees {
  /** The documents that are not empty; none if there are errors. */
  readonly documents: readonly Tree[];
  readonly errors: readonly Oddity[];
  /** Invisible characters, which are the likely cause of any other problem. */
  readonly oddities: readonly Oddity[];
  /** "line:column". */
  readonly place: (offset: number) => string;
}

/** Bytes of a file, also with its aliases expanded. */
export const RULE_FILE_BYTES_MAX = 16 << 20;
const ERRORS_MAX = 5;

class TreeError extends Error {
  readonly offset: number;

  constructor(offset: number, message: string) {
    super(message);
    this.offset = offset;
  }
}

export function readYamlTrees(input: string | Uint8Array, tokensMax: number): YamlTrees {
  const refused = (message: string): YamlTrees => ({
    documents: [],
    errors: [{ offset: 0, message }],
    oddities: [],
    place: () => "1:1",
  });
  if (input.length > RULE_FILE_BYTES_MAX) {
    return refused(`the file is larger than ${RULE_FILE_BYTES_MAX} bytes`);
  }
  const decoded = typeof input === "string" ? input.replace(/^\ufeff/, "") : decodeText(input);
  // YAML counts a lone CR as a line end; the library does not.
  const text = decoded.replaceAll(/\r\n?/g, "\n");
  const problem = sizeProblem(text, tokensMax);
  if (problem !== undefined) return refused(problem);
  const strict = parse(text);
  const { place } = strict;
  // A first byte from 0xFE on is the byte order mark of UTF-16.
  if (typeof input !== "string" && (input[0] ?? 0) < 0xfe && !isUtf8(input)) {
    const errors = [{ offset: text.indexOf("\ufffd"), message: "the file is not valid UTF-8" }];
    return { documents: [], errors, oddities: [], place };
  }
  const lineEnd = findGoLineEnd(text);
  if (lineEnd !== undefined) return { documents: [], errors: [lineEnd], oddities: [], place };
  if (strict.errors.length === 0) return build(strict);
  const parsesAs = (other: string): Parsed | undefined => {
    if (other === text || sizeProblem(other, tokensMax) !== undefined) return undefined;
    const parsed = parse(other);
    return parsed.errors.length === 0 ? parsed : undefined;
  };
  const lenient = parsesAs(withoutGoExtensions(text));
  if (lenient !== undefined) return build(lenient);
  const oddities = [findIndentingTab(text), findOddSpace(text, 0, text.length)].filter(
    (oddity) => oddity !== undefined,
  );
  if (oddities.length > 0 && parsesAs(text.replaceAll(/[\t\p{Zs}]/gu, " ")) !== undefined) {
    return { documents: [], errors: oddities, oddities: [], place };
  }
  return { documents: [], errors: strict.errors, oddities, place };
}

interface Parsed extends Pick<YamlTrees, "errors" | "place"> {
  readonly text: string;
  readonly documents: readonly Document.Parsed[];
}

function parse(text: string): Parsed {
  const lineCounter = new LineCounter();
  const documents: readonly Document.Parsed[] = parseAllDocuments(text, {
    lineCounter,
    prettyErrors: false,
    schema: "failsafe",
    uniqueKeys: false,
  });
  const errors = documents
    .flatMap((document) => document.errors)
    // Go needs no space before a comment that follows a quote or a bracket.
    .filter(({ message }) => !message.startsWith("Comments must be separated"))
    .slice(0, ERRORS_MAX)
    .map(({ pos, message }) => ({ offset: pos[0], message: `not valid YAML: ${message}` }));
  const place = (offset: number): string => {
    const { line, col } = lineCounter.linePos(offset);
    return line === 0 ? "1:1" : `${line}:${col}`;
  };
  return { text, documents, errors, place };
}

function build({ text, documents, place }: Parsed): YamlTrees {
  const errors = expandYaml(documents, { bytesMax: RULE_FILE_BYTES_MAX, quotesNames: true });
  if (errors.length > 0) {
    const odd = findOddSpace(text, 0, text.length);
    return { documents: [], errors: errors.slice(0, 1), oddities: odd ? [odd] : [], place };
  }
  const builder = new TreeBuilder(text);
  const { oddities } = builder;
  try {
    const trees = documents.map((document) => builder.build(document.contents, 0));
    return { documents: trees.filter(({ kind }) => kind !== "null"), errors: [], oddities, place };
  } catch (error) {
    if (!(error instanceof TreeError)) throw error;
    return { documents: [], errors: [error], oddities, place };
  }
}

class TreeBuilder {
  readonly oddities: Oddity[] = [];
  readonly #text: string;
  /** A node that aliases or merges share has one tree. */
  readonly #trees = new Map<ParsedNode, Tree>();

  constructor(text: string) {
    this.#text = text;
  }

  build(node: ParsedNode | null, parentOffset: number): Tree {
    if (node === null) return { kind: "null", offset: parentOffset };
    let tree = this.#trees.get(node);
    if (tree === undefined) {
      const [offset] = node.range;
      if (isScalar(node)) tree = this.#scalar(node, offset);
      else if (isMap(node)) tree = this.#mapping(node, offset);
      else {
        const items = isSeq(node) ? node.items.map((item) => this.build(item, offset)) : [];
        tree = { kind: "list", offset, items };
      }
      this.#trees.set(node, tree);
    }
    return tree;
  }

  #scalar(node: Scalar.Parsed, offset: number): Tree {
    const text = node.source;
    if (
      node.tag !== undefined &&
      !/^tag:yaml.org,2002:(?:str|int|float|bool|null)$/.test(node.tag)
    ) {
      throw new TreeError(offset, `the tag ${node.tag} is not supported; quote the value`);
    }
    if (!text.isWellFormed()) throw new TreeError(offset, "the value is not valid Unicode");
    if (node.type !== "PLAIN") return { kind: "text", offset, text, isPlain: false };
    const oddity = findOddSpace(this.#text, offset, node.range[1]);
    if (oddity !== undefined && this.oddities.length === 0) this.oddities.push(oddity);
    const isNull = /^(?:|~|null|Null|NULL)$/.test(text) && !node.tag?.endsWith(":str");
    return isNull ? { kind: "null", offset } : { kind: "text", offset, text, isPlain: true };
  }

  #mapping(node: YAMLMap.Parsed, offset: number): Mapping {
    const entries = new Map<string, { keyOffset: number; value: Tree }>();
    for (const pair of node.items) {
      const key = this.build(pair.key, offset);
      if (key.kind !== "text") {
        const hint = key.kind === "mapping" ? "; quote a value that begins with {{" : "";
        throw new TreeError(key.offset, `a key must be a text${hint}`);
      }
      entries.set(key.text, { keyOffset: key.offset, value: this.build(pair.value, key.offset) });
    }
    return { kind: "mapping", offset, entries };
  }
}
