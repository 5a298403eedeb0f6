/** The directories of the configuration, and what Muninn keeps in each: a setting may name one that also holds other things. */
import type { Config } from "../config/config.ts";
import { inside } from "../config/defaults.ts";
import type { OwnPlace } from "../sys/privacy.ts";

const IN_DATA_DIR =
  /^(?:~|backfill-|(?:store-gateway-)?tokens(?:$|\.)|(?:wal|tsdb|tsdb-sync|blocks|compactor|shutdown-requested)$)/;
const IN_WAL = /^(?:~|\d+(?:$|\.))/;
const IN_COMPACTOR = /^(?:compaction-jobs|block-uploads)$/;
const BESIDE_TENANTS = /^(?:~|__mimir_cluster$|rules$)/;
/** Almost any name may be a tenant's, so its folder is known by what it holds. */
const IN_TENANT =
  /^(?:~|[0-9A-Z]{26}|chunks_head$|markers$|created-at$|(?:bucket-index|series-deletions|thanos\.shipper)\.json)/;

export function ownPlaces(config: Config): OwnPlace[] {
  const named = (directory: string, names: RegExp): OwnPlace => ({
    directory,
    isOwn: (name) => names.test(name),
  });
  const ofTenants = (directory: string): OwnPlace => ({
    directory,
    isOwn: (name, contents) =>
      BESIDE_TENANTS.test(name) || contents.some((one) => IN_TENANT.test(one)),
  });
  const buckets = [config.storage, config.rulerStorage]
    .filter(({ backend, filesystem }) => backend === "filesystem" && filesystem.dir !== "")
    .map(({ filesystem, storagePrefix }) => inside(filesystem.dir, storagePrefix));
  return [
    named(config.dataDir, IN_DATA_DIR),
    named(config.ingester.wal.dir, IN_WAL),
    named(config.compactor.dataDir, IN_COMPACTOR),
    ...[config.tsdb.dir, config.storeGateway.syncDir, ...buckets].map(ofTenants),
  ];
}
