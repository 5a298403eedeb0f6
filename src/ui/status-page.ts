/** Is it well, how do I connect, where is everything. The first page of a process that answers no queries. */

import type { FastifyRequest } from "fastify";
import { wantsJson } from "../http/accept.ts";
import { type BlocksPagesSources, blocksLinks } from "./blocks-pages.ts";
import { browserClockNotice, clockCheck } from "./clock-check.ts";
import type { ClusterSources } from "./cluster/cluster-pages.ts";
import { CONFIGURATION_LINKS } from "./configuration-page.ts";
import { type ConnectHelpData, connectHelp } from "./connect-help.ts";
import { filesCheck } from "./files-check.ts";
import { formatBytes, formatCount, formatDuration, formatSome } from "./format.ts";
import { type HealthCheck, healthChecks, worstTone } from "./health-checks.ts";
import { type Html, html } from "./html.ts";
import { type PageFrame, sendPage } from "./layout.ts";
import { memoryJson, memorySection } from "./memory-section.ts";
import type { PageHandler } from "./page-handler.ts";
import { TENANTS_PATH } from "./paths.ts";
import { ACTIVE_PATH, STATISTICS_PATH } from "./queries/tabs.ts";
import { type RetentionView, retentionJson, retentionSection } from "./retention.ts";
import { ringKind } from "./ring/ring-kind.ts";
import { ringPaths } from "./ring/ring-source.ts";
import { ringVerdict } from "./ring/ring-verdict.ts";
import { TONE_MARK, type Tone, type Verdict } from "./verdict.ts";
import type { HealthView, Readiness, RejectionView, TenantView } from "./views.ts";

export interface StatusPageData extends ConnectHelpData {
  readonly targets?: readonly string[] | undefined;
  readonly readiness: Readiness;
  readonly health: HealthView | undefined;
  readonly rejections: readonly RejectionView[];
  readonly notices: readonly string[];
  readonly tenants: readonly TenantView[];
  readonly cluster: ClusterSources | undefined;
  readonly blocks: BlocksPagesSources | undefined;
  readonly retention?: RetentionView | undefined;
  readonly hasIngester: boolean;
}

export function statusHandler(
  frame: PageFrame,
  read: (request: FastifyRequest) => Promise<StatusPageData>,
): PageHandler {
  return async (request, reply) => {
    const data = await read(request);
    if (wantsJson(request)) return reply.send(statusJson(data));
    const body = statusPage(data);
    return sendPage(reply, frame, { title: "Status", isLive: true, scripts: ["address.js"], body });
  };
}

export function statusPage(data: StatusPageData): Html {
  const { readiness, health } = data;
  const { tone, checks, problems } = judge(data);
  const state = readiness.isReady ? READY_TEXTS[tone] : "not ready";
  return html`<h1>${nameOf(data)}, <span class="${tone}">${state}</span></h1>
${health && html`<p class="soft" data-key="node">Node <b>${health.node}</b>, up for ${formatDuration(health.uptimeMs)}. Figures are for this process; rates are over the last minute.</p>`}
${notReady(readiness)}
${problems.length === 0 ? undefined : problemsCard(tone, problems, data)}
${health && browserClockNotice(health)}
${data.notices.filter((notice) => !problems.includes(notice)).map((notice) => html`<section class="notice">${notice}</section>`)}
${checks.length === 0 ? undefined : html`<div class="grid checks" data-key="checks">${checks.map(checkTile)}</div>`}
${data.hasIngester ? headFigures(data.tenants) : undefined}
${health?.memory && memorySection(health.memory)}
${data.retention && retentionSection(data.retention)}
${ringLines(data)}
${health?.exposure && html`<section class="notice" data-key="exposure">Security: ${health.exposure}</section>`}
${connectHelp(data)}
<div class="grid">
${linkGroup("Service", data.pathPrefix, [
  ["/ready", "Readiness"],
  ["/services", "Services and their states"],
  ["/metrics", "Metrics of this process"],
  ["/api/v1/status/buildinfo", "Build information"],
])}
${linkGroup("Configuration", data.pathPrefix, CONFIGURATION_LINKS)}
${linkGroup("Tenants", data.pathPrefix, [
  [TENANTS_PATH, "Limits and rejections"],
  ...(data.cluster?.userStats === undefined
    ? []
    : [["/distributor/all_user_stats", "In the whole cluster"] as const]),
  ...(data.cluster?.haTracker === undefined
    ? []
    : [["/distributor/ha_tracker", "HA tracker: Prometheus pairs"] as const]),
])}
${
  data.hasQueries
    ? linkGroup("Queries", data.pathPrefix, [
        [ACTIVE_PATH, "In flight in this process"],
        [STATISTICS_PATH, "Query statistics"],
      ])
    : undefined
}
${data.blocks && linkGroup("Blocks", data.pathPrefix, blocksLinks(data.blocks))}
${clusterLinks(data)}
</div>`;
}

export function statusJson(data: StatusPageData): object {
  const { tone, checks, problems } = judge(data);
  return {
    node: data.health?.node,
    uptime_ms: data.health?.uptimeMs,
    ready: data.readiness.isReady,
    health: tone,
    problems: [...data.readiness.reasons, ...problems],
    notices: data.notices,
    memory: data.health?.memory && memoryJson(data.health.memory),
    retention: data.retention && retentionJson(data.retention),
    checks: checks.map(({ title, tone, figure, note }) => ({ title, health: tone, figure, note })),
  };
}

const READY_TEXTS: Readonly<Record<Tone, string>> = {
  good: "ready",
  warn: "needs attention",
  bad: "failing",
};

/** The process is as well as the worst of its checks and rings. */
function judge(data: StatusPageData): { tone: Tone; checks: HealthCheck[]; problems: string[] } {
  const { health, readiness } = data;
  const checks =
    health === undefined
      ? []
      : [
          ...healthChecks(health, data),
          clockCheck(health),
          ...(health.fileDifferences ?? []).map(filesCheck),
        ];
  const findings: Pick<HealthCheck, "tone" | "problem">[] = [
    { tone: readiness.isReady ? "good" : "bad" },
    ...checks,
    ...ringVerdicts(data).map(({ name, tone, title }) => ({
      tone,
      problem: `${ringKind(name).title}: ${title}`,
    })),
    ...(health?.reloadFailures ?? []).map((problem) => ({ tone: "warn" as const, problem })),
  ];
  return {
    tone: worstTone(findings.map(({ tone }) => tone)),
    checks,
    problems: findings.flatMap(({ tone, problem }) => (tone === "good" ? [] : (problem ?? []))),
  };
}

/** A sidecar or a compactor may run where no other component does, so an empty ring is a fault only if something needs it. */
function ringVerdicts({ cluster, takesPushes }: StatusPageData): (Verdict & { name: string })[] {
  const rings = (cluster?.rings ?? []).map((ring) => ({ name: ring.name, status: ring.status() }));
  const present = new Set(
    rings.filter(({ status }) => status.instances.length > 0).map(({ name }) => name),
  );
  return rings.map(({ name, status }) => {
    const isNeededHere = name === "ingester" && takesPushes;
    const isNeeded = isNeededHere || ringKind(name).neededBy.some((other) => present.has(other));
    return { name, ...ringVerdict(name, status, isNeeded) };
  });
}

function problemsCard(tone: Tone, problems: readonly string[], data: StatusPageData): Html {
  const sinceMs = (data.health?.nowMs ?? 0) - (data.health?.lastFiveMinutes.lengthMs ?? 0);
  const reasons = data.rejections
    .filter(({ lastMs }) => lastMs >= sinceMs)
    .map(({ tenant, reason }) => (tenant === "" ? reason : `${reason} (${tenant})`));
  const why =
    reasons.length === 0
      ? undefined
      : html`<p>Rejected for ${formatSome(reasons, 3)}. <a href="${data.pathPrefix}${TENANTS_PATH}">Examples, and what to change</a></p>`;
  return html`<section class="verdict ${tone}" role="status" data-key="problems"><span class="tone" aria-hidden="true">${TONE_MARK[tone]}</span>
<div>${problems.map((problem) => html`<p><b>${problem}</b></p>`)}${why}</div></section>`;
}

function checkTile({ title, tone, figure, note }: HealthCheck): Html {
  return html`<section><div class="soft"><span class="dot ${tone}" role="img" aria-label="${tone}">${TONE_MARK[tone]}</span> ${title}</div><div class="figure small">${figure}</div><div class="soft">${note}</div></section>`;
}

/** "Query frontend". */
function nameOf({ targets = ["all"] }: StatusPageData): string {
  const text = targets.join(" and ").replaceAll("-", " ");
  return targets.includes("all") ? "Metrics store" : text.charAt(0).toUpperCase() + text.slice(1);
}

function headFigures(tenants: readonly TenantView[]): Html {
  const sum = (of: (tenant: TenantView) => number): number =>
    tenants.reduce((total, tenant) => total + of(tenant), 0);
  return html`<div class="grid">
${figure("Tenants", formatCount(tenants.length))}
${figure("Series in memory", formatCount(sum(({ seriesCount }) => seriesCount)))}
${figure("Samples received since start", formatCount(sum(({ samplesCount }) => samplesCount)))}
${figure("Head memory", formatBytes(sum(({ memoryBytes }) => memoryBytes)))}
</div>`;
}

/** One line for each ring: is it well? */
function ringLines(data: StatusPageData): Html | undefined {
  const verdicts = ringVerdicts(data);
  if (verdicts.length === 0) return undefined;
  return html`<section data-key="rings"><h2>Rings</h2><ul class="rings">${verdicts.map(
    ({ name, tone, title }) =>
      html`<li><span class="dot ${tone}">${TONE_MARK[tone]}</span><a href="${data.pathPrefix}${ringPaths(name)[0]}">${ringKind(name).title}</a> <span class="soft">${title}</span></li>`,
  )}</ul></section>`;
}

function clusterLinks({ cluster, pathPrefix }: StatusPageData): Html | undefined {
  if (cluster === undefined) return undefined;
  return linkGroup("Cluster", pathPrefix, [
    ...cluster.rings.map(({ name }) => [ringPaths(name)[0], ringKind(name).title] as const),
    ...(cluster.memberlist === undefined
      ? []
      : [["/memberlist", "Memberlist: members and key-value store"] as const]),
  ]);
}

function notReady({ isReady, reasons }: Readiness): Html | undefined {
  if (isReady) return undefined;
  return html`<section class="notice"><h2>Not ready yet</h2><ul>${reasons.map((reason) => html`<li>${reason}</li>`)}</ul></section>`;
}

function figure(title: string, value: string): Html {
  return html`<section><div class="soft">${title}</div><div class="figure">${value}</div></section>`;
}

function linkGroup(
  title: string,
  pathPrefix: string,
  links: readonly (readonly [path: string, text: string])[],
): Html {
  const items = links.map(
    ([path, text]) => html`<li><a href="${pathPrefix}${path}">${text}</a></li>`,
  );
  return html`<section><h2>${title}</h2><ul>${items}</ul></section>`;
}
