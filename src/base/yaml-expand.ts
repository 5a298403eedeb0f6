/**
 * Aliases, merge keys and repeated keys, for all YAML that Muninn reads. The library's own handling takes quadratic time in the number
 * of aliases and of keys, so documents are parsed with `uniqueKeys: false` and without `merge`, and passed through here once.
 */
import {
  type Document,
  isAlias,
  isCollection,
  isMap,
  isNode,
  isScalar,
  isSeq,
  type Node,
  type Pair,
  type YAMLMap,
} from "yaml";
import type { Oddity } from "./file-text.ts";
import { TOO_DEEP, YAML_DEPTH_MAX } from "./yaml-tokens.ts";

/** Counted for each node, beside its text. */
const NODE_SIZE = 8;

export interface Expansion {
  /** Of all documents, as if they were written out. */
  readonly bytesMax: number;
  /** Whether a message may quote a key or an anchor's name, which in a file with secrets could be one. */
  readonly quotesNames: boolean;
}

/**
 * Puts its node in the place of each alias, and the merged pairs in the place of each `<<`. Nodes are shared, not copied.
 * The documents must not be used if there are problems.
 */
export function expandYaml(documents: readonly Document[], options: Expansion): Oddity[] {
  const expander = new Expander(options);
  for (const document of documents) document.contents = expander.expand(document.contents, 0);
  return expander.problems;
}

interface Anchored {
  readonly node: Node;
  readonly size: number;
  readonly height: number;
}

class Expander {
  readonly problems: Oddity[] = [];
  readonly #options: Expansion;
  readonly #anchors = new Map<string, Anchored>();
  #size = 0;
  /** The greatest depth within the node that is being expanded. */
  #deepest = 0;
  #isOverLimit = false;

  constructor(options: Expansion) {
    this.#options = options;
  }

  expand(node: unknown, depth: number): Node | null {
    if (!isNode(node)) return null;
    if (isAlias(node)) {
      const anchored = this.#anchors.get(node.source);
      if (anchored !== undefined) {
        return this.#count(node, anchored.size, depth + anchored.height) ? anchored.node : node;
      }
      const anchor = this.#options.quotesNames ? `&${node.source}` : "of this name";
      const message = `"*" begins an alias, and no anchor ${anchor} ends before it; put a text in quotes`;
      this.#problem(node, message);
      return node;
    }
    const [sizeBefore, deepestBefore] = [this.#size, this.#deepest];
    this.#deepest = 0;
    const textSize = isScalar(node) ? (node.source?.length ?? 0) : 0;
    if (this.#count(node, NODE_SIZE + textSize, depth) && isCollection(node)) {
      if (isMap(node)) this.#mapping(node, depth);
      else node.items = node.items.map((item) => this.expand(item, depth + 1));
    }
    if (node.anchor) {
      const [size, height] = [this.#size - sizeBefore, this.#deepest - depth];
      this.#anchors.set(node.anchor, { node, size, height });
    }
    this.#deepest = Math.max(this.#deepest, deepestBefore);
    return node;
  }

  #mapping(map: YAMLMap, depth: number): void {
    const keys = new Set<string>();
    const merges = new Set<Pair>();
    for (const pair of map.items) {
      const written = pair.key;
      const isMerge = isScalar(written) && written.type === "PLAIN" && written.source === "<<";
      pair.key = this.expand(written, depth + 1);
      // What is merged lies at the depth of this mapping.
      pair.value = this.expand(pair.value, isMerge && isAlias(pair.value) ? depth : depth + 1);
      const key = keyOf(pair);
      if (isMerge) merges.add(pair);
      else if (key !== undefined && keys.has(key)) {
        const name = this.#options.quotesNames ? `the key ${JSON.stringify(key)}` : "this key";
        this.#problem(written, `${name} is in the same mapping twice`);
      } else if (key !== undefined) keys.add(key);
    }
    if (merges.size === 0 || this.#isOverLimit) return;
    map.items = map.items.flatMap((pair) => (merges.has(pair) ? this.#merged(pair, keys) : pair));
  }

  /** Without the keys that the mapping has itself, or from an earlier merge. */
  #merged({ key, value }: Pair, keys: Set<string>): Pair[] {
    const maps: unknown[] = isSeq(value) ? value.items : [value];
    // An alias that is left has been reported.
    if (!maps.some(isAlias) && (value === null || !maps.every(isMap))) {
      this.#problem(key, "<<: must be a mapping or an alias of one, such as *name");
    }
    return maps
      .filter(isMap)
      .flatMap(({ items }) => items)
      .filter((pair) => {
        const name = keyOf(pair);
        return name === undefined || (!keys.has(name) && keys.add(name));
      });
  }

  /** False beyond a limit. */
  #count(node: Node, size: number, depth: number): boolean {
    if (this.#isOverLimit) return false;
    const { bytesMax } = this.#options;
    this.#size += size;
    this.#deepest = Math.max(this.#deepest, depth);
    if (depth <= YAML_DEPTH_MAX && this.#size <= bytesMax) return true;
    const tooLarge = `with its aliases expanded, the file is larger than ${bytesMax} bytes`;
    this.#problem(node, depth > YAML_DEPTH_MAX ? TOO_DEEP : tooLarge);
    this.#isOverLimit = true;
    return false;
  }

  #problem(node: unknown, message: string): void {
    if (this.#isOverLimit) return;
    this.problems.push({ offset: (isNode(node) ? node.range?.[0] : undefined) ?? 0, message });
  }
}

function keyOf({ key }: Pair): string | undefined {
  return isScalar(key) ? key.source : undefined;
}
