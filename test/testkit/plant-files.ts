import { dirname } from "node:path";
import type { FileSystem } from "../../src/base/file-system.ts";

/** Writes files that hold their own path. */
export async function plant(files: FileSystem, paths: readonly string[]): Promise<void> {
  for (const path of paths) {
    await files.makeDirectory(dirname(path));
    await files.writeFileAtomic(path, new TextEncoder().encode(path));
  }
}

/** The paths of all files and empty folders below `directory`, sorted. */
export async function listTree(files: FileSystem, directory: string): Promise<string[]> {
  const found: string[] = [];
  for (const name of await files.list(directory)) {
    const path = `${directory}/${name}`;
    const inside = (await files.stat(path)).isDirectory ? await listTree(files, path) : [];
    found.push(...(inside.length > 0 ? inside : [path]));
  }
  return found.sort();
}
