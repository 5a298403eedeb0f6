/** Generated queries as trees of text, so that a failing one can be cut down without a parser. */

export type QueryType =
  | "scalar"
  | "vector"
  /** A vector whose values do not depend on rounding: what may be compared, counted and ranked. A vector as well. */
  | "exact"
  /** An exact vector without two equal values. */
  | "unequal"
  | "range"
  /** A range of counters that rates can be taken of. A range as well. */
  | "counters";

export interface QueryNode {
  readonly type: QueryType;
  /** PromQL with @0@, @1@ … where the children stand. */
  readonly text: string;
  readonly children: readonly QueryNode[];
}

const PARENT_TYPES: Readonly<Partial<Record<QueryType, readonly QueryType[]>>> = {
  exact: ["vector"],
  unequal: ["exact", "vector"],
  counters: ["range"],
};

export function isA(type: QueryType, wanted: QueryType): boolean {
  return type === wanted || (PARENT_TYPES[type]?.includes(wanted) ?? false);
}

export function print(node: QueryNode): string {
  return fill(node.text, node.children.map(print));
}

function fill(text: string, children: readonly string[]): string {
  return text.replaceAll(/@(\d)@/g, (_, index: string) => children[Number(index)]!);
}

/** The plainest query of each type. */
const PLAINEST: Readonly<Record<QueryType, string>> = {
  scalar: "1",
  vector: "up",
  exact: "up",
  unequal: "memory_bytes",
  range: "up[5m]",
  counters: "requests_total[5m]",
};

/** Smaller queries of the same type, the smallest first: parts of this one, and this one with smaller parts. */
export function* smaller(node: QueryNode): Generator<QueryNode> {
  const { type, children } = node;
  if (print(node) !== PLAINEST[type] && children.length > 0) {
    yield { type, text: PLAINEST[type], children: [] };
  }
  yield* inside(node).filter((part) => isA(part.type, type));
  for (const [index, child] of children.entries()) {
    for (const less of smaller(child)) {
      if (isA(less.type, child.type)) yield { ...node, children: children.with(index, less) };
    }
  }
}

/** Whether the query, or a part of it, is such. */
export function some(node: QueryNode, isSuch: (part: QueryNode) => boolean): boolean {
  return isSuch(node) || node.children.some((child) => some(child, isSuch));
}

function inside(node: QueryNode): QueryNode[] {
  return node.children.flatMap((child) => [child, ...inside(child)]);
}

/** Cuts a failing query down while it still fails. */
export async function shrink(
  node: QueryNode,
  fails: (candidate: QueryNode) => Promise<boolean>,
  triesMax = 500,
): Promise<QueryNode> {
  let smallest = node;
  let tries = 0;
  for (let isShrinking = true; isShrinking;) {
    isShrinking = false;
    for (const candidate of smaller(smallest)) {
      if (tries++ >= triesMax) return smallest;
      if (print(candidate).length < print(smallest).length && (await fails(candidate))) {
        smallest = candidate;
        isShrinking = true;
        break;
      }
    }
  }
  return smallest;
}
