/** Keeps other users of the machine from Muninn's files. The group keeps its access, which shared volumes and backups use. */
import { chmod, readdir, realpath, stat } from "node:fs/promises";
import { homedir } from "node:os";
import { join } from "node:path";

const OTHERS = 0o007;
const STICKY = 0o1000;

/** What root writes into a server's directory must stay readable for that server. */
export async function writeInGroupOf(directory: string): Promise<void> {
  if (process.geteuid?.() !== 0) return;
  const found = await stat(directory).catch(() => undefined);
  if (found !== undefined) process.setegid?.(found.gid);
}

export interface OwnPlace {
  readonly directory: string;
  /** Whether Muninn made this entry of it. `contents`: the names in that entry, if it is a folder. */
  readonly isOwn: (name: string, contents: readonly string[]) => boolean;
}

/**
 * For what exists already. A directory with only Muninn's entries is closed as a whole. If it holds others, belongs to another
 * user, or is a home or temporary directory, only Muninn's entries are.
 */
export async function closeToOthers({ directory, isOwn }: OwnPlace): Promise<void> {
  const found = await stat(directory).catch(() => undefined);
  if (found === undefined || (found.mode & OTHERS) === 0) return;
  const own: string[] = [];
  let isShared = (found.mode & STICKY) !== 0 || (await isHome(directory));
  for (const name of await namesIn(directory)) {
    const path = join(directory, name);
    if (isOwn(name, await namesIn(path))) own.push(path);
    else if (name !== "lost+found") isShared = true;
  }
  if (!isShared && (await close(directory))) return;
  for (const path of own) await close(path);
}

/** The component that uses a directory reports why it cannot be read. */
function namesIn(path: string): Promise<string[]> {
  return readdir(path).catch(() => []);
}

async function isHome(directory: string): Promise<boolean> {
  try {
    return (await realpath(directory)) === (await realpath(homedir()));
  } catch {
    return false;
  }
}

/** False if it is another user's, whose access may depend on these bits, or if its file system has no modes. */
async function close(path: string): Promise<boolean> {
  try {
    const { mode, uid } = await stat(path);
    if (uid !== process.geteuid?.()) return false;
    if ((mode & OTHERS) !== 0) await chmod(path, mode & 0o7777 & ~OTHERS);
    return true;
  } catch {
    return false;
  }
}
