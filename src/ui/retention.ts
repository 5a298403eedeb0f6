/** How long data is kept, for the status page. */
import { formatDuration } from "../base/duration.ts";
import type { Limits } from "../model/limits.ts";
import { formatSome } from "./format.ts";
import { type Html, html } from "./html.ts";

export interface RetentionView {
  readonly defaults: Limits;
  /** Of the tenants in the runtime configuration. */
  readonly tenants: ReadonlyMap<string, Limits>;
  /** Undefined: the process has no ingester. */
  readonly localMs: number | undefined;
}

const TENANTS_SHOWN = 5;

export function retentionSection(view: RetentionView): Html {
  const others = exceptions(view).map(([tenant, text]) => `${tenant}: ${text}`);
  return html`<section data-key="retention"><h2>Retention</h2>
<p>Data is kept <b>${retentionText(view.defaults)}</b>. <code>-compactor.blocks-retention-period</code> sets this, and the compactor applies it to the bucket.</p>
${others.length === 0 ? undefined : html`<p>Tenants with their own retention: ${formatSome(others, TENANTS_SHOWN)}.</p>`}
${view.localMs === undefined ? undefined : html`<p class="soft">The ingester also keeps a local copy of the last ${formatDuration(view.localMs)} (<code>-blocks-storage.tsdb.retention-period</code>). Older data is read from the bucket.</p>`}
</section>`;
}

export function retentionJson(view: RetentionView): object {
  return {
    period_ms: view.defaults.compactorBlocksRetentionPeriodMs,
    summary: retentionText(view.defaults),
    tenants: Object.fromEntries(exceptions(view)),
    local_period_ms: view.localMs,
  };
}

function exceptions({ defaults, tenants }: RetentionView): [tenant: string, text: string][] {
  const usual = retentionText(defaults);
  return Array.from(tenants, ([tenant, limits]): [string, string] => [
    tenant,
    retentionText(limits),
  ]).filter(([, text]) => text !== usual);
}

/** "for 1y (raw blocks for 30d)". */
function retentionText(limits: Limits): string {
  const period = (periodMs: number): string =>
    periodMs === 0 ? "forever" : `for ${formatDuration(periodMs)}`;
  const byResolution = [
    ["raw", limits.compactorRetentionRawMs],
    ["5m", limits.compactorRetention5mMs],
    ["1h", limits.compactorRetention1hMs],
  ] as const;
  const details = [
    ...byResolution.flatMap(([name, ms]) => (ms === 0 ? [] : `${name} blocks ${period(ms)}`)),
    ...limits.compactorSeriesRetention.map((rule) => `${rule.selector} ${period(rule.periodMs)}`),
  ];
  const whole = period(limits.compactorBlocksRetentionPeriodMs);
  return details.length === 0 ? whole : `${whole} (${details.join("; ")})`;
}
