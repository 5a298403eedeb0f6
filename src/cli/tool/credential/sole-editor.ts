/** Keeps two commands from rewriting one file at once, where the later write would undo the earlier one. */
import { basename, dirname, join } from "node:path";
import type { FileSystem } from "../../../base/file-system.ts";
import { discardFile } from "../../../tsdb/data-remover.ts";
import { CommandError } from "../../command.ts";

/** Each command leaves a file with its `id` and then looks for another's, so at most one of two goes on. */
export async function asSoleEditor(
  path: string,
  id: string,
  files: FileSystem,
  edit: () => Promise<void>,
): Promise<void> {
  const [folder, prefix] = [dirname(path), `.${basename(path)}.lock-`];
  const own = join(folder, prefix + id);
  // The file may be writable in a folder that is not. If it is not, `edit` says why.
  const lock = await files.open(own, "write").catch(() => undefined);
  if (lock === undefined) return await edit();
  try {
    await lock.close();
    const names = await files.list(folder).catch(() => []);
    const other = names.find((name) => name.startsWith(prefix) && name !== prefix + id);
    if (other !== undefined) {
      throw new CommandError(
        `another command is changing ${path}; nothing was changed. Try again, and if none is running, delete ${join(folder, other)}`,
      );
    }
    await edit();
  } finally {
    await discardFile(files, own);
  }
}
