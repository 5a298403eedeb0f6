/** `/api/v1/rules`, `alerts` and `alertmanagers`: the running state of the rulers. */
import { jsonParts } from "../base/json-parts.ts";
import { compareText } from "../base/text-order.ts";
import type { TimeSlicer } from "../base/time-slicer.ts";
import { finish } from "../base/work.ts";
import { compileMatcher } from "../model/compiled-matcher.ts";
import { quoteGo } from "../promql/syntax/go-text.ts";
import { badData, invalidParameter } from "../query/errors.ts";
import { parseMatcherSets } from "../query/planning.ts";
import type { GroupStatus, RuleFilter, RuleStatus, RulesService } from "../query/rules-service.ts";
import { tenantsOf } from "../query/tenants.ts";
import type { ApiRoute, Call } from "./api-route.ts";
import { success } from "./json.ts";
import { optionalBoolean } from "./parameters.ts";

interface Listed {
  /** Namespace, name and tenant: the order of groups, and the token of a page. */
  readonly place: readonly string[];
  readonly group: GroupStatus;
}

const ALERTS: RuleFilter = {
  type: "alert",
  files: [],
  groups: [],
  rules: [],
  excludeAlerts: false,
};

export function rulesRoutes(
  service: RulesService,
  slicer: TimeSlicer | undefined,
): readonly ApiRoute[] {
  const json = async ({ tenant, signal }: Call, data: object, path: readonly string[]) => {
    const work = jsonParts(data, path);
    return slicer
      ? await slicer.withBudget(tenant, signal, (budget) => budget.run(work))
      : finish(work);
  };
  const list = async ({ tenant, signal }: Call, filter: RuleFilter) => {
    const listed: Listed[] = [];
    const warnings = new Set<string>();
    for (const one of tenantsOf(tenant)) {
      const found = await service.groups(one, filter, signal);
      for (const group of found.groups)
        listed.push({ place: [group.file, group.name, one], group });
      for (const warning of found.warnings) warnings.add(warning);
    }
    listed.sort((a, b) => comparePlaces(a.place, b.place));
    return { listed, notes: { warnings: [...warnings], infos: [] } };
  };
  const rules = async (call: Call) => {
    const { filter, matches, limit, from } = readParameters(call.parameters);
    const { listed, notes } = await list(call, filter);
    const isFiltered = matches !== undefined || filter.type !== "" || filter.rules.length > 0;
    const rest = listed
      .filter(({ place }) => comparePlaces(place, from) >= 0)
      .map(({ place, group }) => ({
        place,
        group: matches === undefined ? group : { ...group, rules: group.rules.filter(matches) },
      }))
      .filter(({ group }) => !isFiltered || group.rules.length > 0);
    const next = rest[limit]?.place;
    const groups = rest.slice(0, limit).map(({ group }) => group);
    const groupNextToken = next && Buffer.from(JSON.stringify(next)).toString("base64url");
    return success(
      await json(call, { groups, groupNextToken }, ["groups", "rules", "alerts"]),
      notes,
    );
  };
  const alerts = async (call: Call) => {
    const { listed, notes } = await list(call, ALERTS);
    const all = listed.flatMap(({ group }) => group.rules.flatMap((rule) => rule.alerts ?? []));
    return success(await json(call, { alerts: all }, ["alerts"]), notes);
  };
  const alertmanagers = async ({ tenant }: Call) => {
    const found = await Promise.all(tenantsOf(tenant).map((one) => service.alertmanagers(one)));
    const urls = new Set(found.flatMap((one) => one.urls));
    const activeAlertmanagers = Array.from(urls, (url) => ({ url }));
    const warnings = [...new Set(found.flatMap((one) => one.warnings))];
    const data = JSON.stringify({ activeAlertmanagers, droppedAlertmanagers: [] });
    return success(data, { warnings, infos: [] });
  };
  return [
    { methods: ["GET"], path: "alertmanagers", op: "alertmanagers", handle: alertmanagers },
    { methods: ["GET"], path: "rules", op: "rules", handle: rules },
    { methods: ["GET"], path: "alerts", op: "alerts", handle: alerts },
  ];
}

function comparePlaces(a: readonly string[], b: readonly string[]): number {
  return a.map((text, at) => compareText(text, b[at] ?? "")).find((order) => order !== 0) ?? 0;
}

interface RuleParameters {
  readonly filter: RuleFilter;
  readonly matches: ((rule: RuleStatus) => boolean) | undefined;
  readonly limit: number;
  readonly from: readonly string[];
}

/** In Prometheus' order. */
function readParameters(parameters: URLSearchParams): RuleParameters {
  const sets = parseMatcherSets(parameters.getAll("match[]"), badData).map((set) =>
    set.map((matcher) => compileMatcher(matcher)),
  );
  const type = (parameters.get("type") ?? "").toLowerCase();
  if (type !== "" && type !== "alert" && type !== "record") {
    throw invalidParameter("type", `not supported value ${quoteGo(type)}`);
  }
  const excludeAlerts = optionalBoolean(parameters, "exclude_alerts") ?? false;
  // Prometheus spells them with brackets, Mimir without.
  const all = (name: string): string[] =>
    parameters.getAll(name).concat(parameters.getAll(`${name}[]`));
  const names = { files: all("file"), groups: all("rule_group"), rules: all("rule_name") };
  const matches = ({ labels }: RuleStatus): boolean => {
    const values = new Map(Object.entries(labels));
    return sets.some((set) => set.every((one) => one.matches(values.get(one.name) ?? "")));
  };
  return {
    filter: { type, excludeAlerts, ...names },
    matches: sets.length === 0 ? undefined : matches,
    ...readPage(parameters),
  };
}

function readPage(parameters: URLSearchParams): Pick<RuleParameters, "limit" | "from"> {
  const limit = parameters.get("group_limit") ?? "";
  const token = parameters.get("group_next_token") ?? "";
  if (token !== "" && limit === "") {
    const reason = "group_limit needs to be present in order to paginate over the groups";
    throw invalidParameter("group_next_token", reason);
  }
  if (limit === "") return { limit: Infinity, from: [] };
  if (!/^[+-]?[0-9]+$/.test(limit)) {
    const reason = `group_limit needs to be a valid number: strconv.ParseInt: parsing ${quoteGo(limit)}: invalid syntax`;
    throw invalidParameter("group_limit", reason);
  }
  if (Number(limit) <= 0) {
    throw invalidParameter("group_limit", "group_limit needs to be greater than 0");
  }
  return { limit: Number(limit), from: placeOfToken(token) };
}

/** A token that is not ours begins at the first group; it has never been an error. */
function placeOfToken(token: string): string[] {
  try {
    const place: unknown = JSON.parse(Buffer.from(token, "base64url").toString());
    return Array.isArray(place) ? place.map(String) : [];
  } catch {
    return [];
  }
}
