import { CorruptionError } from "../../base/errors.ts";
import type { FileSystem } from "../../base/file-system.ts";
import { MAGIC, parseSegmentName } from "./format.ts";

/**
 * Prometheus and Mimir name their WAL segments as we do, and a date is such a name too. A replay would take these for corrupt or
 * torn segments, and quarantine or remove them. A run of consecutive numbers is ours if any of its files has at least half of our
 * magic. A crash can leave only zeros there, so a run of such files is ours too, but only if there is no other.
 */
export async function mustNotBeForeignLog(files: FileSystem, directory: string): Promise<void> {
  const runs = consecutiveRuns(await files.list(directory)).filter((run) => run.length > 0);
  for (const run of runs) {
    const file = await findForeign(
      files,
      run.map((name) => `${directory}/${name}`),
      runs.length === 1,
    );
    if (file === undefined) continue;
    throw new CorruptionError(
      "this is not a write-ahead log (wrong magic), and no other segment here is Muninn's and consecutive with it: move the files away, or change -ingester.wal.dir",
      { file, offsetBytes: 0 },
    );
  }
}

/** Names of segments. A quarantined one only joins its neighbours. */
function consecutiveRuns(names: readonly string[]): string[][] {
  const runs: string[][] = [];
  let previous = -Infinity;
  for (const name of names.toSorted()) {
    const parsed = parseSegmentName(name);
    if (parsed === undefined) continue;
    if (parsed.segment > previous + 1) runs.push([]);
    previous = parsed.segment;
    if (!parsed.isCorrupt) runs.at(-1)?.push(name);
  }
  return runs;
}

async function findForeign(
  files: FileSystem,
  run: readonly string[],
  mayBeBlank: boolean,
): Promise<string | undefined> {
  let foreign: string | undefined;
  for (const path of run) {
    if ((await files.stat(path)).isDirectory) return path;
    const bytes = await readStart(files, path);
    const isBlank = bytes.every((byte) => byte === 0);
    if (isBlank && mayBeBlank) continue;
    const matching = bytes.filter((byte, index) => byte === MAGIC[index]).length;
    if (!isBlank && 2 * matching >= bytes.length) return undefined;
    foreign ??= path;
  }
  return foreign;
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
