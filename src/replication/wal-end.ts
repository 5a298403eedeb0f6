/** The tokens file is outside the WAL's directory, so it needs the WAL's end to tell whether only that was restored. */
import type { FileSystem } from "../base/file-system.ts";
import { parseSegmentName } from "../tsdb/wal/format.ts";

const SIZE_DIGITS = 12;

/** The last segment and its size, as text that sorts in the WAL's order. Undefined if there is none or it cannot be read. */
export async function readWalEnd(
  files: FileSystem,
  directory: string | undefined,
): Promise<string | undefined> {
  if (directory === undefined) return undefined;
  try {
    const names = await files.list(directory);
    const last = names
      .filter((name) => parseSegmentName(name)?.isCorrupt === false)
      .sort()
      .at(-1);
    if (last === undefined) return undefined;
    const { sizeBytes } = await files.stat(`${directory}/${last}`);
    return `${last}/${String(sizeBytes).padStart(SIZE_DIGITS, "0")}`;
  } catch {
    return undefined;
  }
}
