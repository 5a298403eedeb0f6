/** Mimir keeps its log in tsdb.dir, so its files put only that directory on the persistent volume. The log follows it there. */
import { inside } from "./defaults.ts";
import { type Disk, kindOfPath } from "./path-checks.ts";
import type { Config } from "./schema.ts";

/** No tenant can have this name. */
const NAME = "~wal";

export function isWalInTsdb({ tsdb, ingester }: Pick<Config, "tsdb" | "ingester">): boolean {
  return ingester.wal.dir === inside(tsdb.dir, NAME);
}

/** Undefined: the log is where its setting says. One that exists stays in use. */
export async function walInTsdb(
  { tsdb, ingester }: Config,
  isSet: (yaml: string) => boolean,
  disk: Disk | undefined,
): Promise<string | undefined> {
  if (isSet("ingester.wal.dir")) return undefined;
  const kindOf = async (path: string): Promise<string> =>
    disk === undefined ? "missing" : await kindOfPath(disk, path);
  const path = inside(tsdb.dir, NAME);
  if ((await kindOf(path)) === "directory") return path;
  const isOnlyVolume = isSet("blocks_storage.tsdb.dir") && !isSet("data_dir");
  return isOnlyVolume && (await kindOf(ingester.wal.dir)) === "missing" ? path : undefined;
}
