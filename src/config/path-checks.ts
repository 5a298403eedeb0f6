/** Paths that are mistyped, judged by what is on the disk. It runs before a start creates anything. */
import { dirname } from "node:path";
import { pushAll } from "../base/arrays.ts";
import type { FileSystem } from "../base/file-system.ts";
import type { Fault } from "./fault.ts";
import type { Config } from "./schema.ts";
import type { Setting } from "./setting.ts";
import type { Target } from "./targets.ts";
import { ruleFolderFaults } from "./tenant-checks.ts";

export type Disk = Pick<FileSystem, "stat" | "list">;

const MISTAKES: readonly (readonly [RegExp, string])[] = [
  [/^~/, '"~" is not expanded here; write the full path'],
  [/^\$/, "the variable is not expanded here; write the full path"],
  [/^[a-z][a-z0-9]*:\/\//i, "it is a URL, and a local path is expected"],
  [/^-/, "it begins with a dash, as if the value before a flag were missing"],
  [/^\s|\s$/, "it begins or ends with a space or a line break"],
  [/^(["']).*\1$/, "the quotes would be part of its name"],
];

/** Why nobody would mean this as the name of a new directory. */
export function pathMistake(path: string): string | undefined {
  const mistake = MISTAKES.find(([pattern]) => pattern.test(path))?.[1];
  return mistake && `${JSON.stringify(path)}: ${mistake}`;
}

/** "unknown", such as for a broken mount, is left to the component that uses the path. */
export async function kindOfPath(
  disk: Disk,
  path: string,
): Promise<"directory" | "file" | "missing" | "below a file" | "unknown"> {
  try {
    return (await disk.stat(path)).isDirectory ? "directory" : "file";
  } catch (error) {
    const { code } = error as { code?: unknown };
    return code === "ENOENT" ? "missing" : code === "ENOTDIR" ? "below a file" : "unknown";
  }
}

/** A directory that an earlier release created from `${NAME:-default}` stays in use: the data is there. */
export async function keepFormerPaths(
  settings: readonly Setting[],
  formerPaths: ReadonlyMap<string, string>,
  disk: Disk,
): Promise<{ settings: Setting[]; warnings: string[] }> {
  const [kept, warnings]: [Setting[], string[]] = [[], []];
  for (const setting of settings) {
    const former = formerPaths.get(setting.where);
    if (former === undefined || !["directory", "file"].includes(await kindOfPath(disk, former))) {
      kept.push(setting);
      continue;
    }
    kept.push({ ...setting, value: former, text: former });
    warnings.push(
      `${setting.where}: ${setting.name}: an earlier release read this value as ${JSON.stringify(former)}, which exists and stays in use. To use ${JSON.stringify(setting.text)}, stop Muninn and move it there`,
    );
  }
  return { settings: kept, warnings };
}

/** `given`: the value that the operator gave to a YAML path. */
export async function pathFaults(
  config: Config,
  given: ReadonlyMap<string, Setting>,
  disk: Disk,
): Promise<{ errors: Fault[]; warnings: Fault[] }> {
  const [errors, warnings]: [Fault[], Fault[]] = [[], []];
  const runs = (target: Target): boolean =>
    config.target.includes(target) || config.target.includes("all");
  const hasRuler = runs("ruler") && config.ruler.enabled;
  const rulesIn = (backend: string): boolean => hasRuler && config.rulerStorage.backend === backend;
  const hasBucket = config.target.some((target) => target !== "distributor");
  const directories: [key: string, isUsed: boolean, faults: Fault[]][] = [
    ["data_dir", true, runs("ingester") || runs("compactor") ? errors : warnings],
    ["blocks_storage.tsdb.dir", runs("ingester"), errors],
    ["ingester.wal.dir", runs("ingester"), errors],
    ["blocks_storage.filesystem.dir", hasBucket && config.storage.backend === "filesystem", errors],
    ["compactor.data_dir", runs("compactor"), errors],
    ["blocks_storage.bucket_store.sync_dir", runs("store-gateway"), warnings],
    ["ruler_storage.filesystem.dir", rulesIn("filesystem"), errors],
  ];
  for (const [key, isUsed, faults] of directories) {
    const path = given.get(key)?.text;
    if (path === undefined || !isUsed) continue;
    const kind = await kindOfPath(disk, path);
    const mistake = pathMistake(path);
    if (path === "") {
      if (key === "data_dir") faults.push({ key, message: "is empty; name a directory" });
    } else if (kind === "file" || kind === "below a file") {
      faults.push({
        key,
        message: `${path} is ${kind === "file" ? "a file" : kind}; name a directory`,
      });
    } else if (mistake !== undefined && kind === "missing") faults.push({ key, message: mistake });
    else if (mistake !== undefined) {
      warnings.push({ key, message: `${mistake}. It exists, so it stays in use` });
    }
  }
  const tokensKey = "ingester.ring.tokens_file_path";
  const tokens = runs("ingester") ? given.get(tokensKey)?.text : undefined;
  if (tokens && (await kindOfPath(disk, tokens)) === "directory")
    errors.push({ key: tokensKey, message: `${tokens} is a directory; name a file` });
  // These are first read long after the start.
  const isReadLater = (key: string): boolean =>
    (hasRuler && key.startsWith("ruler.alertmanager_client.")) ||
    (rulesIn("local") && key === "ruler_storage.local.directory") ||
    (config.target.includes("sidecar") && key === "sidecar.tsdb_path");
  for (const [key, { option, text }] of given) {
    if (option.kind.name !== "path" || text === "" || !isReadLater(key)) continue;
    if (["missing", "below a file"].includes(await kindOfPath(disk, text))) {
      const mistake = pathMistake(text);
      // Another program may yet create a directory. Without its file, no alert is sent.
      const isNeeded = key.startsWith("ruler.");
      (mistake !== undefined || isNeeded ? errors : warnings).push({
        key,
        message: mistake ?? `${text} did not exist at the start`,
      });
    }
  }
  if (rulesIn("local") && !config.auth.multitenancyEnabled) {
    const folders = await foldersIn(disk, config.rulerStorage.local.directory);
    pushAll(errors, ruleFolderFaults(config, folders));
  }
  return { errors, warnings };
}

/** Names only; none if the directory cannot be read. */
async function foldersIn(disk: Disk, directory: string): Promise<string[]> {
  const folders: string[] = [];
  for (const name of await disk.list(directory).catch(() => [])) {
    if ((await kindOfPath(disk, `${directory}/${name}`)) === "directory") folders.push(name);
  }
  return folders;
}

/** Those of these directories and their parents that do not exist, each before its parent. */
export async function missingDirectories(disk: Disk, paths: readonly string[]): Promise<string[]> {
  const missing = new Set<string>();
  for (let path of paths) {
    for (; !missing.has(path) && (await kindOfPath(disk, path)) === "missing"; path = dirname(path))
      missing.add(path);
  }
  return [...missing].sort((a, b) => b.length - a.length);
}
