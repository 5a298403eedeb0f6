/** Whose series a rule may read. */
import { compileMatcher } from "../../model/compiled-matcher.ts";
import { type Label, type Labels, labelValue, METRIC_NAME } from "../../model/labels.ts";
import type { Limits } from "../../model/limits.ts";
import type { Matcher } from "../../model/matchers.ts";
import { inputsOf } from "../../promql/syntax/ast.ts";
import { selectorText } from "../../promql/syntax/printer.ts";
import { parsedQuery } from "../../query/planning.ts";
import type { Rule } from "../rules/types.ts";

export type Selectors = readonly (readonly Matcher[])[];

/** One equality matcher as PromQL. */
export function matcherText(name: string, value: string): string {
  return selectorText({ metric: "", matchers: [{ type: "=", name, value }] }).slice(1, -1);
}

/** Throws an OpError if the expression does not parse. */
export function selectorsOf({ expr }: Rule, limits: Limits): Selectors {
  const selectors: (readonly Matcher[])[] = [];
  const nodes = [parsedQuery(expr, limits)];
  for (const node of nodes) {
    const selector = node.kind === "matrix-selector" ? node.selector : node;
    if (selector.kind === "vector-selector") selectors.push(selector.matchers);
    if (node.kind === "call" && node.name === "info" && node.args.length === 1)
      selectors.push([{ type: "=", name: METRIC_NAME, value: "target_info" }]);
    for (const input of inputsOf(node)) nodes.push(input);
  }
  return selectors;
}

const SELECTORS = new WeakMap<Rule, Selectors>();

/** An expression that does not parse reads nothing: its evaluation reports the error. */
export function parsedSelectors(rule: Rule, limits: Limits): Selectors {
  try {
    const selectors = SELECTORS.get(rule) ?? selectorsOf(rule, limits);
    SELECTORS.set(rule, selectors);
    return selectors;
  } catch {
    return [];
  }
}

/** Reports whether the expression asks for missing series. Throws an OpError if it does not parse. */
export function testsAbsence({ expr }: Rule, limits: Limits): boolean {
  const nodes = [parsedQuery(expr, limits)];
  for (const node of nodes) {
    if (node.kind === "call" && node.name.startsWith("absent")) return true;
    if (node.kind === "binary" && node.op === "unless") return true;
    for (const input of inputsOf(node)) nodes.push(input);
  }
  return false;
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
  return rule.kind === "record" && selectors.some((matchers) => matchers.every(mayMatch));
}

const ALERT_SERIES = ["ALERTS", "ALERTS_FOR_STATE"];

export function namesWrittenBy(rule: Rule): readonly string[] {
  return rule.kind === "record" ? [rule.name] : ALERT_SERIES;
}

export function fixedValueOf(matchers: readonly Matcher[], label: string): string | undefined {
  return matchers.find(({ name, type }) => name === label && type === "=")?.value;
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

/** Whether a series may be one of this rule's. */
export function mayWrite(rule: Rule, labels: Labels): boolean {
  const isAlert = rule.kind === "alert";
  const isOpen = ({ name, value }: Label): boolean =>
    isAlert && (value.includes("{{") || name === "alertname" || name === "alertstate");
  return (
    hasNameOf(rule, labels) &&
    rule.labels.every((label) => labelValue(labels, label.name) === label.value || isOpen(label))
  );
}

export function hasNameOf(rule: Rule, labels: Labels): boolean {
  if (!namesWrittenBy(rule).includes(labelValue(labels, METRIC_NAME))) return false;
  return rule.kind === "record" || labelValue(labels, "alertname") === rule.name;
}
