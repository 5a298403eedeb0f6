import { CorruptionError } from "../../base/errors.ts";
import type { FileSystem } from "../../base/file-system.ts";
import { MAGIC, parseSegmentName } from "./format.ts";

/**
 * Prometheus and Mimir name their WAL segments as we do. A replay would take theirs for corrupt or torn ones, and quarantine or
 * remove them. The folder is ours if any segment has at least half of our magic, or none has anything but zeros there.
 */
export async function mustNotBeForeignLog(files: FileSystem, directory: string): Promise<void> {
  let foreign: string | undefined;
  for (const name of await files.list(directory)) {
    if (parseSegmentName(name)?.isCorrupt !== false) continue;
    const bytes = await readStart(files, `${directory}/${name}`);
    if (bytes.every((byte) => byte === 0)) continue;
    if (2 * bytes.filter((byte, index) => byte === MAGIC[index]).length >= bytes.length) return;
    foreign ??= name;
  }
  if (foreign === undefined) return;
  throw new CorruptionError(
    "this is not a write-ahead log (wrong magic), and no other segment here is Muninn's: move the files away, or change -ingester.wal.dir",
    { file: `${directory}/${foreign}`, offsetBytes: 0 },
  );
}

async function readStart(files: FileSystem, path: string): Promise<Uint8Array> {
  const file = await files.open(path, "read");
  try {
    const bytes = new Uint8Array(MAGIC.length);
    return bytes.subarray(0, await file.read(bytes, 0));
  } finally {
    await file.close();
  }
}
