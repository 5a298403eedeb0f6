/**
 * Directory settings that lead into each other, however they are spelled: relative and absolute, or through symbolic links.
 * checks.ts refuses overlaps that show in the text. Here only those are refused in which one component could destroy another's data.
 */
import { dirname } from "node:path";
import { inside } from "./defaults.ts";
import type { Fault } from "./fault.ts";
import type { Config } from "./schema.ts";
import type { Target } from "./targets.ts";
import { isWalInTsdb } from "./wal-place.ts";

type Name = "tsdb" | "wal" | "bucket" | "prometheus" | "sync" | "jobs" | "uploads";

/** What must not be in a directory, or be that directory. */
const MUST_NOT_HOLD: Readonly<Partial<Record<Name, readonly Name[]>>> = {
  // Every folder in these two is taken for a tenant's.
  tsdb: ["wal", "bucket", "prometheus"],
  bucket: ["tsdb", "wal", "prometheus"],
  jobs: ["tsdb", "wal", "bucket", "prometheus"],
  uploads: ["tsdb", "wal", "bucket", "prometheus"],
};

/** An index header has the path that a block has in these. */
const MUST_DIFFER_FROM_SYNC: readonly Name[] = ["tsdb", "bucket"];

interface Directory {
  readonly name: Name;
  readonly key: string;
  readonly path: string;
}

interface RealDirectory extends Directory {
  readonly real: string;
}

export async function realDirectoryFaults(
  config: Config,
  realPath: (path: string) => Promise<string>,
  linksIn: (directory: string) => Promise<readonly string[]> = async () => [],
): Promise<Fault[]> {
  const resolve = async (one: Directory): Promise<RealDirectory> => ({
    ...one,
    real: await realPath(one.path),
  });
  const directories = await Promise.all(directoriesInUse(config).map(resolve));
  const faults = overlaps(directories);
  const stores = directories.filter(({ name }) => name === "tsdb" || name === "bucket");
  if (faults.length > 0 || stores.length < 2) return faults;
  // A tenant's folder may be a link. If it were the same in both, local retention would delete the only copy.
  const folders = [...stores];
  for (const store of stores) {
    for (const path of await linksIn(store.path)) folders.push(await resolve({ ...store, path }));
  }
  return overlaps(folders);
}

function overlaps(directories: readonly RealDirectory[]): Fault[] {
  // Every tenant may have a link, so there are too many to compare in pairs.
  const byPath = Map.groupBy(directories.entries(), ([, { real }]) => real);
  const around = (path: string): [number, RealDirectory][] => [
    ...(dirname(path) === path ? [] : around(dirname(path))),
    ...(byPath.get(path) ?? []),
  ];
  return directories.flatMap((inner, index) =>
    around(inner.real).flatMap(([outerIndex, outer]) => {
      const isSame = inner.real === outer.real;
      if (isSame && index <= outerIndex) return [];
      const isHarmful = isSame
        ? clash(inner, outer) || clash(outer, inner)
        : endangers(outer, inner);
      if (!isHarmful) return [];
      const where = isSame ? `both are ${inner.real}` : `${inner.real} is inside ${outer.real}`;
      const message = `${inner.path} overlaps with ${outer.key} (${outer.path}): ${where}`;
      return [{ key: inner.key, other: outer.key, message }];
    }),
  );
}

function endangers(outer: Directory, inner: Directory): boolean {
  return MUST_NOT_HOLD[outer.name]?.includes(inner.name) ?? false;
}

function clash(one: Directory, other: Directory): boolean {
  return (
    endangers(one, other) || (one.name === "sync" && MUST_DIFFER_FROM_SYNC.includes(other.name))
  );
}

function directoriesInUse(config: Config): Directory[] {
  const { target, tsdb, ingester, storage, sidecar, storeGateway, compactor } = config;
  const runs = (component: Target): boolean => target.includes(component) || target.includes("all");
  const found: Directory[] = [];
  const add = (name: Name, key: string, path: string): void => void found.push({ name, key, path });
  if (runs("ingester")) {
    add("tsdb", "blocks_storage.tsdb.dir", tsdb.dir);
    if (!isWalInTsdb(config)) add("wal", "ingester.wal.dir", ingester.wal.dir);
  }
  if (storage.backend === "filesystem") {
    const { filesystem, storagePrefix } = storage;
    const path = storagePrefix === "" ? filesystem.dir : inside(filesystem.dir, storagePrefix);
    add("bucket", "blocks_storage.filesystem.dir", path);
  }
  if (target.includes("sidecar")) add("prometheus", "sidecar.tsdb_path", sidecar.tsdbPath);
  if (runs("store-gateway"))
    add("sync", "blocks_storage.bucket_store.sync_dir", storeGateway.syncDir);
  if (runs("compactor")) {
    add("jobs", "compactor.data_dir", inside(compactor.dataDir, "compaction-jobs"));
    add("uploads", "compactor.data_dir", inside(compactor.dataDir, "block-uploads"));
  }
  return found;
}
