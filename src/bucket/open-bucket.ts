/** The bucket that a configuration names, for the server and for tools. */

import { join, relative, sep } from "node:path";
import { assert } from "../base/assert.ts";
import { MountRecord } from "../base/mount-record.ts";
import { MountWatch } from "../base/mount-watch.ts";
import { tenantOfUsageFile } from "../blocks/layout.ts";
import { withoutRuleFolder } from "../blocks/rule-folder.ts";
import { bucketNameOf } from "../config/bucket-settings.ts";
import type { Config } from "../config/config.ts";
import type { Overrides } from "../config/overrides.ts";
import type { Bucket } from "../objstore/bucket.ts";
import type { CloudOptions } from "../objstore/cloud/open.ts";
import { FileBucket } from "../objstore/file-bucket.ts";
import type { HttpOptions } from "../objstore/http-options.ts";
import { prefixed } from "../objstore/prefixed.ts";
import type { S3Encryption, S3Options } from "../objstore/s3/options.ts";
import type { Context } from "../process/context.ts";
import type { Machine } from "../process/machine.ts";

/** Long enough for the panels of a dashboard to share their blocks' files. */
const KEPT_OPEN_MS = 100;

export type Storage = Config["storage"] & Pick<S3Options, "section">;

export type BucketMachine = Pick<
  Machine,
  "clock" | "random" | "fileSystem" | "logger" | "lockDirectory" | "openS3" | "openCloud"
> & {
  /** Of a server, which remembers there that a directory was mounted. */
  readonly dataDir?: string;
};

export interface OpenBucket {
  readonly bucket: Bucket;
  /** See ClosableBucket. */
  readonly clockOffsetMs?: () => number | undefined;
  readonly mount?: Pick<MountWatch, "mounts">;
  close(): Promise<void>;
}

/** The bucket of the blocks, in which rule storage is not listed as a tenant. */
export function openBlocksBucket(
  { storage, rulerStorage }: Pick<Config, "storage" | "rulerStorage">,
  limits: Pick<Overrides, "forTenant">,
  machine: BucketMachine,
): OpenBucket & { readonly whole: Bucket } {
  const opened = openBucket(storage, limits, machine);
  return {
    ...opened,
    whole: opened.bucket,
    bucket: withoutRuleFolder(opened.bucket, ruleFolderIn(storage, rulerStorage)),
  };
}

/** False for the default folder, which each member has for itself. */
export function sharesBucket({ config, explicit }: Pick<Context, "config" | "explicit">): boolean {
  const keys = ["blocks_storage.filesystem.dir", "common.storage.filesystem.dir"];
  return config.storage.backend !== "filesystem" || keys.some((key) => explicit.has(key));
}

/** The top-level folder of rule storage, were it in this bucket. */
export function ruleFolderIn(storage: Storage, rules: Config["rulerStorage"]): string {
  const directory = rules.backend === "local" ? rules.local.directory : rules.filesystem.dir;
  if (storage.backend !== "filesystem" || directory === "") return rules.storagePrefix;
  const root = join(storage.filesystem.dir, storage.storagePrefix);
  return relative(root, join(directory, rules.storagePrefix)).split(sep)[0] ?? "";
}

/** Nothing is read or sent before the first operation. `tenantAt`: which part of a key is its tenant. */
export function openBucket(
  storage: Storage,
  limits: Pick<Overrides, "forTenant">,
  machine: BucketMachine,
  tenantAt = 0,
): OpenBucket {
  if (storage.backend === "s3") {
    const s3 = machine.openS3(s3Options(storage, limits, tenantAt), machine.logger);
    return {
      bucket: prefixed(s3, storage.storagePrefix),
      clockOffsetMs: () => s3.clockOffsetMs,
      close: () => s3.close(),
    };
  }
  if (storage.backend !== "filesystem") {
    assert(machine.openCloud !== undefined, `this machine cannot open ${storage.backend} buckets`);
    const cloud = machine.openCloud(cloudOptions(storage));
    return { bucket: prefixed(cloud, storage.storagePrefix), close: () => cloud.close() };
  }
  const { fileSystem: files, logger, dataDir } = machine;
  const { dir } = storage.filesystem;
  const record =
    dataDir === undefined
      ? undefined
      : new MountRecord(dir, dataDir, { files, logger }, storage.storagePrefix);
  const mount = new MountWatch(files, dir, { record });
  const directory = new FileBucket(
    dir,
    { ...machine, files, mount, keptOpenMs: KEPT_OPEN_MS },
    storage.storagePrefix,
  );
  return {
    bucket: prefixed(directory, storage.storagePrefix),
    mount,
    close: () => directory.close(),
  };
}

export function s3Options(
  { s3, storagePrefix, section }: Storage,
  limits: Pick<Overrides, "forTenant">,
  tenantAt = 0,
): S3Options {
  const { http, sse } = s3;
  const key = s3.nativeAwsAuthEnabled
    ? { accessKeyId: "", secretAccessKey: "" }
    : { accessKeyId: s3.accessKeyId, secretAccessKey: s3.secretAccessKey };
  const common: S3Encryption | undefined = sse.type === "" ? undefined : { ...sse, type: sse.type };
  return {
    ...key,
    section,
    endpoint: s3.endpoint,
    region: s3.region,
    bucketName: s3.bucketName,
    insecure: s3.insecure,
    bucketLookupType: s3.bucketLookupType,
    storageClass: s3.storageClass,
    partSizeBytes: s3.partSizeBytes,
    sendContentMd5: s3.sendContentMd5,
    http: httpOptions(http),
    encryptionOf: (objectKey) => {
      const inside = storagePrefix === "" ? objectKey : objectKey.slice(storagePrefix.length + 1);
      const tenant = tenantOfUsageFile(inside) ?? inside.split("/")[tenantAt] ?? "";
      const { s3SseType, s3SseKmsKeyId, s3SseKmsEncryptionContext } = limits.forTenant(tenant);
      if (s3SseType === "") return common;
      return {
        type: s3SseType,
        kmsKeyId: s3SseKmsKeyId,
        kmsEncryptionContext: s3SseKmsEncryptionContext,
      };
    },
  };
}

function cloudOptions({ backend, azure, gcs, section = "blocks_storage" }: Storage): CloudOptions {
  return backend === "azure"
    ? { backend, ...azure, section, http: httpOptions(azure.http) }
    : { backend: "gcs", ...gcs, section, http: httpOptions(gcs.http) };
}

function httpOptions(http: Storage["s3"]["http"]): HttpOptions {
  return {
    connectTimeoutMs: http.dialTimeoutMs,
    responseTimeoutMs: http.responseHeaderTimeoutMs,
    idleTimeoutMs: http.idleConnTimeoutMs,
    connectionsMax: http.maxConnectionsPerHost,
    tls: {
      caPath: http.tlsCaPath,
      certPath: http.tlsCertPath,
      keyPath: http.tlsKeyPath,
      serverName: http.tlsServerName,
      insecureSkipVerify: http.insecureSkipVerify,
    },
  };
}

/** Rule storage that names no bucket or directory is the bucket of the blocks, which all members share. */
export function ruleBucketOptions({ rulerStorage, storage }: Config): Storage {
  const { backend, s3, azure, gcs, filesystem, storagePrefix } = rulerStorage;
  if (backend !== "local" && bucketNameOf(rulerStorage) !== "") {
    return { backend, s3, azure, gcs, filesystem, storagePrefix, section: "ruler_storage" };
  }
  return { ...storage, storagePrefix: storagePrefix || storage.storagePrefix };
}
