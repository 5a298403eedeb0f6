/** The keys of the rings in gossip, and the name and token file of this instance. */
import type { VolumeFiles } from "../base/file-system.ts";
import type { Config } from "../config/config.ts";

/** Keys in the key-value store: Mimir's, where it has the ring. */
export const RING_KEYS = {
  ingester: "collectors/ring",
  distributor: "collectors/distributor",
  querier: "collectors/querier",
  storeGateway: "collectors/store-gateway",
  compactor: "collectors/compactor",
  ruler: "rulers/ring",
  sidecar: "collectors/sidecar",
} as const;

export type RingName = keyof typeof RING_KEYS;

export function hasIngester({ target }: Config): boolean {
  return target.some((name) => name === "all" || name === "ingester");
}

export function tokensFile({ ring, tsdb }: Config): string {
  return ring.tokensFilePath === "" ? `${tsdb.dir}/tokens` : ring.tokensFilePath;
}

/** The id configured for this ring, the ingester ring or gossip; otherwise the host name. */
export function instanceId(name: RingName, config: Config, hostName: string): string {
  const own = name === "ingester" || name === "sidecar" ? "" : config[`${name}Ring`].instanceId;
  return own || config.ring.instanceId || config.memberlist.nodeName || hostName;
}

export function volumeFiles({ ingester, tsdb }: Config): VolumeFiles {
  const directory = ingester.wal.dir;
  // Outside the WAL's directory, so that it also shows when only that was restored.
  return { directory, constantFile: `${directory}/~wal-id`, changingFile: `${tsdb.dir}/~wal-end` };
}
