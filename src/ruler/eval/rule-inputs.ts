/** Whose series a rule may read. */
import { compileMatcher } from "../../model/compiled-matcher.ts";
import { METRIC_NAME } from "../../model/labels.ts";
import type { Limits } from "../../model/limits.ts";
import type { Matcher } from "../../model/matchers.ts";
import { type Expr, inputsOf, type VectorSelector } from "../../promql/syntax/ast.ts";
import { selectorText } from "../../promql/syntax/printer.ts";
import { parsedQuery } from "../../query/planning.ts";
import type { RuleProgress } from "../../rpc/ruler.ts";
import type { GroupPlan } from "../plan.ts";
import type { Rule } from "../rules/types.ts";

interface Selector {
  readonly matchers: readonly Matcher[];
  /** A range selector, or one in a subquery. */
  readonly isRange: boolean;
  /** Its range, or 0, if it reads the present and the rule may return more when it matches nothing. */
  readonly negatedMs?: number | undefined;
  /** Absent with `@`. */
  readonly window?: Window | undefined;
}

/** What a selector reads, with those of its subqueries added. The range of an instant selector is 0. */
export interface Window {
  readonly offsetMs: number;
  readonly rangeMs: number;
}

export type Selectors = readonly Selector[];

/** All series of an input, over the range of the reader's selector (0: the lookback). */
export interface NegatedRead {
  readonly selector: string;
  readonly rangeMs: number;
}

export interface Input extends RuleProgress {
  /** After this time a reader that does not wait for it gets a new gap. At least `owedMs`. */
  readonly dueMs: number;
  /** The first time whose sample it has yet to write or miss. */
  readonly nextMs: number;
  /** From `windowsOf`. */
  readonly windows: readonly Window[];
  /** From `negatedReads`. */
  readonly negated: readonly NegatedRead[];
}

/** The rules whose series a rule may read, in any group, with their times as the reader's. */
export type InputsOf = (
  reader: Rule,
  plan: GroupPlan,
  evaluation: { readonly timeMs: number; readonly isLate: boolean },
) => readonly Input[];

/** The rules of one group that a rule may read. `lagMs`: it meets their samples this much later. */
export interface InputRules {
  readonly groupId: string;
  /** One for each rule, so a name may repeat. */
  readonly names: readonly string[];
  readonly lagMs: number;
}

/** For the evaluation at `timeMs`. Infinity: as the rules are now defined. */
export type InputRulesOf = (reader: Rule, plan: GroupPlan, timeMs: number) => readonly InputRules[];

/** One equality matcher as PromQL. */
export function matcherText(name: string, value: string): string {
  return selectorText({ metric: "", matchers: [{ type: "=", name, value }] }).slice(1, -1);
}

/** Throws an OpError if the expression does not parse. */
export function selectorsOf({ expr }: Rule, limits: Limits): Selectors {
  const selectors: Selector[] = [];
  const root = parsedQuery(expr, limits);
  const present = { offsetMs: 0, rangeMs: 0 } as Window | undefined;
  const nodes = [
    { node: root, isInSubquery: false, isNegated: false, isTop: true, outer: present },
  ];
  for (const { node, isInSubquery, isNegated, isTop, outer } of nodes) {
    const window = outer && windowAt(node, outer);
    const selector = node.kind === "matrix-selector" ? node.selector : node;
    const isRange = isInSubquery || node.kind === "matrix-selector" || node.kind === "subquery";
    if (selector.kind === "vector-selector")
      selectors.push({
        matchers: selector.matchers,
        isRange,
        window,
        negatedMs: isNegated && !isInSubquery ? presentRangeMs(selector, node) : undefined,
      });
    if (node.kind === "call" && node.name === "info" && node.args.length === 1) {
      selectors.push({
        matchers: [{ type: "=", name: METRIC_NAME, value: "target_info" }],
        isRange,
        window,
      });
    }
    const isUnion = node.kind === "paren" || (node.kind === "binary" && node.op === "or");
    for (const input of inputsOf(node)) {
      nodes.push({
        node: input,
        isInSubquery: isRange,
        isNegated: isNegated || negates(node, input, isTop),
        isTop: isTop && isUnion,
        outer: window,
      });
    }
  }
  return selectors;
}

function windowAt(node: Expr, outer: Window): Window | undefined {
  const timed = node.kind === "matrix-selector" ? node.selector : node;
  if (timed.kind !== "vector-selector" && timed.kind !== "subquery") return outer;
  if (timed.at !== undefined) return undefined;
  const rangeMs = outer.rangeMs + ("rangeMs" in node ? node.rangeMs : 0);
  return { offsetMs: outer.offsetMs + timed.offsetMs, rangeMs };
}

function presentRangeMs(selector: VectorSelector, node: Expr): number | undefined {
  const { offsetMs, offsetExpr, at } = selector;
  if (offsetMs !== 0 || offsetExpr !== undefined || at !== undefined) return undefined;
  return node.kind === "matrix-selector" ? Math.ceil(node.rangeMs) : 0;
}

/** At the top of a query, `or` joins results. Further down, or before a constant, it supplies a default. */
function negates(node: Expr, input: Expr, isTop: boolean): boolean {
  if (node.kind === "call") return node.name === "absent" || node.name === "absent_over_time";
  if (node.kind !== "binary") return false;
  const { op, right } = node;
  if (input === right) return op === "unless";
  return op === "or" && (!isTop || (right.kind === "call" && right.name === "vector"));
}

/** Of a rule's series, only the name and the rule's own labels are known in advance. */
export function maySelect(selectors: Selectors, rule: Rule): boolean {
  const mayMatch = (matcher: Matcher): boolean => {
    const value =
      matcher.name === METRIC_NAME
        ? rule.name
        : rule.labels.find(({ name }) => name === matcher.name)?.value;
    return value === undefined || compileMatcher(matcher).matches(value);
  };
  return rule.kind === "record" && selectors.some(({ matchers }) => matchers.every(mayMatch));
}

export const TENANT_LABEL = "__tenant_id__";
const ALERT_SERIES = ["ALERTS", "ALERTS_FOR_STATE"];
const SELECTORS = new WeakMap<Rule, Selectors>();

/** An expression that does not parse reads nothing: its evaluation reports the error. */
function cachedSelectorsOf(reader: Rule, limits: Limits): Selectors {
  let selectors = SELECTORS.get(reader);
  if (selectors === undefined) {
    try {
      selectors = selectorsOf(reader, limits);
    } catch {
      selectors = [];
    }
    SELECTORS.set(reader, selectors);
  }
  return selectors;
}

export function namesWrittenBy(rule: Rule): readonly string[] {
  return rule.kind === "record" ? [rule.name] : ALERT_SERIES;
}

/** Undefined: a selector has no fixed metric name. */
export function namesReadBy(reader: Rule, limits: Limits): string[] | undefined {
  const names = cachedSelectorsOf(reader, limits).map(({ matchers }) =>
    fixedValueOf(matchers, METRIC_NAME),
  );
  return names.every((name) => name !== undefined) ? names : undefined;
}

export function readsFrom(reader: Rule, rule: Rule, limits: Limits): boolean {
  return mayRead(cachedSelectorsOf(reader, limits), rule);
}

export function fixedValueOf(matchers: readonly Matcher[], label: string): string | undefined {
  return matchers.find(({ name, type }) => name === label && type === "=")?.value;
}

export function readsRangeOf(reader: Rule, rules: readonly Rule[], limits: Limits): boolean {
  const ranges = cachedSelectorsOf(reader, limits).filter(({ isRange }) => isRange);
  return rules.some((rule) => mayRead(ranges, rule));
}

/** None for an alerting rule, which normally has no series. */
export function negatedReads(reader: Rule, rule: Rule, limits: Limits): NegatedRead[] {
  return cachedSelectorsOf(reader, limits).flatMap((one) => {
    if (one.negatedMs === undefined || !maySelect([one], rule)) return [];
    // Federation replaces that label.
    const own = rule.labels.filter(({ name }) => name !== TENANT_LABEL);
    const labels = [{ name: METRIC_NAME, value: rule.name }, ...own];
    const selector = `{${labels.map(({ name, value }) => matcherText(name, value)).join()}}`;
    return { selector, rangeMs: one.negatedMs };
  });
}

/** Of the selectors that may read this rule. */
export function windowsOf(reader: Rule, rule: Rule, limits: Limits): Window[] {
  return cachedSelectorsOf(reader, limits).flatMap((one) =>
    one.window && mayRead([one], rule) ? one.window : [],
  );
}

export function mayRead(selectors: Selectors, rule: Rule): boolean {
  if (rule.kind === "record") return maySelect(selectors, rule);
  const constant = rule.labels.filter(
    ({ name, value }) => name !== "alertstate" && !value.includes("{{"),
  );
  const labels = [{ name: "alertname", value: rule.name }].concat(constant);
  return ALERT_SERIES.some((name) =>
    maySelect(selectors, { ...rule, kind: "record", name, labels }),
  );
}
