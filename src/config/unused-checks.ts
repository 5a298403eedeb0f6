/**
 * Settings that need another one, where ignoring them would put data elsewhere, or send it unprotected. If the operator has
 * set the other one too, that is a choice, and gets at most a warning (warnings.ts).
 */
import { bucketNameOf } from "./bucket-settings.ts";
import type { Fault } from "./fault.ts";
import { runsRuler } from "./ruler-settings.ts";
import type { Config } from "./schema.ts";

type Case = readonly [key: string, isUnused: boolean, other: string, needed: string];

const CLOUDS = ["s3", "azure", "gcs"] as const;
const TLS_KEYS = ["tls_ca_path", "tls_cert_path", "tls_server_name"];

export function unusedFaults(config: Config, isSet: (yaml: string) => boolean): Fault[] {
  const { storage, sidecar, target } = config;
  const { s3 } = storage;
  const cases: Case[] = [
    ...bucketCases(config),
    ...tlsCases(config),
    [
      "blocks_storage.s3.secret_access_key",
      storage.backend === "s3" && s3.secretAccessKey !== "" && s3.accessKeyId === "",
      "blocks_storage.s3.access_key_id",
      "set",
    ],
    [
      "blocks_storage.s3.sse.kms_key_id",
      storage.backend === "s3" && s3.sse.kmsKeyId !== "" && s3.sse.type === "",
      "blocks_storage.s3.sse.type",
      "SSE-KMS",
    ],
    [
      "sidecar.tsdb_path",
      !target.includes("sidecar") && sidecar.tsdbPath !== "",
      "target",
      "sidecar",
    ],
  ];
  return cases
    .filter(([key, isUnused, other]) => isUnused && isSet(key) && !isSet(other))
    .map(([key, , other, needed]) => ({
      key,
      message: `has no effect unless ${other} is ${needed}; set that, or remove this setting`,
    }));
}

function bucketCases(config: Config): Case[] {
  const { storage, rulerStorage: rules } = config;
  const nameKey = (backend: string): string =>
    `${backend}.${backend === "azure" ? "container" : "bucket"}_name`;
  const ofBlocks = CLOUDS.map((backend): Case => {
    const isNamed = bucketNameOf({ ...storage, backend }) !== "";
    return [`blocks_storage.${nameKey(backend)}`, isNamed, "blocks_storage.backend", backend];
  });
  const ofRules = CLOUDS.map((backend): Case => {
    const name = bucketNameOf({ ...rules, backend });
    const isOwn = name !== "" && name !== bucketNameOf({ ...storage, backend });
    return [`ruler_storage.${nameKey(backend)}`, isOwn, "ruler_storage.backend", backend];
  });
  const hasOnlyEndpoint = storage.s3.endpoint !== "" && storage.s3.bucketName === "";
  const local = rules.local.directory !== "";
  return [
    ...ofBlocks,
    ["blocks_storage.s3.endpoint", hasOnlyEndpoint, "blocks_storage.backend", "s3"],
    ...(runsRuler(config)
      ? [
          ...ofRules,
          ["ruler_storage.local.directory", local, "ruler_storage.backend", "local"] as const,
        ]
      : []),
  ];
}

function tlsCases({ ingesterClient, storeGateway, queryFrontend }: Config): Case[] {
  const caches = Object.entries({
    "blocks_storage.bucket_store.index_cache": storeGateway.indexCache,
    "blocks_storage.bucket_store.chunks_cache": storeGateway.chunksCache,
    "frontend.results_cache": queryFrontend.resultsCache,
  });
  const { tlsCaFile, tlsCertFile, tlsServerName } = ingesterClient;
  const clients: [string, string[]][] = [
    ["ingester_client", [tlsCaFile, tlsCertFile, tlsServerName]],
  ];
  for (const [yaml, cache] of caches) {
    if (cache.backend !== "redis" && cache.backend !== "memcached") continue;
    const client = cache[cache.backend];
    clients.push([
      `${yaml}.${cache.backend}`,
      [client.tlsCaPath, client.tlsCertPath, client.tlsServerName],
    ]);
  }
  return clients.flatMap(([yaml, values]) =>
    TLS_KEYS.map(
      (key, index): Case => [`${yaml}.${key}`, values[index] !== "", `${yaml}.tls_enabled`, "true"],
    ),
  );
}
