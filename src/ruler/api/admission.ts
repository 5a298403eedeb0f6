/** Whether a valid group may be stored: the tenant's limits and the caller's rights. */
import { formatDuration } from "../../base/duration.ts";
import { OpError } from "../../base/errors.ts";
import { ALL_TENANTS } from "../../http/auth/credentials-file.ts";
import { parseTenant } from "../../http/tenancy.ts";
import type { Limits } from "../../model/limits.ts";
import type { ConfigRequest } from "../../rpc/ruler.ts";
import { FEDERATION_OFF } from "../eval/rule-io.ts";
import { subjectText } from "../rules/subject.ts";
import type { RuleGroup } from "../rules/types.ts";
import type { GroupName } from "../store/source.ts";

export interface AdmissionOptions {
  readonly federationEnabled: boolean;
  /** 0: unlimited. */
  readonly sourceTenantsMax: number;
}

function refusal(group: RuleGroup, cause: string): OpError {
  return new OpError("rule-group-invalid", `${subjectText(group.name)}: ${cause}`);
}

/** `caller`: undefined without authentication. */
export function checkSources(
  group: RuleGroup,
  caller: ConfigRequest["caller"],
  options: AdmissionOptions,
): void {
  const sources = new Set(group.sourceTenants);
  if (sources.size === 0) return;
  if (!options.federationEnabled) throw refusal(group, FEDERATION_OFF);
  if (options.sourceTenantsMax > 0 && sources.size > options.sourceTenantsMax) {
    throw refusal(group, `${sources.size} source_tenants exceed -tenant-federation.max-tenants`);
  }
  for (const source of sources) {
    if (source === ALL_TENANTS)
      throw refusal(group, `source_tenants: name each tenant, not "${source}"`);
    const parsed = parseTenant(source);
    if (parsed.kind === "invalid") throw refusal(group, `source_tenants: ${parsed.message}`);
    if (caller === undefined) continue;
    const isFor = caller.tenants.has(ALL_TENANTS) || caller.tenants.has(source);
    if (isFor && caller.scopes.has("read")) continue;
    const text = `the credential "${caller.name}" may not read the source tenant ${JSON.stringify(source)}`;
    throw new OpError("forbidden", text);
  }
}

/** `list`: all of the tenant's groups, needed only under a quota. Replacing one is allowed at the limit. */
export async function checkLimits(
  namespace: string,
  group: RuleGroup,
  list: () => Promise<readonly GroupName[]>,
  limits: Limits,
  added: ConfigRequest["added"] = { all: 0, here: 0 },
): Promise<void> {
  const limitOf = (byNamespace: Readonly<Record<string, number>>, usual: number) =>
    Object.hasOwn(byNamespace, namespace)
      ? { max: byNamespace[namespace] as number, suffix: "-by-namespace" }
      : { max: usual, suffix: "" };
  const rules = limitOf(
    limits.rulerMaxRulesPerRuleGroupByNamespace,
    limits.rulerMaxRulesPerRuleGroup,
  );
  if (rules.max > 0 && group.rules.length > rules.max) {
    const text = `per-user rules per rule group limit (limit: ${rules.max} actual: ${group.rules.length}) exceeded; see -ruler.max-rules-per-rule-group${rules.suffix}`;
    throw refusal(group, text);
  }
  const groups = limitOf(
    limits.rulerMaxRuleGroupsPerTenantByNamespace,
    limits.rulerMaxRuleGroupsPerTenant,
  );
  const existing = groups.max > 0 ? await list() : [];
  const inNamespace = existing.filter((one) => one.namespace === namespace);
  const count =
    groups.suffix === "" ? existing.length + added.all : inNamespace.length + added.here;
  const isNew = !inNamespace.some(({ name }) => name === group.name);
  if (isNew && groups.max > 0 && count >= groups.max) {
    const text = `per-user rule groups limit (limit: ${groups.max} actual: ${count + 1}) exceeded; see -ruler.max-rule-groups-per-tenant${groups.suffix}`;
    throw refusal(group, text);
  }
  const minMs = limits.rulerMinRuleEvaluationIntervalMs;
  if (group.intervalMs > 0 && group.intervalMs < minMs) {
    const text = `its interval of ${formatDuration(group.intervalMs)} is less than -ruler.min-rule-evaluation-interval (${formatDuration(minMs)})`;
    throw refusal(group, text);
  }
}
