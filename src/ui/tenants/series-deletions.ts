/** The series deletions of one tenant that have not ended, each with the command that undoes it. */
import { MISDATED_MS, type SeriesDeletion } from "../../blocks/deletions/series-deletions.ts";
import { TIME_MIN_MS } from "../../http/time-parameter.ts";
import { formatCount, formatDuration, formatTime, rfc3339 } from "../format.ts";
import { type Html, html } from "../html.ts";

/** The newest; the JSON has all. */
const SHOWN_MAX = 50;

interface RequestView extends SeriesDeletion {
  /** The earliest time at which the compactor makes it final. */
  readonly finalFromMs: number;
  /** How long a block stays once it has been rewritten. */
  readonly undoMs: number;
  /** What holds it up, one sentence each. */
  readonly obstacles: readonly string[];
}

export interface SeriesDeletionsView {
  readonly requests: readonly RequestView[];
  /** Why they are not known. */
  readonly problem?: string;
}

export type SeriesDeletionsSource = (tenant: string) => Promise<SeriesDeletionsView>;

export function seriesDeletionsSection(
  tenant: string,
  view: SeriesDeletionsView | undefined,
): Html | undefined {
  if (view === undefined || (view.requests.length === 0 && view.problem === undefined))
    return undefined;
  const { requests, problem } = view;
  const more = requests.length - SHOWN_MAX;
  return html`<section id="series-deletions" data-key="series-deletions"><h2>Series deletions</h2>
${problem && html`<p class="soft" role="status">Not known: ${problem}.</p>`}
${requests
  .slice(-SHOWN_MAX)
  .toReversed()
  .map((one) => request(tenant, one))}
${more > 0 ? html`<p class="soft">and ${formatCount(more)} older; request with <code>Accept: application/json</code> for all.</p>` : undefined}</section>`;
}

export function seriesDeletionsJson(
  tenant: string,
  view: SeriesDeletionsView | undefined,
): object | undefined {
  return (
    view && {
      series_deletions: view.requests.map((one) => ({
        id: one.id,
        selectors: one.selectors,
        min_time_ms: one.minTimeMs,
        max_time_ms: one.maxTimeMs,
        requested: rfc3339(one.requestedAtMs),
        stage: one.isFinal === true ? "final" : "pending",
        obstacles: one.obstacles,
        undo: one.isFinal === true ? null : undoCommand(tenant, one),
      })),
      series_deletions_error: view.problem,
    }
  );
}

function request(tenant: string, one: RequestView): Html {
  const { id, selectors, minTimeMs, maxTimeMs, obstacles } = one;
  const from = minTimeMs <= TIME_MIN_MS ? "The first sample" : formatTime(minTimeMs);
  const undo =
    one.isFinal === true
      ? html`No longer possible.`
      : html`<pre class="wrapped">${undoCommand(tenant, one)}</pre><span class="soft">An operator runs it with the server's <code>-config.file</code> or storage flags. A block's samples come back only within ${formatDuration(one.undoMs)} of its rewrite.</span>`;
  return html`<dl class="request" data-key="${id}"><dt>ID</dt><dd><b>${id}</b></dd>
<dt>Series</dt><dd>${selectors.map((selector) => html`<code>${selector}</code><br>`)}</dd>
<dt>Range</dt><dd>${from} to ${formatTime(maxTimeMs)}</dd>
<dt>Stage</dt><dd>${stageText(one)}${obstacles.map((text) => html`<br><span class="warn">${text}.</span>`)}</dd>
<dt>Undo</dt><dd>${undo}</dd></dl>`;
}

function stageText({ isFinal, requestedAtMs, finalFromMs }: RequestView): string {
  if (isFinal === true) {
    return "Final. It ends when the compactor has erased the samples from the bucket, and every ingester has confirmed.";
  }
  if (requestedAtMs === MISDATED_MS)
    return "Paused, because it was dated in the future. Undo and repeat it.";
  return `Pending since ${formatTime(requestedAtMs)}: queries hide the samples. It becomes final when the compactor has erased them from the bucket, at ${formatTime(finalFromMs)} at the earliest.`;
}

/** A tenant's name may hold characters that a shell reads. */
function undoCommand(tenant: string, { id }: SeriesDeletion): string {
  const word = /^[\w.-]+$/.test(tenant) ? tenant : `'${tenant.replaceAll("'", String.raw`'\''`)}'`;
  return `muninn tool bucket restore ${word} --series-deletion=${id}`;
}
