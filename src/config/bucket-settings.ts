/** What the storage settings name, and whether they are usable. */
import { accountOf } from "../objstore/azure/account.ts";
import { serviceAccountOf } from "../objstore/gcs/service-account.ts";
import type { Fault } from "./fault.ts";
import type { Config } from "./schema.ts";

type Storage = Config["storage"] | Config["rulerStorage"];

/** The bucket, container or directory of the chosen backend. */
export function bucketNameOf({ backend, s3, azure, gcs, filesystem }: Storage): string {
  if (backend === "s3") return s3.bucketName;
  if (backend === "azure") return azure.containerName;
  return backend === "gcs" ? gcs.bucketName : filesystem.dir;
}

/** Tells buckets of one backend apart, and does not change with the credentials. */
export function bucketPlace(storage: Config["storage"], isDirectoryShared: boolean): string[] {
  const name = bucketNameOf(storage);
  if (storage.backend === "s3") return [storage.s3.endpoint, name];
  if (storage.backend === "filesystem") return [isDirectoryShared ? name : ""];
  if (storage.backend === "gcs") return [name];
  const account = accountOf(storage.azure);
  return ["problem" in account ? "" : account.url, name];
}

/** The cure for a bucket's name that was given as a URL or with a folder. */
function nameAdvice(section: string, name: string): string | undefined {
  if (!name.includes("/")) return undefined;
  const [bucket = "", ...folders] = name
    .replace(/^(?:https?:\/\/[^/]*|\w+:\/\/)/, "")
    .split("/")
    .filter((part) => part !== "");
  const example = /^[\w.-]+$/.test(bucket) && !/^https?:/.test(name) ? `: write ${bucket}` : "";
  const prefix = folders.length === 0 ? "" : `; a folder goes in ${section}.storage_prefix`;
  return `must be only a name, without a scheme or a slash${example}${prefix}`;
}

/** Only what no request can be made with. A path in the endpoint may be a gateway's, so the server decides on that. */
export function s3Faults(section: string, { backend, s3 }: Storage): Fault[] {
  if (backend !== "s3") return [];
  const faults: Fault[] = [];
  const add = (key: string, message: string): void =>
    void faults.push({ key: `${section}.s3.${key}`, other: `${section}.backend`, message });
  const advice = nameAdvice(section, s3.bucketName);
  // The ARN of an access point has a slash.
  if (advice !== undefined && !s3.bucketName.startsWith("arn:")) add("bucket_name", advice);
  const address = s3.endpoint.replace(/^https?:\/\//, "");
  if (s3.endpoint !== "" && (address.includes("://") || !URL.canParse(`http://${address}`))) {
    add(
      "endpoint",
      `must be the host or host:port of the service, with http://, https:// or no scheme; the bucket goes in ${section}.s3.bucket_name`,
    );
  }
  return faults;
}

export function cloudFaults(section: string, { backend, azure, gcs }: Storage): Fault[] {
  const faults: Fault[] = [];
  const add = (key: string, message: string): void =>
    void faults.push({ key: `${section}.${backend}.${key}`, other: `${section}.backend`, message });
  const checkName = (key: string, name: string, pattern: RegExp, rule: string): void => {
    if (name === "") {
      add(
        key,
        `must be set when the storage backend is ${backend} (common.storage.${backend} also works)`,
      );
    } else if (!pattern.test(name))
      add(key, nameAdvice(section, name) ?? `must consist of ${rule}`);
  };
  if (backend === "azure") {
    const rule = "3 to 63 lower-case letters, digits and hyphens";
    checkName("container_name", azure.containerName, /^[a-z0-9-]{3,63}$/, rule);
    const account = accountOf(azure);
    if ("problem" in account) add(account.key, account.problem);
    else if (/^https:\/\/([^.]+)\.\1\.blob\./.test(account.url)) {
      const key = azure.connectionString === "" ? "endpoint_suffix" : "connection_string";
      add(
        key,
        "has the account's name in the endpoint suffix, which would double it; leave it out",
      );
    } else if (/\.blob\.core\.[a-z.]+\//.test(account.url)) {
      add(
        "connection_string",
        `has a path in BlobEndpoint; the container goes in ${section}.azure.container_name`,
      );
    }
  }
  if (backend === "gcs") {
    const rule =
      "3 to 222 lower-case letters, digits, hyphens, underscores and dots, without gs://";
    checkName("bucket_name", gcs.bucketName, /^[a-z0-9][a-z0-9._-]{2,221}$/, rule);
    if (!/^https?:\/\/[^/?#@]+\/?$/.test(gcs.endpoint) || !URL.canParse(gcs.endpoint)) {
      add(
        "endpoint",
        `must be an http:// or https:// URL without a path; the bucket goes in ${section}.gcs.bucket_name`,
      );
    }
    if (gcs.serviceAccount !== "" && serviceAccountOf(gcs.serviceAccount) === undefined) {
      add("service_account", 'must be the JSON of a key file, with its "type", and not a path');
    }
  }
  return faults;
}
