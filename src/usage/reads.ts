/** Which metrics a selector or a query may read. Every simplification here widens the set. */
import { OpError } from "../base/errors.ts";
import { METRIC_NAME } from "../model/labels.ts";
import type { Matcher } from "../model/matchers.ts";
import { type Expr, inputsOf, unwrapParens } from "../promql/syntax/ast.ts";
import { type ParseOptions, parseExpr } from "../promql/syntax/parser.ts";

/** A metric name; or matchers, either all on the name or none. No matchers: every metric. */
export type Read = string | readonly Matcher[];

/** Longer matchers are left out. */
export const MATCHER_LENGTH_MAX = 8192;
const MATCHERS_MAX = 16;
const ALL_SYNTAX: ParseOptions = { experimentalFunctions: ["all"] };

export function readOf(selector: readonly Matcher[]): Read {
  const matchers = selector.filter(
    // Federation adds the tenant label, so stored series do not have it.
    ({ name, value }) =>
      name.length + value.length <= MATCHER_LENGTH_MAX && !name.endsWith("__tenant_id__"),
  );
  const ofName = matchers.filter(({ name }) => name === METRIC_NAME);
  return (
    ofName.find(({ type }) => type === "=")?.value ??
    (ofName.length > 0 ? ofName : matchers)
      .slice(0, MATCHERS_MAX)
      .map(({ type, name, value }) => ({ type, name, value }))
  );
}

/** Grafana's Metrics Drilldown previews every metric, and marks those selectors with `__ignore_usage__=""`. */
export function isUse(selector: readonly Matcher[]): boolean {
  return !selector.some(
    ({ type, name, value }) => name === "__ignore_usage__" && type === "=" && value === "",
  );
}

/** An invalid query reads nothing. `counts` tells which selectors do. */
export function readsOfQuery(
  query: string,
  syntax: ParseOptions = ALL_SYNTAX,
  counts: (selector: readonly Matcher[]) => boolean = () => true,
): Read[] {
  const nodes: Expr[] = [];
  try {
    nodes.push(parseExpr(query, syntax));
  } catch (error) {
    if (!(error instanceof OpError)) throw error;
  }
  const reads: Read[] = [];
  for (const node of nodes) {
    const selector = node.kind === "matrix-selector" ? node.selector : node;
    if (selector.kind === "vector-selector" && counts(selector.matchers)) {
      reads.push(readOf(selector.matchers));
    }
    const isInfo = node.kind === "call" && node.name === "info";
    if (isInfo) reads.push("target_info");
    for (const [index, input] of inputsOf(node).entries()) {
      // Without a name, the second argument of info() selects among target_info.
      if (!(isInfo && index === 1 && isNameless(input))) nodes.push(input);
    }
  }
  return reads;
}

function isNameless(expr: Expr): boolean {
  const node = unwrapParens(expr);
  return node.kind === "vector-selector" && node.matchers.every(({ name }) => name !== METRIC_NAME);
}
