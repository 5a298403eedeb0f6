import { readdir, readlink, realpath } from "node:fs/promises";
import { basename, dirname, isAbsolute, join, sep } from "node:path";

/** As in Linux. */
const LINKS_MAX = 40;

/**
 * Where a path leads, or will lead once its missing folders are created. `..` is not folded first, because after a symbolic link
 * it means the parent of the link's target.
 */
export async function realPath(path: string, linksLeft = LINKS_MAX): Promise<string> {
  const existing = await realpath(path).catch(() => undefined);
  if (existing !== undefined) return existing;
  if (dirname(path) === path) return path;
  const parent = await realPath(dirname(path), linksLeft);
  const joined = join(parent, basename(path));
  const target = linksLeft > 0 ? await readlink(joined).catch(() => undefined) : undefined;
  if (target === undefined) return joined;
  return await realPath(isAbsolute(target) ? target : parent + sep + target, linksLeft - 1);
}

/** The paths of the symbolic links directly in a folder. One that cannot be read is reported by the component that uses it. */
export async function linksIn(directory: string): Promise<string[]> {
  const entries = await readdir(directory, { withFileTypes: true }).catch(() => []);
  return entries
    .filter((entry) => entry.isSymbolicLink())
    .map(({ name }) => directory + sep + name);
}
