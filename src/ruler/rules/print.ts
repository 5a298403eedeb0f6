/**
 * Rule groups as the YAML of Mimir's configuration API: its keys in its order, without defaults.
 * Every text reads back unchanged, also by YAML 1.1 parsers such as Go's.
 */
import { compareText } from "../../base/text-order.ts";
import type { Labels } from "../../model/labels.ts";
import { durationText } from "../../promql/syntax/printer.ts";
import type { Rule, RuleGroup, RuleNamespace } from "./types.ts";

export function printRuleGroup(group: RuleGroup): string {
  return joined(groupLines(group));
}

/** Namespace to list of groups, sorted by namespace; `{}` if there are none. */
export function printNamespaces(namespaces: readonly RuleNamespace[]): string {
  return namespaces.length === 0 ? "{}\n" : joined(namespaceLines(namespaces));
}

/** One tenant's entry in the mapping of `/ruler/rule_groups`. Entries can be concatenated. */
export function printTenantNamespaces(
  tenant: string,
  namespaces: readonly RuleNamespace[],
): string {
  return joined(nested(tenant, namespaceLines(namespaces), "{}"));
}

function joined(lines: readonly string[]): string {
  return `${lines.join("\n")}\n`;
}

function namespaceLines(namespaces: readonly RuleNamespace[]): string[] {
  return namespaces
    .toSorted((a, b) => compareText(a.name, b.name))
    .flatMap(({ name, groups }) => nested(name, groups.map(groupLines).flatMap(item), "[]"));
}

function groupLines(group: RuleGroup): string[] {
  const tenants = group.sourceTenants.map((tenant) => `- ${inline(tenant)}`);
  return [
    entry("name", group.name),
    duration("interval", group.intervalMs || undefined),
    duration("evaluation_delay", group.evaluationDelayMs),
    duration("query_offset", group.queryOffsetMs),
    group.limit === 0 ? [] : [`limit: ${group.limit}`],
    nested("rules", group.rules.map(ruleLines).flatMap(item), "[]"),
    labelLines("labels", group.labels),
    tenants.length === 0 ? [] : nested("source_tenants", tenants, "[]"),
    group.alignEvaluationTimeOnInterval ? ["align_evaluation_time_on_interval: true"] : [],
  ].flat();
}

function ruleLines(rule: Rule): string[] {
  return [
    entry(rule.kind, rule.name),
    entry("expr", rule.expr),
    duration("for", rule.forMs || undefined),
    duration("keep_firing_for", rule.keepFiringForMs || undefined),
    labelLines("labels", rule.labels),
    labelLines("annotations", rule.annotations),
  ].flat();
}

function duration(key: string, ms: number | undefined): string[] {
  return ms === undefined ? [] : [`${key}: ${durationText(ms)}`];
}

function labelLines(key: string, labels: Labels): string[] {
  const lines = labels.flatMap(({ name, value }) => entry(name, value));
  return lines.length === 0 ? [] : nested(key, lines, "{}");
}

function item(lines: readonly string[]): string[] {
  return lines.map((line, index) => (index === 0 ? `- ${line}` : indented(line, "  ")));
}

function indented(line: string, indent = "    "): string {
  return line === "" ? "" : indent + line;
}

function nested(key: string, lines: readonly string[], empty: string): string[] {
  if (lines.length === 0) return keyed(key, ` ${empty}`, []);
  return keyed(key, "", lines);
}

/** YAML allows an implicit key 1024 characters. */
const IMPLICIT_KEY_MAX = 1000;

function keyed(key: string, sameLine: string, below: readonly string[]): string[] {
  const text = inline(key);
  const head =
    text.length > IMPLICIT_KEY_MAX ? [`? ${text}`, `:${sameLine}`] : [`${text}:${sameLine}`];
  return head.concat(below.map((line) => indented(line)));
}

/** Control characters, and those that YAML 1.1 takes for line ends or forbids. */
const NEEDS_ESCAPE = /[\p{Cc}\u2028\u2029\ufeff\ufffe\uffff]/gu;

function entry(key: string, text: string): string[] {
  const body = text.endsWith("\n") ? text.slice(0, -1) : text;
  const lines = body.split("\n");
  const fitsBlock =
    text.includes("\n") &&
    /^\S/.test(body) &&
    !body.endsWith("\n") &&
    lines.every((line) => line.search(NEEDS_ESCAPE) < 0 && !line.endsWith(" "));
  if (!fitsBlock) return keyed(key, ` ${inline(text)}`, []);
  return keyed(key, body === text ? " |-" : " |", lines);
}

function inline(text: string): string {
  if (text.search(NEEDS_ESCAPE) >= 0) return doubleQuoted(text);
  const looksTyped =
    /^(?:|~|null|true|false|yes|no|on|off|y|n|<<|=|[-+]?\.(?:inf|nan))$/i.test(text) ||
    /^[-+.]*\d[\da-fox_.:+\-tz ]*$/i.test(text);
  if (looksTyped) return doubleQuoted(text);
  const isPlain = !/^[-?:,[\]{}#&*!|>'"%@`. ]|: | #|[: ]$|(?! )[\p{Zs}\u200b\u2060]/u.test(text);
  return isPlain ? text : `'${text.replaceAll("'", "''")}'`;
}

function doubleQuoted(text: string): string {
  return JSON.stringify(text).replaceAll(
    NEEDS_ESCAPE,
    (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}
