/**
 * Finds and opens the files of a Prometheus data directory, snapshot or block, for reading only. They stay open, so
 * that a running Prometheus may compact and delete them during the import.
 */
import { basename, dirname, join } from "node:path";
import type { ByteSource } from "../../../base/byte-source.ts";
import { CorruptionError, errorMessage } from "../../../base/errors.ts";
import type { FileHandle, FileSystem } from "../../../base/file-system.ts";
import { downsampledFolder, isUlid } from "../../../blocks/layout.ts";
import type { BlockFiles } from "../../../tsdb/block/block.ts";
import {
  CHUNKS_DIRECTORY,
  INDEX_FILE,
  META_FILE,
  TOMBSTONES_FILE,
} from "../../../tsdb/block/block-files.ts";
import { META_MAX_BYTES, parseBlockMeta } from "../../../tsdb/block/block-meta-json.ts";
import { handleSource, readTombstones } from "../../../tsdb/block/local-block.ts";
import { CommandError } from "../../command.ts";
import { some } from "../table.ts";

const ATTEMPTS = 3;
const SEARCHED_ENTRIES_MAX = 200;

export interface SourceBlock extends BlockFiles {
  readonly directory: string;
}

/** Segments in the order of replay. A text stands for segments that cannot be read, and says why. */
export type LogSegments = readonly (ByteSource | string)[];

export interface SourceHead {
  readonly directory: string;
  readonly wal: LogSegments;
  /** The log of out-of-order samples. */
  readonly wbl: LogSegments;
  /** How many of the first entries of `wal` are its checkpoint. */
  readonly checkpointLength: number;
  /** An agent has only a WAL, with its out-of-order samples in it. */
  readonly isAgent: boolean;
  readonly blocks: readonly SourceBlock[];
}

export interface Source {
  readonly blocks: readonly SourceBlock[];
  /** For each block that cannot be opened, its directory and the reason. */
  readonly damaged: readonly string[];
  /** A tenant's folder of a bucket may have days only in these blocks, which are not opened. */
  readonly copies: string | undefined;
  readonly head: SourceHead | undefined;
  close(): Promise<void>;
}

export async function openSource(files: FileSystem, path: string): Promise<Source> {
  const directory = path.replace(/(?<=.)\/+$/, "");
  for (let attempt = 1; ; attempt++) {
    const opener = new Opener(files);
    try {
      const before = await layoutOf(files, directory);
      const source = await opener.open(directory);
      // A compaction in between may have moved samples to files that were not opened.
      if (before === (await layoutOf(files, directory))) return source;
      if (attempt === ATTEMPTS) throw new CommandError(`${directory} keeps changing; try again`);
    } catch (error) {
      await opener.close();
      throw error instanceof CommandError ? error : new CommandError(whyUnreadable(path, error));
    }
    await opener.close();
  }
}

async function layoutOf(files: FileSystem, directory: string): Promise<string> {
  const blocks = (await files.list(directory)).filter(isUlid);
  const logs = ["wal", "wbl"].map((log) => files.list(`${directory}/${log}`).catch(() => []));
  return JSON.stringify([blocks, await Promise.all(logs)]);
}

function whyUnreadable(path: string, error: unknown): string {
  const { code } = error as { code?: unknown };
  const wanted = "name Prometheus' --storage.tsdb.path, a snapshot or a block";
  if (code === "ENOENT") return `${path} does not exist; ${wanted}`;
  if (code === "ENOTDIR") return `${path} is not a directory; ${wanted}`;
  const cure = code === "EACCES" ? "; run the import as the user that Prometheus runs as" : "";
  return `cannot read ${path}: ${errorMessage(error)}${cure}`;
}

class Opener {
  readonly #files: FileSystem;
  readonly #handles: FileHandle[] = [];

  constructor(files: FileSystem) {
    this.#files = files;
  }

  async close(): Promise<void> {
    for (const handle of this.#handles.splice(0)) await handle.close();
  }

  async open(directory: string): Promise<Source> {
    const names = await this.#files.list(directory);
    if (!hasData(names)) throw new CommandError(await this.#whyNoData(directory));
    // In this order, the WAL has the series of every out-of-order sample.
    const wbl = names.includes("wbl") ? (await this.#openLog(`${directory}/wbl`)).segments : [];
    const { segments: wal, checkpointLength } = names.includes("wal")
      ? await this.#openLog(`${directory}/wal`)
      : { segments: [], checkpointLength: 0 };
    if (wal.length === 0 && names.includes("chunks_head")) {
      const chunks = await this.#files.list(`${directory}/chunks_head`);
      if (chunks.length > 0) wal.push(`${directory} has chunks_head, but no WAL with their series`);
    }
    const all: SourceBlock[] = [];
    const damaged: string[] = [];
    const paths = names.includes(META_FILE)
      ? [directory]
      : names.filter(isUlid).map((name) => `${directory}/${name}`);
    for (const path of paths) {
      try {
        all.push(await this.#openBlock(path));
      } catch (error) {
        const { code } = error as { code?: unknown };
        if (!(code === "ENOENT" || code === "EFBIG" || error instanceof CorruptionError))
          throw error;
        damaged.push(`${path}: ${errorMessage(error)}`);
      }
    }
    // Prometheus deletes these next. Their successor may have tombstones that they lack.
    const parents = all.flatMap(({ meta }) => meta.compaction.parents ?? []);
    const replaced = new Set(parents.map(({ ulid }) => ulid));
    for (const { meta } of all) {
      if (meta.compaction.parents?.some(({ ulid }) => ulid === meta.ulid))
        replaced.delete(meta.ulid);
    }
    const blocks = all.filter(({ meta }) => !replaced.has(meta.ulid));
    const isAgent = !names.some((name) => name === "chunks_head" || name === "wbl" || isUlid(name));
    const hasLogs = wal.length + wbl.length > 0;
    const head = hasLogs ? { directory, wal, wbl, checkpointLength, isAgent, blocks } : undefined;
    const folder = downsampledFolder(directory);
    const hasCopies =
      names.includes(basename(folder)) && (await this.#files.list(folder)).some(isUlid);
    return {
      blocks,
      damaged,
      copies: hasCopies ? folder : undefined,
      head,
      close: () => this.close(),
    };
  }

  async #openFile(path: string): Promise<ByteSource> {
    const handle = await this.#files.open(path, "read", { keepsDescriptor: true });
    this.#handles.push(handle);
    return handleSource(path, handle, (await this.#files.stat(path)).sizeBytes);
  }

  async #openBlock(directory: string): Promise<SourceBlock> {
    const metaFile = `${directory}/${META_FILE}`;
    const meta = parseBlockMeta(await this.#files.readFile(metaFile, META_MAX_BYTES), metaFile);
    const segments: ByteSource[] = [];
    for (const name of await this.#files.list(`${directory}/${CHUNKS_DIRECTORY}`)) {
      if (!/^\d{6,}$/.test(name)) continue;
      segments.push(await this.#openFile(`${directory}/${CHUNKS_DIRECTORY}/${name}`));
    }
    const index = await this.#openFile(`${directory}/${INDEX_FILE}`);
    const tombstones = await readTombstones(this.#files, `${directory}/${TOMBSTONES_FILE}`);
    return { directory, meta, index, segments, tombstones };
  }

  /** The last checkpoint, and the segments after it. */
  async #openLog(
    directory: string,
  ): Promise<{ segments: (ByteSource | string)[]; checkpointLength: number }> {
    const unreadable = (error: unknown): string => whyUnreadable(directory, error);
    const names = await this.#files.list(directory).catch(unreadable);
    if (typeof names === "string") return { segments: [names], checkpointLength: 0 };
    const checkpoint = numbered(names, /^checkpoint\.(\d+)$/).at(-1);
    const segments = checkpoint
      ? (await this.#openLog(`${directory}/${checkpoint.name}`)).segments
      : [];
    const checkpointLength = segments.length;
    let last = checkpoint?.number;
    for (const { name, number } of numbered(names, /^(\d+)$/)) {
      if (last !== undefined && number <= last) continue;
      if (last !== undefined && number > last + 1) {
        segments.push(`${directory} lacks the segment before ${name}`);
      }
      segments.push(await this.#openFile(`${directory}/${name}`).catch(unreadable));
      last = number;
    }
    return { segments, checkpointLength };
  }

  async #whyNoData(directory: string): Promise<string> {
    const list = (path: string): Promise<string[]> => this.#files.list(path).catch(() => []);
    const found: string[] = [];
    const search = async (path: string, depth: number): Promise<void> => {
      const names = await list(path);
      if (hasData(names)) found.push(path);
      else if (depth > 0) {
        for (const name of names.slice(0, SEARCHED_ENTRIES_MAX)) {
          await search(join(path, name), depth - 1);
        }
      }
    };
    await search(directory, 2);
    const isInside = ["wal", "wbl", "chunks_head", CHUNKS_DIRECTORY].includes(basename(directory));
    if (isInside) await search(dirname(directory), 0);
    const hint =
      found.length > 0
        ? `did you mean ${some(found)}?`
        : "name Prometheus' --storage.tsdb.path, a snapshot or a block";
    return `${directory} has neither blocks nor a WAL; ${hint}`;
  }
}

function hasData(names: readonly string[]): boolean {
  return names.some((name) => name === META_FILE || name === "wal" || isUlid(name));
}

function numbered(names: readonly string[], pattern: RegExp): { name: string; number: number }[] {
  return names
    .map((name) => ({ name, number: Number(pattern.exec(name)?.[1]) }))
    .filter(({ number }) => !Number.isNaN(number))
    .sort((a, b) => a.number - b.number);
}
