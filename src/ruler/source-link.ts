/** The source link of an alert: its query in Explore, Muninn's or Grafana's. */
import type { GroupPlan } from "./plan.ts";

export interface TemplateLinks {
  readonly externalUrl: string;
  /** Absent: links name no tenant. */
  readonly multitenancyEnabled?: boolean;
}

export interface LinkOptions extends TemplateLinks {
  readonly grafanaUrl: string;
}

/** The tenant whose series the group's queries read, if a link has to name it. */
export function linkedTenant(
  { multitenancyEnabled = false }: TemplateLinks,
  { group, tenant }: GroupPlan["stored"],
): string | undefined {
  return multitenancyEnabled ? group.sourceTenants.join("|") || tenant : undefined;
}

/** Go's URL parser refuses these, and JavaScript's may not: a lone %, a control character, an odd host. */
const REFUSED = /%(?![\da-f]{2})|\p{Cc}|^\s|^[^/]+\/\/[^/]*[\s"\\^`{|}]/iu;

/** Empty if the configured URL is invalid: Alertmanager would reject the whole batch of alerts. */
export function sourceLink(options: LinkOptions, plan: GroupPlan, expr: string): string {
  const link = exploreLink(options, plan, expr);
  return (link.startsWith("/") || URL.canParse(link)) && !REFUSED.test(link) ? link : "";
}

function exploreLink(options: LinkOptions, { stored, limits }: GroupPlan, expr: string): string {
  const base = (url: string): string => url.replace(/\/+$/, "");
  if (options.grafanaUrl === "") {
    const parameters = new URLSearchParams({ query: expr });
    const tenant = linkedTenant(options, stored);
    if (tenant !== undefined) parameters.set("tenant", tenant);
    return `${base(options.externalUrl)}/?${parameters.toString()}`;
  }
  const uid = limits.rulerGrafanaDatasourceUid;
  const query = {
    refId: "A",
    expr,
    ...(uid !== "" && { datasource: { type: "prometheus", uid } }),
  };
  const range = { from: "now-1h", to: "now" };
  const panes = JSON.stringify({
    a: { ...(uid !== "" && { datasource: uid }), queries: [query], range },
  });
  return `${base(options.grafanaUrl)}/explore?${new URLSearchParams({ schemaVersion: "1", panes }).toString()}`;
}
