/** What the configuration API and `muninn tool rules` both know. */
import type { RuleGroup } from "../rules/types.ts";

/** These follow the Prometheus prefix. A dry run has its own path, so that a server without dry runs changes nothing. */
export const RULES_PATH = "/config/v1/rules";
export const DRY_RUN_PATH = "/config/v1/rules-dry-run";

export const BODY_BYTES_MAX: number = 1 << 20;
export const OWNER_BYTES_MAX = 1_024;
/** Base64 makes 255 characters of a file name, or with the rest of a key an object store's 1,024. */
export const NAME_BYTES_MAX = { filesystem: 189, s3: 300, azure: 300, gcs: 300 } as const;

/** Clients resolve these names in a URL, so deleting the group could delete its namespace. */
export function dotNameProblem(namespace: string, { name }: RuleGroup): string | undefined {
  if (![namespace, name].some((one) => one === "." || one === "..")) return undefined;
  return 'the name of a namespace or group must not be "." or ".."';
}
