/** What a compactor does now, what it has done, and what went wrong. */
import { rangeText } from "../blocks/block-texts.ts";
import type { TenantSummary } from "../blocks/blocks-source.ts";
import { plannedJobsPath } from "../blocks/paths.ts";
import { bucketTenantsTable } from "../blocks/tenants-table.ts";
import {
  formatAgo,
  formatCount,
  formatDuration,
  formatNumberOf,
  formatTime,
  rfc3339,
} from "../format.ts";
import { type Html, html } from "../html.ts";
import { nameClass } from "../sorted-table.ts";
import { type Verdict, verdictCard } from "../verdict.ts";
import type { CompactorView, FinishedJobView } from "./compactor-source.ts";
import { deletionsJson, deletionsSections, pausedVerdict } from "./deletions.ts";
import { failureAdvice, JOB_TEXT } from "./job-texts.ts";

const FINISHED_SHOWN = 20;
const WAITING_SHOWN = 50;

export interface CompactorPageData {
  readonly tenants: readonly TenantSummary[];
  readonly status: CompactorView;
  readonly nowMs: number;
  readonly pathPrefix: string;
}

/** Mimir's keys, and those of this compactor. */
export function compactorJson({ tenants, status, nowMs }: CompactorPageData): object {
  const { round, running, waiting, finished, lastSuccessMs } = status;
  return {
    now: rfc3339(nowMs),
    tenants: tenants.map(({ tenant }) => tenant),
    round_began: rfc3339(round.beganAtMs ?? 0),
    round_ended: rfc3339(round.endedAtMs ?? 0),
    last_success: rfc3339(lastSuccessMs ?? 0),
    deletions: deletionsJson(status.deletions),
    running: running.map(({ tenant, job, beganAtMs }) => ({
      tenant,
      key: job.key,
      began: rfc3339(beganAtMs),
    })),
    waiting: waiting.map(({ tenant, key, failures, nextTryMs, message }) => ({
      tenant,
      key,
      failures,
      next_try: rfc3339(nextTryMs),
      error: message,
    })),
    finished: finished.map(({ tenant, job, beganAtMs, endedAtMs, outcome, message }) => ({
      tenant,
      key: job.key,
      began: rfc3339(beganAtMs),
      ended: rfc3339(endedAtMs),
      outcome,
      message,
    })),
  };
}

export function compactorPage(data: CompactorPageData, parameters: URLSearchParams): Html {
  const { tenants, status, nowMs, pathPrefix } = data;
  const hrefOf = (tenant: string): string => `${pathPrefix}${plannedJobsPath(tenant)}`;
  return html`<h1>Compactor</h1>
<p class="soft" data-key="purpose">Merges small blocks into large ones, deduplicates replicas, downsamples, and deletes expired data.</p>
${verdictCard(combined(roundVerdict(status, nowMs), pausedVerdict(status.deletions)))}
${runningTable(status, nowMs, hrefOf)}
${waitingTable(status, nowMs, hrefOf)}
${deletionsSections(status.deletions, nowMs, hrefOf)}
${bucketTenantsTable(tenants, { parameters, hrefOf, columns: tenantColumns(status) })}
${finishedTable(status, nowMs, hrefOf)}`;
}

function combined(round: Verdict, paused: Verdict | undefined): Verdict {
  if (paused === undefined) return round;
  const facts = [...paused.facts, `${round.title}.`, ...round.facts];
  return { ...paused, facts, advice: [...paused.advice, ...round.advice] };
}

function roundVerdict(status: CompactorView, nowMs: number): Verdict {
  const { round, running, waiting, lastSuccessMs } = status;
  if (round.beganAtMs === undefined) {
    return {
      tone: "good",
      title: "The first compaction run starts shortly",
      facts: [],
      advice: [],
    };
  }
  const isOver = round.endedAtMs !== undefined;
  const roundText = isOver
    ? `Last run ended ${formatAgo(nowMs - round.endedAtMs)}`
    : `Compacting: ${formatNumberOf(running.length, "job runs", "jobs run")} now`;
  const success =
    lastSuccessMs === undefined
      ? "No run has succeeded since this process started."
      : `The last successful run ended ${formatAgo(nowMs - lastSuccessMs)}.`;
  if (round.failures === 0 && waiting.length === 0) {
    return {
      tone: "good",
      title: roundText,
      facts: [isOver ? "Nothing failed." : success],
      advice: [],
    };
  }
  const title =
    waiting.length === 0
      ? `Compaction failed for ${formatNumberOf(round.failures, "tenant", "tenants")} in the last run`
      : `${formatNumberOf(waiting.length, "job has failed and waits", "jobs have failed and wait")} for a retry`;
  const advice =
    waiting.length === 0
      ? ["The log of this process has the reason (component compactor, level warn)."]
      : failureAdvice(status);
  return { tone: "warn", title, facts: [`${roundText}. ${success}`], advice };
}

function tenantColumns({ running, waiting }: CompactorView) {
  const count = (jobs: readonly { readonly tenant: string }[], tenant: string): number =>
    jobs.filter((job) => job.tenant === tenant).length;
  return [
    {
      key: "running",
      title: "Jobs running",
      isNumber: true,
      sortBy: ({ tenant }: TenantSummary) => count(running, tenant),
      cell: ({ tenant }: TenantSummary) => formatCount(count(running, tenant)),
    },
    {
      key: "failed",
      title: "Failed",
      isNumber: true,
      sortBy: ({ tenant }: TenantSummary) => count(waiting, tenant),
      cell: ({ tenant }: TenantSummary) => formatCount(count(waiting, tenant)),
    },
  ];
}

type HrefOf = (tenant: string) => string;

function tenantCell(tenant: string, hrefOf: HrefOf): Html {
  return html`<td class="${nameClass(tenant)}"><a href="${hrefOf(tenant)}">${tenant}</a></td>`;
}

function runningTable({ running }: CompactorView, nowMs: number, hrefOf: HrefOf): Html | undefined {
  if (running.length === 0) return undefined;
  return html`<section data-key="running"><h2>Running now</h2><div class="scroll"><table>
<thead><tr><th>Tenant</th><th>Job</th><th>Time (UTC)</th><th class="number">Blocks</th><th class="number">Duration</th></tr></thead>
<tbody>${running.map(
    ({ tenant, job, beganAtMs }) =>
      html`<tr data-key="${tenant} ${job.key}">${tenantCell(tenant, hrefOf)}<td>${JOB_TEXT[job.kind]}</td><td>${rangeText(job)}</td><td class="number">${formatCount(job.blocks.length)}</td><td class="number">${formatDuration(nowMs - beganAtMs)}</td></tr>
`,
  )}</tbody></table></div></section>`;
}

function waitingTable({ waiting }: CompactorView, nowMs: number, hrefOf: HrefOf): Html | undefined {
  if (waiting.length === 0) return undefined;
  const shown = waiting.toSorted((left, right) => right.failures - left.failures);
  const more = waiting.length - WAITING_SHOWN;
  return html`<section data-key="waiting"><h2>Failed, waiting for a retry</h2><div class="scroll"><table>
<thead><tr><th>Tenant</th><th>Error</th><th class="number">Failures</th><th class="number">Next retry</th></tr></thead>
<tbody>${shown.slice(0, WAITING_SHOWN).map(
    ({ tenant, key, failures, nextTryMs, message }) =>
      html`<tr data-key="${tenant} ${key}">${tenantCell(tenant, hrefOf)}<td class="long">${message}</td><td class="number">${formatCount(failures)}</td><td class="number">${untilText(nextTryMs, nowMs)}</td></tr>
`,
  )}</tbody></table></div>${more > 0 ? html`<p class="soft">and ${formatCount(more)} more</p>` : undefined}</section>`;
}

export function untilText(timeMs: number, nowMs: number): string {
  return timeMs <= nowMs ? "in the next run" : `in ${formatDuration(timeMs - nowMs)}`;
}

const OUTCOME: Readonly<Record<string, readonly [tone: string, text: string]>> = {
  done: ["good", "done"],
  outdated: ["soft", "not needed any more"],
};

function finishedTable(
  { finished }: CompactorView,
  nowMs: number,
  hrefOf: HrefOf,
): Html | undefined {
  if (finished.length === 0) return undefined;
  const row = ({ tenant, job, beganAtMs, endedAtMs, outcome, message }: FinishedJobView): Html => {
    const [tone, text] = OUTCOME[outcome] ?? ["bad", "failed"];
    return html`<tr data-key="${tenant} ${job.key} ${endedAtMs}"><td title="${formatTime(endedAtMs)}">${formatAgo(nowMs - endedAtMs)}</td>${tenantCell(tenant, hrefOf)}<td>${JOB_TEXT[job.kind]}</td><td class="detail">${rangeText(job)}</td><td class="number detail">${formatCount(job.blocks.length)}</td><td class="number detail">${formatDuration(endedAtMs - beganAtMs)}</td><td class="long"><span class="${tone}">${text}</span> <span class="soft">${message}</span></td></tr>
`;
  };
  return html`<section data-key="finished"><h2>Recent jobs</h2><div class="scroll"><table>
<thead><tr><th>Ended</th><th>Tenant</th><th>Job</th><th class="detail">Time (UTC)</th><th class="number detail">Blocks read</th><th class="number detail">Took</th><th>Outcome</th></tr></thead>
<tbody>${finished.slice(0, FINISHED_SHOWN).map(row)}</tbody></table></div></section>`;
}
