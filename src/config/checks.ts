/**
 * Combinations that cannot work, though each value alone is fine. Every check says which key to change and what the other one
 * is; all of them run, so that an operator sees all at once.
 */

import { formatDuration } from "../base/duration.ts";
import { tryParseJson } from "../base/parse-json.ts";
import { splitUrl } from "../base/url-secrets.ts";
import { addressesProblem } from "../cache/memcached-servers.ts";
import { parseEndpoints } from "../cache/redis-client.ts";
import type { Limits } from "../model/limits.ts";
import { mayBeSent, relabelProblems } from "../model/relabel.ts";
import { cloudFaults, s3Faults } from "./bucket-settings.ts";
import { clusterFaults, isClusterMember } from "./cluster-checks.ts";
import { inside } from "./defaults.ts";
import type { Fault } from "./fault.ts";
import type { Config } from "./schema.ts";
import { joinFaults, listenFaults } from "./value-checks.ts";
import { isWalInTsdb } from "./wal-place.ts";

/** `isSet`: the operator gave this YAML path a value (in the file or by flag). */
export function configFaults(config: Config, isSet: (yaml: string) => boolean): Fault[] {
  return [
    ...timeFaults(config),
    ...clusterFaults(config, isSet),
    ...listenFaults(config, isClusterMember(config, isSet)),
    ...joinFaults(config),
    ...directoryFaults(config),
    ...bucketFaults(config),
    ...s3Faults("blocks_storage", config.storage),
    ...cloudFaults("blocks_storage", config.storage),
    ...sidecarFaults(config),
    ...cacheFaults("blocks_storage.bucket_store.index_cache", config.storeGateway.indexCache),
    ...cacheFaults("blocks_storage.bucket_store.chunks_cache", config.storeGateway.chunksCache),
    ...cacheFaults("frontend.results_cache", config.queryFrontend.resultsCache),
    ...limitFaults(config.limits).map((fault) => ({
      ...fault,
      key: `limits.${fault.key}`,
    })),
  ];
}

function timeFaults({ tsdb, querier, server }: Config): Fault[] {
  const faults: Fault[] = [];
  if (tsdb.retentionPeriodMs < tsdb.blockRangeMs) {
    faults.push({
      key: "blocks_storage.tsdb.retention_period",
      other: "blocks_storage.tsdb.block_ranges_period",
      message: `${formatDuration(tsdb.retentionPeriodMs)} is less than blocks_storage.tsdb.block_ranges_period (${formatDuration(tsdb.blockRangeMs)}): samples would be deleted before their block range is complete`,
    });
  }
  if (server.httpWriteTimeoutMs > 0 && querier.timeoutMs > server.httpWriteTimeoutMs) {
    faults.push({
      key: "querier.timeout",
      other: "server.http_server_write_timeout",
      message: `${formatDuration(querier.timeoutMs)} is more than server.http_server_write_timeout (${formatDuration(server.httpWriteTimeoutMs)}): the connection would close before the query times out`,
    });
  }
  return faults;
}

function directoryFaults({ tsdb, ingester, storage }: Config): Fault[] {
  const directories = [
    { key: "blocks_storage.tsdb.dir", path: tsdb.dir },
    ...(isWalInTsdb({ tsdb, ingester })
      ? []
      : [{ key: "ingester.wal.dir", path: ingester.wal.dir }]),
  ];
  if (storage.backend === "filesystem") {
    const { filesystem, storagePrefix } = storage;
    const path = storagePrefix === "" ? filesystem.dir : inside(filesystem.dir, storagePrefix);
    directories.push({ key: "blocks_storage.filesystem.dir", path });
  }
  return directories.flatMap(({ key, path }, index) => {
    const other = directories.slice(0, index).find((before) => overlap(before.path, path));
    return other === undefined
      ? []
      : [{ key, other: other.key, message: `${path} overlaps with ${other.key} (${other.path})` }];
  });
}

function sidecarFaults({ target, sidecar }: Config): Fault[] {
  if (!target.includes("sidecar")) return [];
  const faults: Fault[] = [];
  if (sidecar.tsdbPath === "") {
    const message =
      "is required for -target=sidecar: the --storage.tsdb.path of the local Prometheus";
    faults.push({ key: "sidecar.tsdb_path", other: "target", message });
  }
  if (splitUrl(sidecar.prometheusUrl) === undefined) {
    const message =
      "is not a URL: it must begin with http:// or https://, and characters such as / # ? @ % in a password must be percent-encoded";
    faults.push({ key: "sidecar.prometheus_url", message });
  }
  return faults;
}

/** Equal, or one inside the other. "./" and doubled or trailing slashes do not hide it; links of the file system do. */
function overlap(left: string, right: string): boolean {
  const [a, b] = [parts(left), parts(right)];
  const shared = Math.min(a.length, b.length);
  return a.slice(0, shared).join("/") === b.slice(0, shared).join("/");
}

function parts(path: string): string[] {
  const found: string[] = [];
  for (const part of path.split("/")) {
    if (part === "..") found.pop();
    else if (part !== "." && part !== "") found.push(part);
  }
  return path.startsWith("/") ? ["", ...found] : found;
}

function bucketFaults({ storage }: Config): Fault[] {
  if (storage.backend !== "s3") return [];
  const { kmsEncryptionContext } = storage.s3.sse;
  const faults = contextFaults(
    "blocks_storage.s3.sse.kms_encryption_context",
    kmsEncryptionContext,
  );
  for (const [key, value] of [
    ["bucket_name", storage.s3.bucketName],
    ["endpoint", storage.s3.endpoint],
  ] as const) {
    if (value === "") {
      faults.push({
        key: `blocks_storage.s3.${key}`,
        other: "blocks_storage.backend",
        message: "must be set when the storage backend is s3 (common.storage.s3 also works)",
      });
    }
  }
  return faults;
}

/** S3 would say so hours later, at the first block. */
function contextFaults(key: string, context: string): Fault[] {
  if (context === "") return [];
  const parsed = tryParseJson(context);
  const isMap = typeof parsed === "object" && parsed !== null && !Array.isArray(parsed);
  if (isMap && Object.values(parsed).every((value) => typeof value === "string")) return [];
  return [{ key, message: `'${context}' must be a JSON object of strings: {"team":"a"}` }];
}

function cacheFaults(yaml: string, cache: Config["storeGateway"]["indexCache"]): Fault[] {
  if (cache.backend === "memcached") {
    const message = addressesProblem(cache.memcached.addresses);
    const key = `${yaml}.memcached.addresses`;
    return message === undefined ? [] : [{ key, other: `${yaml}.backend`, message }];
  }
  const { endpoint } = cache.redis;
  if (cache.backend !== "redis" || parseEndpoints(endpoint) !== undefined) return [];
  return [
    {
      key: `${yaml}.redis.endpoint`,
      other: `${yaml}.backend`,
      message: `"${endpoint}" must be host:port, or a comma-separated list of them, when the backend is redis`,
    },
  ];
}

/** Also for one tenant's limits; keys are without "limits.". The rules of `inherited` were checked with those. */
export function limitFaults(limits: Limits, inherited?: Limits): Fault[] {
  const faults = contextFaults("s3_sse_kms_encryption_context", limits.s3SseKmsEncryptionContext);
  if (limits.ingestionBurstFactor !== 0 && limits.ingestionBurstFactor < 1) {
    faults.push({
      key: "ingestion_burst_factor",
      message: `${limits.ingestionBurstFactor} must be 0 (off) or at least 1`,
    });
  }
  const scheme = limits.nameValidationScheme;
  for (const [key, name] of [
    ["metric_relabel_configs", "metricRelabelConfigs"],
    ["ruler_alert_relabel_configs", "rulerAlertRelabelConfigs"],
  ] as const) {
    if (limits[name] === inherited?.[name] && scheme === inherited.nameValidationScheme) continue;
    for (const message of relabelProblems(limits[name], scheme)) faults.push({ key, message });
  }
  for (const name of limits.dropLabels.filter((one) => !mayBeSent(one, scheme))) {
    const message = `"${name}" is not a label name; separate names by commas, or use a labeldrop rule for a pattern`;
    faults.push({ key: "drop_labels", message });
  }
  if (limits.s3SseKmsKeyId !== "" && limits.s3SseType === "") {
    faults.push({
      key: "s3_sse_kms_key_id",
      message: "has no effect unless s3_sse_type is SSE-KMS",
    });
  }
  const failoverMinMs =
    limits.haTrackerUpdateTimeoutMs + limits.haTrackerUpdateTimeoutJitterMaxMs + 1000;
  if (limits.haTrackerFailoverTimeoutMs < failoverMinMs) {
    faults.push({
      key: "ha_tracker_failover_timeout",
      other: "limits.ha_tracker_update_timeout",
      message: `${formatDuration(limits.haTrackerFailoverTimeoutMs)} must be at least ha_tracker_update_timeout + ha_tracker_update_timeout_jitter_max + 1s (${formatDuration(failoverMinMs)})`,
    });
  }
  const delayMs = limits.compactorPartialBlockDeletionDelayMs;
  if (delayMs !== 0 && delayMs < 4 * 3_600_000) {
    faults.push({
      key: "compactor_partial_block_deletion_delay",
      message: `${formatDuration(delayMs)} must be 0 (never) or at least 4h: a slow upload looks incomplete too`,
    });
  }
  return faults;
}
