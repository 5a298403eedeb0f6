import {
  formatAgo,
  formatCount,
  formatNumberOf,
  formatSome,
  formatTime,
  rfc3339,
} from "../format.ts";
import { type Html, html } from "../html.ts";
import { CARDINALITY_PATH } from "../paths.ts";
import { nameClass } from "../sorted-table.ts";
import type { ClusterRejection, ClusterRejections, HealthSource, RejectionView } from "../views.ts";
import { adviceFor } from "./rejection-advice.ts";

/** The page of one tenant has all of its reasons, and the JSON has everything. */
const ROWS_MAX = 30;

export interface RejectionsData extends ClusterRejections {
  readonly health: HealthSource;
  readonly isCluster: boolean;
  /** Undefined: this process has no cardinality page. */
  readonly cardinalityPath: string | undefined;
  /** Limits in force, by their YAML names. */
  limitsOf(tenant: string): Readonly<Record<string, unknown>>;
}

export function tenantLink(tenant: string): Html {
  if (tenant === "") return html`<span class="soft">unknown</span>`;
  return html`<a href="?${new URLSearchParams({ tenant }).toString()}">${tenant}</a>`;
}

export function cardinalityLink(path: string | undefined, tenant: string): Html {
  const search = `?${new URLSearchParams({ tenant }).toString()}`;
  return path === undefined
    ? html`See <code>${CARDINALITY_PATH}${search}</code> on a querier.`
    : html`<a href="${path}${search}">Which metrics have the most series?</a>`;
}

export function rejectionsSection(data: RejectionsData): Html {
  const { rejections, warnings } = data;
  const coverage = `${data.isCluster ? "Of all distributors. " : ""}A reason is listed until an hour after it last occurred, or until its distributor restarts.`;
  const none = html`<p>${warnings.length === 0 ? "None." : "None among the others."}</p>`;
  const more =
    rejections.length > ROWS_MAX
      ? html`<p class="soft">The ${ROWS_MAX} most recent of ${formatCount(rejections.length)}; choose a tenant for all of its own.</p>`
      : undefined;
  // By name, so that rows do not change places with every refresh.
  const rows = rejections
    .slice(0, ROWS_MAX)
    .sort((a, b) => a.tenant.localeCompare(b.tenant) || a.reason.localeCompare(b.reason))
    .map((rejection) => row(rejection, data));
  return html`<section data-key="rejections"><h2>Recent rejections</h2><p class="soft">${coverage}</p>
${warnings.map((text) => html`<p class="warn" role="status">${text}</p>`)}
${
  rows.length === 0
    ? none
    : html`<div class="scroll"><table class="rejections"><thead><tr><th>Tenant</th><th>Reason</th><th>Rejected</th><th>Example</th><th>What to change</th></tr></thead><tbody>${rows}</tbody></table></div>`
}${more}</section>`;
}

function row(rejection: ClusterRejection, data: RejectionsData): Html {
  const { tenant, reason, pushes, samples, firstMs, lastMs, series, message } = rejection;
  const inPushes = formatNumberOf(pushes, "push", "pushes");
  const amount =
    samples === 0 ? inPushes : `${formatNumberOf(samples, "sample", "samples")} in ${inPushes}`;
  const where = data.isCluster ? `, by ${formatSome(rejection.nodes, 3)}` : "";
  const example =
    series === ""
      ? html`${message}`
      : html`<code>${series}</code><details><summary class="soft">Response to the sender</summary>${message}</details>`;
  return html`<tr data-key="${tenant} ${reason}"><td class="${nameClass(tenant)}">${tenantLink(tenant)}</td><td>${reason}</td>
<td class="amount">${amount}<br><span class="soft" title="Counted since ${formatTime(firstMs)}">${formatAgo(data.health.nowMs() - lastMs)}${where}</span></td>
<td class="long" data-title="Example">${example}</td><td class="advice-cell" data-title="What to change">${advice(rejection, data)}</td></tr>`;
}

function advice({ tenant, reason }: RejectionView, data: RejectionsData): Html {
  const { limits = [], flag, text, isCardinality } = adviceFor(reason);
  const cause = isCardinality && html`<div>${cardinalityLink(data.cardinalityPath, tenant)}</div>`;
  const inForce = limits.length === 0 ? {} : data.limitsOf(tenant);
  return html`${limits.map((key) => html`<div><code>${key}</code> <span class="soft">now ${String(inForce[key])}</span></div>`)}${flag && html`<code>-${flag}</code>`}${text}${cause}`;
}

export function rejectionJson(rejection: ClusterRejection): object {
  const { tenant, reason, pushes, samples, firstMs, lastMs, series, message } = rejection;
  const { limits = [], flag } = adviceFor(reason);
  const settings = flag === undefined ? limits : [`-${flag}`];
  const [first, last] = [rfc3339(firstMs), rfc3339(lastMs)];
  return {
    tenant,
    reason,
    pushes,
    samples,
    first,
    last,
    series,
    message,
    settings,
    nodes: rejection.nodes,
  };
}
