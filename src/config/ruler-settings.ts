/**
 * Releases without a ruler accepted any value for Mimir's ruler settings, so none of them may stop
 * a start: one that cannot be honoured turns the ruler off.
 */
import {
  bucketNameOf,
  CLOUD_KEY,
  cloudFaults,
  INVALID,
  invalidCloudValues,
  s3Faults,
} from "./bucket-settings.ts";
import type { Fault } from "./fault.ts";
import { configKeys } from "./key-table.ts";
import { RULER_OFF } from "./mimir/classes.ts";
import { mimirKeys } from "./mimir/names.ts";
import type { Config } from "./schema.ts";
import type { Setting, Settings, Unhonoured } from "./setting.ts";

const COMMON = "common.storage.";
const CLIENT_CONFIG = "limits.ruler_alertmanager_client_config";
/** Those that were checked before they had an effect. */
const CHECKED_LIMITS =
  /^limits\.ruler_(?:evaluation_delay_duration|max_rules?_[a-z_]+(?:group|tenant))$/;

/** The class of an invalid value; undefined if it is an error. */
export function toleratedValue(key: string, problem: string): Unhonoured["row"] | undefined {
  if (CLOUD_KEY.test(key)) return { verdict: "ignored", reason: INVALID + problem };
  if (key.startsWith("limits.ruler_")) {
    const isMimirs = mimirKeys.has(key) || key === CLIENT_CONFIG;
    if (!isMimirs || CHECKED_LIMITS.test(key)) return undefined;
    const effect = key === CLIENT_CONFIG ? ", and so are its other keys" : "";
    return { verdict: "warned", reason: `a ruler limit is invalid${effect}: ${problem}` };
  }
  if (!/^ruler(?:_storage)?\./.test(key) || !mimirKeys.has(key)) return undefined;
  return { verdict: "warned", reason: `${RULER_OFF}${problem}` };
}

/** What stands for a tolerated invalid value, where the default would do harm: it would send a tenant's alerts elsewhere. */
export function standInFor(key: string): { readonly value: unknown } | undefined {
  return key === CLIENT_CONFIG ? { value: { invalid: true } } : undefined;
}

/** `common.storage` also gives rule storage its values. */
export function inheritedByRuler(settings: readonly Setting[]): Setting[] {
  return settings.flatMap((setting) => {
    if (!setting.key.startsWith(COMMON)) return [];
    const option = configKeys.find(`ruler_storage.${setting.key.slice(COMMON.length)}`)?.option;
    return option === undefined ? [] : [{ ...setting, option }];
  });
}

export function turnsRulerOff({ unhonoured }: Settings): boolean {
  return unhonoured.some(({ row }) => row.reason.startsWith(RULER_OFF));
}

/** Combinations with which the ruler cannot run. */
export function rulerFaults(
  { storage, rulerStorage, rulerRing }: Config,
  given: Settings,
): Fault[] {
  const faults: Fault[] = [];
  const add = (key: string, cause: string): void =>
    void faults.push({ key, message: RULER_OFF + cause });
  const { backend, s3, local } = rulerStorage;
  if (backend === "local" && local.directory === "") {
    add("ruler_storage.backend", "the local backend needs ruler_storage.local.directory");
  }
  if (backend === "s3" && s3.bucketName !== "" && s3.endpoint === "") {
    add("ruler_storage.s3.bucket_name", "ruler_storage.s3.endpoint is not set");
  }
  for (const { key, message } of s3.bucketName === ""
    ? []
    : s3Faults("ruler_storage", rulerStorage)) {
    add("ruler_storage.backend", `${key} ${message}`);
  }
  if (backend === "azure" || backend === "gcs") {
    const isOfBlocks = backend === storage.backend && bucketNameOf(rulerStorage) === "";
    for (const { key, message } of isOfBlocks ? [] : cloudFaults("ruler_storage", rulerStorage)) {
      add("ruler_storage.backend", `${key} ${message}`);
    }
    for (const problem of invalidCloudValues("ruler_storage", backend, given)) {
      add("ruler_storage.backend", problem);
    }
  }
  const isOwn = ({ key }: Setting): boolean => key === "ruler_storage.backend";
  if (
    given.unhonoured.some(({ key }) => key === `${COMMON}backend`) &&
    !given.settings.some(isOwn)
  ) {
    add(
      `${COMMON}backend`,
      "rule storage inherits an unsupported backend; set ruler_storage.backend",
    );
  }
  if (rulerRing.heartbeatTimeoutMs <= rulerRing.heartbeatPeriodMs) {
    add("ruler.ring.heartbeat_timeout", "it must be longer than ruler.ring.heartbeat_period");
  }
  return faults;
}
