/** What the ruler inherits, and the settings with which it cannot run. */
import { splitUrl } from "../base/url-secrets.ts";
import type { Limits } from "../model/limits.ts";
import { notifierConfigProblems } from "../ruler/notify/config.ts";
import { alertmanagerSettings } from "./alertmanager-settings.ts";
import { bucketNameOf, cloudFaults, s3Faults } from "./bucket-settings.ts";
import type { Fault } from "./fault.ts";
import { configKeys } from "./key-table.ts";
import type { Config } from "./schema.ts";
import type { Setting, Settings } from "./setting.ts";

const COMMON = "common.storage.";

/** `common.storage` also gives rule storage its values. */
export function inheritedByRuler(settings: readonly Setting[]): Setting[] {
  return settings.flatMap((setting) => {
    if (!setting.key.startsWith(COMMON)) return [];
    const option = configKeys.find(`ruler_storage.${setting.key.slice(COMMON.length)}`)?.option;
    return option === undefined ? [] : [{ ...setting, option }];
  });
}

export function runsRuler({ target, ruler }: Pick<Config, "target" | "ruler">): boolean {
  return ruler.enabled && (target.includes("all") || target.includes("ruler"));
}

/** Combinations with which the ruler cannot run. */
export function rulerFaults(config: Config, given: Settings): Fault[] {
  if (!runsRuler(config)) return [];
  const { storage, rulerStorage, rulerRing, ruler } = config;
  const { backend, s3, local } = rulerStorage;
  const isOfBlocks = bucketNameOf(rulerStorage) === "" && backend === storage.backend;
  const faults = isOfBlocks ? [] : ownBucketFaults(config);
  const add = (key: string, message: string): void =>
    void faults.push({ key, other: "ruler_storage.backend", message });
  if (backend === "local" && local.directory === "") {
    add("ruler_storage.local.directory", "must be set when ruler_storage.backend is local");
  }
  if (backend === "s3" && s3.bucketName !== "" && s3.endpoint === "") {
    add("ruler_storage.s3.endpoint", "must be set when ruler_storage.backend is s3");
  }
  if (backend === "s3" && s3.bucketName === "" && !isOfBlocks) {
    add("ruler_storage.s3.bucket_name", "must be set when only the rules are stored in s3");
  }
  const isOwn = ({ key }: Setting): boolean => key === "ruler_storage.backend";
  if (
    given.unhonoured.some(({ key }) => key === `${COMMON}backend`) &&
    !given.settings.some(isOwn)
  ) {
    add("ruler_storage.backend", `must be set, because ${COMMON}backend is not supported`);
  }
  if (rulerRing.heartbeatTimeoutMs <= rulerRing.heartbeatPeriodMs) {
    faults.push({
      key: "ruler.ring.heartbeat_timeout",
      other: "ruler.ring.heartbeat_period",
      message: "must be longer than ruler.ring.heartbeat_period",
    });
  }
  const { externalUrl } = ruler;
  if (externalUrl !== "" && splitUrl(externalUrl) === undefined) {
    add("ruler.external_url", "must be an absolute http or https URL");
  }
  const hasLimit = Object.keys(config.limits.rulerAlertmanagerClientConfig).length > 0;
  for (const problem of alertmanagerProblems(config, config.limits)) {
    const [, section, message = ""] = /^(\w+): (.*)/s.exec(problem) ?? [];
    const key = `ruler.${section}`;
    if (hasLimit) faults.push({ key: "limits.ruler_alertmanager_client_config", message: problem });
    else faults.push({ key, message });
  }
  return faults;
}

/** A mistake in `common.storage` is reported once, for the blocks. */
function ownBucketFaults({ storage, rulerStorage }: Config): Fault[] {
  const faultsOf = (section: string, one: typeof storage | typeof rulerStorage): Fault[] => [
    ...s3Faults(section, one),
    ...cloudFaults(section, one),
  ];
  const reported = faultsOf("ruler_storage", storage).map(({ key }) => key);
  return faultsOf("ruler_storage", rulerStorage).filter(({ key }) => !reported.includes(key));
}

/** Only a ruler has the process's settings, which a tenant's complete. */
export function alertmanagerProblems(
  config: Pick<Config, "target" | "ruler" | "limits">,
  { rulerAlertmanagerClientConfig: own }: Limits,
): string[] {
  return runsRuler(config) ? notifierConfigProblems(alertmanagerSettings(config, own)) : [];
}
