/** A tenant's blocks, and what compactors are going to do with them. */
import { rangeText } from "../blocks/block-texts.ts";
import { type BucketBlock, sizeOf, type TenantBlocks } from "../blocks/blocks-source.ts";
import { blocksTable } from "../blocks/blocks-table.ts";
import { blockNotices, blocksView, figure } from "../blocks/blocks-view.ts";
import type { Lane } from "../blocks/time-line.ts";
import {
  formatAgo,
  formatBytes,
  formatCount,
  formatDuration,
  formatNumberOf,
  rfc3339,
} from "../format.ts";
import { type Html, html } from "../html.ts";
import {
  type SeriesDeletionsView,
  seriesDeletionsJson,
  seriesDeletionsSection,
} from "../tenants/series-deletions.ts";
import { untilText } from "./compactor-page.ts";
import type { CompactorView, PlannedJob, PlannedJobs } from "./compactor-source.ts";
import { pauseNotices, pendingJson, pendingTable } from "./deletions.ts";
import { JOB_TEXT, type JobState, jobStates } from "./job-texts.ts";

/** More rows than this help nobody in a browser; the JSON has all. */
const ROWS_MAX = 200;

export interface PlannedJobsData extends PlannedJobs {
  readonly tenant: string;
  readonly content: TenantBlocks;
  readonly requests: SeriesDeletionsView | undefined;
  readonly status: CompactorView;
  readonly nowMs: number;
}

/** Mimir's keys; `kind`, `state` and `ours` are of this compactor. */
export function plannedJobsJson(data: PlannedJobsData): object {
  const { tenant, content, jobs, status, nowMs } = data;
  const states = jobStates(tenant, jobs, status);
  const count = (kind: PlannedJob["kind"]): number =>
    jobs.filter((job) => job.kind === kind).length;
  return {
    now: rfc3339(nowMs),
    bucket_index_updated: rfc3339(content.readAtMs),
    tenant,
    jobs: jobs.map((job) => ({
      key: job.key,
      min_time: rfc3339(job.minTimeMs),
      max_time: rfc3339(job.maxTimeMs),
      blocks: job.blocks,
      kind: job.kind,
      state: states.get(job)?.kind,
      ours: job.isOurs,
    })),
    pending_deletions: pendingJson(data.pending),
    deletion_paused: data.pauseReasons,
    ...seriesDeletionsJson(tenant, data.requests),
    split_jobs_count: count("split"),
    merge_jobs_count: count("merge"),
  };
}

export function plannedJobsPage(data: PlannedJobsData, parameters: URLSearchParams): Html {
  const { tenant, content, jobs, status, nowMs } = data;
  const title = html`<h1>Planned jobs of ${tenant}</h1>
<p class="soft" data-key="purpose"><a href="../../tenants">Compactor and all tenants</a>. Planned from the bucket contents as of ${formatAgo(nowMs - content.readAtMs)}.</p>`;
  const notices = [
    ...pauseNotices(data.pauseReasons.filter(({ reason }) => reason !== "block")),
    ...blockNotices(content, nowMs),
  ];
  const requests = seriesDeletionsSection(tenant, data.requests);
  if (content.blocks.length === 0) {
    return html`${title}${notices}${requests}<section data-key="none">This tenant has no blocks in the bucket, so there is nothing to compact.</section>`;
  }
  const states = jobStates(tenant, jobs, status);
  const sizes = new Map(content.blocks.map((block) => [block.meta.ulid, sizeOf(block) ?? 0]));
  const bytesOf = ({ blocks }: PlannedJob): number =>
    blocks.reduce((sum, ulid) => sum + (sizes.get(ulid) ?? 0), 0);
  // A listing also counts meta.json and marks, which would give a block a second size on this page.
  const pending = data.pending.map((one) => ({
    ...one,
    sizeBytes: sizes.get(one.ulid) || one.sizeBytes,
  }));
  const view = blocksView(content, {
    tenant,
    parameters,
    nowMs,
    lanes: jobs.length === 0 ? [] : [jobLane(jobs, states)],
  });
  const { hrefOf, shown } = view;
  return html`${title}${notices}${requests}
${jobs.length === 0 ? nothingToDo() : figures(jobs, { blockCount: content.blocks.length, bytesOf })}
${view.timeLine}
${view.panel}
${jobs.length === 0 ? undefined : jobsTable(jobs, { states, nowMs, bytesOf, hrefOf })}
${pendingTable(tenant, pending, nowMs)}
${leftAlone(content.blocks, hrefOf)}
<section data-key="table"><h2>Blocks</h2>${blocksTable(shown, { parameters, nowMs, hrefOf })}</section>`;
}

function figures(
  jobs: readonly PlannedJob[],
  {
    blockCount,
    bytesOf,
  }: { readonly blockCount: number; readonly bytesOf: (job: PlannedJob) => number },
): Html {
  const read = new Set(jobs.flatMap(({ blocks }) => blocks)).size;
  const bytes = jobs.reduce((sum, job) => sum + bytesOf(job), 0);
  return html`<div class="grid figures" data-key="figures">
${figure("Jobs", formatCount(jobs.length), kindsText(jobs))}
${figure("Blocks to read", formatCount(read), `of ${formatCount(blockCount)}`)}
${figure("Bytes to read", formatBytes(bytes), "")}
</div>`;
}

function kindsText(jobs: readonly PlannedJob[]): string {
  const kinds = [...Map.groupBy(jobs, ({ kind }) => kind)];
  return kinds.map(([kind, { length }]) => `${length} ${kind}`).join(", ");
}

function nothingToDo(): Html {
  return html`<section class="verdict good" data-key="jobs"><span class="tone" aria-hidden="true">✓</span><div><h2>Nothing to do now</h2><p>Blocks are merged when no more are expected for their two-hour range, and again when their day is over.</p></div></section>`;
}

function jobLane(jobs: readonly PlannedJob[], states: ReadonlyMap<PlannedJob, JobState>): Lane {
  return {
    key: "jobs",
    title: "Planned jobs",
    note: formatNumberOf(jobs.length, "job", "jobs"),
    bars: jobs.map((job) => ({
      key: job.key,
      minTimeMs: job.minTimeMs,
      maxTimeMs: job.maxTimeMs,
      look: () => ({
        tone: `job ${states.get(job)?.kind ?? ""}`,
        text: job.kind,
        description: `${JOB_TEXT[job.kind]}\n${rangeText(job)}\n${formatNumberOf(job.blocks.length, "block", "blocks")}`,
      }),
    })),
  };
}

interface JobsTableOptions {
  readonly states: ReadonlyMap<PlannedJob, JobState>;
  readonly nowMs: number;
  readonly bytesOf: (job: PlannedJob) => number;
  readonly hrefOf: (ulid: string) => string;
}

function jobsTable(jobs: readonly PlannedJob[], options: JobsTableOptions): Html {
  const { states, nowMs, bytesOf, hrefOf } = options;
  const more = jobs.length - ROWS_MAX;
  return html`<section data-key="jobs"><h2>Jobs in execution order</h2><div class="scroll"><table>
<thead><tr><th>Job</th><th>State</th><th>Time (UTC)</th><th class="number">Reads</th><th class="detail">Blocks</th></tr></thead>
<tbody>${jobs.slice(0, ROWS_MAX).map((job) => {
    const state = states.get(job);
    return html`<tr data-key="${job.key}" data-block="${job.key}"><td>${JOB_TEXT[job.kind]}</td><td class="long">${state && stateText(state, nowMs)}</td><td>${rangeText(job)}</td><td class="number">${formatBytes(bytesOf(job))}</td><td class="detail"><details data-key="blocks"><summary>${formatNumberOf(job.blocks.length, "block", "blocks")}</summary><ul class="ulids">${job.blocks.map((ulid) => html`<li><a href="${hrefOf(ulid)}" data-stay>${ulid}</a></li>`)}</ul></details></td></tr>
`;
  })}</tbody></table></div>${more > 0 ? html`<p class="soft">and ${formatCount(more)} more; request with <code>Accept: application/json</code> for all.</p>` : undefined}</section>`;
}

function stateText(state: JobState, nowMs: number): Html {
  switch (state.kind) {
    case "running":
      return html`<span class="good">running</span> for ${formatDuration(nowMs - state.beganAtMs)}`;
    case "elsewhere":
      return html`<span class="soft">owned by another compactor; see its page for progress</span>`;
    case "waiting":
      return state.before === 0
        ? html`next for this tenant`
        : html`queued behind ${formatNumberOf(state.before, "job", "jobs")}`;
    case "failed":
      return html`<span class="bad">failed ${formatNumberOf(state.failures, "time", "times")}</span>, next retry ${untilText(state.nextTryMs, nowMs)}: ${state.message}`;
  }
}

/** Blocks that no job will touch, though one might expect it. */
function leftAlone(
  blocks: readonly BucketBlock[],
  hrefOf: (ulid: string) => string,
): Html | undefined {
  const kept = blocks.filter(({ keptBecause }) => keptBecause !== undefined);
  if (kept.length === 0) return undefined;
  const more = kept.length - ROWS_MAX;
  return html`<section data-key="kept"><h2>Marked no-compact</h2>
<p>These blocks have a no-compact mark: they could not be read during compaction, or an operator marked them. Queries still read them. Delete <code>no-compact-mark.json</code> in the directory of the block and its copy below <code>markers/</code>, and the block is compacted again.</p>
<ul>${kept.slice(0, ROWS_MAX).map(({ meta, keptBecause }) => html`<li><a class="ulid" href="${hrefOf(meta.ulid)}" data-stay>${meta.ulid}</a> ${keptBecause}</li>`)}</ul>${more > 0 ? html`<p class="soft">and ${formatCount(more)} more</p>` : undefined}</section>`;
}
