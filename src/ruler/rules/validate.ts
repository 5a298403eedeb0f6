/** What makes a rule group valid, wherever it was read from. */
import { OpError } from "../../base/errors.ts";
import { type Labels, METRIC_NAME } from "../../model/labels.ts";
import type { Limits } from "../../model/limits.ts";
import { type ParseOptions, parseExpr } from "../../promql/syntax/parser.ts";
import { templateProblem } from "../template/template.ts";
import { quoted, subjectText } from "./subject.ts";
import type { Rule, RuleGroup } from "./types.ts";

export interface ValidationOptions {
  /** Default: "utf8". */
  readonly nameValidationScheme?: Limits["nameValidationScheme"];
  /** Default: no experimental functions. */
  readonly parseOptions?: ParseOptions;
}

export interface GroupFault {
  /** Index of the rule; absent for a fault of the group itself. */
  readonly rule?: number;
  /** YAML keys from the group or rule to the faulty value. */
  readonly path: readonly string[];
  readonly cause: string;
}

/** Each problem as `group "g", rule 2 ("name"): cause`. For groups that were not read from YAML. */
export function groupProblems(group: RuleGroup, options: ValidationOptions = {}): string[] {
  return groupFaults(group, options).map(
    ({ rule, cause }) =>
      `${subjectText(group.name, rule, rule === undefined ? "" : group.rules[rule]?.name)}: ${cause}`,
  );
}

export function groupFaults(group: RuleGroup, options: ValidationOptions): GroupFault[] {
  const faults = nameFaults("labels", group.labels, options);
  if (group.name === "")
    faults.push({ path: ["name"], cause: "the group's name must not be empty" });
  const { queryOffsetMs, evaluationDelayMs } = group;
  if (queryOffsetMs && evaluationDelayMs && queryOffsetMs !== evaluationDelayMs) {
    const cause =
      "query_offset and evaluation_delay differ; remove the deprecated evaluation_delay";
    faults.push({ path: ["evaluation_delay"], cause });
  }
  if (group.sourceTenants.includes("")) {
    faults.push({ path: ["source_tenants"], cause: "source_tenants has an empty tenant ID" });
  }
  for (const [index, rule] of group.rules.entries()) {
    for (const fault of ruleFaults(rule, options)) faults.push({ ...fault, rule: index });
  }
  return faults;
}

function ruleFaults(rule: Rule, options: ValidationOptions): GroupFault[] {
  const faults = [
    ...nameFaults("labels", rule.labels, options),
    ...nameFaults("annotations", rule.annotations, options),
  ];
  const add = (key: string, cause: string): void => void faults.push({ path: [key], cause });
  if (rule.name === "") add(rule.kind, "one of 'record' or 'alert' must be set");
  const exprCause = exprProblem(rule.expr, options);
  if (exprCause !== undefined) add("expr", exprCause);
  if (rule.kind === "alert") return faults.concat(templateFaults(rule));
  for (const [key, isSet] of [
    ["annotations", rule.annotations.length > 0],
    ["for", rule.forMs !== 0],
    ["keep_firing_for", rule.keepFiringForMs !== 0],
  ] as const) {
    if (isSet) add(key, `invalid field '${key}' in recording rule`);
  }
  if (/[{}]/.test(rule.name)) {
    add("record", "the name of a recording rule has braces; does it belong in expr?");
  } else if (isLegacy(options) && !/^(?:[a-zA-Z_:][\w:]*)?$/.test(rule.name)) {
    add("record", "invalid recording rule name (name_validation_scheme is legacy)");
  }
  return faults;
}

function templateFaults(rule: Rule): GroupFault[] {
  return (["labels", "annotations"] as const).flatMap((key) =>
    rule[key].flatMap(({ name, value }) => {
      const problem = templateProblem(rule.name, value);
      if (problem === undefined) return [];
      return [{ path: [key, name], cause: `${key.slice(0, -1)} ${quoted(name)}: ${problem}` }];
    }),
  );
}

function exprProblem(expr: string, options: ValidationOptions): string | undefined {
  if (expr === "") return "field 'expr' must be set in rule";
  try {
    parseExpr(expr, options.parseOptions);
    return undefined;
  } catch (error) {
    if (!(error instanceof OpError)) throw error;
    return `could not parse expression: ${error.message}`;
  }
}

function nameFaults(
  key: "labels" | "annotations",
  labels: Labels,
  options: ValidationOptions,
): GroupFault[] {
  const isValid = (name: string): boolean =>
    (key === "annotations" || name !== METRIC_NAME) &&
    (isLegacy(options) ? /^[a-zA-Z_]\w*$/.test(name) : name !== "");
  return labels
    .filter(({ name }) => !isValid(name))
    .map(({ name }) => ({
      path: [key, name],
      cause: `invalid ${key.slice(0, -1)} name ${quoted(name)}`,
    }));
}

function isLegacy(options: ValidationOptions): boolean {
  return options.nameValidationScheme === "legacy";
}
