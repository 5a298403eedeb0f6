/** From the configuration to what the ruler's parts take. */
import { instanceId } from "../cluster/ring-names.ts";
import { alertmanagerSettings } from "../config/alertmanager-settings.ts";
import { bucketNameOf } from "../config/bucket-settings.ts";
import type { Config } from "../config/config.ts";
import type { LimitsSource } from "../model/limits.ts";
import { labelsOfRecord } from "../ruler/eval/label-sets.ts";
import type { NotifierOptions } from "../ruler/notify/types.ts";
import type { RulerOptions } from "../ruler/ruler.ts";
import { sourceLink } from "../ruler/source-link.ts";
import { httpListenAddress } from "./listen-address.ts";

const LOCAL_POLL_MS_MAX = 5_000;
const DRAIN_TIMEOUT_MS = 5_000;

export function isRuleFederationOn({ ruler, tenantFederation }: Config): boolean {
  return ruler.federationEnabled && tenantFederation.enabled;
}

/** False for the default directory under `data_dir`, which other rulers probably do not see. */
export function areRulesShared(
  { rulerStorage, storage }: Config,
  explicit: ReadonlySet<string>,
): boolean {
  const hasOwn = rulerStorage.backend === "local" || bucketNameOf(rulerStorage) !== "";
  return (
    hasOwn || storage.backend !== "filesystem" || explicit.has("blocks_storage.filesystem.dir")
  );
}

export function rulerOptions(config: Config, hostName: string): RulerOptions {
  const { ruler, rulerStorage, server, auth } = config;
  const scheme = server.httpTls.certFile === "" ? "http" : "https";
  const host = httpListenAddress(config) === "localhost" ? "localhost" : hostName;
  const ownUrl = `${scheme}://${host}:${server.httpListenPort}${server.pathPrefix}`;
  const externalUrl = (ruler.externalUrl || ownUrl).replace(/\/+$/, "");
  const links = { ...auth, grafanaUrl: ruler.grafanaUrl, externalUrl };
  const pollMsMax = rulerStorage.backend === "local" ? LOCAL_POLL_MS_MAX : Infinity;
  return {
    ...ruler,
    id: instanceId("ruler", config, hostName),
    pollIntervalMs: Math.min(ruler.pollIntervalMs, pollMsMax),
    lookbackMs: config.querier.lookbackDeltaMs,
    externalUrl,
    multitenancyEnabled: auth.multitenancyEnabled,
    linkTo: (plan, expr) => sourceLink(links, plan, expr),
  };
}

export function notifierOptions(
  config: Config,
  limits: LimitsSource,
  explicit: ReadonlySet<string> = new Set(),
): NotifierOptions {
  const { ruler, auth } = config;
  const isLabelled = auth.multitenancyEnabled || explicit.has("ruler.alertmanager_tenant_label");
  return {
    refreshIntervalMs: ruler.alertmanagerRefreshIntervalMs,
    queueCapacity: ruler.notificationQueueCapacity,
    maxBatchSize: ruler.maxNotificationBatchSize,
    timeoutMs: ruler.notificationTimeoutMs,
    drainTimeoutMs: DRAIN_TIMEOUT_MS,
    tenantLabel: isLabelled ? ruler.alertmanagerTenantLabel : "",
    tenantConfig: (tenant) => {
      const own = limits.forTenant(tenant);
      return {
        ...alertmanagerSettings(config, own.rulerAlertmanagerClientConfig),
        externalLabels: labelsOfRecord(own.rulerExternalLabels),
        alertRelabelConfigs: own.rulerAlertRelabelConfigs,
        nameValidationScheme: own.nameValidationScheme,
      };
    },
  };
}
