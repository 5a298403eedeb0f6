/** A directory setting may name a folder that holds other files, so we remove by the layout that we write, never recursively. */
import type { FileSystem } from "./file-system.ts";

/** What we put into a folder. An entry with `inside` is a folder. */
export type Layout = readonly { readonly name: RegExp; readonly inside?: Layout }[];

export interface FolderContents {
  readonly files: string[];
  /** Children before their parents. */
  readonly folders: string[];
  /** Not in the layout. A folder is named without its contents. We create no symbolic links. */
  readonly foreign: string[];
}

/** Sorts the paths below `directory`, which may be missing. */
export async function readContents(
  files: FileSystem,
  directory: string,
  layout: Layout,
  found: FolderContents = { files: [], folders: [], foreign: [] },
): Promise<FolderContents> {
  for (const name of (await unlessMissing(files.list(directory))) ?? []) {
    const path = `${directory}/${name}`;
    const entry = layout.find((one) => one.name.test(name));
    const stat = entry && (await unlessMissing(files.stat(path)));
    if (!stat || stat.isLink || stat.isDirectory !== (entry.inside !== undefined)) {
      found.foreign.push(path);
    } else if (entry.inside === undefined) found.files.push(path);
    else {
      await readContents(files, path, entry.inside, found);
      found.folders.push(path);
    }
  }
  return found;
}

/** Removes what the layout names below `directory`. Returns the paths that it left. */
export async function removeOwnFiles(
  files: FileSystem,
  directory: string,
  layout: Layout,
): Promise<string[]> {
  const found = await readContents(files, directory, layout);
  for (const path of found.files) await files.remove(path);
  for (const path of found.folders) await files.removeEmptyDirectory(path);
  return found.foreign;
}

export async function unlessMissing<Result>(work: Promise<Result>): Promise<Result | undefined> {
  try {
    return await work;
  } catch (error) {
    if ((error as { code?: unknown }).code === "ENOENT") return undefined;
    throw error;
  }
}

/** Whether `path` is a file that begins with `magic`, or with as much of it as a crash has left. */
export async function beginsWith(
  files: FileSystem,
  path: string,
  magic: Uint8Array,
): Promise<boolean> {
  const bytes = await readFirstBytes(files, path, magic.length);
  return bytes?.every((byte, index) => byte === magic[index]) ?? false;
}

/** Undefined if it is missing or a folder. */
export async function readFirstBytes(
  files: FileSystem,
  path: string,
  lengthMax: number,
): Promise<Uint8Array | undefined> {
  if ((await unlessMissing(files.stat(path)))?.isDirectory !== false) return undefined;
  const file = await files.open(path, "read");
  try {
    const bytes = new Uint8Array(lengthMax);
    return bytes.subarray(0, await file.read(bytes, 0));
  } finally {
    await file.close();
  }
}
