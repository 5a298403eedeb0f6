import { MemoryFileSystem } from "../testkit/memory-file-system.ts";

/** A copy of `/data` with the directory `path` of `from`. */
export async function withRestored(
  files: MemoryFileSystem,
  from: MemoryFileSystem,
  path: string,
): Promise<MemoryFileSystem> {
  const result = new MemoryFileSystem();
  const copy = async (source: MemoryFileSystem, at: string): Promise<void> => {
    if (!(await source.stat(at)).isDirectory)
      return await result.writeFileAtomic(at, await source.readFile(at));
    await result.makeDirectory(at);
    for (const name of await source.list(at)) {
      const inner = `${at}/${name}`;
      await copy(inner === path ? from : source, inner);
    }
  };
  await copy(files, "/data");
  return result;
}
