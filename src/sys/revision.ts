/** The commit of a source tree, read without running git, which an image's build stage does not have. */
import { readFileSync } from "node:fs";
import { join, resolve } from "node:path";

const DIGITS = 8;

/** `fallback` is for a copy that is neither a clone nor an archive that git made. */
export function readRevision(root: string, fallback = "unknown"): string {
  const hash = [headOf(root), firstLine(join(root, ".git-revision"))].find(
    (text) => text !== undefined && /^[\da-f]{40,64}$/.test(text),
  );
  return hash?.slice(0, DIGITS) ?? fallback;
}

function headOf(root: string): string | undefined {
  // In a linked worktree or a submodule, .git is a file that names the directory.
  const own = resolve(root, firstLine(join(root, ".git"))?.replace("gitdir: ", "") ?? ".git");
  const head = firstLine(join(own, "HEAD"));
  if (!head?.startsWith("ref: ")) return head;
  const ref = head.slice("ref: ".length);
  const common = resolve(own, firstLine(join(own, "commondir")) ?? ".");
  const packed = () => lines(join(common, "packed-refs")).find((line) => line.endsWith(` ${ref}`));
  return firstLine(join(common, ref)) ?? packed()?.split(" ")[0];
}

function firstLine(path: string): string | undefined {
  return lines(path)[0];
}

function lines(path: string): string[] {
  try {
    return readFileSync(path, "utf8").split(/\r?\n/);
  } catch {
    return [];
  }
}
