/** Azure and GCS buckets. Their SDKs are loaded by the first request, so other backends do not pay for them. */
import { assert } from "../../base/assert.ts";
import { type AzureOptions, accountOf } from "../azure/account.ts";
import { withAzureNames } from "../azure/names.ts";
import type { Bucket } from "../bucket.ts";
import type { GcsOptions } from "../gcs/service-account.ts";
import type { RetryOptions } from "../retry.ts";
import { CloudBucket } from "./cloud-bucket.ts";
import type { CloudDeps } from "./service.ts";

export type CloudOptions =
  (AzureOptions & { readonly backend: "azure" }) | (GcsOptions & { readonly backend: "gcs" });

const RETRIES: RetryOptions = { attemptsMax: 7, delayMinMs: 100, delayMaxMs: 10_000 };

export function openCloudBucket(
  options: CloudOptions,
  deps: CloudDeps,
  retries: RetryOptions = RETRIES,
): Bucket & Pick<CloudBucket, "close"> {
  const { backend, maxRetries } = options;
  // As in Mimir, only GCS counts the first attempt.
  const attemptsMax =
    maxRetries === 0 ? retries.attemptsMax : maxRetries + (backend === "azure" ? 1 : 0);
  const retrier = { ...deps, options: { ...retries, attemptsMax } };
  if (backend === "gcs") {
    const open = async () => (await import("../gcs/gcs-service.ts")).openGcs(options, deps);
    return new CloudBucket(
      `gcs bucket "${options.bucketName}" at ${options.endpoint}`,
      open,
      retrier,
    );
  }
  const account = accountOf(options);
  assert("url" in account, "the configuration's checks let an invalid Azure account through");
  const open = async () =>
    (await import("../azure/azure-service.ts")).openAzure(options, account, deps);
  const name = `azure container "${options.containerName}" at ${account.url}`;
  const container = new CloudBucket(name, open, retrier);
  return { ...withAzureNames(container), close: () => container.close() };
}
