/** What one tenant's rules may do, and where its alerts go. */

import * as z from "zod";
import {
  bool,
  duration,
  int,
  jsonStructure,
  list,
  structure,
  text,
} from "../../base/options/option.ts";
import { secretMask } from "../../base/url-secrets.ts";
import { DEFAULT_RULE_OFFSET_MS } from "./constants.ts";
import { relabelConfigs } from "./relabel-configs.ts";

const counts = z.record(z.string(), z.int().nonnegative());
const scalar = z.union([z.string(), z.number(), z.boolean()]).transform(String);
const optionalText = scalar.exactOptional();
const texts = z.record(z.string().min(1), scalar);

const alertmanagerKeys = z.strictObject({
  alertmanager_url: optionalText,
  tls_enabled: z.boolean().exactOptional(),
  tls_cert_path: optionalText,
  tls_key_path: optionalText,
  tls_ca_path: optionalText,
  tls_server_name: optionalText,
  tls_insecure_skip_verify: z.boolean().exactOptional(),
  tls_cipher_suites: optionalText,
  tls_min_version: optionalText,
  basic_auth_username: optionalText,
  basic_auth_password: optionalText,
  bearer_token: optionalText,
  bearer_token_file: optionalText,
  proxy_url: optionalText,
  oauth2: z
    .strictObject({
      client_id: optionalText,
      client_secret: optionalText,
      token_url: optionalText,
      scopes: z.union([scalar, z.array(scalar).transform(String)]).exactOptional(),
      endpoint_params: texts.exactOptional(),
    })
    .exactOptional(),
});

/** With Mimir's keys. An absent one has the process's value. */
export type AlertmanagerOverrides = Readonly<z.infer<typeof alertmanagerKeys>>;

/** Mimir prints every key, so an empty one counts as not set. `key:value` without a space is an empty key too, and stays. */
function withoutEmpty(value: unknown): unknown {
  if (typeof value !== "object" || value === null || Array.isArray(value)) return value;
  const entries = Object.entries(value).map(([key, inner]) => [key, withoutEmpty(inner)] as const);
  const isEmpty = (inner: unknown): boolean => ["null", '""', "{}"].includes(JSON.stringify(inner));
  return Object.fromEntries(entries.filter(([key, inner]) => key.includes(":") || !isEmpty(inner)));
}

const alertmanagerOverrides: z.ZodType<AlertmanagerOverrides> = z.preprocess(
  withoutEmpty,
  alertmanagerKeys,
);

/** URLs may hold passwords too. */
const SECRET_KEYS = /^(?:.*_url|bearer_token|.*_password|.*_secret|endpoint_params)$/;

function masked(value: object, isSecret = false): object {
  return Object.fromEntries(
    Object.entries(value).map(([key, inner]: [string, unknown]) => {
      const hides = isSecret || SECRET_KEYS.test(key);
      if (typeof inner === "object" && inner !== null) return [key, masked(inner, hides)];
      return [key, hides ? secretMask : inner];
    }),
  );
}

const limit = (key: string) => ({
  yaml: `limits.ruler_${key}`,
  flag: `ruler.${key.replaceAll("_", "-")}`,
});

export const rulerLimits = {
  rulerEvaluationDelayDurationMs: duration({
    ...limit("evaluation_delay_duration"),
    default: `${DEFAULT_RULE_OFFSET_MS / 1000}s`,
    doc: "The query offset of rule groups that set none: how long samples have to arrive before rules read them. The default shrinks for intervals near the query lookback. (Mimir's default is 1m.)",
  }),
  rulerMaxRulesPerRuleGroup: int({
    ...limit("max_rules_per_rule_group"),
    default: 0,
    doc: "Maximum rules in a group that is stored through the API. 0 means no limit. (Mimir's default is 20.)",
  }),
  rulerMaxRuleGroupsPerTenant: int({
    ...limit("max_rule_groups_per_tenant"),
    default: 0,
    doc: "Maximum rule groups that the API stores. 0 means no limit. (Mimir's default is 70.)",
  }),
  rulerMaxRulesPerRuleGroupByNamespace: jsonStructure("map of namespaces to numbers", counts, {
    ...limit("max_rules_per_rule_group_by_namespace"),
    default: {},
    doc: "Replaces `ruler_max_rules_per_rule_group` in these namespaces. The flag takes JSON.",
  }),
  rulerMaxRuleGroupsPerTenantByNamespace: jsonStructure("map of namespaces to numbers", counts, {
    ...limit("max_rule_groups_per_tenant_by_namespace"),
    default: {},
    doc: "Replaces `ruler_max_rule_groups_per_tenant` in these namespaces, and counts only the groups of each. They still count towards the general limit. The flag takes JSON.",
  }),
  rulerTenantShardSize: int({
    ...limit("tenant_shard_size"),
    default: 0,
    doc: "Number of rulers that evaluate the tenant's groups. 0 means all.",
  }),
  rulerRecordingRulesEvaluationEnabled: bool({
    ...limit("recording_rules_evaluation_enabled"),
    default: true,
    doc: "Evaluate recording rules.",
  }),
  rulerAlertingRulesEvaluationEnabled: bool({
    ...limit("alerting_rules_evaluation_enabled"),
    default: true,
    doc: "Evaluate alerting rules.",
  }),
  rulerBackfillEnabled: bool({
    ...limit("backfill_enabled"),
    default: true,
    doc: "Let the tenant backfill recording rules over past ranges.",
  }),
  rulerProtectedNamespaces: list({
    ...limit("protected_namespaces"),
    default: [],
    doc: "Namespaces that the API changes only if the header `X-Mimir-Ruler-Override-Namespace-Protection` names them.",
  }),
  rulerMinRuleEvaluationIntervalMs: duration({
    ...limit("min_rule_evaluation_interval"),
    default: "0s",
    doc: "Groups with a shorter interval are refused by the API; stored ones run at this interval.",
  }),
  rulerMaxRuleEvaluationResults: int({
    ...limit("max_rule_evaluation_results"),
    default: 0,
    doc: "Maximum series or alerts of one rule; a group's `limit` can only lower it. 0 means no limit.",
  }),
  rulerAlertmanagerClientConfig: structure("Alertmanager configuration", alertmanagerOverrides, {
    ...limit("alertmanager_client_config"),
    default: {},
    print: masked,
    doc: "Overrides `ruler.alertmanager_url` (as `alertmanager_url`) and the keys of `ruler.alertmanager_client`. Credentials are not inherited for another URL or proxy.",
  }),
  rulerExternalLabels: structure("map of labels", texts, {
    ...limit("external_labels"),
    default: {},
    doc: "Labels added to the notifications of alerts that lack them; `$externalLabels` in templates.",
  }),
  rulerAlertRelabelConfigs: structure("list of relabel configs", relabelConfigs, {
    ...limit("alert_relabel_configs"),
    default: [],
    textKeys: ["separator", "regex", "replacement"],
    doc: "Prometheus' relabelling rules, applied to notifications after the external labels.",
  }),
  rulerGrafanaDatasourceUid: text({
    ...limit("grafana_datasource_uid"),
    default: "",
    doc: "UID of the tenant's data source in `ruler.grafana_url`. Empty: Grafana's default data source.",
  }),
};
