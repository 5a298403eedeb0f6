/** The columns of alerts, rules and groups. */
import type { AlertStatus, GroupStatus, RuleStatus } from "../../query/rules-service.ts";
import {
  formatAgo,
  formatCount,
  formatDuration,
  formatElapsed,
  formatNumberOf,
  formatShare,
} from "../format.ts";
import { type Html, html } from "../html.ts";
import type { PageFrame } from "../layout.ts";
import type { Column } from "../sorted-table.ts";

export interface RulesView {
  readonly frame: PageFrame;
  readonly tenant: string;
  readonly parameters: URLSearchParams;
  readonly nowMs: number;
}

export interface GroupRow {
  readonly key: string;
  readonly group: GroupStatus;
}

export interface RuleRow extends GroupRow {
  readonly rule: RuleStatus;
}

export interface AlertRow extends RuleRow {
  readonly alert: AlertStatus;
}

/** Of its interval, from which a group counts as slow. */
export const SLOW_SHARE = 0.8;
/** The JSON has the whole texts. */
const TEXT_LENGTH_MAX = 1000;
const NOTES_MAX = 5;

export function busyShare({ evaluationTime, interval }: GroupStatus): number {
  return evaluationTime / interval;
}

export function failingRules({ rules }: GroupStatus): number {
  return rules.filter(({ health }) => health === "err").length;
}

function clipped(text: string): string {
  return text.length > TEXT_LENGTH_MAX ? `${text.slice(0, TEXT_LENGTH_MAX)}…` : text;
}

function notes(texts: readonly string[], tone: string): Html[] {
  const more = texts.length > NOTES_MAX ? [`and ${texts.length - NOTES_MAX} more`] : [];
  return [...texts.slice(0, NOTES_MAX), ...more].map(
    (text) => html`<div class="note ${tone}">${clipped(text)}</div>`,
  );
}

/** A process that serves no queries has no Explore. */
function exploreLink({ frame, tenant }: RulesView, { group, rule }: RuleRow, text: Html): Html {
  if (frame.hasQueries !== true) return text;
  const query = new URLSearchParams({
    query: rule.query,
    tenant: group.sourceTenants.join("|") || tenant,
  });
  return html`<a href="${frame.pathPrefix}/?${query.toString()}" title="Open the query in Explore">${text}</a>`;
}

function groupColumn(
  { tenant }: RulesView,
  noteOf?: (group: GroupStatus) => Html | undefined,
): Column<GroupRow> {
  return {
    key: "group",
    title: "Group",
    sortBy: ({ key }) => key,
    cell: ({ group }) => {
      const { file, name } = group;
      const query = new URLSearchParams({ tenant, namespace: file, group: name });
      return html`<div class="name"><a href="?${query.toString()}">${clipped(file)} / ${clipped(name)}</a>${noteOf?.(group)}</div>`;
    },
  };
}

function healthCell(health: RuleStatus["health"], failing = "failing"): Html {
  if (health === "err") return html`<b class="bad">${failing}</b>`;
  return health === "ok"
    ? html`<span class="good">ok</span>`
    : html`<span class="soft">unknown</span>`;
}

function stateCell(state: "firing" | "pending"): Html {
  return html`<b class="${state === "firing" ? "bad" : "warn"}">${state}</b>`;
}

function alertCounts(rules: readonly RuleStatus[]): Html {
  const alerts = rules.flatMap((rule) => rule.alerts ?? []);
  const counts = (["firing", "pending"] as const).flatMap((state) => {
    const count = alerts.filter((alert) => alert.state === state).length;
    return count === 0 ? [] : [html`<div>${formatCount(count)} ${stateCell(state)}</div>`];
  });
  return html`${counts}`;
}

export function alertColumns(view: RulesView): Column<AlertRow>[] {
  const activeMs = ({ alert }: AlertRow): number => view.nowMs - Date.parse(alert.activeAt);
  return [
    { key: "state", title: "State", cell: ({ alert }) => stateCell(alert.state) },
    {
      key: "name",
      title: "Alert",
      sortBy: ({ rule }) => rule.name,
      cell: (row) => {
        const labels = Object.entries(row.alert.labels)
          .filter(([name]) => name !== "alertname")
          .map(([name, value]) => `${name}=${JSON.stringify(value)}`);
        const annotations = Object.entries(row.alert.annotations).map((pair) => pair.join(": "));
        return html`<div class="rule">${exploreLink(view, row, html`<b>${clipped(row.rule.name)}</b>`)}
<code>${clipped(labels.join(", "))}</code>${notes(annotations, "soft")}</div>`;
      },
    },
    { ...groupColumn(view), isDetail: true },
    {
      key: "value",
      title: "Value",
      isNumber: true,
      isDetail: true,
      cell: ({ alert: { value } }) =>
        Number.isFinite(Number(value)) ? String(Number(Number(value).toPrecision(6))) : value,
    },
    {
      key: "active",
      title: "Active for",
      isNumber: true,
      sortBy: activeMs,
      cell: (row) =>
        html`<span title="since ${row.alert.activeAt}">${formatDuration(Math.max(0, activeMs(row)))}</span>`,
    },
  ];
}

export function ruleColumns(view: RulesView): Column<RuleRow>[] {
  return [
    { key: "health", title: "Health", cell: ({ rule }) => healthCell(rule.health) },
    {
      key: "name",
      title: "Rule",
      sortBy: ({ rule }) => rule.name,
      cell: (row) => {
        const { name, type, query, duration = 0, lastError, warnings = [] } = row.rule;
        const wait = duration > 0 ? `, for ${formatDuration(duration * 1000)}` : "";
        const unmatched = row.rule.matchesNoSeries ? ["Its selectors match no series."] : [];
        return html`<div class="rule"><b>${clipped(name)}</b> <span class="soft">${type}${wait}</span>
${exploreLink(view, row, html`<code class="query">${clipped(query)}</code>`)}
${notes(lastError === "" ? [] : [lastError], "bad")}${notes([...unmatched, ...warnings], "warn")}${notes(correctingText(row.rule), "soft")}</div>`;
      },
    },
    { ...groupColumn(view), isDetail: true },
    { key: "alerts", title: "Alerts", isDetail: true, cell: ({ rule }) => alertCounts([rule]) },
    {
      key: "duration",
      title: "Duration",
      isNumber: true,
      isDetail: true,
      sortBy: ({ rule }) => rule.evaluationTime,
      cell: ({ rule }) =>
        rule.health === "unknown" ? "–" : formatElapsed(rule.evaluationTime * 1000),
    },
  ];
}

function correctingText({ correcting }: RuleStatus): string[] {
  if (correcting === undefined) return [];
  const { steps, from, to } = correcting;
  return [`Correcting ${formatNumberOf(steps, "step", "steps")} from ${from} to ${to}.`];
}

export function groupColumns(view: RulesView): Column<GroupRow>[] {
  // A group that was never evaluated has Go's zero time.
  const lastMs = ({ group }: GroupRow): number => Date.parse(group.lastEvaluation);
  return [
    {
      key: "health",
      title: "Health",
      cell: (row) => {
        const failing = failingRules(row.group);
        const health = failing > 0 ? "err" : lastMs(row) > 0 ? "ok" : "unknown";
        return healthCell(health, `${formatCount(failing)} failing`);
      },
    },
    groupColumn(view, groupNotes),
    {
      key: "alerts",
      title: "Alerts",
      isDetail: true,
      cell: ({ group }) => alertCounts(group.rules),
    },
    {
      key: "rules",
      title: "Rules",
      isNumber: true,
      isDetail: true,
      sortBy: ({ group }) => group.rules.length,
      cell: ({ group }) => formatCount(group.rules.length),
    },
    {
      key: "duration",
      title: "Duration",
      isNumber: true,
      sortBy: ({ group }) => busyShare(group),
      cell: (row) =>
        lastMs(row) > 0 ? durationCell(row.group) : `– of ${intervalText(row.group)}`,
    },
    {
      key: "last",
      title: "Evaluated",
      isNumber: true,
      isDetail: true,
      sortBy: (row) => -lastMs(row),
      cell: (row) => (lastMs(row) > 0 ? formatAgo(view.nowMs - lastMs(row)) : "–"),
    },
  ];
}

function groupNotes({ missedEvaluations: missed = 0, rules }: GroupStatus): Html {
  const correcting = rules.filter((rule) => rule.correcting !== undefined).length;
  const missedText = `${formatNumberOf(missed, "evaluation", "evaluations")} missed on its current ruler`;
  const correctingNote = `Correcting past results of ${formatNumberOf(correcting, "rule", "rules")}`;
  return html`${notes(missed > 0 ? [missedText] : [], "warn")}${notes(correcting > 0 ? [correctingNote] : [], "soft")}`;
}

function intervalText({ interval }: GroupStatus): string {
  return formatElapsed(interval * 1000);
}

function durationCell(group: GroupStatus): Html {
  const share = busyShare(group);
  const tone = share >= 1 ? "bad" : share >= SLOW_SHARE ? "warn" : "soft";
  const width = Math.min(100, Math.round(share * 100));
  return html`${formatElapsed(group.evaluationTime * 1000)} <span class="${tone}">of ${intervalText(group)}</span> <svg class="bar ${tone}" viewBox="0 0 100 1" preserveAspectRatio="none" role="img" aria-label="${formatShare(share)}"><rect width="${width}" height="1"/></svg>`;
}
