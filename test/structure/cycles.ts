/** Import cycles among the files of src/, type-only imports included. */
import { posix } from "node:path";
import { importsOf, type SourceFile } from "./source-text.ts";

export function cycleFaults(files: readonly SourceFile[]): string[] {
  const sources = new Map(
    files.filter(({ path }) => path.startsWith("src/")).map((file) => [file.path, file]),
  );
  const done = new Set<string>();
  const faults: string[] = [];
  const visit = (path: string, above: readonly string[]): void => {
    const file = sources.get(path);
    if (file === undefined || done.has(path)) return;
    if (above.includes(path)) {
      const cycle = [...above.slice(above.indexOf(path)), path].join(" -> ");
      faults.push(`import cycle ${cycle}: move what they share into a file that imports neither`);
      return;
    }
    for (const { text } of importsOf(file)) {
      if (!text.startsWith(".")) continue;
      const target = posix.join(posix.dirname(path), text);
      // AssemblyScript's imports have no extension.
      visit(sources.has(target) ? target : `${target}.ts`, [...above, path]);
    }
    done.add(path);
  };
  for (const path of sources.keys()) visit(path, []);
  return faults;
}
