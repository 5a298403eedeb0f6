import { type ByteSource, checkRange } from "../../base/byte-source.ts";
import type { FileHandle, FileSystem } from "../../base/file-system.ts";
import { Block, type BlockOptions } from "./block.ts";
import { CHUNKS_DIRECTORY, INDEX_FILE, META_FILE, TOMBSTONES_FILE } from "./block-files.ts";
import { META_MAX_BYTES, parseBlockMeta } from "./block-meta-json.ts";
import { openCheckedHeader } from "./checked-header.ts";
import { parseTombstones, type StoredTombstones } from "./tombstones.ts";

/** A block in a directory, with its files open until `close`. */
export interface LocalBlock {
  readonly block: Block;
  /** Of its index header and its tombstones. */
  readonly memoryBytes: number;
  close(): Promise<void>;
}

export async function openLocalBlock(
  fileSystem: FileSystem,
  directory: string,
  {
    staysOpen = false,
    ...options
  }: Omit<BlockOptions, "header"> & { readonly staysOpen?: boolean } = {},
): Promise<LocalBlock> {
  const metaFile = `${directory}/${META_FILE}`;
  const meta = parseBlockMeta(await fileSystem.readFile(metaFile, META_MAX_BYTES), metaFile);
  const handles: FileHandle[] = [];
  const close = async (): Promise<void> => {
    await Promise.all(handles.map((handle) => handle.close()));
  };
  const open = async (path: string): Promise<ByteSource> => {
    const handle = await fileSystem.open(path, "read");
    handles.push(handle);
    return handleSource(path, handle, (await fileSystem.stat(path)).sizeBytes);
  };
  try {
    const segments: ByteSource[] = [];
    const names = await fileSystem.list(`${directory}/${CHUNKS_DIRECTORY}`);
    for (const name of names.filter((file) => /^\d{6,}$/.test(file))) {
      segments.push(await open(`${directory}/${CHUNKS_DIRECTORY}/${name}`));
    }
    const tombstones = await readTombstones(fileSystem, `${directory}/${TOMBSTONES_FILE}`);
    const index = await open(`${directory}/${INDEX_FILE}`);
    const checked = staysOpen && { header: await openCheckedHeader(index) };
    const block = await Block.open(
      { meta, index, segments, tombstones },
      { ...options, ...checked },
    );
    return { block, memoryBytes: block.header.memoryBytes + (tombstones?.memoryBytes ?? 0), close };
  } catch (error) {
    await close();
    throw error;
  }
}

export async function readTombstones(
  fileSystem: FileSystem,
  path: string,
): Promise<StoredTombstones | undefined> {
  let bytes: Uint8Array;
  try {
    bytes = await fileSystem.readFile(path);
  } catch (error) {
    if ((error as { code?: unknown }).code === "ENOENT") return undefined;
    throw error;
  }
  const tombstones = parseTombstones(bytes, path);
  return tombstones.size > 0 ? tombstones : undefined;
}

/** An open file as a ByteSource. Who opened it closes it. */
export function handleSource(name: string, handle: FileHandle, sizeBytes: number): ByteSource {
  const source: ByteSource = {
    name,
    sizeBytes,
    async read(offsetBytes, lengthBytes) {
      checkRange(source, offsetBytes, lengthBytes);
      const bytes = new Uint8Array(lengthBytes);
      const count = await handle.read(bytes, offsetBytes);
      // Somebody has cut the file since it was opened.
      if (count < lengthBytes)
        checkRange({ ...source, sizeBytes: offsetBytes + count }, offsetBytes, lengthBytes);
      return bytes;
    },
  };
  return source;
}
