/** Configurations that work, but are unlikely to do what was meant. */

import { bucketNameOf } from "./bucket-settings.ts";
import { clusterWarnings } from "./cluster-checks.ts";
import type { Fault } from "./fault.ts";
import { limitWarnings } from "./limit-warnings.ts";
import type { Config } from "./schema.ts";
import { isWalInTsdb } from "./wal-place.ts";

type IsSet = (yaml: string) => boolean;

export function configWarnings(config: Config, isSet: IsSet): Fault[] {
  return [
    ...clusterWarnings(config, isSet),
    ...walWarnings(config, isSet),
    ...departureWarnings(config),
    ...switchedOff(config),
    ...unusedSettings(config, isSet),
    ...limitWarnings(config.limits).map((fault) => ({
      ...fault,
      key: `limits.${fault.key}`,
    })),
  ];
}

/** An earlier release left its log in the working directory, where it stays in use. */
function walWarnings(config: Config, isSet: IsSet): Fault[] {
  const { target, ingester, tsdb } = config;
  const key = "blocks_storage.tsdb.dir";
  const isIngester = target.includes("all") || target.includes("ingester");
  if (!isIngester || !isSet(key) || isSet("data_dir") || isSet("ingester.wal.dir")) return [];
  if (isWalInTsdb(config)) return [];
  const message = `does not hold the write-ahead log, unlike in Mimir. The WAL is in ${ingester.wal.dir}, relative to the working directory, and recent samples are lost with it: stop Muninn and move it to ${tsdb.dir}/~wal`;
  return [{ key, message }];
}

/** Queries wait for all remaining replicas only as long as the ring remembers that one has left. */
function departureWarnings({ memberlist, tsdb }: Config): Fault[] {
  const key = "memberlist.left_ingesters_timeout";
  const retention = "blocks_storage.tsdb.retention_period";
  const isCluster = memberlist.joinMembers.length > 0;
  if (!isCluster || memberlist.leftIngestersTimeoutMs >= tsdb.retentionPeriodMs) return [];
  const message = `is shorter than ${retention}: after an ingester has left, queries may miss samples that it shared with only one other. Raise it`;
  return [{ key, message }];
}

export const NO_HA_TRACKER: string =
  "has no effect unless distributor.ha_tracker.enable_ha_tracker is true";

/** This process takes pushes and does not deduplicate them, whatever a tenant's limits say. */
export function lacksHaTracker({
  target,
  distributor,
}: Pick<Config, "target" | "distributor">): boolean {
  return (
    !distributor.haTracker.enable && (target.includes("all") || target.includes("distributor"))
  );
}

/** Options that do nothing because of another one. */
function switchedOff(config: Config): Fault[] {
  const { storage, ring, memberlist, storeGateway, queryFrontend } = config;
  const faults: Fault[] = [];
  const add = (key: string, needed: string): void =>
    void faults.push({ key, message: `has no effect unless ${needed}` });
  for (const [backend, key, name] of [
    ["s3", "bucket_name", storage.s3.bucketName],
    ["azure", "container_name", storage.azure.containerName],
    ["gcs", "bucket_name", storage.gcs.bucketName],
  ]) {
    if (storage.backend !== backend && name !== "") {
      add(`blocks_storage.${backend}.${key}`, `blocks_storage.backend is ${backend}`);
    }
  }
  if (ring.store === "inmemory" && memberlist.joinMembers.length > 0) {
    add("memberlist.join_members", "ingester.ring.kvstore.store is memberlist");
  }
  for (const [yaml, { backend, redis, memcached }] of [
    ["blocks_storage.bucket_store.index_cache", storeGateway.indexCache],
    ["blocks_storage.bucket_store.chunks_cache", storeGateway.chunksCache],
    ["frontend.results_cache", queryFrontend.resultsCache],
  ] as const) {
    if (backend !== "redis" && redis.endpoint !== "") {
      add(`${yaml}.redis.endpoint`, `${yaml}.backend is redis`);
    }
    if (backend !== "memcached" && memcached.addresses.length > 0) {
      add(`${yaml}.memcached.addresses`, `${yaml}.backend is memcached`);
    }
  }
  return faults;
}

/** Settings for a mode that this process is not in. */
function unusedSettings(config: Config, isSet: IsSet): Fault[] {
  const { storage, rulerStorage: rules, auth, target } = config;
  const { s3 } = storage;
  const cases: (readonly [key: string, isUnused: boolean, needed: string])[] = [
    [
      "blocks_storage.s3.endpoint",
      storage.backend !== "s3" && s3.endpoint !== "" && s3.bucketName === "",
      "blocks_storage.backend is s3",
    ],
    [
      "blocks_storage.s3.secret_access_key",
      storage.backend === "s3" && s3.secretAccessKey !== "" && s3.accessKeyId === "",
      "blocks_storage.s3.access_key_id is set",
    ],
    [
      "blocks_storage.s3.insecure",
      storage.backend === "s3" && s3.insecure && s3.endpoint.startsWith("https://"),
      "the endpoint is written without https://",
    ],
    [
      "ruler_storage.local.directory",
      rules.backend !== "local" && rules.local.directory !== "",
      "ruler_storage.backend is local",
    ],
    ...(["s3", "azure", "gcs"] as const).map((backend) => {
      const name = bucketNameOf({ ...rules, backend });
      const isOwn = name !== "" && name !== bucketNameOf({ ...storage, backend });
      return [
        `ruler_storage.${backend}.${backend === "azure" ? "container" : "bucket"}_name`,
        isOwn && rules.backend === "filesystem",
        `ruler_storage.backend is ${backend}`,
      ] as const;
    }),
    [
      "no_auth_tenant",
      auth.multitenancyEnabled && auth.noAuthTenant !== "anonymous",
      "multitenancy_enabled is false",
    ],
    [
      "sidecar.tsdb_path",
      target.join() === "all" && config.sidecar.tsdbPath !== "",
      "target includes sidecar",
    ],
  ];
  return cases
    .filter(([key, isUnused]) => isUnused && isSet(key))
    .map(([key, , needed]) => ({ key, message: `has no effect unless ${needed}` }));
}
