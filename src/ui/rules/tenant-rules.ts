/** One tenant's alerts, rules and groups: the start of each list, or with `?show=` all of one. */
import { compareText } from "../../base/text-order.ts";
import type { GroupStatus, RuleGroups, RuleStatus } from "../../query/rules-service.ts";
import { formatCount } from "../format.ts";
import { type Html, html } from "../html.ts";
import { type Column, sortedTable } from "../sorted-table.ts";
import { pagedTable } from "./paged-table.ts";
import {
  type AlertRow,
  alertColumns,
  busyShare,
  failingRules,
  type GroupRow,
  groupColumns,
  type RuleRow,
  type RulesView,
  ruleColumns,
  SLOW_SHARE,
} from "./rule-columns.ts";

const PREVIEW_ROWS = 10;
const WARNINGS_MAX = 20;

interface List {
  /** The value of `show`. */
  readonly name: string;
  readonly title: string;
  /** Of its count, unless that is 0. Absent: the list is not one of problems. */
  readonly tone: "bad" | "warn" | undefined;
  readonly count: number;
  section(isWhole: boolean): Html;
}

export function tenantRules({ groups, warnings }: RuleGroups, view: RulesView): Html {
  const { parameters } = view;
  const lists = listsOf(groups, view);
  const isOneGroup = parameters.has("group");
  const chosen = lists.find(({ name }) => name === parameters.get("show"));
  const usual = isOneGroup
    ? lists.filter(({ name }) => ["firing", "pending", "groups", "rules"].includes(name))
    : lists.filter(({ name }) => name !== "rules" || searchOf(view) !== "");
  const sections =
    chosen === undefined
      ? usual.filter(({ count }) => count > 0).map((list) => list.section(list === usual.at(-1)))
      : [chosen.section(true)];
  const isFiltered = isOneGroup || parameters.has("namespace") || searchOf(view) !== "";
  const none = isFiltered ? "No rule matches." : "This tenant has no rules.";
  const tab = (name: string, text: Html): Html =>
    html`<a class="button" href="${linkTo(view, name)}"${name === (chosen?.name ?? "") ? html` aria-current="page"` : undefined}>${text}</a>`;
  // A new owner counts from 0, so a tab with 0 would wrongly promise that there are no gaps.
  const offered = lists.filter(({ name, count }) => name !== "missed" || count > 0);
  const tabs = offered.map(({ name, title, tone, count }) =>
    tab(name, html`${title} <b class="${count > 0 ? tone : undefined}">${formatCount(count)}</b>`),
  );
  return html`${notice(warnings)}${searchForm(view, isFiltered)}
<nav class="lists" aria-label="Lists" data-key="lists">${tab("", html`Overview`)}${tabs}</nav>
${sections.length === 0 ? html`<section data-key="none">${none}</section>` : sections}`;
}

function searchOf({ parameters }: RulesView): string {
  return (parameters.get("search") ?? "").trim();
}

function linkTo({ parameters }: RulesView, show: string): string {
  const query = new URLSearchParams(parameters);
  for (const name of ["show", "page", "sort"]) query.delete(name);
  if (show !== "") query.set("show", show);
  return `?${query.toString()}`;
}

function notice(warnings: readonly string[]): Html | undefined {
  if (warnings.length === 0) return undefined;
  const more = warnings.length - WARNINGS_MAX;
  const texts = [...warnings.slice(0, WARNINGS_MAX), ...(more > 0 ? [`and ${more} more`] : [])];
  return html`<section class="notice rule" data-key="notice"><ul>${texts.map((text) => html`<li>${text}</li>`)}</ul></section>`;
}

function searchForm(view: RulesView, isFiltered: boolean): Html {
  const { tenant, parameters } = view;
  const kept = [...parameters]
    .filter(([name]) => ["tenant", "namespace", "group", "show"].includes(name))
    .map(([name, value]) => html`<input type="hidden" name="${name}" value="${value}">`);
  const all = html` <a href="?${new URLSearchParams({ tenant }).toString()}">All groups</a>`;
  return html`<form class="find" data-key="find">${kept}<label>Name or query <input type="search" name="search" value="${searchOf(view)}"></label> <button>Search</button>${isFiltered ? all : undefined}</form>`;
}

function listsOf(all: readonly GroupStatus[], view: RulesView): List[] {
  const { groups, rules, alerts } = rowsOf(all, searchOf(view).toLowerCase());
  const list = <Row extends GroupRow>(
    [name, title, tone]: readonly [name: string, title: string, tone?: List["tone"]],
    rows: readonly Row[],
    columns: readonly Column<Row>[],
  ): List => ({
    name,
    title,
    tone,
    count: rows.length,
    section(isWhole) {
      const options = { columns, rowKey: ({ key }: Row) => key, parameters: view.parameters };
      const more = html`<p><a href="${linkTo(view, name)}">All ${formatCount(rows.length)}</a></p>`;
      const table = isWhole
        ? pagedTable(rows, options)
        : html`${sortedTable(rows, { ...options, rowsMax: PREVIEW_ROWS })}${rows.length > PREVIEW_ROWS ? more : undefined}`;
      return html`<section class="rules" data-key="${name}"><h2>${title}</h2>${rows.length === 0 ? html`<p>None.</p>` : table}</section>`;
    },
  });
  const inState = (state: string): AlertRow[] =>
    alerts.filter(({ alert }) => alert.state === state);
  const where = (test: (rule: RuleStatus) => boolean): RuleRow[] =>
    rules.filter(({ rule }) => test(rule));
  const failing = where(({ health }) => health === "err");
  const warned = where(({ warnings = [] }) => warnings.length > 0);
  const unmatched = where(({ matchesNoSeries }) => matchesNoSeries === true);
  const slow = groups
    .filter(({ group }) => busyShare(group) >= SLOW_SHARE)
    .sort((a, b) => busyShare(b.group) - busyShare(a.group));
  const missed = groups.filter(({ group }) => group.missedEvaluations !== undefined);
  const failingFirst = groups.toSorted((a, b) => failingRules(b.group) - failingRules(a.group));
  return [
    list(["firing", "Firing alerts", "bad"], inState("firing"), alertColumns(view)),
    list(["pending", "Pending alerts", "warn"], inState("pending"), alertColumns(view)),
    list(["failing", "Failing rules", "bad"], failing, ruleColumns(view)),
    list(["warnings", "Rules with warnings", "warn"], warned, ruleColumns(view)),
    list(["unmatched", "Rules matching no series", "warn"], unmatched, ruleColumns(view)),
    list(["slow", "Slow groups", "warn"], slow, groupColumns(view)),
    list(["missed", "Groups with missed evaluations", "warn"], missed, groupColumns(view)),
    list(["groups", "Groups"], failingFirst, groupColumns(view)),
    list(["rules", "Rules"], rules, ruleColumns(view)),
  ];
}

interface Rows {
  readonly groups: GroupRow[];
  readonly rules: RuleRow[];
  readonly alerts: AlertRow[];
}

/** By namespace and group, and within a group in the order of evaluation. */
function rowsOf(all: readonly GroupStatus[], search: string): Rows {
  const has = (text: string): boolean => text.toLowerCase().includes(search);
  const rows: Rows = { groups: [], rules: [], alerts: [] };
  const sorted = all.toSorted((a, b) => compareText(a.file, b.file) || compareText(a.name, b.name));
  for (const group of sorted) {
    const key = JSON.stringify([group.file, group.name]);
    const isNamed = has(group.file) || has(group.name);
    const before = rows.rules.length;
    for (const [at, rule] of group.rules.entries()) {
      if (!isNamed && !has(rule.name) && !has(rule.query)) continue;
      rows.rules.push({ key: `${key}${at}`, group, rule });
      for (const [nth, alert] of (rule.alerts ?? []).entries()) {
        rows.alerts.push({ key: `${key}${at}.${nth}`, group, rule, alert });
      }
    }
    if (isNamed || rows.rules.length > before) rows.groups.push({ key, group });
  }
  return rows;
}
